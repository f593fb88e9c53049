//! Watches as server-sent events: `put`, `delete`, `bookmark` and `reset`.
//!
//! Only a bookmark has an id, its revision, and everything up to it has been sent. Resuming from a
//! single object's revision could miss earlier events.

use crate::limits;
use axum::http::HeaderMap;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures::{Stream, StreamExt};
use rialto_types::api::WatchEvent;
use rialto_types::error::{Code, Problem};
use rialto_types::id::Revision;

use super::response::ApiResult;

/// The stream's OpenAPI description.
pub(super) const EVENTS_DOC: &str = "With `watch=true`. `put` carries an object and `delete` the \
     key of a deleted one; rapid changes to one object are coalesced into the last. `bookmark` \
     carries a revision, which is also its `id`: everything up to it has been sent, so a client \
     can resume there with `Last-Event-ID` or `since`. `reset` means that the requested revision \
     is no longer available and that the whole list follows. Without a position, the whole list \
     comes first.";

/// The revision at which a reconnecting client resumes.
pub(super) fn last_event_id(headers: &HeaderMap) -> ApiResult<Option<Revision>> {
    let text = headers.get("last-event-id").map(|value| value.to_str().unwrap_or(""));
    let revision = text.map(str::parse::<Revision>).transpose();
    revision.map_err(|error| {
        Problem::new(Code::BadQuery, error.to_string()).with_field("Last-Event-ID")
    })
}

pub(super) fn sse_response(events: impl Stream<Item = WatchEvent> + Send + 'static) -> Response {
    let keep_alive = KeepAlive::new().interval(limits::REST_WATCH_KEEPALIVE);
    Sse::new(events.map(|event| encode(&event))).keep_alive(keep_alive).into_response()
}

fn encode(event: &WatchEvent) -> Result<Event, axum::Error> {
    match event {
        WatchEvent::Put(document) => Event::default().event("put").json_data(document),
        WatchEvent::Delete(key) => Event::default().event("delete").json_data(key),
        WatchEvent::Bookmark(revision) => {
            let event = Event::default().event("bookmark").json_data(revision)?;
            Ok(event.id(revision.to_string()))
        }
        WatchEvent::Reset(revision) => Event::default().event("reset").json_data(revision),
    }
}

#[cfg(test)]
mod tests;
