//! Delivers header blocks and data to their streams, and opens a stream for each new request.

use rialto_gateway_io::prefetch::prefetch_task;

use super::control::Phase;
use super::inbox::{AFTER_END, Inbox};
use super::{Http2Session, NewRequest, StreamKey};
use crate::http2::error::{ErrorCode, Violation};
use crate::http2::frame::{self, Frame, StreamId, flag};
use crate::http2::{decode, hpack};
use crate::limits;

impl Http2Session {
    /// Decodes every block, even for a closed stream, because it may change the HPACK table.
    pub(super) fn handle_block(
        &mut self,
        id: StreamId,
        encoded: &[u8],
        ends_stream: bool,
    ) -> Result<(), Violation> {
        let size_max = self.header_list_bytes_max() as usize;
        let is_client = self.serves_client();
        if !is_client && let Some(key) = self.open.get(&id) {
            self.streams[*key].inbox.reader.iter().for_each(prefetch_task);
        }
        self.decoded_bytes += self.block.decode(encoded, &mut self.hpack, size_max)?;
        if is_client && id > self.last_stream && !id.is_multiple_of(2) {
            self.last_stream = id;
            self.handle_request(id, ends_stream)?;
        } else if let Some(key) = self.find_stream(id)? {
            let delivered = if is_client && !self.admit_block() {
                Err(Violation::flood("the memory budget has no room for large trailers"))
            } else {
                self.streams[key].inbox.push_block(&self.block, ends_stream, size_max, &self.budget)
            };
            self.after_delivery(key, delivered)?;
        } else if is_client && self.block.pseudo_count() > 0 {
            return Err(Violation::protocol("a request reuses a stream identifier"));
        }
        self.block.clear();
        Ok(())
    }

    fn admit_request(&mut self) -> bool {
        matches!(self.phase, Phase::Open | Phase::GoingAway)
            && self.open.len() < self.config.streams_max as usize
            && self.admit_block()
    }

    fn admit_block(&mut self) -> bool {
        let is_admitted = self.budget.usage().admits_headers(self.block.head_size_hint());
        self.refused_blocks += usize::from(!is_admitted);
        is_admitted
    }

    /// The header blocks that were refused for lack of memory since the last call.
    pub fn take_refused_blocks(&mut self) -> usize {
        std::mem::take(&mut self.refused_blocks)
    }

    fn handle_request(&mut self, id: StreamId, ends_stream: bool) -> Result<(), Violation> {
        if !self.admit_request() {
            self.send_reset(id, ErrorCode::REFUSED_STREAM);
            return Ok(());
        }
        let request = self.block.to_request(!ends_stream);
        match request.and_then(|head| Ok((head, Inbox::for_request(&self.block, ends_stream)?))) {
            Ok((head, inbox)) => {
                let key = self.insert_stream(id, inbox);
                let head = self.budget.track_if_large(head);
                let is_websocket = self.block.is_websocket();
                self.requests.push_back(NewRequest { key, head, is_websocket });
                Ok(())
            }
            Err(decode::TOO_LARGE) => {
                let encode = |out: &mut _| hpack::encode_header(b":status", b"431", out);
                self.write_block(id, flag::END_STREAM, encode);
                if !ends_stream {
                    self.send_reset(id, ErrorCode::NO_ERROR);
                }
                self.floods.count_stream_error(self.role)
            }
            Err(violation) => self.reject_stream(id, violation),
        }
    }

    pub(super) fn handle_data(&mut self, frame: Frame<'_>) -> Result<(), Violation> {
        let data = frame.unpadded()?;
        // The streams' windows limit what is buffered, so the connection's is simply kept open.
        self.received_bytes += frame.payload.len() as u32;
        if self.received_bytes >= limits::HTTP2_CONNECTION_UPDATE_BYTES {
            let increment = std::mem::take(&mut self.received_bytes);
            self.send_frame(frame::WINDOW_UPDATE, 0, 0, &increment.to_be_bytes());
        }
        let Some(key) = self.find_stream(frame.stream)? else {
            let is_late = self.serves_client() && frame.stream > self.last_reset;
            return if is_late { self.reject_stream(frame.stream, AFTER_END) } else { Ok(()) };
        };
        let inbox = &mut self.streams[key].inbox;
        // The peer may not have seen a reduced window yet, so only the full one is enforced.
        let delivered = inbox
            .charge(frame.payload.len(), self.config.stream_window_bytes, &self.budget)
            .and_then(|()| inbox.push_data(data, frame.has(flag::END_STREAM)));
        if inbox.is_full(self.stream_window.bytes())
            && !std::mem::replace(&mut self.streams[key].has_filled_window, true)
        {
            self.full_streams += 1;
        }
        self.after_delivery(key, delivered)
    }

    fn after_delivery(
        &mut self,
        key: StreamKey,
        delivered: Result<(), Violation>,
    ) -> Result<(), Violation> {
        self.close_if_ended(key);
        delivered.or_else(|violation| self.reject_stream(self.streams[key].id, violation))
    }
}
