//! Starts flows: dispatches each client connection and tunnel stream to its protocol's handler.

use std::rc::Rc;

use crate::limits;
use tokio::time::timeout;

use super::Worker;
use super::detect::DetectedProtocol;
use crate::call::peer::{self, AdmittedStream};
use crate::config::CaptureMode;
use crate::http;
use crate::ingress::{Downstream, UdpListener};
use crate::metrics::{Side, SideReason};
use crate::socket::reset;
use crate::tcp;
use crate::tunnel::header::{self, FirstHeader, RefusalCode, StreamMode, StreamRefusal};
use crate::tunnel::pool::PeerId;
use crate::tunnel::{RecvStream, SendStream};
use crate::udp;

/// A stream that a peer opened.
#[derive(Debug)]
pub(super) struct InboundStream {
    pub(super) peer: PeerId,
    pub(super) send: SendStream,
    pub(super) recv: RecvStream,
}

impl Worker {
    /// Serves a local workload's connection in a task of its own.
    pub(super) fn serve_client(&self, client: Downstream) {
        let shared = self.shared().clone();
        shared.metrics().arrivals.set();
        let Some(guard) = shared.track_flow(Side::Near) else {
            let reason = SideReason { side: Side::Near, reason: "too_many_flows" };
            shared.metrics().refusals.get_or_create(&reason).inc();
            reset(&client.stream);
            return;
        };
        let http = self.inner.http.clone();
        let capture = self.inner.capture;
        let detector = Rc::clone(&self.inner.detector);
        self.shared().spawn(async move {
            let _guard = guard;
            // Only in Kubernetes: pods come and go constantly, while a static file lists its
            // callers in advance.
            if capture == CaptureMode::Ports {
                shared.wait_for_caller(client.source.ip()).await;
            }
            let mut client = client;
            let mut protocol = detector.detect(&shared, &client).await;
            loop {
                let detection = match &protocol {
                    DetectedProtocol::Http => return http::outbound::serve(http, client).await,
                    DetectedProtocol::Tcp => None,
                    DetectedProtocol::Undecided(detection) => Some(&**detection),
                };
                let returned = tcp::outbound::serve(shared.clone(), client, detection).await;
                let Some(returned) = returned else { return };
                client = returned;
                protocol = detector.wait_for_client(&shared, &client).await;
            }
        });
    }

    /// Serves the datagrams for a service's port, each client's in a task of its own.
    pub(super) fn serve_udp(&self, port: UdpListener) -> impl Future<Output = ()> + use<> {
        let shared = self.shared().clone();
        let capture = self.inner.capture;
        udp::UdpDispatcher::new(shared.clone(), port).run(move |client| {
            let flow = shared.clone();
            shared.spawn(async move {
                if capture == CaptureMode::Ports {
                    flow.wait_for_caller(client.source()).await;
                }
                udp::outbound::serve(flow, client).await;
            });
        })
    }

    /// Serves a stream that a peer gateway opened, in a task of its own.
    pub(super) fn serve_inbound(&self, stream: InboundStream) {
        self.inner.streams.submit(stream, || self.shared().spawn(self.clone().serve_streams()));
    }

    async fn serve_streams(self) {
        while let Some(stream) = self.inner.streams.next().await {
            self.serve_stream(stream).await;
        }
    }

    async fn serve_stream(&self, stream: InboundStream) {
        let InboundStream { peer, mut send, mut recv } = stream;
        let shared = self.shared();
        let started = timeout(limits::STREAM_HEADER_TIME_MAX, header::read_first(&mut recv)).await;
        let admitted = match started {
            Ok(Ok(FirstHeader::Flow(open))) => peer::admit(shared, &peer, open),
            Ok(Ok(FirstHeader::Migration(rest))) => {
                return shared.pool().accept_migration(&peer, rest, send, recv).await;
            }
            Ok(Err(header::HeaderReadError::Header(error))) => Err(error.refusal()),
            // The peer gave up before it had sent the header.
            Ok(Err(header::HeaderReadError::Stream(_))) => return,
            Err(_) => Err(StreamRefusal::new(
                RefusalCode::BadHeader,
                "timed out waiting for the stream header",
            )),
        };
        match admitted {
            Ok(
                admitted @ AdmittedStream {
                    open: header::OpenHeader { mode: StreamMode::Tcp, .. },
                    ..
                },
            ) => {
                tcp::inbound::serve(shared, admitted, send, recv).await;
            }
            Ok(
                admitted @ AdmittedStream {
                    open: header::OpenHeader { mode: StreamMode::Udp, .. },
                    ..
                },
            ) => {
                udp::inbound::serve(shared, admitted, send, recv).await;
            }
            Ok(admitted) => {
                http::inbound::serve(&self.inner.http, &peer, admitted, send, recv).await
            }
            Err(refusal) => {
                peer::refuse_stream(shared, &peer, &mut send, &mut recv, refusal).await;
            }
        }
    }
}
