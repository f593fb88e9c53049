//! Whether a client speaks HTTP, where its port does not say.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use rialto_types::format::Format;
use rialto_types::id::ServiceName;
use rialto_types::service::AppProtocol;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};

use crate::http;
use crate::ingress::Near;
use crate::limits;
use crate::shared::Shared;
use crate::socket::peek_until;
use crate::tcp::Greeting;

/// Whether the client sends a request in clear; what else it may say is none of ours.
pub(super) async fn sends_request(
    shared: &Shared,
    stream: &TcpStream,
    protocol: AppProtocol,
) -> bool {
    let mut first = [0; http::FIRST_BYTES];
    let begun = tokio::select! {
        begun = timeout(limits::HTTP_CLIENT_IDLE, stream.peek(&mut first)) => begun,
        () = shared.draining() => return true,
    };
    match begun {
        Ok(Ok(count)) => {
            let first = &first[..count];
            let is_http2 = first.starts_with(b"PRI ");
            http::may_be_request(first)
                && (!is_http2 || protocol != AppProtocol::Auto || carries_version(shared))
        }
        Ok(Err(_)) | Err(_) => true,
    }
}

/// A gateway of an earlier release would ask endpoints in HTTP/1.1, which they may not speak.
fn carries_version(shared: &Shared) -> bool {
    shared.pool().all_read(Format::SEVENTH)
}

/// What a connection carries.
pub(super) enum Found {
    Requests,
    Bytes,
    /// Bytes as well; its flow is to tell whether the server greets.
    Silence(Rc<Greeting>),
}

/// Knows the ports whose servers speak first, to hold up only one of their clients. That a client
/// is silent says nothing of its port: pools connect ahead of their requests.
#[derive(Debug, Default)]
pub(super) struct Detector {
    silent: RefCell<HashMap<(ServiceName, u16), Silent>>,
}

#[derive(Debug, Clone)]
struct Silent {
    since: Instant,
    greeting: Rc<Greeting>,
}

impl Detector {
    /// Finds a whole request of HTTP/1.1 that we understand, or the preface of HTTP/2. Everything
    /// else goes through as it did before anybody looked.
    pub(super) async fn look(&self, shared: &Shared, near: &Near) -> Found {
        let port = (near.service.clone(), near.port);
        let is_known = self.known(&port).is_some_and(|it| it.greeting.has_come());
        // Who speaks at once is heard all the same.
        let patience = if is_known { Duration::ZERO } else { limits::DETECT_TIME_MAX };
        let has_spoken = Cell::new(false);
        let judge = |first: &[u8]| {
            has_spoken.set(!first.is_empty());
            if first.starts_with(b"PRI * HTTP/2.0\r\n") {
                return Some(carries_version(shared));
            }
            let is_whole = first.windows(4).any(|bytes| bytes == b"\r\n\r\n");
            let is_decided = is_whole || !http::may_be_request(first);
            is_decided.then(|| http::is_request(Bytes::copy_from_slice(first)))
        };
        match timeout(patience, peek_until(&near.stream, limits::DETECT_BYTES_MAX, judge)).await {
            Ok(Ok(Some(true))) => {
                self.silent.borrow_mut().remove(&port);
                Found::Requests
            }
            Err(_) if !is_known && !has_spoken.get() => Found::Silence(self.watch(port)),
            Ok(_) | Err(_) => Found::Bytes,
        }
    }

    fn known(&self, port: &(ServiceName, u16)) -> Option<Silent> {
        let known = self.silent.borrow().get(port).cloned();
        known.filter(|it| it.since.elapsed() < limits::DETECT_SILENCE_KEPT)
    }

    fn watch(&self, port: (ServiceName, u16)) -> Rc<Greeting> {
        if let Some(known) = self.known(&port) {
            return known.greeting;
        }
        let (mut silent, greeting) = (self.silent.borrow_mut(), Rc::<Greeting>::default());
        if silent.len() >= limits::DETECT_PORTS_MAX {
            silent.clear();
        }
        silent.insert(port, Silent { since: Instant::now(), greeting: Rc::clone(&greeting) });
        greeting
    }
}
