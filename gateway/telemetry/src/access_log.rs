//! The access log: one JSON line for each request and flow, with its caller, destination and
//! outcome.
//!
//! ```text
//!   worker's flows --> buffer --(full, or flush interval)--> bounded queue --> writer thread
//! ```
//!
//! A slow disk or terminal must not block traffic, so records that overflow the queue are dropped
//! and counted.

use std::cell::{Cell, RefCell};
use std::io::Write;
use std::net::{IpAddr, SocketAddr};
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::thread;

use rialto_routing::admission::AuditDenial;
use rialto_types::error::{Chain, Code};
use rialto_types::id::{ClusterName, InstanceId, ServiceName, SpiffeId, Timestamp};
use rialto_types::resource::service::Transport;

use crate::limits;
use crate::side::Side;

mod line;
pub mod otlp_sink;

/// One access log entry. It borrows its data because it is serialized immediately.
#[derive(Debug, Clone)]
pub struct AccessRecord<'a> {
    pub time: Timestamp,
    /// Whether the source or the destination gateway logs this entry.
    pub side: Side,
    /// The flow id, which is the same on both gateways.
    pub flow: u128,
    pub caller: Option<&'a SpiffeId>,
    /// The cluster that vouches for the caller's identity.
    pub caller_cluster: &'a ClusterName,
    /// Only known at the source gateway.
    pub caller_address: Option<IpAddr>,
    /// The service that the client connected to.
    pub service: &'a ServiceName,
    pub port: u16,
    pub transport: Transport,
    /// The rule that chose the backend, as `HTTPRoute books/reviews rule 0`.
    pub route: Option<&'a str>,
    pub backend: Option<&'a ServiceName>,
    /// The cluster that served the call, or that was tried last.
    pub cluster: Option<&'a ClusterName>,
    pub gateway: Option<&'a InstanceId>,
    pub endpoint: Option<SocketAddr>,
    /// Absent for flows that are not HTTP.
    pub http: Option<HttpRecord<'a>>,
    /// The gateway's error code; `None` if the service itself responded.
    pub code: Option<Code>,
    /// The `reason` metric label of a refusal or failure.
    pub reason: Option<&'a str>,
    /// Why an AccessPolicy in audit mode would deny the call.
    pub would_deny: Option<&'a AuditDenial>,
    /// Only at an edge.
    pub edge: Option<&'a EdgeRecord>,
    pub attempts: u32,
    pub duration_us: u64,
    /// Body or payload bytes, as received.
    pub bytes_from_client: u64,
    pub bytes_to_client: u64,
}

/// The HTTP fields of an entry. The default describes a request whose headers could not be parsed.
#[derive(Debug, Clone, Copy, Default)]
pub struct HttpRecord<'a> {
    pub method: &'a str,
    /// Without the query, which often holds secrets.
    pub path: &'a str,
    /// `None` if the client got no response.
    pub status: Option<u16>,
    pub traceparent: Option<&'a str>,
    /// Only set for gRPC.
    pub grpc_status: Option<u16>,
}

/// How a request or connection arrived at an edge.
#[derive(Debug, Clone)]
pub struct EdgeRecord {
    /// The listener's port.
    pub port: u16,
    /// The request's `Host`, or else the TLS server name.
    pub host: Option<String>,
    /// The rule of the Gateway that matched a request.
    pub rule: Option<String>,
    pub request_id: Option<String>,
    /// Whether the edge selected a backend. If not, the entry's service is the Gateway's name.
    pub is_forwarded: bool,
}

/// One worker's handle to the access log.
#[derive(Debug)]
pub struct AccessLog {
    buffer: RefCell<Vec<u8>>,
    timestamps: RefCell<line::TimestampCache>,
    writer: Option<SyncSender<Vec<u8>>>,
    dropped: Cell<u64>,
}

impl AccessLog {
    /// Starts the writer thread, which exits when the last handle is dropped.
    pub fn start(output: Box<dyn Write + Send>) -> std::io::Result<(Self, thread::JoinHandle<()>)> {
        let (writer, lines) = sync_channel(limits::ACCESS_LOG_BUFFERS_MAX);
        let thread = thread::Builder::new()
            .name("access-log".into())
            .spawn(move || write_lines(output, &lines))?;
        Ok((Self::new(Some(writer)), thread))
    }

    /// Creates a handle with the same output for another worker. Lines never interleave.
    pub fn for_worker(&self) -> Self {
        Self::new(self.writer.clone())
    }

    /// Creates a log that discards all records.
    pub fn disabled() -> Self {
        Self::new(None)
    }

    fn new(writer: Option<SyncSender<Vec<u8>>>) -> Self {
        let dropped = Cell::new(0);
        Self { buffer: RefCell::default(), timestamps: RefCell::default(), writer, dropped }
    }

    pub fn write(&self, record: &AccessRecord<'_>) {
        if self.writer.is_none() {
            return;
        }
        let mut buffer = self.buffer.borrow_mut();
        if buffer.capacity() == 0 {
            buffer.reserve(limits::ACCESS_LOG_BUFFER_BYTES + limits::ACCESS_LOG_LINE_BYTES);
        }
        line::write(record, &mut self.timestamps.borrow_mut(), &mut buffer);
        let is_full = buffer.len() >= limits::ACCESS_LOG_BUFFER_BYTES;
        drop(buffer);
        if is_full {
            self.flush();
        }
    }

    #[inline]
    pub fn is_enabled(&self) -> bool {
        self.writer.is_some()
    }

    /// Queues the buffered lines for the writer thread.
    pub fn flush(&self) {
        let lines = self.buffer.take();
        let Some(writer) = self.writer.as_ref().filter(|_| !lines.is_empty()) else { return };
        match writer.try_send(lines) {
            Ok(()) => {}
            Err(TrySendError::Full(lines) | TrySendError::Disconnected(lines)) => {
                let count = lines.iter().filter(|&&byte| byte == b'\n').count();
                self.dropped.set(self.dropped.get() + count as u64);
            }
        }
    }

    /// The number of records dropped because the output was too slow or failed.
    pub fn dropped(&self) -> u64 {
        self.dropped.get()
    }
}

impl Drop for AccessLog {
    fn drop(&mut self) {
        self.flush();
    }
}

/// The writer thread. It retries a failed write, for example on a full disk. Meanwhile the queue
/// fills up and the workers count the records that they drop.
fn write_lines(mut output: Box<dyn Write + Send>, lines: &Receiver<Vec<u8>>) {
    for lines in lines {
        let mut is_broken = false;
        while let Err(error) = output.write_all(&lines).and_then(|()| output.flush()) {
            if !std::mem::replace(&mut is_broken, true) {
                tracing::warn!(error = %Chain(&error), "cannot write the access log; retrying");
            }
            thread::sleep(limits::ACCESS_LOG_RETRY);
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
