//! A read buffer shared by all sockets of a worker. Most connections are idle most of the time, so
//! a buffer per connection would waste memory.

use std::cell::{RefCell, RefMut};
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use crate::limits;
use crate::memory::MemoryBudget;
use bytes::{BufMut, Bytes};
use tokio::io::AsyncRead;
use tokio_util::io::poll_read_buf;

#[derive(Debug, Default)]
pub struct ScratchBuffer {
    buffer: RefCell<Vec<u8>>,
    budget: MemoryBudget,
}

impl ScratchBuffer {
    pub fn new(budget: MemoryBudget) -> Self {
        Self { buffer: RefCell::default(), budget }
    }

    /// Reads up to `bytes_max` bytes, or fewer under memory pressure. An empty result means EOF.
    /// All but small reads are charged to the memory budget until they are dropped.
    pub fn read(
        &self,
        socket: &mut (impl AsyncRead + Unpin),
        bytes_max: usize,
    ) -> impl Future<Output = io::Result<Bytes>> {
        poll_fn(move |context| self.poll_read(socket, context, bytes_max))
    }

    /// Like [`Self::read`], but lends the buffer itself. Drop it before anything else reads.
    pub fn poll_borrow(
        &self,
        socket: &mut (impl AsyncRead + Unpin),
        context: &mut Context<'_>,
        bytes_max: usize,
    ) -> Poll<io::Result<RefMut<'_, Vec<u8>>>> {
        let mut buffer = self.buffer.borrow_mut();
        let bytes_max = self.budget.usage().read_size(bytes_max);
        buffer.clear();
        buffer.reserve_exact(bytes_max);
        ready!(poll_read_buf(Pin::new(socket), context, &mut (&mut *buffer).limit(bytes_max)))?;
        Poll::Ready(Ok(buffer))
    }

    fn poll_read(
        &self,
        socket: &mut (impl AsyncRead + Unpin),
        context: &mut Context<'_>,
        bytes_max: usize,
    ) -> Poll<io::Result<Bytes>> {
        let mut buffer = ready!(self.poll_borrow(socket, context, bytes_max))?;
        let count = buffer.len();
        let chunk = if count <= limits::READ_COPIED_BYTES_MAX {
            Bytes::copy_from_slice(&buffer)
        } else if 2 * count < buffer.capacity() {
            // Handing the buffer over would hold more unused memory than data.
            self.budget.track(buffer.clone())
        } else {
            self.budget.track(std::mem::take(&mut *buffer))
        };
        Poll::Ready(Ok(chunk))
    }
}

#[cfg(test)]
mod tests;
