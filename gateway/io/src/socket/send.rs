//! Writes to TCP sockets with `send` and `sendmsg`. Tokio's vectored write uses `writev`, whose
//! path through the kernel's file layer adds about 3 % to the cost of a small request.

use std::io::{self, IoSlice};
use std::net::Shutdown;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes};
use nix::libc::{MSG_MORE, MSG_NOSIGNAL};
use smallvec::SmallVec;
use socket2::SockRef;
use tokio::io::Interest;
use tokio::net::TcpStream;

use crate::limits;

/// Sends as much of the chunks as one system call takes, and returns the number of bytes.
pub fn poll_send<'a>(
    stream: &TcpStream,
    context: &mut Context<'_>,
    chunks: impl Iterator<Item = &'a Bytes>,
) -> Poll<io::Result<usize>> {
    if chunks.size_hint().0 <= limits::SEND_SLICES_FEW {
        poll_gathered::<{ limits::SEND_SLICES_FEW }>(stream, context, chunks)
    } else {
        poll_gathered::<{ limits::SEND_SLICES_MAX }>(stream, context, chunks)
    }
}

fn poll_gathered<'a, const SLICES: usize>(
    stream: &TcpStream,
    context: &mut Context<'_>,
    chunks: impl Iterator<Item = &'a Bytes>,
) -> Poll<io::Result<usize>> {
    let mut slices = [IoSlice::new(&[]); SLICES];
    let count = slices.iter_mut().zip(chunks).map(|(slice, it)| *slice = IoSlice::new(it)).count();
    poll_send_slices(stream, context, &slices[..count])
}

/// Like [`poll_send`], for `IoSlice`s.
pub fn poll_send_slices(
    stream: &TcpStream,
    context: &mut Context<'_>,
    slices: &[IoSlice<'_>],
) -> Poll<io::Result<usize>> {
    let socket = SockRef::from(stream);
    let total: usize = slices.iter().map(|slice| slice.len()).sum();
    loop {
        ready!(stream.poll_write_ready(context))?;
        let mut sent = 0;
        let result = stream.try_io(Interest::WRITABLE, || {
            sent = match slices {
                [only] => socket.send_with_flags(only, MSG_NOSIGNAL),
                _ if total <= limits::SEND_JOINED_BYTES_MAX => send_joined(&socket, slices),
                _ => socket.send_vectored_with_flags(slices, MSG_NOSIGNAL),
            }?;
            // The buffer is full. Telling Tokio so saves the system call that would find that out.
            if sent < total { Err(io::ErrorKind::WouldBlock.into()) } else { Ok(()) }
        });
        match result {
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => {
                return Poll::Ready(Err(error));
            }
            Err(_) if sent == 0 => {}
            Ok(()) | Err(_) => return Poll::Ready(Ok(sent)),
        }
    }
}

/// Sends the last bytes of a connection in one segment with its FIN, which saves both hosts a
/// packet. The caller must send what is left in `data` as usual, and then also gets any error.
pub fn try_send_with_fin(stream: &TcpStream, data: &mut impl Buf) {
    let socket = SockRef::from(stream);
    let mut slices = [IoSlice::new(&[]); limits::SEND_SLICES_FEW];
    let count = data.chunks_vectored(&mut slices);
    let sent = socket.send_vectored_with_flags(&slices[..count], MSG_NOSIGNAL | MSG_MORE);
    data.advance(sent.unwrap_or(0));
    if !data.has_remaining() {
        // Closing instead would discard the held bytes if there is unread input. This only fails
        // if the peer has reset the connection.
        let _ = socket.shutdown(Shutdown::Write);
    }
}

fn send_joined(socket: &SockRef<'_>, slices: &[IoSlice<'_>]) -> io::Result<usize> {
    let mut joined = SmallVec::<[u8; limits::SEND_JOINED_BYTES_MAX]>::new();
    slices.iter().for_each(|slice| joined.extend_from_slice(slice));
    socket.send_with_flags(&joined, MSG_NOSIGNAL)
}
