//! Resets selected connections. Their tasks notice it as they would a reset by the peer, so they
//! wait for nothing else.

use std::cell::RefCell;
use std::io;
use std::os::fd::{AsFd as _, OwnedFd};
use std::rc::Rc;

use slab::Slab;
use tokio::net::TcpStream;

/// The open connections of one thread, each with a key. Clones share them.
#[derive(Debug, Clone)]
pub struct ConnectionSet<K>(Rc<RefCell<Slab<(K, OwnedFd)>>>);

/// Keeps the socket open, so drop it together with its stream.
#[derive(Debug)]
pub struct TrackedConnection<K>(ConnectionSet<K>, usize);

impl<K> Default for ConnectionSet<K> {
    fn default() -> Self {
        Self(Rc::default())
    }
}

impl<K: Clone> ConnectionSet<K> {
    pub fn track(&self, key: K, stream: &TcpStream) -> io::Result<TrackedConnection<K>> {
        let socket = stream.as_fd().try_clone_to_owned()?;
        Ok(TrackedConnection(self.clone(), self.0.borrow_mut().insert((key, socket))))
    }

    pub fn is_empty(&self) -> bool {
        self.0.borrow().is_empty()
    }

    pub fn reset_if(&self, is_selected: impl Fn(&K) -> bool) {
        for (_, (_, socket)) in self.0.borrow().iter().filter(|(_, (key, _))| is_selected(key)) {
            if let Err(error) = rustix::net::connect_unspec(socket) {
                tracing::debug!(%error, "a connection is closed instead of reset");
                let _ = rustix::net::shutdown(socket, rustix::net::Shutdown::Both);
            }
        }
    }
}

impl<K> Drop for TrackedConnection<K> {
    fn drop(&mut self) {
        self.0.0.borrow_mut().remove(self.1);
    }
}
