//! Reads a stream that may have urgent data.
//!
//! A read stops at the urgent byte. The runtime's own reader takes any short read for an empty
//! socket, so it would not read what follows. Reading until the socket blocks costs a system call
//! for each message, so the kernel is asked to report with each read how much is left.

use std::io::{self, IoSliceMut};
use std::os::fd::AsRawFd as _;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use nix::libc;
use nix::sys::socket::{MsgFlags, recvmsg, setsockopt, sockopt};
use socket2::Socket;
use tokio::io::{AsyncRead, Interest, ReadBuf};
use tokio::net::TcpStream;

use crate::limits;

#[derive(Debug, Clone, Copy)]
struct ReportUnread;

nix::setsockopt_impl!(ReportUnread, libc::IPPROTO_TCP, libc::TCP_INQ, bool, sockopt::SetBool);

const HEADER_BYTES: usize = size_of::<libc::cmsghdr>();

/// Room for the socket's only control message, whose data is an `int`.
#[repr(align(8))]
struct ControlBuffer([u8; HEADER_BYTES + 4]);

pub(super) fn report_unread(socket: &Socket) {
    // Before Linux 4.18 it fails, and the reader reads until the socket blocks.
    let _ = setsockopt(socket, ReportUnread, &true);
}

pub struct UrgentSafeReader<'a>(pub &'a TcpStream);

impl UrgentSafeReader<'_> {
    /// Returns whether the socket is known to be empty now.
    fn read_available(&self, buffer: &mut ReadBuf<'_>) -> io::Result<bool> {
        let size = buffer.remaining().min(limits::FIRST_READ_BYTES_MAX);
        let mut slices = [IoSliceMut::new(buffer.initialize_unfilled_to(size))];
        let mut control = ControlBuffer([u8::MAX; _]);
        let flags = MsgFlags::empty();
        let read =
            recvmsg::<()>(self.0.as_raw_fd(), &mut slices, Some(&mut control.0), flags)?.bytes;
        buffer.advance(read);
        let unread = control.0.last_chunk().map_or(u32::MAX, |it| u32::from_ne_bytes(*it)) as usize;
        // An error must not follow data in one call. 1 may stand for the end of the stream.
        let has_more =
            read == size && (2..u32::MAX as usize).contains(&unread) && buffer.remaining() > 0;
        let rest = if has_more { self.0.try_read_buf(buffer)? } else { 0 };
        // Whatever has arrived since then causes another event.
        Ok(read > 0 && rest >= unread)
    }
}

impl AsyncRead for UrgentSafeReader<'_> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        loop {
            ready!(self.0.poll_read_ready(context))?;
            // `WouldBlock` makes the runtime wait for the socket's next event.
            let read = self.0.try_io(Interest::READABLE, || {
                if self.read_available(buffer)? {
                    Err(io::ErrorKind::WouldBlock.into())
                } else {
                    Ok(())
                }
            });
            match read {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                other => return Poll::Ready(other),
            }
            if buffer.filled().len() > before {
                return Poll::Ready(Ok(()));
            }
        }
    }
}

#[cfg(test)]
mod tests;
