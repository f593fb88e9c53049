//! The listening sockets that this process has inherited, and those that it would pass on. A socket
//! is known by its type and its local address, so releases need not agree on any names.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsFd, OwnedFd};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError, Weak};

use socket2::{SockAddr, Socket, Type};
use tokio::net::TcpListener;

pub type SharedSocket = Arc<dyn AsFd + Send + Sync>;

#[derive(Default)]
struct SocketRegistry {
    /// In the order in which they were shared. `None` once a component has taken it.
    inherited: HashMap<(i32, SockAddr), Vec<Option<Socket>>>,
    shared: Vec<Weak<dyn AsFd + Send + Sync>>,
    copies: Vec<Arc<OwnedFd>>,
}

fn registry() -> MutexGuard<'static, SocketRegistry> {
    static REGISTRY: LazyLock<Mutex<SocketRegistry>> = LazyLock::new(Mutex::default);
    REGISTRY.lock().unwrap_or_else(PoisonError::into_inner)
}

pub fn inherit(socket: OwnedFd) -> io::Result<()> {
    let socket = Socket::from(socket);
    let key = (socket.r#type()?.into(), socket.local_addr()?);
    registry().inherited.entry(key).or_default().push(Some(socket));
    Ok(())
}

/// Closes the inherited sockets that no component has taken.
pub fn close_unused() {
    registry().inherited = HashMap::new();
}

/// Takes one worker's part of the inherited sockets on an address, which may be none of them.
/// Returns `None` if no socket on that address was inherited.
pub fn take_part(
    kind: Type,
    address: impl Into<SockAddr>,
    (worker, workers): (usize, usize),
) -> Option<Vec<Socket>> {
    let mut registry = registry();
    let sockets = registry.inherited.get_mut(&(kind.into(), address.into()))?;
    Some(sockets.iter_mut().skip(worker).step_by(workers).filter_map(Option::take).collect())
}

pub fn take_all(kind: Type, address: impl Into<SockAddr>) -> Vec<Socket> {
    take_part(kind, address, (0, 1)).unwrap_or_default()
}

/// Passes the socket on in a reload, unless it has been dropped by then.
pub fn share<S: AsFd + Send + Sync + 'static>(socket: S) -> Arc<S> {
    let socket = Arc::new(socket);
    let shared = &mut registry().shared;
    if shared.len() == shared.capacity() {
        shared.retain(|socket| socket.strong_count() > 0);
        shared.reserve(shared.len());
    }
    shared.push(Arc::<S>::downgrade(&socket));
    socket
}

/// Like [`share`], for a socket that a server consumes and keeps until the process stops.
pub fn share_copy(socket: &impl AsFd) -> io::Result<()> {
    if super::generation().is_some() {
        let copy = share(socket.as_fd().try_clone_to_owned()?);
        registry().copies.push(copy);
    }
    Ok(())
}

/// Call it once this process will pass nothing on.
pub fn close_copies() {
    registry().copies.clear();
}

pub fn shared() -> Vec<SharedSocket> {
    registry().shared.iter().filter_map(Weak::upgrade).collect()
}

/// Takes the inherited listener on `address`, or binds one.
pub async fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let listener = match take_all(Type::STREAM, address).pop() {
        Some(socket) => TcpListener::from_std(socket.into())?,
        None => TcpListener::bind(address).await?,
    };
    share_copy(&listener)?;
    Ok(listener)
}
