//! Forwards connections from the host to any live control plane node, or edge gateway.

use std::net::SocketAddr;
use std::sync::Arc;

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::limits;

/// Forwards connections until the future is dropped, which also closes them.
pub(crate) async fn forward(listener: TcpListener, servers: Vec<SocketAddr>) {
    let servers: Arc<[SocketAddr]> = servers.into();
    let limit = Arc::new(Semaphore::new(limits::FORWARD_CONNECTIONS_MAX));
    let mut connections = JoinSet::new();
    loop {
        while connections.try_join_next().is_some() {}
        let permit = Arc::clone(&limit).acquire_owned().await;
        let Ok((mut outside, _)) = listener.accept().await else {
            // Out of file descriptors; wait for some to be released.
            tokio::time::sleep(limits::FORWARD_ACCEPT_DELAY).await;
            continue;
        };
        let servers = Arc::clone(&servers);
        connections.spawn(async move {
            let _permit = permit;
            if let Some(mut inside) = connect_any(&servers).await {
                // Without this, a response that arrives in two parts waits for an acknowledgement.
                let _ = (outside.set_nodelay(true), inside.set_nodelay(true));
                let _ = copy_bidirectional(&mut outside, &mut inside).await;
            }
        });
    }
}

/// A slow attempt goes on while the next server is tried, because on a busy machine all are slow.
async fn connect_any(servers: &[SocketAddr]) -> Option<TcpStream> {
    let mut attempts = JoinSet::new();
    let mut servers = servers.iter();
    loop {
        if let Some(server) = servers.next() {
            attempts.spawn(timeout(limits::FORWARD_CONNECT_TIMEOUT, TcpStream::connect(*server)));
        }
        if let Ok(ended) = timeout(limits::FORWARD_HEAD_START, attempts.join_next()).await
            && let Ok(Ok(Ok(stream))) = ended?
        {
            return Some(stream);
        }
    }
}

#[cfg(test)]
mod tests;
