//! Starts flows: dispatches each client connection and tunnel stream to its protocol's handler.

use std::fmt::Debug;
use std::pin::pin;
use std::rc::Rc;

use futures::future::LocalBoxFuture;
use rialto_gateway_io::prefetch::{boxed, prefetched, rarely};
use rialto_gateway_io::socket::reset_on_drop;
use rialto_gateway_tunnel::header::{
    self, FirstHeader, RefusalCode, RelayHeader, StreamMode, StreamRefusal,
};
use rialto_gateway_tunnel::pool::PeerId;
use rialto_gateway_tunnel::{RecvStream, SendStream};
use rialto_types::finding::Finding;
use tokio::task::AbortHandle;
use tokio::time::timeout;

use super::Worker;
use super::detect::DetectedProtocol;
use crate::call::peer;
use crate::config::CaptureMode;
use crate::http::HttpContext;
use crate::ingress::{BY_SERVER_NAME, Downstream, FailedListeners, UdpListener};
use crate::metrics::Side;
use crate::shared::{FlowGuard, Tables, WorkerState};
use crate::{http, limits, tcp, udp};

/// Serves clients outside the federation, in place of local workloads. A worker that has one only
/// calls: it accepts no tunnel and no stream. Its configuration is the `FrontendTable`.
pub(crate) trait Frontend: Debug + Sync {
    /// Spawns the connection's task, which holds `guard`.
    fn accept_connection(&self, http: &Rc<HttpContext>, client: Downstream, guard: FlowGuard);

    /// Spawns the flow's task.
    fn accept_flow(&self, shared: &Rc<WorkerState>, client: udp::UdpClient);

    /// Serves a UDP socket's clients. Dropping the future stops only the accepting.
    fn accept_http3(&self, http: Rc<HttpContext>, port: UdpListener)
    -> LocalBoxFuture<'static, ()>;

    fn findings(&self, tables: &Tables, failed: &FailedListeners) -> Vec<Finding>;
}

/// A stream that a peer opened.
#[derive(Debug)]
pub(super) struct InboundStream {
    pub(super) peer: PeerId,
    pub(super) send: SendStream,
    pub(super) recv: RecvStream,
}

impl Worker {
    /// Serves a local workload's connection in a task of its own.
    pub(crate) fn serve_client(self: &Rc<Self>, client: Downstream) {
        let shared = &self.shared;
        shared.metrics.arrivals.set();
        let Some(guard) = shared.flows.track(Side::Near) else {
            shared.metrics.count_refusal(Side::Near, "too_many_flows");
            reset_on_drop(&client.stream);
            return;
        };
        if let Some(frontend) = self.frontend {
            return frontend.accept_connection(&self.http, client, guard);
        }
        let worker = Rc::clone(self);
        if client.is_from_machine() {
            return shared.flows.spawn(worker.serve_machine(client, guard));
        }
        if let Some(tls) = self.caller_tls.clone().filter(|_| client.port == BY_SERVER_NAME) {
            return shared.flows.spawn(async move {
                let serve = async |client| worker.serve_workload(Box::new(client)).await;
                tls.serve(&worker.shared, client, serve).await;
                drop(guard);
            });
        }
        let job = (Box::new(client), guard);
        self.clients.submit(job, || shared.flows.spawn(worker.serve_clients()));
    }

    async fn serve_clients(self: Rc<Self>) {
        while let Some((client, _guard)) = self.clients.next().await {
            self.serve_workload(client).await;
        }
    }

    /// The client is boxed, because each async function that takes it keeps room for two copies.
    pub(super) async fn serve_workload(&self, mut client: Box<Downstream>) {
        let Self { shared, http, detector, .. } = self;
        // A pooled client looks up no name before its next request, however late that comes.
        let _call = shared.begin_call(&client.service);
        // Only in Kubernetes: pods come and go constantly, while a static file lists its
        // callers in advance.
        if self.capture == CaptureMode::Ports && client.identity.is_none() {
            shared.tables.wait_for_caller(client.source.ip(), &client.service).await;
        }
        let mut protocol = detector.detect(shared, &client).await;
        loop {
            let detection = match &protocol {
                DetectedProtocol::Http => return http::outbound::serve(http, client, None).await,
                &DetectedProtocol::Rpc(rpc) => {
                    return rarely(|| http::rpc::serve(http, *client, rpc)).await;
                }
                DetectedProtocol::Tcp => None,
                DetectedProtocol::Undecided(detection) => Some(&**detection),
            };
            let returned = boxed(|| tcp::outbound::serve(shared, *client, detection, None)).await;
            let Some(returned) = returned else { return };
            client = Box::new(returned);
            protocol = detector.wait_for_client(shared, &client).await;
        }
    }

