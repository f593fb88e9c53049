//! Applies the frames that the peer sends.

use std::task::Waker;
use std::time::Instant;

use super::{DrainPing, Mux, MuxError, MuxStream};
use crate::credit::{CreditKind, CreditUpdate};
use crate::tls::frame::{CONTROL, ControlFrame, DataHeader, DecodedFrame};
use crate::{ResetCode, limits};

impl Mux {
    pub(in crate::tls) fn handle_frame(&mut self, part: DecodedFrame<'_>) -> Result<(), MuxError> {
        let is_ping = matches!(
            part,
            DecodedFrame::Frame(ControlFrame::Ping { .. } | ControlFrame::Pong { .. })
        );
        self.data += u64::from(!is_ping);
        match part {
            DecodedFrame::Data(data, bytes) => return self.handle_data(data, bytes),
            DecodedFrame::Frame(ControlFrame::Reset { stream: id, code }) => {
                if let Some(stream) = self.streams.get_mut(&id) {
                    let unread = stream.receiving.handle_reset(ResetCode::from_number(code.into()));
                    self.release_window(unread);
                    self.remove_if_done(id);
                }
            }
            DecodedFrame::Frame(ControlFrame::Stop { stream: id, code }) => {
                if let Some(stream) = self.streams.get_mut(&id) {
                    self.queued_bytes -= stream.sending.queued_bytes;
                    if stream.sending.handle_stop(ResetCode::from_number(code.into())) {
                        ControlFrame::Reset { stream: id, code }.encode(&mut self.frames);
                    }
                    self.remove_if_done(id);
                }
            }
            DecodedFrame::Frame(ControlFrame::Credit(update)) => return self.handle_credit(update),
            DecodedFrame::Frame(ControlFrame::ConnectionCredit { bytes }) => {
                if let Some(window) = &mut self.shared_window {
                    window.credit = window.credit.saturating_add(bytes as usize);
                }
            }
            DecodedFrame::Frame(ControlFrame::Ping { number }) => self.pong_due = Some(number),
            DecodedFrame::Frame(ControlFrame::Pong { number }) => {
                self.replies += 1;
                self.pongs += 1;
                self.probe.handle_pong(number, Instant::now());
                // A peer replies only to the latest of several pings.
                if let DrainPing::Sent(sent) = self.drain
                    && number.wrapping_sub(sent) < u32::MAX / 2
                {
                    self.drain = DrainPing::Done;
                }
            }
            DecodedFrame::Frame(ControlFrame::Close { reason }) => {
                return Err(MuxError::Closed(reason));
            }
        }
        Ok(())
    }

    /// Call this after a batch of `handle_frame` calls.
    pub(in crate::tls) fn wake_readers(&mut self) {
        self.readers.wake();
    }

    fn handle_credit(&mut self, update: CreditUpdate) -> Result<(), MuxError> {
        let mut stream = u32::try_from(update.stream).ok().and_then(|id| self.streams.get_mut(&id));
        let credit = stream.as_mut().map(|stream| &mut stream.credit);
        self.flow_control.apply_update(update, credit).map_err(|_| MuxError::Credit)?;
        if let Some(stream) = stream {
            stream.check_credit()?;
            if update.kind == CreditKind::Grant {
                stream.sending.wake_writer();
            }
        }
        // Encode replies now, so they count towards `is_flooded`.
        self.encode_updates();
        Ok(())
    }

    fn handle_data(&mut self, data: DataHeader, bytes: &[u8]) -> Result<(), MuxError> {
        let id = data.stream;
        self.replies += u64::from(id != CONTROL);
        if let Some(window) = &mut self.shared_window {
            window.handle_received(bytes.len())?;
        }
        if data.is_first && id != CONTROL {
            self.handle_opened(id)?;
        }
        let taken = match self.streams.get_mut(&id) {
            Some(stream) => {
                let taken = stream.receiving.handle_data(bytes, data.is_last, &mut self.readers);
                stream.check_credit()?;
                taken
            }
            // The stream was refused or already removed.
            None => 0,
        };
        self.release_window(bytes.len() - taken);
        if data.is_last {
            self.remove_if_done(id);
        }
        Ok(())
    }

    fn handle_opened(&mut self, id: u32) -> Result<(), MuxError> {
        if id % 2 == self.next_id % 2 || self.streams.contains_key(&id) {
            return Err(MuxError::InvalidStream(id));
        }
        // The peer enforces the limit itself. Allow twice as many, because ended streams may be
        // removed later on this side.
        let theirs = self.streams.len() - self.local_streams;
        if theirs > 2 * limits::TUNNEL_STREAMS_MAX as usize {
            let code = ResetCode::Overloaded.number();
            ControlFrame::Stop { stream: id, code }.encode(&mut self.frames);
            ControlFrame::Reset { stream: id, code }.encode(&mut self.frames);
            return Ok(());
        }
        self.streams.insert(id, MuxStream::new(true, self.flow_control.version()));
        self.flow_control.handle_opened();
        self.accepted.push_back(id);
        self.peer_opens = self.peer_opens.wrapping_add(1);
        self.accept_waker.take().into_iter().for_each(Waker::wake);
        Ok(())
    }
}
