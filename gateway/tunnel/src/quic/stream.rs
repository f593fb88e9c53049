//! The send and receive halves of a QUIC stream. They access the connection state directly.

use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::{Buf, Bytes, BytesMut};
use quinn_proto::coding::Codec;
use quinn_proto::{ReadError, StreamId, VarInt, WriteError};
use rialto_gateway_io::waker::store_waker;
use rialto_transport::memory::{MemoryUsage, ReceiveWindow};

use super::QuicConnection;
use super::reorder::ReorderBuffer;
use super::state::{QuicState, SharedConnection};
use crate::limits;
use crate::{ChunksWritten, ResetCode, StreamError};

#[derive(Debug)]
pub(crate) struct QuicSendStream {
    id: StreamId,
    connection: Arc<QuicConnection>,
    ended: bool,
}

impl QuicSendStream {
    pub(super) fn new(id: StreamId, connection: Arc<QuicConnection>) -> Self {
        connection.shared.lock().stream_entry(id).halves += 1;
        Self { id, connection, ended: false }
    }

    pub(crate) fn id(&self) -> u64 {
        VarInt::from(self.id).into_inner()
    }

    pub(crate) fn connection(&self) -> &Arc<QuicConnection> {
        &self.connection
    }

    pub(crate) fn poll_write_chunks(
        &mut self,
        context: &mut Context<'_>,
        chunks: &mut [Bytes],
    ) -> Poll<Result<ChunksWritten, StreamError>> {
        let shared: &SharedConnection = &self.connection.shared;
        let mut state = shared.lock();
        if let Some(lost) = state.lost() {
            return Poll::Ready(Err(StreamError::ConnectionLost(lost.clone())));
        }
        if self.ended {
            return Poll::Ready(Err(StreamError::Closed));
        }
        let wanted = chunks.iter().map(Bytes::len).sum();
        let written = if wanted < limits::TUNNEL_SMALL_WRITE_BYTES {
            state.with_double_window(|state| write(state, self.id, chunks, wanted))
        } else {
            state.grow_send_window();
            write(&mut state, self.id, chunks, wanted)
        };
        shared.queue_credit(&mut state);
        match written {
            Ok(written) => {
                shared.queue_transmit(&mut state);
                Poll::Ready(Ok(written))
            }
            Err(WriteError::Blocked) => {
                state.block_writer(self.id, context.waker());
                Poll::Pending
            }
            Err(WriteError::Stopped(code)) => {
                Poll::Ready(Err(StreamError::Stopped(convert_code(code))))
            }
            Err(WriteError::ClosedStream) => Poll::Ready(Err(StreamError::Closed)),
        }
    }

    /// Sends a QUIC datagram for this stream's flow. Returns `false` if it is too large for the
    /// path or the peer, or the connection is lost.
    pub(crate) fn send_datagram(&mut self, datagram: &[u8]) -> bool {
        let shared: &SharedConnection = &self.connection.shared;
        let mut state = shared.lock();
        let max = state.connection.datagrams().max_size();
        let mut framed = BytesMut::with_capacity(VarInt::MAX_SIZE + datagram.len());
        VarInt::from(self.id).encode(&mut framed);
        if state.lost().is_some() || max.is_none_or(|max| framed.len() + datagram.len() > max) {
            return false;
        }
        framed.extend_from_slice(datagram);
        // If the send buffer is full, the oldest datagram is dropped.
        let sent = state.connection.datagrams().send(framed.freeze(), true);
        shared.queue_transmit(&mut state);
        sent.is_ok()
    }

    pub(crate) fn finish(&mut self) -> Result<(), StreamError> {
        let shared: &SharedConnection = &self.connection.shared;
        let mut state = shared.lock();
        let finished = state.connection.send_stream(self.id).finish();
        // A stream that the peer has stopped must be reset, or draining would wait for it forever.
        self.ended = finished.is_ok();
        shared.queue_transmit(&mut state);
        finished.map_err(|_| StreamError::Closed)
    }

    pub(crate) fn reset(&mut self, code: ResetCode) {
        self.ended = true;
        let shared: &SharedConnection = &self.connection.shared;
        let mut state = shared.lock();
        // An error means that the stream has already ended.
        if state.connection.send_stream(self.id).reset(code.number().into()).is_ok() {
            shared.queue_transmit(&mut state);
        }
    }
}

