//! Starts flows: each connection and stream goes to who speaks its protocol.

use std::rc::Rc;

use crate::limits;
use tokio::time::timeout;

use super::Worker;
use super::detect::Found;
use crate::call::peer::{self, Admitted};
use crate::config::Capture;
use crate::http;
use crate::ingress::{Near, UdpPort};
use crate::metrics::{Side, SideReason};
use crate::socket::reset;
use crate::tcp;
use crate::tunnel::header::{self, Mode, Refusal, RefusalCode, Start};
use crate::tunnel::pool::PeerId;
use crate::tunnel::{RecvStream, SendStream};
use crate::udp;

/// A stream that a peer opened.
#[derive(Debug)]
pub(super) struct Stream {
    pub(super) peer: PeerId,
    pub(super) send: SendStream,
    pub(super) recv: RecvStream,
}

impl Worker {
    /// Serves a local workload's connection in a task of its own.
    pub(super) fn take(&self, near: Near) {
        let shared = self.shared().clone();
        shared.metrics().arrivals.note();
        let Some(guard) = shared.enter(Side::Near) else {
            let reason = SideReason { side: Side::Near, reason: "too_many_flows" };
            shared.metrics().refusals.get_or_create(&reason).inc();
            reset(&near.stream);
            return;
        };
        let (http, capture) = (self.inner.http.clone(), self.inner.capture);
        let detector = Rc::clone(&self.inner.detector);
        self.shared().spawn(async move {
            let _guard = guard;
            // A fleet's file names the callers it knows; pods come and go all the time.
            if capture == Capture::Ports {
                shared.caller_known(near.source.ip()).await;
            }
            let mut near = near;
            let mut found = detector.look(&shared, &near).await;
            loop {
                let detection = match &found {
                    Found::Requests => return http::near::serve(http, near).await,
                    Found::Bytes => None,
                    Found::Silence(detection) => Some(&**detection),
                };
                let returned = tcp::near::serve(shared.clone(), near, detection).await;
                let Some(returned) = returned else { return };
                near = returned;
                found = detector.wait_for_client(&shared, &near).await;
            }
        });
    }

    /// Serves the datagrams for a service's port, each client's in a task of its own.
    pub(super) fn read(&self, port: UdpPort) -> impl Future<Output = ()> + use<> {
        let (shared, capture) = (self.shared().clone(), self.inner.capture);
        udp::Port::new(shared.clone(), port).read(move |client| {
            let flow = shared.clone();
            shared.spawn(async move {
                if capture == Capture::Ports {
                    flow.caller_known(client.source()).await;
                }
                udp::near::serve(flow, client).await;
            });
        })
    }

    /// Serves a stream that a peer gateway opened, in a task of its own.
    pub(super) fn serve(&self, stream: Stream) {
        self.inner.streams.submit(stream, || self.shared().spawn(self.clone().serve_streams()));
    }

    async fn serve_streams(self) {
        while let Some(stream) = self.inner.streams.next().await {
            self.serve_stream(stream).await;
        }
    }

    async fn serve_stream(&self, stream: Stream) {
        let Stream { peer, mut send, mut recv } = stream;
        let shared = self.shared();
        let started = timeout(limits::STREAM_HEADER_TIME_MAX, header::read_start(&mut recv)).await;
        let admitted = match started {
            Ok(Ok(Start::Flow(open))) => peer::admit(shared, &peer, open),
            Ok(Ok(Start::Rest(rest))) => {
                return shared.pool().take_rest(&peer, rest, send, recv).await;
            }
            Ok(Err(header::ReadError::Header(error))) => Err(error.refusal()),
            // The peer gave up before it had said what it wants.
            Ok(Err(header::ReadError::Stream(_))) => return,
            Err(_) => Err(Refusal::new(RefusalCode::BadHeader, "no header came in time")),
        };
        match admitted {
            Ok(admitted @ Admitted { open: header::Open { mode: Mode::Tcp, .. }, .. }) => {
                tcp::far::serve(shared, admitted, send, recv).await;
            }
            Ok(admitted @ Admitted { open: header::Open { mode: Mode::Udp, .. }, .. }) => {
                udp::far::serve(shared, admitted, send, recv).await;
            }
            Ok(admitted) => http::far::serve(&self.inner.http, &peer, admitted, send, recv).await,
            Err(refusal) => {
                peer::turn_away(shared, &peer, &mut send, &mut recv, refusal).await;
            }
        }
    }
}
