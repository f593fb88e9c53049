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
    let events = futures::stream::iter([put, WatchEvent::Bookmark(Revision::new(7, 4))]);
    let body = to_bytes(sse_response(events).into_body(), 4_096).await.expect("a short answer");
    let text = String::from_utf8(body.to_vec()).expect("text");
    let ids: Vec<&str> = text.lines().filter_map(|line| line.strip_prefix("id:")).collect();
    assert_eq!(ids.iter().map(|id| id.trim()).collect::<Vec<_>>(), ["7.4"], "{text}");
}
