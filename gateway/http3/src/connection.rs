//! One client's connection: accepts its requests, and ends without losing one.

use std::cell::RefCell;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use h3::error::Code;
use h3::quic::SendStream as _;
use h3::server::RequestResolver;
use quinn::crypto::rustls::HandshakeData;
use rialto_gateway_http::config::HttpConfig;
use rialto_gateway_io::memory::MemoryBudget;
use rustls::pki_types::CertificateDer;
use tokio::time::{sleep, timeout};

use crate::limits;
use crate::request::RequestBody;
use crate::response::Responder;
use crate::transport::{StreamWatch, Transport};
use crate::windows::Windows;

/// Dropping it closes the connection.
pub struct Connection {
    quic: quinn::Connection,
    h3: h3::server::Connection<Transport, Bytes>,
    accepted: Rc<RefCell<Option<StreamWatch>>>,
    windows: Rc<Windows>,
    idle_time_max: Duration,
    /// Set after GOAWAY. `h3` would still accept the first stream that it has refused.
    rejects_requests: bool,
}

/// A stream whose headers have not arrived yet.
pub struct PendingRequest {
    resolver: RequestResolver<Transport, Bytes>,
    watch: StreamWatch,
    windows: Rc<Windows>,
}

impl Connection {
    pub(crate) async fn new(
        quic: quinn::Connection,
        config: &HttpConfig,
        budget: &MemoryBudget,
    ) -> io::Result<Self> {
        // With some room, most requests above the limit get status 431 and a log line.
        let header_bytes_max =
            (2 * config.http2.header_bytes_max as usize).min(limits::HEADER_BYTES_MAX);
        let transport = Transport::new(quic.clone(), budget.clone(), header_bytes_max);
        let accepted = Rc::clone(&transport.accepted);
        let mut builder = h3::server::builder();
        builder.send_grease(false).max_field_section_size(header_bytes_max as u64);
        let h3 = builder.build(transport).await.map_err(io::Error::other)?;
        let windows = Rc::new(Windows::new(quic.clone(), budget));
        Ok(Self {
            quic,
            h3,
            accepted,
            windows,
            idle_time_max: config.idle_time_max,
            rejects_requests: false,
        })
    }

    pub fn peer(&self) -> SocketAddr {
        self.quic.remote_address()
    }

    pub fn server_name(&self) -> Option<String> {
        self.quic.handshake_data()?.downcast::<HandshakeData>().ok()?.server_name
    }

    pub fn peer_certificates(&self) -> Vec<CertificateDer<'static>> {
        self.quic.peer_identity().and_then(|it| it.downcast().ok()).map_or_else(Vec::new, |it| *it)
    }

    /// Runs `handle` for each request. After `draining`, the client must reconnect for new ones.
    pub async fn serve<F: Future>(
        mut self,
        draining: impl Future,
        handle: impl Fn(PendingRequest) -> F,
    ) {
        let mut draining = pin!(draining);
        let mut requests = FuturesUnordered::new();
        let (mut count, mut is_ending, mut is_open) = (0, false, true);
        while is_open || !requests.is_empty() {
            let patience = if is_ending { limits::GOAWAY_TIME } else { self.idle_time_max };
            let should_end = tokio::select! {
                Some(_) = requests.next() => {
                    if requests.is_empty() {
                        self.windows.on_idle();
                    }
                    false
                }
                next = self.next_request(), if is_open => {
                    is_open = next.is_some();
                    requests.extend(next.map(&handle));
                    count += 1;
                    count >= limits::REQUESTS_MAX
                }
                _ = &mut draining, if !is_ending => true,
                () = sleep(patience), if requests.is_empty() => {
                    is_open = !is_ending;
                    true
                }
            };
            if should_end && !std::mem::replace(&mut is_ending, true) {
                // The frame must not wait behind a download.
                self.windows.on_sending(limits::READ_BYTES_MAX);
                let _ = timeout(limits::GOAWAY_TIME, self.h3.shutdown(1)).await;
                self.rejects_requests = true;
            }
        }
        // The resets of the last streams must arrive before the connection closes.
        let _ = timeout(limits::GOAWAY_TIME, self.quic.closed()).await;
    }

    async fn next_request(&mut self) -> Option<PendingRequest> {
        loop {
            let resolver = self.h3.accept().await.ok()??;
            let watch = self.accepted.take()?;
            let request = PendingRequest { resolver, watch, windows: Rc::clone(&self.windows) };
            if !self.rejects_requests {
                return Some(request);
            }
            request.reject();
        }
    }
}

impl PendingRequest {
    /// The client may then send the request again, whatever its method.
    pub fn reject(mut self) {
        self.resolver.frame_stream.reset(Code::H3_REQUEST_REJECTED.value());
    }

    /// Returns the head in the neutral form.
    pub async fn resolve(self) -> io::Result<(Bytes, RequestBody, Responder)> {
        let (request, stream) = self.resolver.resolve_request().await.map_err(io::Error::other)?;
        let (send, receive) = stream.split();
        let mut body = RequestBody::new(receive, self.watch.frames, Rc::clone(&self.windows));
        let head = body.head_of(&request).await?;
        let is_head_request = request.method() == http::Method::HEAD;
        Ok((head, body, Responder::new(send, is_head_request, self.watch.ended, self.windows)))
    }
}
