//! Watches as server-sent events: `put`, `delete`, `bookmark` and `reset`.
//!
//! Only a bookmark has an id, its revision, and everything up to it has been sent. Resuming from a
//! single object's revision could miss earlier events.

use std::convert::Infallible;
use std::task::Poll;

use crate::limits;
use axum::body::{Body, Bytes};
use axum::http::HeaderMap;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, Stream, StreamExt};
use rialto_types::api::WatchEvent;
use rialto_types::error::{Code, Problem};
use rialto_types::id::Revision;
use serde::Serialize;
use tokio::task::unconstrained;
use tokio::time::sleep;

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

/// Encoded events. Clones share the bytes, so a change is encoded once for all its watchers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WatchBatch(Bytes);

impl WatchBatch {
    pub fn encode(events: &[WatchEvent]) -> Self {
        let mut text = Vec::new();
        for event in events {
            match event {
                WatchEvent::Put(document) => write_event("put", document, &mut text),
                WatchEvent::Delete(key) => write_event("delete", key, &mut text),
                WatchEvent::Bookmark(revision) => {
                    write_event("bookmark", revision, &mut text);
                    text.extend(format!("id: {revision}\n").bytes());
                }
                WatchEvent::Reset(revision) => write_event("reset", revision, &mut text),
            }
            text.push(b'\n');
        }
        Self(text.into())
    }

    pub fn size(&self) -> usize {
        self.0.len()
    }
}

/// Compact JSON has no line breaks, so one `data` line holds it.
fn write_event(name: &str, data: &impl Serialize, text: &mut Vec<u8>) {
    text.extend(format!("event: {name}\ndata: ").bytes());
    serde_json::to_writer(&mut *text, data).expect("an event has text keys only");
    text.push(b'\n');
}

/// What a watch waits for besides its batches.
enum Signal {
    End,
    KeepAlive,
}

/// Sends the batches until `end` resolves, and a comment at intervals so that proxies keep the
/// connection open.
pub(super) fn sse_response(
    mut batches: impl Stream<Item = WatchBatch> + Send + Unpin + 'static,
    end: impl Future<Output = ()> + Send + 'static,
) -> Response {
    let keep_alive = || sleep(limits::REST_WATCH_KEEPALIVE).map(|()| Signal::KeepAlive).boxed();
    // Otherwise a busy task would postpone the end, and send batches in the meantime.
    let end = unconstrained(end).map(|()| Signal::End).boxed();
    // This polls a future only after it was woken, and not for every batch.
    let mut signals = FuturesUnordered::from_iter([end, keep_alive()]);
    let chunks = futures::stream::poll_fn(move |context| match signals.poll_next_unpin(context) {
        Poll::Ready(Some(Signal::End) | None) => Poll::Ready(None),
        Poll::Ready(Some(Signal::KeepAlive)) => {
            signals.push(keep_alive());
            Poll::Ready(Some(Bytes::from_static(b":\n\n")))
        }
        Poll::Pending => batches.poll_next_unpin(context).map(|batch| Some(batch?.0)),
    });
    let headers = [(CONTENT_TYPE, "text/event-stream"), (CACHE_CONTROL, "no-cache")];
    (headers, Body::from_stream(chunks.map(Ok::<_, Infallible>))).into_response()
}

#[cfg(test)]
mod tests;