    /// Serves a stream that a peer gateway opened, in a task of its own.
    pub(super) fn serve_inbound(self: &Rc<Self>, stream: InboundStream) {
        self.streams.submit(stream, || self.shared.flows.spawn(Rc::clone(self).serve_streams()));
    }

    async fn serve_streams(self: Rc<Self>) {
        while let Some(stream) = self.streams.next().await {
            self.serve_stream(stream).await;
        }
    }

    async fn serve_stream(&self, stream: InboundStream) {
        let InboundStream { peer, mut send, mut recv } = stream;
        let shared = &self.shared;
        let started = timeout(limits::STREAM_HEADER_TIME_MAX, header::read_first(&mut recv)).await;
        let admitted = match started {
            Ok(Ok(FirstHeader::Flow(open))) => peer::admit(shared, &peer, open),
            Ok(Ok(FirstHeader::Migration(rest))) => {
                return shared.pool.accept_migration(&peer, rest, send, recv).await;
            }
            Ok(Ok(FirstHeader::Relay(target))) => {
                return relay(shared, &peer, target, send, recv).await;
            }
            Ok(Ok(FirstHeader::Relayed)) => {
                return Box::pin(shared.pool.accept_relayed(&peer, send, recv)).await;
            }
            Ok(Err(header::HeaderReadError::Header(error))) => Err(error.refusal()),
            // The peer gave up before it had sent the header.
            Ok(Err(header::HeaderReadError::Stream(_))) => return,
            // The tunnel has stalled, so another gateway may serve the call.
            Err(_) => Err(StreamRefusal::new(
                RefusalCode::Overloaded,
                "timed out waiting for the stream header",
            )),
        };
        let admitted = match admitted {
            Ok(admitted) => admitted,
            Err(refusal) => {
                return peer::refuse_stream(shared, &peer, &mut send, &mut recv, refusal).await;
            }
        };
        match admitted.open.mode {
            StreamMode::Tcp => tcp::inbound::serve(shared, admitted, send, recv).await,
            StreamMode::Udp => udp::inbound::serve(shared, admitted, send, recv).await,
            StreamMode::Http | StreamMode::HttpReusable | StreamMode::Http2Reusable => {
                let stream = Box::new((admitted, send, recv));
                prefetched(pin!(http::inbound::serve(&self.http, &peer, stream))).await;
            }
        }
    }
}

/// Relays a connection of `source` to the gateway that it names. It counts as one inbound flow.
async fn relay(
    shared: &WorkerState,
    source: &PeerId,
    target: RelayHeader,
    mut send: SendStream,
    mut recv: RecvStream,
) {
    let opened = match peer::acquire_flow(shared) {
        Ok(guard) => shared.pool.open_relay_target(target).await.map(|stream| (guard, stream)),
        Err(refusal) => Err(refusal),
    };
    let (_guard, to_target) = match opened {
        Ok(opened) => opened,
        // Gateways keep asking for a peer that is down, so this is not counted as a refused call.
        Err(refusal) => return peer::refuse(&mut send, &mut recv, refusal).await,
    };
    let count = |bytes: usize| _ = shared.metrics.transit_bytes.inc_by(bytes as u64);
    if let Err(error) = shared.pool.relay((send, recv), to_target, count).await {
        tracing::debug!(%source, %error, "a relayed connection broke");
    }
}

pub(super) fn udp_spawner(
    http: Rc<HttpContext>,
    capture: CaptureMode,
    frontend: Option<&'static dyn Frontend>,
) -> Rc<dyn Fn(UdpListener) -> AbortHandle> {
    Rc::new(move |port| match frontend.filter(|_| port.port == BY_SERVER_NAME) {
        Some(frontend) => {
            tokio::task::spawn_local(frontend.accept_http3(Rc::clone(&http), port)).abort_handle()
        }
        None => spawn_udp(&http.shared, capture, frontend, port),
    })
}

/// Serves the datagrams for a service's port, each client's in a task of its own.
pub(super) fn spawn_udp(
    shared: &Rc<WorkerState>,
    capture: CaptureMode,
    frontend: Option<&'static dyn Frontend>,
    port: UdpListener,
) -> AbortHandle {
    let dispatcher = udp::UdpDispatcher::new(Rc::clone(shared), port);
    let shared = Rc::clone(shared);
    let serve = dispatcher.run(move |client| {
        if let Some(frontend) = frontend {
            return frontend.accept_flow(&shared, client);
        }
        let state = Rc::clone(&shared);
        shared.flows.spawn(async move {
            if capture == CaptureMode::Ports {
                state.tables.wait_for_caller(client.source, &client.service).await;
            }
            udp::outbound::serve(&state, client, None).await;
        });
    });
    tokio::task::spawn_local(serve).abort_handle()
}
