//! Adapts requests and cookies to the address at which browsers reach the web UI.
//!
//! A reverse proxy may serve it under a path, with or without removing that path, and may replace
//! `Host`. The path comes from `X-Forwarded-Prefix`, or else from `oidc.externalUrl`.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::header::{ORIGIN, SET_COOKIE};
use axum::http::{HeaderValue, Uri};
use axum::middleware::Next;
use axum::response::Response;

/// The path of the web UI, without a trailing slash. It needs no escaping in HTML or a cookie.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct BasePath(pub(super) String);

impl BasePath {
    fn parse(path: &str) -> Option<Self> {
        let path = path.trim_end_matches('/');
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~:%/".contains(&byte);
        let is_path = path.starts_with('/') && !path.contains("//") && path.bytes().all(is_plain);
        is_path.then(|| Self(path.into()))
    }

    fn remove_from(&self, uri: &Uri) -> Option<Uri> {
        let target = uri.path_and_query()?.as_str();
        let rest = target.strip_prefix(&self.0).filter(|_| !target.starts_with("/api/v1/"))?;
        let rest = rest.strip_prefix('/').or((uri.path() == self.0).then_some(rest))?;
        let mut parts = uri.clone().into_parts();
        parts.path_and_query = Some(format!("/{rest}").parse().ok()?);
        Uri::from_parts(parts).ok()
    }
}

#[derive(Debug, Default)]
pub(super) struct ExternalUrl {
    origin: Option<String>,
    path: Option<BasePath>,
}

impl ExternalUrl {
    pub(super) fn parse(url: &str) -> Option<Self> {
        let url: Uri = url.parse().ok()?;
        let origin = format!("{}://{}", url.scheme_str()?, url.authority()?).to_ascii_lowercase();
        Some(Self { origin: Some(origin), path: BasePath::parse(url.path()) })
    }
}

/// Runs before routing.
pub(super) async fn adapt(
    State(external): State<Arc<ExternalUrl>>,
    mut request: Request,
    next: Next,
) -> Response {
    let headers = request.headers();
    let header = |name: &str| headers.get(name)?.to_str().ok();
    let base = header("x-forwarded-prefix").and_then(BasePath::parse).or(external.path.clone());
    let is_https = header("x-forwarded-proto") == Some("https")
        || header("origin").is_some_and(|it| it.starts_with("https://"));
    // No page can set `Sec-Fetch-Site`. Without `Origin`, nothing is compared with `Host`.
    if header("sec-fetch-site") == Some("same-origin")
        || header("origin") == external.origin.as_deref()
    {
        request.headers_mut().remove(ORIGIN);
    }
    let secure = if is_https { " Secure;" } else { "" };
    let scope = format!("Path={}/;{secure}", base.as_ref().map_or("", |it| &it.0));
    if let Some(base) = base {
        if let Some(uri) = base.remove_from(request.uri()) {
            *request.uri_mut() = uri;
        }
        request.extensions_mut().insert(base);
    }
    let mut response = next.run(request).await;
    // Neither the host's other applications nor its plain port may get the session.
    for (_, cookie) in response.headers_mut().iter_mut().filter(|(name, _)| *name == SET_COOKIE) {
        let scoped = String::from_utf8_lossy(cookie.as_bytes()).replace("Path=/;", &scope);
        *cookie = HeaderValue::try_from(scoped).expect("the path is plain");
    }
    response
}

#[cfg(test)]
mod tests;
