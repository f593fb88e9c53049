//! The UDP listener for a service port, and the client end of its flows.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::future::poll_fn;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use rialto_gateway_io::datagrams::UdpPeer;
use rialto_types::id::ServiceName;
use rialto_wire::reload;
use tokio::time::Instant;

use super::relay::{DatagramIo, UdpRelayError};
use crate::ingress::UdpListener;
use crate::limits;
use crate::metrics::Side;
use crate::shared::{FlowGuard, WorkerState};
use crate::udp_flows::FlowSlot;

/// Receives the datagrams for a service port and dispatches them to flows by sender.
pub(crate) struct UdpDispatcher {
    shared: Rc<WorkerState>,
    listener: Rc<UdpListener>,
    inboxes: Rc<Inboxes>,
}

/// The receive queues of a listener's clients.
type Inboxes = RefCell<HashMap<UdpPeer, Rc<ClientInbox>>>;

/// Datagrams from a client that its flow has not read yet.
#[derive(Default)]
struct ClientInbox {
    queue: RefCell<Vec<Bytes>>,
    reader: Cell<Option<Waker>>,
    is_closed: Cell<bool>,
}

/// The client end of a flow.
pub(crate) struct UdpClient {
    shared: Rc<WorkerState>,
    pub(super) listener: Rc<UdpListener>,
    peer: UdpPeer,
    inbox: Rc<ClientInbox>,
    inboxes: Rc<Inboxes>,
    slot: FlowSlot,
    _guard: FlowGuard,
    /// The address that identifies the calling workload.
    pub(crate) source: IpAddr,
    pub(crate) service: ServiceName,
    pub(crate) port: u16,
}

impl UdpDispatcher {
    pub(crate) fn new(shared: Rc<WorkerState>, listener: UdpListener) -> Self {
        Self { shared, listener: Rc::new(listener), inboxes: Rc::default() }
    }

    /// Calls `start` for each new client. Dropping this future closes all its clients.
    pub(crate) async fn run(self, start: impl Fn(UdpClient)) {
        reload::owned().await;
        loop {
            let read = poll_fn(|context| {
                // The flows stay open for a moment, for the responses that are on their way.
                if self.shared.flows.is_replaced() {
                    return Poll::Pending;
                }
                self.shared.udp_batcher.poll_receive(
                    &self.listener.socket,
                    context,
                    |peer, datagram| {
                        if let Some(client) = self.dispatch(peer, datagram) {
                            start(client);
                        }
                    },
                )
            });
            if let Err(error) = read.await {
                // An ICMP error for an earlier response, whose client is gone.
                let service = &self.listener.service;
                tracing::debug!(%error, %service, "a UDP client is unreachable");
            }
        }
    }

    /// Queues the datagram for its client. Returns the client if it is new.
    fn dispatch(&self, peer: UdpPeer, datagram: Bytes) -> Option<UdpClient> {
        if let Some(inbox) = self.inboxes.borrow().get(&peer) {
            inbox.put(datagram);
            return None;
        }
        let client = self.add_client(peer)?;
        client.inbox.put(datagram);
        Some(client)
    }

    fn add_client(&self, peer: UdpPeer) -> Option<UdpClient> {
        let local_ip = peer.local_ip.unwrap_or(peer.address.ip());
        let source = self.listener.host_address.caller_ip(peer.address.ip(), local_ip);
        let slot = self.shared.udp_flows.add_outbound(source, Instant::now());
        self.shared.metrics.arrivals.set();
        let Some((slot, guard)) = slot.zip(self.shared.flows.track(Side::Near)) else {
            self.shared.metrics.count_refusal(Side::Near, "too_many_flows");
            return None;
        };
        let inbox = Rc::<ClientInbox>::default();
        self.inboxes.borrow_mut().insert(peer, Rc::clone(&inbox));
        Some(UdpClient {
            shared: Rc::clone(&self.shared),
            listener: Rc::clone(&self.listener),
            peer,
            inbox,
            inboxes: Rc::clone(&self.inboxes),
            slot,
            _guard: guard.not_awaited(),
            source,
            service: self.listener.service.clone(),
            port: self.listener.port,
        })
    }
}

impl Drop for UdpDispatcher {
    fn drop(&mut self) {
        self.inboxes.borrow().values().for_each(|inbox| inbox.close());
    }
}

impl ClientInbox {
    fn put(&self, datagram: Bytes) {
        let mut queue = self.queue.borrow_mut();
        if queue.len() < limits::UDP_QUEUE_MAX {
            queue.push(datagram);
        }
        self.wake();
    }

    fn close(&self) {
        self.is_closed.set(true);
        self.wake();
    }

    fn wake(&self) {
        if let Some(reader) = self.reader.take() {
            reader.wake();
        }
    }
}

impl UdpClient {
    pub(super) fn address(&self) -> SocketAddr {
        self.peer.address
    }

    /// Resolves when the listener closes.
    pub(super) async fn closed(&self) {
        poll_fn(|context| {
            if self.inbox.is_closed.get() {
                return Poll::Ready(());
            }
            self.inbox.reader.set(Some(context.waker().clone()));
            Poll::Pending
        })
        .await;
    }

    /// Discards the client's datagrams until the listener closes.
    pub(crate) async fn discard_until_closed(&mut self) {
        let mut dropped = Vec::new();
        poll_fn(|context| {
            while let Poll::Ready(received) = self.poll_receive(context, &mut dropped) {
                dropped.clear();
                if !matches!(received, Ok(true)) {
                    return Poll::Ready(());
                }
            }
            Poll::Pending
        })
        .await;
    }
}

impl DatagramIo for UdpClient {
    fn slot(&self) -> Option<&FlowSlot> {
        Some(&self.slot)
    }

    fn poll_receive(
        &mut self,
        context: &mut Context<'_>,
        into: &mut Vec<Bytes>,
    ) -> Poll<Result<bool, UdpRelayError>> {
        let mut queue = self.inbox.queue.borrow_mut();
        if self.inbox.is_closed.get() {
            return Poll::Ready(Ok(false));
        }
        if queue.is_empty() {
            self.inbox.reader.set(Some(context.waker().clone()));
            return Poll::Pending;
        }
        into.append(&mut queue);
        Poll::Ready(Ok(true))
    }

    fn send(&mut self, _: &mut Context<'_>, datagrams: &[Bytes]) -> Result<(), UdpRelayError> {
        // All clients share the socket, so an error may concern another client.
        if let Err(error) =
            self.shared.udp_batcher.send(&self.listener.socket, self.peer, datagrams)
        {
            tracing::debug!(%error, client = %self.peer.address, "cannot send a UDP response");
        }
        Ok(())
    }
}

impl Drop for UdpClient {
    fn drop(&mut self) {
        self.inboxes.borrow_mut().remove(&self.peer);
    }
}
