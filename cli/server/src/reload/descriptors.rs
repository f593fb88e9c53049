//! Passes file descriptors over a Unix socket. A message without any ends the list.

use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, ReturnFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
};
use tokio::io::Interest;
use tokio::net::UnixStream;

use crate::limits::RELOAD_SOCKETS_PER_MESSAGE;

const CONTROL_BYTES: usize = rustix::cmsg_space!(ScmRights(RELOAD_SOCKETS_PER_MESSAGE));

pub(super) async fn send(channel: &UnixStream, all: &[BorrowedFd<'_>]) -> io::Result<()> {
    for batch in all.chunks(RELOAD_SOCKETS_PER_MESSAGE).chain([&[][..]]) {
        let send = || {
            let mut space = [MaybeUninit::uninit(); CONTROL_BYTES];
            let mut control = SendAncillaryBuffer::new(&mut space);
            control.push(SendAncillaryMessage::ScmRights(batch));
            Ok(sendmsg(channel, &[IoSlice::new(b"s")], &mut control, SendFlags::NOSIGNAL)?)
        };
        channel.async_io(Interest::WRITABLE, send).await?;
    }
    Ok(())
}

/// Blocks until the list has ended.
pub(super) fn receive(channel: &impl AsFd) -> io::Result<Vec<OwnedFd>> {
    let mut all = Vec::new();
    loop {
        let mut space = [MaybeUninit::uninit(); CONTROL_BYTES];
        let mut control = RecvAncillaryBuffer::new(&mut space);
        let flags = RecvFlags::CMSG_CLOEXEC;
        let received = recvmsg(channel, &mut [IoSliceMut::new(&mut [0])], &mut control, flags)?;
        if received.bytes == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        if received.flags.contains(ReturnFlags::CTRUNC) {
            return Err(rustix::io::Errno::MFILE.into());
        }
        let before = all.len();
        for message in control.drain() {
            if let RecvAncillaryMessage::ScmRights(batch) = message {
                all.extend(batch);
            }
        }
        if all.len() == before {
            return Ok(all);
        }
    }
}

#[cfg(test)]
mod tests;
