//! Decides whether a client's connection is served as HTTP or carried as TCP.

use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;
use std::time::Duration;

use rialto_core::{choose, detect};
use rialto_types::format::Format;
use rialto_types::id::ServiceName;
use rialto_types::service::AppProtocol;
use tokio::time::{Instant, timeout};

use crate::http;
use crate::ingress::Near;
use crate::limits;
use crate::shared::Shared;
use crate::tcp::detection::{Detection, NOT_HTTP, client_sends_http};

const OLD_PEER: &str = "a connected gateway runs a release that cannot route its requests";

/// What a connection carries.
pub(super) enum Found {
    Requests,
    Bytes,
    /// Unknown so far: the server may have to speak first.
    Silence(Rc<Detection>),
}

/// One worker's memory of the ports on which it detects protocols.
#[derive(Debug, Default)]
pub(super) struct Detector {
    ports: RefCell<HashMap<(ServiceName, u16), KnownPort>>,
}

#[derive(Debug)]
struct KnownPort {
    since: Instant,
    detection: Rc<Detection>,
}

impl Detector {
    pub(super) async fn look(&self, shared: &Shared, near: &Near) -> Found {
        let protocol = protocol_of(shared, near);
        let needs_requests =
            || shared.look(|it| detect::looks_at_requests(&it.snapshot, &near.service, near.port));
        // A gateway that does not know a protocol treats its ports as TCP ports.
        let is_known_to_peers = shared.pool().all_read(protocol.format());
        match protocol {
            AppProtocol::Tcp | AppProtocol::Udp => Found::Bytes,
            AppProtocol::Http => Found::Requests,
            AppProtocol::Http2 | AppProtocol::Auto if is_known_to_peers && !needs_requests() => {
                guess(shared, near).await
            }
            _ if !needs_requests() => Found::Bytes,
            _ if !is_known_to_peers => self.pass_uninspected(shared, near, OLD_PEER),
            AppProtocol::Http2 | AppProtocol::Auto => self.wait_for_client(shared, near).await,
            AppProtocol::Detect => {
                let detection = self.detection(near);
                let patience = match detection.server_speaks_first() {
                    true => Duration::ZERO,
                    false => limits::DETECT_TIME_MAX,
                };
                let found = timeout(patience, self.wait_for_client(shared, near)).await;
                found.unwrap_or(Found::Silence(detection))
            }
        }
    }

    /// Carries as TCP only what no server would take for a request. A client that stays silent or
    /// stops in its first line is left to the timeouts of HTTP.
    pub(super) async fn wait_for_client(&self, shared: &Shared, near: &Near) -> Found {
        let is_http = tokio::select! {
            is_http = timeout(limits::HTTP_CLIENT_IDLE, client_sends_http(&near.stream)) => is_http,
            () = shared.draining() => return Found::Requests,
        };
        match is_http {
            Ok(Some(true)) => {
                let mut first = [0; http::FIRST_BYTES];
                let count = near.stream.peek(&mut first).await.unwrap_or(0);
                if is_http2_for_old_peer(shared, near, &first[..count]) {
                    return self.pass_uninspected(shared, near, OLD_PEER);
                }
                Found::Requests
            }
            Err(_) => Found::Requests,
            Ok(Some(false)) => self.pass_uninspected(shared, near, NOT_HTTP),
            Ok(None) => Found::Bytes,
        }
    }

    fn pass_uninspected(&self, shared: &Shared, near: &Near, reason: &'static str) -> Found {
        self.detection(near).report_uninspected(shared, reason);
        Found::Bytes
    }

    fn detection(&self, near: &Near) -> Rc<Detection> {
        let mut ports = self.ports.borrow_mut();
        let key = (near.service.clone(), near.port);
        let known = ports.get(&key).filter(|it| it.since.elapsed() < limits::DETECT_PORT_KEPT);
        if let Some(known) = known {
            return Rc::clone(&known.detection);
        }
        if ports.len() >= limits::DETECT_PORTS_MAX {
            ports.clear();
        }
        let detection = Rc::new(Detection::new(near.service.clone(), near.port));
        ports.insert(key, KnownPort { since: Instant::now(), detection: Rc::clone(&detection) });
        detection
    }
}

fn protocol_of(shared: &Shared, near: &Near) -> AppProtocol {
    shared.look(|it| choose::protocol(&it.snapshot, &near.service, near.port)).unwrap_or_default()
}

/// For ports on which no rule needs requests: anything unusual is carried as TCP.
async fn guess(shared: &Shared, near: &Near) -> Found {
    let mut first = [0; http::FIRST_BYTES];
    let begun = tokio::select! {
        begun = timeout(limits::HTTP_CLIENT_IDLE, near.stream.peek(&mut first)) => begun,
        () = shared.draining() => return Found::Requests,
    };
    let Ok(Ok(count)) = begun else { return Found::Requests };
    let first = &first[..count];
    let is_http = http::may_be_request(first) && !is_http2_for_old_peer(shared, near, first);
    if is_http { Found::Requests } else { Found::Bytes }
}

/// A gateway before the seventh format would send the requests to the endpoint as HTTP/1.1.
fn is_http2_for_old_peer(shared: &Shared, near: &Near, first: &[u8]) -> bool {
    first.starts_with(b"PRI ")
        && protocol_of(shared, near) != AppProtocol::Http2
        && !shared.pool().all_read(Format::SEVENTH)
}