/// Writes as much as the stream's credit and QUIC's own windows allow.
fn write(
    state: &mut QuicState,
    id: StreamId,
    chunks: &mut [Bytes],
    wanted: usize,
) -> Result<ChunksWritten, WriteError> {
    let QuicState { connection, windows, streams: slots, .. } = state;
    let mut stream = connection.send_stream(id);
    let slot = slots.get_mut(&id).ok_or(WriteError::ClosedStream)?;
    if !windows.has_credit_stream() {
        let written = stream.write_chunks(chunks)?;
        slot.ticket = None;
        return Ok(ChunksWritten { bytes: written.bytes, chunks: written.chunks });
    }
    windows.flow_control.borrow_spare(id.into(), &mut slot.credit, wanted);
    let mut left = slot.credit.send.available();
    let fits =
        |chunk: &&Bytes| left.checked_sub(chunk.len()).inspect(|rest| left = *rest).is_some();
    let whole = chunks.iter().take_while(fits).count();
    let written = if whole > 0 || chunks.is_empty() {
        let written = stream.write_chunks(&mut chunks[..whole])?;
        ChunksWritten { bytes: written.bytes, chunks: written.chunks }
    } else if left > 0 {
        let bytes = stream.write_chunks(&mut [chunks[0].slice(..left)])?.bytes;
        chunks[0].advance(bytes);
        ChunksWritten { bytes, chunks: 0 }
    } else {
        return Err(match stream.stopped() {
            Ok(None) => WriteError::Blocked,
            Ok(Some(code)) => WriteError::Stopped(code),
            Err(_) => WriteError::ClosedStream,
        });
    };
    slot.credit.send.spend(written.bytes);
    slot.ticket = None;
    Ok(written)
}

impl Drop for QuicSendStream {
    fn drop(&mut self) {
        if !self.ended {
            // A truncated flow must not look complete.
            self.reset(ResetCode::Cancelled);
        }
        self.connection.shared.lock().release_half(self.id);
    }
}

#[derive(Debug)]
pub(crate) struct QuicRecvStream {
    id: StreamId,
    connection: Arc<QuicConnection>,
    /// Boxed, because every request moves a stream, also on the other transport.
    reorder: Box<ReorderBuffer>,
    /// Why no more data will arrive.
    end: Option<RecvEnd>,
}

#[derive(Debug, Clone, Copy)]
enum RecvEnd {
    Finished,
    Reset(VarInt),
    /// Stopped by this side.
    Stopped,
}

impl RecvEnd {
    fn result<T>(self) -> Result<Option<T>, StreamError> {
        match self {
            Self::Finished => Ok(None),
            Self::Reset(code) => Err(StreamError::Reset(convert_code(code))),
            Self::Stopped => Err(StreamError::Closed),
        }
    }
}

impl QuicRecvStream {
    pub(super) fn new(id: StreamId, connection: Arc<QuicConnection>) -> Self {
        connection.shared.lock().stream_entry(id).halves += 1;
        Self { id, connection, reorder: Box::default(), end: None }
    }

    pub(crate) fn id(&self) -> u64 {
        VarInt::from(self.id).into_inner()
    }

    /// Reads chunks until `out` is full or no data is left. An end or reset that follows the data
    /// is reported by the next call.
    pub(crate) fn poll_read_chunks(
        &mut self,
        context: &mut Context<'_>,
        out: &mut [Bytes],
    ) -> Poll<Result<Option<usize>, StreamError>> {
        let shared: &SharedConnection = &self.connection.shared;
        let mut state = shared.lock();
        let buffered = self.reorder.bytes();
        let mut taken = self.reorder.take(out);
        let mut is_drained = state.stream_entry(self.id).is_drained;
        if self.end.is_none() && taken < out.len() && !is_drained {
            let may_buffer = state.reorder_bytes < limits::TUNNEL_REORDER_BYTES_MAX;
            let mut stream = state.connection.recv_stream(self.id);
            let Ok(mut chunks) = stream.read(false) else {
                return Poll::Ready(Err(StreamError::Closed));
            };
            while self.end.is_none() && taken < out.len() {
                // If the reorder limit is reached, leave out-of-order data in `quinn-proto`.
                if !may_buffer
                    && let Ok(Some(first)) = chunks.next(0)
                    && !self.reorder.is_next(first.offset)
                {
                    break;
                }
                match chunks.next(usize::MAX) {
                    Ok(Some(chunk)) => {
                        self.reorder.put(chunk.offset, chunk.bytes);
                        taken += self.reorder.take(&mut out[taken..]);
                    }
                    Ok(None) => self.end = Some(RecvEnd::Finished),
                    Err(ReadError::Reset(code)) => self.end = Some(RecvEnd::Reset(code)),
                    Err(ReadError::Blocked) => {
                        is_drained = true;
                        break;
                    }
                }
            }
            if chunks.finalize().should_transmit() {
                shared.queue_transmit(&mut state);
            }
            state.stream_entry(self.id).is_drained = is_drained;
        }
        state.reorder_bytes = state.reorder_bytes + self.reorder.bytes() - buffered;
        self.record_read(&mut state, &out[..taken]);
        shared.queue_credit(&mut state);
        match self.end {
            _ if taken > 0 => {
                let usage = state.windows.flow_control.usage();
                Poll::Ready(Ok(Some(compact_if_low_memory(&mut out[..taken], usage))))
            }
            Some(end) => Poll::Ready(end.result()),
            None => park_reader(&mut state, self.id, context),
        }
    }

