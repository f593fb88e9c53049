//! The state of one HTTP/2 connection. It does no I/O: its driver passes in the bytes that arrive
//! and sends those that it produces.
//!
//! ```text
//!   receive ─> control     SETTINGS, PING, GOAWAY
//!          └─> messages ─> each stream's inbox ─> the request's task
//!   output <── send <───── each stream's outbox <─┘
//! ```
//!
//! A client's connection serves only that client, so a flood closes it. Many requests share a
//! connection to an endpoint, so nothing that happens on a single stream may close it.

use std::collections::{BTreeMap, VecDeque};
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use bytes::Bytes;
use rialto_gateway_io::clock;
use rialto_gateway_io::memory::MemoryBudget;
use rialto_gateway_io::waker::{store_waker, wake};
use slab::Slab;

use super::decode::HeaderBlock;
use super::error::{ErrorCode, StreamFailure, Violation};
use super::frame::{self, Frame, StreamId};
use super::hpack::HpackDecoder;
use super::window::StreamWindow;
use crate::chunks::Chunks;
use crate::config::Http2Config;
use crate::frames::FrameEncoder;
use crate::limits;

mod control;
mod inbox;
mod messages;
mod receive;
mod send;

use control::{PeerSettings, Phase};
use inbox::Inbox;
pub use inbox::MessageEnd;
use receive::{FloodCounters, PartialBlock};
use send::Outbox;

/// Who is at the other end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PeerRole {
    Client,
    Endpoint,
}

/// Names a stream until [`Http2Session::release`] is called with it.
pub type StreamKey = usize;

#[derive(Debug)]
pub struct Http2Session {
    role: PeerRole,
    config: Http2Config,
    budget: MemoryBudget,
    phase: Phase,
    peer: PeerSettings,

    /// Includes closed streams whose request is still being served.
    streams: Slab<StreamState>,
    open: BTreeMap<StreamId, StreamKey>,
    /// The most recently opened stream. Without server push, only one side opens streams.
    last_stream: StreamId,
    /// Streams that either side has reset with an error.
    reset_count: usize,
    /// The newest stream that the gateway has reset. Frames for it or older ones may be in flight.
    last_reset: StreamId,
    /// A client's requests that have not been accepted yet.
    requests: VecDeque<NewRequest>,

    /// The part of a client's preface that has not arrived yet.
    preface_left: &'static [u8],
    /// The beginning of a frame, or all input since the session asked to yield.
    unparsed: Vec<u8>,
    partial_block: Option<PartialBlock>,
    hpack: HpackDecoder,
    block: HeaderBlock,
    /// The size of the headers since the session last yielded.
    decoded_bytes: usize,
    refused_blocks: usize,
    floods: FloodCounters,
    stream_window: StreamWindow,
    awaits_settings_ack: bool,
    /// Set if streams' windows grow with the path.
    round_trip: Option<Duration>,
    /// When the first settings were sent, while their acknowledgement is awaited to measure that.
    measured_since: Option<Instant>,
    /// Streams that have filled their window, and when a reader last caught up with one.
    full_streams: usize,
    caught_up_at: Option<Instant>,
    is_strained: bool,
    /// Bytes of DATA since the last update of the connection's window.
    received_bytes: u32,

    output: Vec<u8>,
    /// The bytes at the start of `output` that have been sent.
    output_sent: usize,
    /// The position of `output` among all bytes of the connection.
    output_position: u64,
    send_window: usize,
    /// Streams that have data and wait for `send_window` or for room in `output`.
    send_queue: VecDeque<StreamKey>,

    driver: Option<Waker>,
    /// The task that waits for the acknowledgement of a keep-alive ping.
    pinger: Option<Waker>,
    awaits_pong: bool,
    activity: u64,
}

#[derive(Debug)]
struct StreamState {
    id: StreamId,
    /// The end of the output when the stream was opened; see `output_position`.
    opened_at: u64,
    inbox: Inbox,
    outbox: Outbox,
    has_filled_window: bool,
    failure: Option<StreamFailure>,
    /// The task that waits for `failure`.
    watcher: Option<Waker>,
}

impl StreamState {
    fn is_closed(&self) -> bool {
        self.failure.is_some() || (self.inbox.has_ended() && self.outbox.has_ended)
    }
}

#[derive(Debug)]
pub struct NewRequest {
    pub key: StreamKey,
    pub head: Bytes,
    pub is_websocket: bool,
}

