//! Serves a TCP connection at the source gateway.

use rialto_gateway_io::socket::reset_on_drop;
use rialto_gateway_io::socket::tls::SocketTls;
use rialto_gateway_relay::copy::{self, Direction, RelayBytes, RelayMeter, TcpRelayError};
use rialto_gateway_tunnel::TunnelConnection;
use rialto_gateway_tunnel::header::StreamMode;
use rialto_gateway_tunnel::pool::OpenedStream;
use rialto_routing::choose;
use rialto_transport::early_data::EarlyDataPolicy;
use rialto_types::error::Code;
use tokio::net::TcpStream;

use super::detection::{Detection, ServerStream};
use super::server_name::TlsPreread;
use super::{RelayResult, connect, early_data};
use crate::call::dial::EndpointSocket;
use crate::call::outbound::{PeerAttempt, PeerProtocol, run_flow};
use crate::call::permit::Grant;
use crate::call::select::TargetQuery;
use crate::call::{AttemptError, CallAbort, CallProtocol, EndpointAttempt, HoldReason};
use crate::ingress::Downstream;
use crate::limits;
use crate::observe::{ByteCounts, FlowInfo};
use crate::shared::WorkerState;
use crate::throttle::Throttle;

/// Serves a local workload's connection until it ends. With `detection`, the client has sent
/// nothing so far, and the connection is returned unread if it may still carry HTTP.
pub(crate) async fn serve(
    shared: &WorkerState,
    incoming: Downstream,
    detection: Option<&Detection>,
    grant: Option<&dyn Grant>,
) -> Option<Downstream> {
    let Downstream { mut stream, source, service, endpoint, port, tls: terminated, identity } =
        incoming;
    let tls = terminated.as_deref();
    let tables = shared.tables.current();
    let caller = shared.tables.new_caller(source.ip()).with_certificate(identity.as_ref());
    let mut flow = FlowInfo::outbound(caller, source.ip(), service.clone(), port, rand::random());
    let is_routed = tls.is_none() && endpoint.is_none();
    let mut hello = match is_routed && choose::reads_server_name(&tables.snapshot, &service, port) {
        true => TlsPreread::read(&mut stream).await,
        false => TlsPreread::default(),
    };
    hello.is_postgres |= grant.is_some_and(Grant::owes_ssl_request);
    drop(tables);
    let kind = choose::FlowKind::Tcp { server_name: hello.server_name.as_deref() };
    let query = TargetQuery {
        service: &service,
        endpoint: endpoint.as_ref(),
        port,
        flow: kind,
        caller: source.ip(),
        draw: rand::random(),
    };
    let bytes = &RelayBytes::default();
    let mut client =
        OutboundTcp { shared, stream, tls, hello: &hello, detection, endpoint: None, bytes };
    let may_be_http = match run_flow(shared, &mut flow, query, grant, &mut client).await {
        Ok(None) => true,
        Ok(Some(relayed)) => {
            super::record_relay_result(&mut flow, relayed, bytes.socket_closed_after_reply.get());
            false
        }
        Err(abort) => {
            let rejection = abort.into_rejection();
            flow.record_error((rejection.code, rejection.reason), &rejection.text, shared);
            client.endpoint.iter().for_each(|it| reset_on_drop(&it.stream));
            // A policy that refuses a connection may allow the requests on it.
            let is_policy = matches!(
                rejection.code,
                Code::AccessDenied | Code::Overloaded | Code::LimitReached
            );
            let may_be_http =
                is_policy && client.endpoint.is_none() && client.may_be_http(None).await;
            if !may_be_http {
                reset_on_drop(&client.stream);
            }
            may_be_http
        }
    };
    flow.bytes = ByteCounts { from_client: bytes.read.get(), to_client: bytes.written.get() };
    flow.end(shared);
    let stream = client.stream;
    may_be_http.then_some(Downstream {
        stream,
        source,
        service,
        endpoint,
        port,
        tls: terminated,
        identity,
    })
}

struct OutboundTcp<'a> {
    shared: &'a WorkerState,
    stream: TcpStream,
    /// Set if this gateway terminates the client's TLS.
    tls: Option<&'a SocketTls>,
    hello: &'a TlsPreread,
    detection: Option<&'a Detection>,
    /// Set once a local endpoint has accepted the connection.
    endpoint: Option<EndpointSocket>,
    bytes: &'a RelayBytes,
}

