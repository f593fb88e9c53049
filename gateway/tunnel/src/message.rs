//! Control messages between two gateways. Each direction of a connection has one control stream,
//! framed as `length u32 | JSON`.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use rialto_routing::health::HealthDelta;
use rialto_types::format::Format;
use rialto_types::id::InstanceId;
use rialto_types::report::{DeadPort, HealthSummary};
use serde::{Deserialize, Serialize};

use super::{ConnectionId, RecvStream, SendStream, StreamError};
use crate::limits;

/// A control message. Unknown fields are ignored, so newer peers can add some.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "camelCase")]
pub enum PeerMessage {
    /// The first message. The sender has verified the peer's identity, and streams may be opened.
    Hello {
        gateway: InstanceId,
        /// The newest format that the sender can read.
        #[serde(default)]
        format: Format,
        /// `None` if the sender does not support flow migration.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        place: Option<ConnectionOwner>,
        /// Changes when the gateway restarts, but not in a reload. Since format 9.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        start: Option<u64>,
        /// Changes in a reload too. Since format 10.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        process: Option<u64>,
    },
    /// What has changed in the health of the sender's cluster since the previous `Health` on this
    /// connection. Among all connections, the highest version counts. Since format 10.
    Health {
        version: u64,
        delta: HealthDelta,
    },
    /// The sender has missed a reply on some connection, so ping on all of them. Only the side
    /// behind a NAT can renew their mappings. Since format 10.
    Wake,
    /// Format 9 has these three in place of `Health`: all summaries, the same as before on this
    /// connection, and all ports whose endpoints fail their health checks.
    Summary {
        services: Vec<HealthSummary>,
    },
    SameSummary,
    Dead {
        ports: Vec<DeadPort>,
    },
    /// Open no new streams on this connection. Open streams continue.
    Retiring,
    /// Open no new streams to this gateway on any connection.
    Draining,
    /// This gateway will drain soon. Call it only if nothing else can serve. Since format 9.
    Stopping,
    /// This process may still fail its reload, so prefer any other connection until `Serving`.
    /// Both since format 9.
    Standby,
    Serving,
    /// A reload has replaced this process. Dial again for new streams, but keep this connection
    /// open for those of the sender. Since format 9.
    Replaced,
    /// The sender is losing many of its packets on this connection. Since format 9.
    Starved,
    /// An unknown message from a newer peer.
    #[serde(other)]
    Unknown,
}

/// Identifies the worker and the connection on the side that sends `Hello`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConnectionOwner {
    /// Flows migrate only between connections of the same worker.
    pub worker: u64,
    pub connection: ConnectionId,
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(
        "a peer message has {0} bytes, at most {max} are allowed",
        max = limits::PEER_MESSAGE_BYTES_MAX
    )]
    TooLong(usize),
    #[error("a peer message cannot be read")]
    Json(#[source] serde_json::Error),
    #[error("the control stream broke")]
    Stream(#[source] StreamError),
    #[error("the control stream ended inside a message")]
    Truncated,
}

pub async fn write(stream: &mut SendStream, message: &PeerMessage) -> Result<(), Error> {
    stream.write_chunk(encode(message)?).await.map_err(Error::Stream)
}

/// Appends spaces, which every reader of JSON skips, up to a length of `bytes_min`.
pub(crate) async fn write_padded(
    stream: &mut SendStream,
    message: &PeerMessage,
    bytes_min: usize,
) -> Result<(), Error> {
    let mut json = serde_json::to_vec(message).map_err(Error::Json)?;
    json.resize(json.len().max(bytes_min), b' ');
    stream.write_chunk(frame(&json)?).await.map_err(Error::Stream)
}

fn encode(message: &PeerMessage) -> Result<Bytes, Error> {
    frame(&serde_json::to_vec(message).map_err(Error::Json)?)
}

fn frame(json: &[u8]) -> Result<Bytes, Error> {
    let length = u32::try_from(json.len())
        .ok()
        .filter(|_| json.len() <= limits::PEER_MESSAGE_BYTES_MAX)
        .ok_or(Error::TooLong(json.len()))?;
    let mut bytes = BytesMut::with_capacity(4 + json.len());
    bytes.put_u32(length);
    bytes.put_slice(json);
    Ok(bytes.freeze())
}

/// Reads messages from a control stream.
#[derive(Debug)]
pub struct ControlReader {
    stream: RecvStream,
    buffer: BytesMut,
}

impl ControlReader {
    pub fn new(stream: RecvStream) -> Self {
        Self { stream, buffer: BytesMut::new() }
    }

    /// The next message, or `None` at the end of the stream.
    pub async fn next(&mut self) -> Result<Option<PeerMessage>, Error> {
        loop {
            if let Some(message) = decode(&mut self.buffer)? {
                return Ok(Some(message));
            }
            match self.stream.read_chunk().await.map_err(Error::Stream)? {
                Some(chunk) => self.buffer.extend_from_slice(&chunk),
                None if self.buffer.is_empty() => return Ok(None),
                None => return Err(Error::Truncated),
            }
        }
    }
}

pub(crate) fn decode(buffer: &mut BytesMut) -> Result<Option<PeerMessage>, Error> {
    let Some(prefix) = buffer.first_chunk::<4>() else {
        return Ok(None);
    };
    let length = usize::try_from(u32::from_be_bytes(*prefix)).unwrap_or(usize::MAX);
    if length > limits::PEER_MESSAGE_BYTES_MAX {
        return Err(Error::TooLong(length));
    }
    if buffer.len() < 4 + length {
        return Ok(None);
    }
    buffer.advance(4);
    let json = buffer.split_to(length);
    serde_json::from_slice(&json).map(Some).map_err(Error::Json)
}

#[cfg(test)]
mod tests;