impl Http2Session {
    pub fn new(role: PeerRole, config: Http2Config, budget: &MemoryBudget) -> Self {
        let (preface_left, own_preface) = match role {
            PeerRole::Client => (frame::PREFACE, &[][..]),
            PeerRole::Endpoint => (&[][..], frame::PREFACE),
        };
        let mut session = Self {
            role,
            config,
            budget: budget.clone(),
            phase: Phase::Open,
            peer: PeerSettings::default(),
            streams: Slab::new(),
            open: BTreeMap::new(),
            last_stream: 0,
            reset_count: 0,
            last_reset: 0,
            requests: VecDeque::new(),
            preface_left,
            unparsed: Vec::new(),
            partial_block: None,
            hpack: HpackDecoder::default(),
            block: HeaderBlock::default(),
            decoded_bytes: 0,
            refused_blocks: 0,
            floods: FloodCounters::default(),
            stream_window: StreamWindow::new(config.stream_window_bytes, budget.usage()),
            awaits_settings_ack: false,
            round_trip: None,
            measured_since: None,
            full_streams: 0,
            caught_up_at: None,
            is_strained: false,
            received_bytes: 0,
            output: own_preface.to_vec(),
            output_sent: 0,
            output_position: 0,
            send_window: frame::DEFAULT_WINDOW as usize,
            send_queue: VecDeque::new(),
            driver: None,
            pinger: None,
            awaits_pong: false,
            activity: 0,
        };
        session.send_initial_settings();
        session
    }

    /// For a client that may be far away. Call it before the first output is sent.
    pub fn allow_window_growth(&mut self) {
        self.round_trip = Some(limits::HTTP2_INITIAL_ROUND_TRIP);
        self.measured_since = Some(clock::precise());
    }

    /// Whether a new stream could suffer from another one: the endpoint has not read an upload, or
    /// buffers a response for a slow reader. Servers limit both for a whole connection.
    pub fn is_held_up(&self) -> bool {
        let is_recent = |at| clock::coarse() < at + limits::HTTP2_HELD_UP_TIME;
        self.full_streams > 0
            || self.caught_up_at.is_some_and(is_recent)
            || self.send_window < frame::PAYLOAD_BYTES
    }

    /// Whether the endpoint has complained of load, or may still hold an abandoned response.
    pub fn is_strained(&self) -> bool {
        self.is_strained
    }

    pub fn serves_client(&self) -> bool {
        self.role == PeerRole::Client
    }

    /// Sets the task to wake when there is new output, or when the session has finished.
    #[inline]
    pub fn set_driver(&mut self, driver: Option<&Waker>) {
        self.driver = driver.cloned();
    }

    /// A counter that increases whenever the peer sends data or unblocks a full socket.
    pub fn activity(&self) -> u64 {
        self.activity
    }

    pub fn record_activity(&mut self) {
        self.activity += 1;
    }

    /// Bytes that wait for the peer: unsent output, and the beginning of a frame or header block.
    #[inline]
    pub fn buffered_bytes(&self) -> usize {
        let output = if self.output.is_empty() { 0 } else { self.output.capacity() };
        let block = self.partial_block.as_ref().map_or(0, |block| block.encoded.capacity());
        output + block + self.unparsed.capacity()
    }

    pub fn request_count(&self) -> usize {
        self.requests.len()
    }

    /// Takes a client's next request. The caller must release its stream.
    pub fn accept(&mut self) -> Option<NewRequest> {
        self.requests.pop_front()
    }

    /// How many concurrent streams an endpoint accepts on this connection.
    pub fn streams_max(&self) -> usize {
        if self.is_exhausted() { 0 } else { self.peer.streams_max }
    }

    pub fn reset_count(&self) -> usize {
        self.reset_count
    }

    /// Whether no stream can ever be opened again.
    pub fn is_exhausted(&self) -> bool {
        self.phase != Phase::Open || self.last_stream == frame::LARGEST_U31
    }

    /// Opens a stream to an endpoint. The caller must send its headers at once, because streams
    /// begin in the order of their identifiers, and must release it later.
    pub fn open_stream(&mut self, is_head_request: bool) -> Option<StreamKey> {
        if self.open.len() >= self.streams_max() {
            return None;
        }
        self.last_stream = (self.last_stream + 1) | 1;
        Some(self.insert_stream(self.last_stream, Inbox::for_response(is_head_request)))
    }

    fn insert_stream(&mut self, id: StreamId, inbox: Inbox) -> StreamKey {
        let opened_at = self.output_position + self.output.len() as u64;
        let outbox = Outbox::default();
        let key = self.streams.insert(StreamState {
            id,
            opened_at,
            inbox,
            outbox,
            has_filled_window: false,
            failure: None,
            watcher: None,
        });
        self.open.insert(id, key);
        key
    }

    #[inline]
    pub fn is_receiving(&self, key: StreamKey) -> bool {
        let stream = &self.streams[key];
        !stream.inbox.has_ended() && stream.failure.is_none()
    }

    /// Forgets a stream, and resets it if it is still open.
    #[inline]
    pub fn release(&mut self, key: StreamKey) {
        // After a complete response, this code only stops the upload (RFC 9113 section 8.1).
        let has_responded = self.serves_client() && self.streams[key].outbox.has_ended;
        self.reset(key, if has_responded { ErrorCode::NO_ERROR } else { ErrorCode::CANCEL });
        self.full_streams -= usize::from(self.streams.remove(key).has_filled_window);
        if self.streams.is_empty() {
            self.caught_up_at = None;
        }
        if self.streams.is_empty() && self.streams.capacity() > limits::HTTP2_KEPT_STREAMS_MAX {
            self.streams = Slab::new();
            self.requests = VecDeque::new();
        }
    }

