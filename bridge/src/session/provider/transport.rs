//! HTTP requests to the identity provider. Redirects are not followed.

use std::sync::Mutex;
use std::time::Duration;

use futures::future::BoxFuture;
use oauth2::http::{Request, StatusCode};
use oauth2::url::Url;
use oauth2::{AccessToken, AsyncHttpClient, HttpRequest, HttpResponse};
use rialto_routing::oidc::Claims;
use rialto_types::error::Chain;
use rialto_wire::web;
use serde::de::DeserializeOwned;

use super::error::ProviderError;
use crate::limits;
use crate::mutex::lock;

pub(super) struct ProviderTransport {
    connector: web::Connector,
    timeout: Duration,
    /// The last failure, which the library's device polling does not report.
    failure: Mutex<Option<ProviderError>>,
}

impl ProviderTransport {
    pub(super) fn new(connector: web::Connector) -> Self {
        Self { connector, timeout: limits::OIDC_REQUEST_TIMEOUT, failure: Mutex::default() }
    }

    pub(super) fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    pub(super) async fn get<T: DeserializeOwned>(&self, url: &str) -> Result<T, ProviderError> {
        parse(url, &self.send(get_request(url, None)?).await?)
    }

    /// Returns `None` if the access token is not for this endpoint.
    pub(super) async fn user_info(
        &self,
        url: &Url,
        token: &AccessToken,
    ) -> Result<Option<Claims>, ProviderError> {
        let response = self.send(get_request(url.as_str(), Some(token))?).await?;
        if response.status().is_client_error() {
            return Ok(None);
        }
        parse(url.as_str(), &response).map(Some)
    }

    pub(super) fn take_failure(&self) -> Option<ProviderError> {
        lock(&self.failure).take()
    }

    async fn send(&self, request: HttpRequest) -> Result<HttpResponse, ProviderError> {
        let url = request.uri().to_string();
        let is_oauth = request.method() == "POST";
        let response =
            web::fetch(request.map(Into::into), self.connector.clone(), self.timeout).await;
        let response = response.map_err(|error| unavailable(&url, Chain(&error)))?;
        let status = response.status();
        let has_code = || {
            serde_json::from_slice::<Claims>(response.body())
                .is_ok_and(|body| body.get("error").is_some_and(serde_json::Value::is_string))
        };
        let is_unexplained = matches!(status.as_u16(), 400 | 401 | 403) && !has_code();
        if is_oauth && (is_unexplained || status == StatusCode::INTERNAL_SERVER_ERROR) {
            return Err(ProviderError::Failed(format!(
                "{url}: {}",
                web::FetchError::Status(status)
            )));
        }
        if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS {
            return Err(unavailable(&url, web::FetchError::Status(status)));
        }
        let repaired = is_oauth.then(|| with_numeric_times(response.body())).flatten();
        Ok(response.map(|body| repaired.unwrap_or_else(|| body.into())))
    }
}

impl<'c> AsyncHttpClient<'c> for ProviderTransport {
    type Error = ProviderError;
    type Future = BoxFuture<'c, Result<HttpResponse, ProviderError>>;

    fn call(&'c self, request: HttpRequest) -> Self::Future {
        Box::pin(async move {
            self.send(request).await.inspect_err(|error| *lock(&self.failure) = Some(error.clone()))
        })
    }
}

/// Some providers send seconds as text, which the library rejects.
fn with_numeric_times(body: &[u8]) -> Option<Vec<u8>> {
    let mut fields: Claims = serde_json::from_slice(body).ok()?;
    for name in ["expires_in", "interval"] {
        if let Some(seconds) = fields.get(name).and_then(|it| it.as_str()?.parse::<u64>().ok()) {
            fields.insert(name.into(), seconds.into());
        }
    }
    serde_json::to_vec(&fields).ok()
}

fn get_request(url: &str, token: Option<&AccessToken>) -> Result<HttpRequest, ProviderError> {
    let mut request = Request::get(url).header("accept", "application/json");
    if let Some(token) = token {
        request = request.header("authorization", format!("Bearer {}", token.secret()));
    }
    request.body(Vec::new()).map_err(|error| unavailable(url, error))
}

fn parse<T: DeserializeOwned>(url: &str, response: &HttpResponse) -> Result<T, ProviderError> {
    if !response.status().is_success() {
        return Err(unavailable(url, web::FetchError::Status(response.status())));
    }
    let parsed = serde_json::from_slice(response.body());
    parsed.map_err(|_| unavailable(url, "its response is not the expected JSON document"))
}

fn unavailable(url: &str, cause: impl std::fmt::Display) -> ProviderError {
    ProviderError::Unavailable(format!("{url}: {cause}"))
}
