//! Reads server-sent events (WHATWG HTML, 9.2) as far as the API sends them.

use crate::limits;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use rialto_types::api::WatchEvent;
use serde::de::DeserializeOwned;

/// The events of one watch.
#[derive(Debug)]
pub struct WatchEvents {
    body: Incoming,
    buffer: Vec<u8>,
}

impl WatchEvents {
    pub fn new(body: Incoming) -> Self {
        Self { body, buffer: Vec::new() }
    }

    /// The next event; `None` when the stream ended. Reconnect with the last revision seen.
    pub async fn next(&mut self) -> Option<WatchEvent> {
        self.next_as().await
    }

    /// The next event that `T` can read from `{"event": NAME, "data": DATA}`.
    pub(super) async fn next_as<T: DeserializeOwned>(&mut self) -> Option<T> {
        loop {
            while let Some(end) = self.buffer.windows(2).position(|pair| pair == b"\n\n") {
                let block: Vec<u8> = self.buffer.drain(..end + 2).collect();
                if let Some(event) = parse(&String::from_utf8_lossy(&block)) {
                    return Some(event);
                }
            }
            if self.buffer.len() > limits::REST_EVENT_BYTES_MAX {
                return None;
            }
            let frame = self.body.frame().await?.ok()?;
            if let Some(data) = frame.data_ref() {
                self.buffer.extend_from_slice(data);
            }
        }
    }
}

fn parse<T: DeserializeOwned>(block: &str) -> Option<T> {
    let mut name = "";
    let mut data = String::new();
    for line in block.lines() {
        if let Some(value) = line.strip_prefix("event:") {
            name = value.trim();
        } else if let Some(value) = line.strip_prefix("data:") {
            data.push_str(value.trim_start());
        }
    }
    let value: serde_json::Value = serde_json::from_str(&data).ok()?;
    serde_json::from_value(serde_json::json!({ "event": name, "data": value })).ok()
}