impl OutboundTcp<'_> {
    /// Only if the bytes in the client's socket are known to be the first that the endpoint gets.
    fn early_data_policy(&self, tunnel: &TunnelConnection) -> Option<EarlyDataPolicy> {
        if self.tls.is_some() || self.detection.is_some() || self.hello.is_postgres {
            return None;
        }
        let is_long_path = || tunnel.stats().round_trip_min >= limits::TUNNEL_SHORT_PATH;
        // Bytes that cannot be sent twice go only to a peer that has replied lately.
        EarlyDataPolicy::new(self.shared.sends_early_data && tunnel.is_confirmed(), is_long_path)
    }

    async fn may_be_http(&self, server: Option<ServerStream<'_>>) -> bool {
        let Some(detection) = self.detection else { return false };
        detection.may_be_http(self.shared, (&self.stream, self.tls), server).await
    }
}

impl CallProtocol for OutboundTcp<'_> {
    /// `None` if the connection turns out to carry HTTP.
    type Done = Option<RelayResult>;

    async fn proxy_to_endpoint(
        &mut self,
        attempt: &EndpointAttempt<'_>,
    ) -> Result<Self::Done, AttemptError> {
        let shared = self.shared;
        let endpoint = connect(shared, attempt).await?;
        if self.may_be_http(Some(ServerStream::Endpoint(&endpoint))).await {
            return Ok(None);
        }
        let counter = attempt.flow.traffic_counter(&shared.telemetry.traffic);
        let throttle = Throttle { shared, call: attempt.flow.as_call() };
        let meter = RelayMeter {
            idle_max: attempt.permit.idle_timeout(),
            throttle: Some(&throttle),
            bytes: self.bytes,
            traffic: Some(&*counter),
        };
        let endpoint = self.endpoint.insert(endpoint);
        if let Err(error) = self.hello.replay_ssl_request(endpoint).await {
            return Ok(Some(Err(TcpRelayError::Endpoint(error))));
        }
        let client = (&mut self.stream, self.tls);
        let endpoint = (&mut endpoint.stream, endpoint.tls.as_deref());
        Ok(Some(copy::relay_sockets(&shared.scratch, client, endpoint, &meter).await))
    }

    /// Reads and discards only for an injected loss. The bytes of a delayed connection wait in the
    /// kernel.
    async fn aborted_while_held(&mut self, reason: HoldReason) -> CallAbort {
        if reason != HoldReason::Loss {
            return std::future::pending().await;
        }
        let _ = tokio::io::copy(&mut self.stream, &mut tokio::io::sink()).await;
        CallAbort::CallerClosed
    }
}

impl PeerProtocol for OutboundTcp<'_> {
    async fn proxy_to_peer(
        &mut self,
        attempt: &PeerAttempt<'_>,
    ) -> Result<Self::Done, AttemptError> {
        let mut opened = attempt.open(StreamMode::Tcp, None).await?;
        let early_bytes = if let Some(policy) = self.early_data_policy(&opened.connection) {
            let client = &self.stream;
            Box::pin(early_data::send_until_accepted(attempt, client, &mut opened, policy)).await?
        } else {
            attempt.wait_accepted(&mut opened.recv, &opened.connection, || true).await?;
            0
        };
        let OpenedStream { mut send, mut recv, .. } = opened;
        if self.may_be_http(Some(ServerStream::Peer(&mut recv))).await {
            return Ok(None);
        }
        if let Err(error) = self.hello.replay_ssl_request_to_peer(&mut send, &mut recv).await {
            return Ok(Some(Err(TcpRelayError::Endpoint(error))));
        }
        let counter = attempt.flow.traffic_counter(&self.shared.telemetry.traffic);
        let traffic = Some(&*counter as _);
        let meter = RelayMeter { bytes: self.bytes, traffic, idle_max: None, throttle: None };
        meter.count(Direction::Read, early_bytes);
        if let Err(error) = early_data::consume(&mut self.stream, early_bytes).await {
            return Ok(Some(Err(TcpRelayError::Client(error))));
        }
        let scratch = &self.shared.scratch;
        let client = (&mut self.stream, self.tls, TcpRelayError::Client as _);
        let relayed = copy::relay_tunnel(scratch, client, &mut send, &mut recv, &meter);
        Ok(Some(relayed.await))
    }
}
