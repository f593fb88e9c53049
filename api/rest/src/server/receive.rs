//! Buffers a request's body, within size and time limits, before the handler runs.

use std::error::Error as _;

use crate::limits::{REST_BODY_BYTES_MAX, REST_BODY_TIMEOUT};
use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::http::header::CONNECTION;
use axum::http::{HeaderValue, Version};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use http_body_util::LengthLimitError;
use rialto_types::error::{Code, Problem};
use tokio::time::timeout;

use super::response::ApiError;

/// Middleware that buffers the body or returns a problem.
pub(super) async fn buffer_body(request: Request, next: Next) -> Response {
    let version = request.version();
    let (parts, body) = request.into_parts();
    let received = timeout(REST_BODY_TIMEOUT, to_bytes(body, REST_BODY_BYTES_MAX)).await;
    let problem = match received {
        Ok(Ok(bytes)) => return next.run(Request::from_parts(parts, Body::from(bytes))).await,
        Ok(Err(error)) if error.source().is_some_and(|source| source.is::<LengthLimitError>()) => {
            let detail = format!("the body has more than {REST_BODY_BYTES_MAX} bytes");
            Problem::new(Code::BodyTooLarge, detail)
        }
        Ok(Err(error)) => {
            Problem::new(Code::Unparsable, format!("the body cannot be read: {error}"))
        }
        Err(_) => {
            let seconds = REST_BODY_TIMEOUT.as_secs();
            Problem::new(Code::BodyTooSlow, format!("the body was not complete after {seconds} s"))
        }
    };
    let mut response = ApiError(problem).into_response();
    // Do not wait for the rest of the body. HTTP/2 resets only the stream.
    if version < Version::HTTP_2 {
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
    response
}
