//! The Dubbo providers that have sent the read-only event, with which they announce their stop.
//!
//! As in Dubbo, the event ends with the connection that brought it, so a provider that restarts at
//! the same address gets calls again.

use std::cell::RefCell;
use std::collections::HashMap;
use std::net::SocketAddr;
use std::rc::{Rc, Weak};

use bytes::Bytes;
use futures::FutureExt as _;
use rialto_gateway_io::socket::tls::{PlainReader, SocketTls};
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;
use tokio::task::coop::unconstrained;
use tokio::time::Instant;

use crate::limits;
use crate::message::Message;
use crate::protocol::Protocol;

/// What an idle connection to an endpoint has received since it was last asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IdleState {
    Quiet,
    ReadOnly,
    /// Its end, or anything else after which it must not be reused.
    Unusable,
}

impl IdleState {
    /// Does not wait.
    pub fn read(protocol: Protocol, stream: &mut TcpStream, tls: Option<&SocketTls>) -> Self {
        let mut reader = PlainReader { socket: stream, tls };
        let mut state = Self::Quiet;
        for _ in 0..limits::IDLE_READS_MAX {
            let mut bytes = [0; limits::IDLE_READ_BYTES];
            match unconstrained(reader.read(&mut bytes)).now_or_never() {
                None => return state,
                Some(Ok(count @ 1..)) if are_read_only_events(protocol, &bytes[..count]) => {
                    state = Self::ReadOnly;
                }
                Some(_) => break,
            }
        }
        Self::Unusable
    }
}

fn are_read_only_events(protocol: Protocol, mut bytes: &[u8]) -> bool {
    while let Ok(Some(size)) = protocol.frame_size(bytes)
        && let Some((frame, rest)) = bytes.split_at_checked(size)
        && protocol.decode(&Bytes::copy_from_slice(frame)) == Ok(Message::ReadOnly)
    {
        bytes = rest;
    }
    bytes.is_empty()
}

/// One worker's read-only providers.
#[derive(Debug, Default)]
pub struct ReadOnlyProviders(RefCell<HashMap<SocketAddr, EventConnection>>);

/// The connection that has brought the event.
#[derive(Debug)]
enum EventConnection {
    /// It still waits for a reply.
    InCall(Weak<()>),
    Idle {
        stream: TcpStream,
        tls: Option<Rc<SocketTls>>,
        since: Instant,
    },
    ClosedAt(Instant),
}

impl EventConnection {
    fn holds(&mut self) -> bool {
        match self {
            Self::InCall(call) => call.strong_count() > 0,
            Self::Idle { stream, tls, since } => {
                let is_current = since.elapsed() < limits::READ_ONLY_TIME_MAX;
                if IdleState::read(Protocol::Dubbo, stream, tls.as_deref()) == IdleState::Unusable {
                    *self = Self::ClosedAt(Instant::now());
                }
                is_current
            }
            Self::ClosedAt(time) => time.elapsed() < limits::READ_ONLY_AFTER_CLOSE,
        }
    }
}

impl ReadOnlyProviders {
    pub fn contains(&self, address: SocketAddr) -> bool {
        let mut providers = self.0.borrow_mut();
        let holds = providers.get_mut(&address).map(EventConnection::holds);
        if holds == Some(false) {
            providers.remove(&address);
        }
        holds == Some(true)
    }

    /// Keeps an idle connection on which the event has arrived.
    pub fn keep(&self, address: SocketAddr, stream: TcpStream, tls: Option<Rc<SocketTls>>) {
        let idle = EventConnection::Idle { stream, tls, since: Instant::now() };
        self.0.borrow_mut().insert(address, idle);
    }

    pub fn remove_expired(&self) {
        self.0.borrow_mut().retain(|_, connection| connection.holds());
    }

    /// For a call to `address`, during which the event may arrive.
    pub fn mark(&self, address: SocketAddr) -> ReadOnlyMark<'_> {
        ReadOnlyMark { providers: self, address, token: RefCell::new(None) }
    }
}

/// While it is set, other calls avoid the provider.
pub struct ReadOnlyMark<'a> {
    providers: &'a ReadOnlyProviders,
    address: SocketAddr,
    token: RefCell<Option<Rc<()>>>,
}

impl ReadOnlyMark<'_> {
    pub(crate) fn set(&self, is_read_only: bool) {
        self.token.replace(is_read_only.then(Rc::default));
        if let Some(token) = &*self.token.borrow()
            && !self.providers.contains(self.address)
        {
            let call = EventConnection::InCall(Rc::downgrade(token));
            self.providers.0.borrow_mut().insert(self.address, call);
        }
    }

    pub fn is_set(&self) -> bool {
        self.token.borrow().is_some()
    }
}