    /// Takes what has arrived on a stream; see [`Inbox::read`].
    pub fn try_read(
        &mut self,
        key: StreamKey,
        on_end: impl FnOnce(MessageEnd, &mut FrameEncoder) -> Result<(), StreamFailure>,
        out: &mut Chunks,
    ) -> Poll<Result<bool, StreamFailure>> {
        self.streams[key].inbox.read(on_end, out)
    }

    /// Like [`Self::try_read`], for a reader that has forwarded all earlier data. Only this lets
    /// the peer send more, so a stream never buffers more than its window.
    pub fn poll_read(
        &mut self,
        key: StreamKey,
        context: &Context<'_>,
        on_end: impl FnOnce(MessageEnd, &mut FrameEncoder) -> Result<(), StreamFailure>,
        out: &mut Chunks,
    ) -> Poll<Result<bool, StreamFailure>> {
        let stream = &mut self.streams[key];
        let id = stream.id;
        let mut increment = stream.inbox.take_window_update(self.stream_window.update_threshold());
        if let Some((bytes, round_trip)) = increment.zip(self.round_trip) {
            increment = Some(stream.inbox.fit_to_path(bytes, round_trip, &self.budget));
        }
        let polled = stream.inbox.read(on_end, out);
        if polled.is_pending() {
            store_waker(&mut stream.inbox.reader, context.waker());
            if std::mem::take(&mut stream.has_filled_window) {
                self.full_streams -= 1;
                self.caught_up_at = Some(clock::coarse());
            }
        }
        if let Some(increment @ 1..) = increment {
            self.send_frame(frame::WINDOW_UPDATE, 0, id, &increment.to_be_bytes());
        }
        polled
    }

    pub fn unread(&mut self, key: StreamKey, chunk: Bytes) {
        self.streams[key].inbox.unread(chunk);
    }

    #[inline]
    pub fn failure(&self, key: StreamKey) -> Option<StreamFailure> {
        self.streams[key].failure
    }

    pub fn poll_failure(&mut self, key: StreamKey, context: &Context<'_>) -> Poll<()> {
        let stream = &mut self.streams[key];
        if stream.failure.is_some() {
            return Poll::Ready(());
        }
        store_waker(&mut stream.watcher, context.waker());
        Poll::Pending
    }

    /// Resets a stream unless it is closed. Data that is already in the output goes first.
    #[inline]
    pub fn reset(&mut self, key: StreamKey, code: ErrorCode) {
        if !self.streams[key].is_closed() {
            self.send_reset(self.streams[key].id, code);
            self.fail_stream(key, StreamFailure::ResetLocally(code));
        }
    }

    fn send_reset(&mut self, id: StreamId, code: ErrorCode) {
        self.last_reset = self.last_reset.max(id);
        self.send_frame(frame::RST_STREAM, 0, id, &code.0.to_be_bytes());
    }

    /// Handles a stream error (RFC 9113 section 5.4.2). Fails if a client causes too many.
    fn reject_stream(&mut self, id: StreamId, violation: Violation) -> Result<(), Violation> {
        tracing::debug!(%violation, peer = ?self.role, "resetting an HTTP/2 stream");
        match self.open.get(&id) {
            Some(key) => self.reset(*key, violation.code),
            None => self.send_reset(id, violation.code),
        }
        self.floods.count_stream_error(self.role)
    }

    fn fail_stream(&mut self, key: StreamKey, failure: StreamFailure) {
        self.reset_count += usize::from(failure != StreamFailure::ResetByPeer(ErrorCode::NO_ERROR));
        self.discard_outbox(key);
        let stream = &mut self.streams[key];
        self.is_strained |= (stream.has_filled_window && !stream.inbox.has_ended())
            || failure == StreamFailure::ResetByPeer(ErrorCode::ENHANCE_YOUR_CALM);
        stream.failure = Some(failure);
        stream.inbox.fail(failure);
        wake(&mut stream.watcher);
        self.close_if_ended(key);
    }

    /// Fails the open streams after `last_kept`.
    fn fail_streams_after(&mut self, last_kept: StreamId, failure: StreamFailure) {
        for key in self.open.split_off(&(last_kept + 1)).into_values() {
            self.fail_stream(key, failure);
        }
    }

    fn close_if_ended(&mut self, key: StreamKey) {
        let stream = &self.streams[key];
        if stream.is_closed() {
            self.open.remove(&stream.id);
        }
    }

    fn send_frame(&mut self, kind: u8, flags: u8, stream: StreamId, payload: &[u8]) {
        Frame { kind, flags, stream, payload }.write(&mut self.output);
        wake(&mut self.driver);
    }

    /// The size at which a header list is discarded. It is a multiple of the configured limit,
    /// because only the request's own check can respond with the name of the setting.
    fn header_list_bytes_max(&self) -> u32 {
        let multiple = match self.role {
            PeerRole::Client => 2,
            PeerRole::Endpoint => 16,
        };
        multiple * self.config.header_bytes_max + 32 * self.config.header_count_max
    }
}

#[cfg(test)]
mod tests;
