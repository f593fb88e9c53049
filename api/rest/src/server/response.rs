//! Encodes responses and errors, and handles ETags and the authenticated principal.

use axum::extract::FromRequestParts;
use axum::extract::rejection::JsonRejection;
use axum::http::header::{CONTENT_TYPE, ETAG, IF_NONE_MATCH, RETRY_AFTER, WWW_AUTHENTICATE};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Json, Response};
use rialto_types::api::session::BrowserSession;
use rialto_types::api::{Precondition, WriteOutcome, WriteResponse};
use rialto_types::error::{Code, Problem};
use rialto_types::object::Document;
use rialto_types::rbac::UserInfo;
use serde::Serialize;

/// The result of a backend operation.
pub type ApiResult<T> = Result<T, Problem>;

pub(super) type HandlerResult<T = Response> = Result<T, ApiError>;

/// A JSON request body. The handler reports its error, so that errors in the path come first.
pub(super) type JsonBody<T> = Result<Json<T>, JsonRejection>;

/// A problem as `application/problem+json` (RFC 9457).
#[derive(Debug)]
pub struct ApiError(pub(super) Problem);

impl From<Problem> for ApiError {
    fn from(problem: Problem) -> Self {
        Self(problem)
    }
}

impl From<JsonRejection> for ApiError {
    fn from(rejection: JsonRejection) -> Self {
        let code = match rejection.status() {
            StatusCode::UNSUPPORTED_MEDIA_TYPE => Code::MediaType,
            StatusCode::UNPROCESSABLE_ENTITY => Code::Invalid,
            _ => Code::Unparsable,
        };
        Self(Problem::new(code, rejection.body_text()))
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let status =
            StatusCode::from_u16(self.0.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let mut response = (status, Json(&self.0)).into_response();
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/problem+json"));
        if self.0.code == Code::Unauthenticated {
            headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        if self.0.code.is_retryable() {
            headers.insert(RETRY_AFTER, HeaderValue::from_static("1"));
        }
        // For the middleware that audits refused writes.
        response.extensions_mut().insert(self.0);
        response
    }
}

/// The authenticated caller.
#[derive(Debug, Clone)]
pub(super) struct Principal {
    pub(super) user: UserInfo,
    pub(super) auth: AuthMethod,
}

/// How a caller authenticated.
#[derive(Debug, Clone)]
pub(super) enum AuthMethod {
    Token,
    Session(BrowserSession),
    /// A session from `rialto login`, sent as a bearer token.
    BearerSession(BrowserSession),
}

impl Principal {
    pub(super) fn session(&self) -> Option<&BrowserSession> {
        match &self.auth {
            AuthMethod::Session(session) | AuthMethod::BearerSession(session) => Some(session),
            AuthMethod::Token => None,
        }
    }

    /// Refuses a browser session, because a browser may run untrusted scripts.
    pub(super) fn require_token(&self, operation: &str) -> ApiResult<()> {
        let AuthMethod::Session(_) = self.auth else { return Ok(()) };
        Err(Problem::new(Code::CrossSite, format!("a session cannot {operation}; use a token")))
    }
}

impl<S: Sync> FromRequestParts<S> for Principal {
    type Rejection = ApiError;
    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, ApiError> {
        parts.extensions.get::<Principal>().cloned().ok_or_else(|| {
            ApiError(Problem::new(Code::Unauthenticated, "the request was not authenticated"))
        })
    }
}

/// Returns an object with its strong ETag, or 304 if the caller has that version. An object with a
/// status never gets 304, because its status changes without a new revision.
pub(super) fn with_etag(document: &Document, headers: &HeaderMap) -> Response {
    let Some(tag) = etag(document) else { return Json(document).into_response() };
    let is_cached = document.status.is_none()
        && headers.get_all(IF_NONE_MATCH).iter().any(|value| matches_etag(value, &tag));
    let mut response = match is_cached {
        true => StatusCode::NOT_MODIFIED.into_response(),
        false => Json(document).into_response(),
    };
    set_etag(&mut response, &tag);
    response
}

/// The ETag: the revision of the desired state.
fn etag(document: &Document) -> Option<String> {
    document.metadata.resource_version.map(|version| version.to_string())
}

/// Whether `If-None-Match` names the tag; a weak one counts, too (RFC 9110, 13.1.2).
fn matches_etag(value: &HeaderValue, tag: &str) -> bool {
    let value = value.to_str().unwrap_or_default();
    value.split(',').map(str::trim).any(|value| {
        let value = value.strip_prefix("W/").unwrap_or(value);
        value == "*" || value.strip_prefix('"').and_then(|it| it.strip_suffix('"')) == Some(tag)
    })
}

/// Responds to a write with `body`, and with the write's status and new ETag.
pub(super) fn from_write(written: &WriteResponse, body: &impl Serialize) -> Response {
    let status = match written.outcome {
        WriteOutcome::Created => StatusCode::CREATED,
        WriteOutcome::Changed | WriteOutcome::Unchanged | WriteOutcome::Deleted => StatusCode::OK,
    };
    // `Json` would grow its buffer from 128 bytes, through a slower writer.
    let mut text = Vec::with_capacity(crate::limits::REST_WRITE_RESPONSE_BYTES);
    serde_json::to_writer(&mut text, body).expect("responses have text keys");
    let json = [(CONTENT_TYPE, HeaderValue::from_static("application/json"))];
    let mut response = (status, json, axum::body::Body::from(text)).into_response();
    if let Some(tag) = written.after.as_deref().and_then(etag) {
        set_etag(&mut response, &tag);
    }
    response
}

fn set_etag(response: &mut Response, tag: &str) {
    let value = HeaderValue::from_str(&format!("\"{tag}\"")).expect("a tag is ASCII");
    response.headers_mut().insert(ETAG, value);
}

/// What `If-Match` and `If-None-Match` ask for (RFC 9110, 13.1).
pub(super) fn parse_precondition(headers: &HeaderMap) -> Result<Precondition, ApiError> {
    let text = |name: &str| headers.get(name).map(|value| value.to_str().unwrap_or("").trim());
    let invalid = |header: &str, expected: &str| {
        let problem = Problem::new(Code::BadQuery, format!("`{header}` cannot be read"))
            .with_field(header)
            .with_expected(expected);
        Err(ApiError(problem))
    };
    match (text("if-match"), text("if-none-match")) {
        (None, None) => Ok(Precondition::None),
        (None, Some("*")) => Ok(Precondition::IfNoneMatch),
        (Some(tag), None) => {
            let inner = tag.strip_prefix('"').and_then(|tag| tag.strip_suffix('"'));
            match inner.and_then(|revision| revision.parse().ok()) {
                Some(revision) => Ok(Precondition::IfMatch(revision)),
                None => invalid("If-Match", "`*`, or one strong ETag, as `\"1.42\"`"),
            }
        }
        (None, Some(_)) => invalid("If-None-Match", "`*`"),
        (Some(_), Some(_)) => invalid("If-Match", "not together with If-None-Match"),
    }
}
