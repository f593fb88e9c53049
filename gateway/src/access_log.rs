//! One line of JSON per request and flow: who called what, where it went, how it ended.
//!
//! ```text
//!   flows of a worker --> buffer --(full, or a moment passed)--> bounded queue --> writer's thread
//! ```
//!
//! A slow disk or terminal must not hold up traffic: what does not fit into the queue is dropped
//! and counted.

use std::cell::{Cell, RefCell};
use std::io::Write;
use std::net::{IpAddr, SocketAddr};
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::thread;

use crate::limits;
use crate::metrics::Side;
use rialto_types::error::{Chain, Code};
use rialto_types::id::{ClusterName, InstanceId, ServiceName, SpiffeId, Timestamp};
use rialto_types::service::Transport;

mod line;
pub(crate) mod otlp_sink;

/// What one request or flow was. Borrowed: a record is written at once and never kept.
#[derive(Debug, Clone)]
pub struct AccessRecord<'a> {
    /// When it began.
    pub time: Timestamp,
    /// Which gateway of the flow says this.
    pub side: Side,
    /// The same on every gateway that it passed.
    pub flow: u128,
    pub caller: Option<&'a SpiffeId>,
    /// The cluster that speaks for the caller.
    pub caller_cluster: &'a ClusterName,
    /// Known near the caller only.
    pub caller_address: Option<IpAddr>,
    /// What the client dialled.
    pub service: &'a ServiceName,
    pub port: u16,
    pub transport: Transport,
    /// The rule that chose the backend, as `HTTPRoute books/reviews rule 0`.
    pub route: Option<&'a str>,
    pub backend: Option<&'a ServiceName>,
    /// Where it was served, or last tried.
    pub cluster: Option<&'a ClusterName>,
    pub gateway: Option<&'a InstanceId>,
    pub endpoint: Option<SocketAddr>,
    /// Absent for flows that are not HTTP.
    pub http: Option<HttpRecord<'a>>,
    /// Why it failed, from the table of codes; absent if the service itself answered.
    pub code: Option<Code>,
    /// The counter's label of a refusal or failure.
    pub reason: Option<&'a str>,
    pub attempts: u32,
    pub duration_us: u64,
    /// Content, as it came over the wire.
    pub bytes_from_client: u64,
    pub bytes_to_client: u64,
}

/// By default of a request whose head could not be read.
#[derive(Debug, Clone, Copy, Default)]
pub struct HttpRecord<'a> {
    pub method: &'a str,
    /// Without the query, which often holds secrets.
    pub path: &'a str,
    /// Absent if the client got no answer.
    pub status: Option<u16>,
    pub traceparent: Option<&'a str>,
    /// Only of gRPC.
    pub grpc_status: Option<u16>,
}

/// The log of one worker.
#[derive(Debug)]
pub struct AccessLog {
    buffer: RefCell<Vec<u8>>,
    timestamps: RefCell<line::TimestampCache>,
    writer: Option<SyncSender<Vec<u8>>>,
    dropped: Cell<u64>,
}

impl AccessLog {
    /// Writes on a thread of its own, which ends after the last worker's log.
    pub fn start(output: Box<dyn Write + Send>) -> std::io::Result<(Self, thread::JoinHandle<()>)> {
        let (writer, lines) = sync_channel(limits::ACCESS_LOG_BUFFERS_MAX);
        let thread = thread::Builder::new()
            .name("access-log".into())
            .spawn(move || write_lines(output, &lines))?;
        Ok((Self::new(Some(writer)), thread))
    }

    /// For another worker, into the same output: lines stay whole.
    pub fn for_worker(&self) -> Self {
        Self::new(self.writer.clone())
    }

    /// Takes records and writes none.
    pub fn disabled() -> Self {
        Self::new(None)
    }

    fn new(writer: Option<SyncSender<Vec<u8>>>) -> Self {
        Self {
            buffer: RefCell::default(),
            timestamps: RefCell::default(),
            writer,
            dropped: Cell::new(0),
        }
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

    /// Hands what is buffered to the writer.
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

    /// Flushes every moment, for as long as it is polled.
    pub async fn flush_periodically(&self) {
        loop {
            tokio::time::sleep(limits::ACCESS_LOG_DELAY_MAX).await;
            self.flush();
        }
    }

    /// Records that were lost because the output was too slow or broke.
    pub fn dropped(&self) -> u64 {
        self.dropped.get()
    }
}

impl Drop for AccessLog {
    fn drop(&mut self) {
        self.flush();
    }
}

/// What cannot be written, to a full disk for example, is tried again. Meanwhile the queue fills,
/// and those who send count what is lost.
fn write_lines(mut output: Box<dyn Write + Send>, lines: &Receiver<Vec<u8>>) {
    for lines in lines {
        let mut is_broken = false;
        while let Err(error) = output.write_all(&lines).and_then(|()| output.flush()) {
            if !std::mem::replace(&mut is_broken, true) {
                tracing::warn!(error = %Chain(&error), "the access log cannot be written for now");
            }
            thread::sleep(limits::ACCESS_LOG_RETRY);
        }
    }
}

/// As it is written.
#[cfg(test)]
pub(crate) fn line_of(record: &AccessRecord<'_>) -> Vec<u8> {
    let mut line = Vec::new();
    line::write(record, &mut line::TimestampCache::default(), &mut line);
    line
}

#[cfg(test)]
mod tests;
