use std::future::pending;

use axum::body::to_bytes;
use rialto_types::object::{Document, Kind, Metadata};
use serde_json::Value;

use super::*;

#[tokio::test]
async fn only_a_bookmark_is_a_position_to_resume_from() {
    let mut metadata = Metadata::new(None, "a".parse().expect("a name"));
    metadata.resource_version = Some(Revision::new(7, 3));
    let document = Document {
        api_version: Kind::Workspace.api_version().into(),
        kind: "Workspace".into(),
        metadata,
        spec: Value::Null,
        status: None,
    };
    let put = WatchEvent::Put(Box::new(document));
    let events = futures::stream::iter([WatchBatch::encode(&[
        put,
        WatchEvent::Bookmark(Revision::new(7, 4)),
    ])]);
    let body =
        to_bytes(sse_response(events, pending()).into_body(), 4_096).await.expect("a short answer");
    let text = String::from_utf8(body.to_vec()).expect("text");
    let ids: Vec<&str> = text.lines().filter_map(|line| line.strip_prefix("id:")).collect();
    assert_eq!(ids.iter().map(|id| id.trim()).collect::<Vec<_>>(), ["7.4"], "{text}");
}

#[tokio::test(start_paused = true)]
async fn an_idle_watch_sends_comments_after_its_events() {
    let revision = Revision::new(7, 4);
    let batch = WatchBatch::encode(&[WatchEvent::Reset(revision), WatchEvent::Bookmark(revision)]);
    let response =
        sse_response(futures::stream::iter([batch]).chain(futures::stream::pending()), pending());
    assert_eq!(response.headers()[CONTENT_TYPE], "text/event-stream");
    let chunks = response.into_body().into_data_stream().map(|chunk| chunk.expect("no error"));
    let events = "event: reset\ndata: \"7.4\"\n\nevent: bookmark\ndata: \"7.4\"\nid: 7.4\n\n";
    assert_eq!(chunks.take(3).collect::<Vec<_>>().await, [events, ":\n\n", ":\n\n"]);
}

#[tokio::test]
async fn no_batch_follows_the_end_of_a_watch_even_on_a_busy_connection() {
    let batch = WatchBatch::encode(&[WatchEvent::Bookmark(Revision::new(7, 4))]);
    let (revoke, revoked) = tokio::sync::oneshot::channel::<()>();
    let response = sse_response(futures::stream::repeat(batch), revoked.map(drop));
    let mut chunks = response.into_body().into_data_stream();
    assert!(chunks.next().await.is_some());
    while tokio::task::coop::has_budget_remaining() {
        tokio::task::consume_budget().await;
    }
    drop(revoke);
    assert!(chunks.next().await.is_none());
}
