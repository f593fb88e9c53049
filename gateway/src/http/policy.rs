//! Presents a request's head to routes and policies.

use rialto_core::authorize::Headers;
use rialto_core::choose::HttpRequest;

use super::head::RequestHead;
use crate::call::RequestView;

/// The request as admission evaluates it.
pub(super) fn request_view(head: &RequestHead) -> RequestView<'_> {
    RequestView { http: http_request(head, &[]), headers: head }
}

impl Headers for RequestHead {
    fn value(&self, wanted: &str) -> Option<&[u8]> {
        let mut headers = self.headers().end_to_end();
        headers.find(|(name, _)| name.eq_ignore_ascii_case(wanted)).map(|(_, value)| value)
    }
}

/// The request as routes match it.
pub(super) fn http_request<'a>(
    head: &'a RequestHead,
    headers: &'a [(&'a str, &'a [u8])],
) -> HttpRequest<'a> {
    HttpRequest {
        method: head.method(),
        path: head.path(),
        query: head.query(),
        headers,
        method_override: head.headers().method_override(),
    }
}