    /// Reads nothing, and is ready only if the peer has reset the stream.
    pub(crate) fn poll_reset(&mut self, context: &Context<'_>) -> Poll<ResetCode> {
        let shared: &SharedConnection = &self.connection.shared;
        let mut state = shared.lock();
        if self.end.is_none()
            && let Ok(Some(code)) = state.connection.recv_stream(self.id).received_reset()
        {
            self.end = Some(RecvEnd::Reset(code));
            shared.queue_transmit(&mut state);
        }
        if let Some(RecvEnd::Reset(code)) = self.end {
            return Poll::Ready(convert_code(code));
        }
        store_waker(&mut state.stream_entry(self.id).reset_watcher, context.waker());
        Poll::Pending
    }

    /// Grants credit for the previous read and records this one.
    fn record_read(&self, state: &mut QuicState, taken: &[Bytes]) {
        let QuicState { windows, streams: slots, .. } = state;
        let Some(slot) = slots.get_mut(&self.id) else { return };
        let bytes: usize = taken.iter().map(Bytes::len).sum();
        slot.bytes_read += bytes as u64;
        if self.end.is_some() && taken.is_empty() {
            windows.flow_control.close_stream(&mut slot.credit);
            slot.bytes_read = 0;
        } else if self.end.is_none() && windows.has_credit_stream() {
            windows.flow_control.grant_consumed(self.id.into(), &mut slot.credit);
            slot.credit.record_read(bytes);
        }
    }

    pub(crate) fn with_window<T>(&self, work: impl FnOnce(&mut ReceiveWindow) -> T) -> Option<T> {
        self.connection.shared.lock().stream_mut(self.id).map(|slot| work(&mut slot.credit.window))
    }

    /// Takes the received datagrams. Their arrival wakes the stream's reader.
    pub(crate) fn take_datagrams(&mut self, into: &mut Vec<Bytes>) {
        let mut state = self.connection.shared.lock();
        let waiting = state.stream_mut(self.id).and_then(|slot| slot.datagrams.as_mut());
        into.extend(waiting.into_iter().flat_map(|waiting| waiting.drain(..)));
    }

    /// Starts queueing datagrams for this stream.
    pub(crate) fn expect_datagrams(&mut self) {
        if let Some(slot) = self.connection.shared.lock().stream_mut(self.id) {
            slot.datagrams.get_or_insert_default();
        }
    }

    pub(crate) fn stop(&mut self, code: ResetCode) {
        if self.end.is_some() {
            return;
        }
        self.end = Some(RecvEnd::Stopped);
        let shared: &SharedConnection = &self.connection.shared;
        let mut state = shared.lock();
        // An error means that the stream has already ended.
        if state.connection.recv_stream(self.id).stop(code.number().into()).is_ok() {
            shared.queue_transmit(&mut state);
        }
    }
}

/// While its reader waits, each chunk holds a packet's allocation.
/// When memory is short, the chunks are copied into one. Returns how many are left.
fn compact_if_low_memory(chunks: &mut [Bytes], usage: MemoryUsage) -> usize {
    if usage.has_room_for(limits::TUNNEL_RECEIVE_BYTES) {
        return chunks.len();
    }
    let joined = Bytes::from(chunks.concat());
    chunks.fill_with(Bytes::new);
    chunks[0] = joined;
    1
}

/// Registers the reader, or fails if the connection is lost. Call it after reading, so data that
/// arrived before the loss is still delivered.
fn park_reader<T>(
    state: &mut QuicState,
    id: StreamId,
    context: &Context<'_>,
) -> Poll<Result<T, StreamError>> {
    if let Some(lost) = state.lost() {
        return Poll::Ready(Err(StreamError::ConnectionLost(lost.clone())));
    }
    store_waker(&mut state.stream_entry(id).reader, context.waker());
    Poll::Pending
}

impl Drop for QuicRecvStream {
    fn drop(&mut self) {
        self.stop(ResetCode::Cancelled);
        let mut state = self.connection.shared.lock();
        state.reorder_bytes -= self.reorder.bytes();
        self.record_read(&mut state, &[]);
        state.release_half(self.id);
    }
}

fn convert_code(code: VarInt) -> ResetCode {
    ResetCode::from_number(code.into_inner())
}
