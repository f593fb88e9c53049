//! Chooses a gateway for each connection, and notices when a gateway machine vanishes.

use std::cell::{Cell, RefCell};
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use rand::seq::SliceRandom as _;
use rialto_gateway_io::socket::configure;
use rialto_gateway_io::socket::tls::SocketTls;
use rialto_gateway_relay::copy::ByteCounter;
use rialto_gateway_relay::machine::{self, MachineHeader, MachineReply, MachineTls};
use rialto_gateway_relay::reset::ConnectionSet;
use rialto_types::local::LocalCaller;
use rialto_wire::starvation;
use rialto_wire::ticks::next_tick;
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use crate::limits;
use crate::workloads::Workloads;

#[derive(Default)]
pub(crate) struct Gateways {
    all: RefCell<Vec<Rc<Gateway>>>,
    /// Notified whenever a connection carries data.
    activity: Rc<Notify>,
}

pub(crate) struct Gateway {
    address: SocketAddr,
    pub(crate) connections: ConnectionSet<OpenCall>,
    is_in_zone: Cell<bool>,
    avoid_until: Cell<Instant>,
    /// Whether data was sent after the last that arrived.
    awaits_data: Cell<bool>,
    /// Whether any arrived since the last round of probes.
    has_sent: Cell<bool>,
    /// For how long probes have failed, without this process's own delays.
    silence: Cell<Option<Duration>>,
    activity: Rc<Notify>,
}

#[derive(Debug, Clone)]
pub(crate) struct OpenCall {
    pub(crate) is_http: bool,
    pub(crate) user: Option<u32>,
    pub(crate) caller: Option<LocalCaller>,
}

pub(crate) type GatewayConnection = (Rc<Gateway>, TcpStream, SocketTls);

impl Gateways {
    pub(crate) fn set_addresses(&self, addresses: &[SocketAddr]) {
        let all = &mut *self.all.borrow_mut();
        for removed in all.extract_if(.., |it| !addresses.contains(&it.address)) {
            removed.connections.reset_if(|_| true);
        }
        for &address in addresses {
            if all.iter().all(|it| it.address != address) {
                let (connections, is_in_zone, awaits_data, has_sent, silence) = Default::default();
                let avoid_until = Cell::new(Instant::now());
                all.push(Rc::new(Gateway {
                    address,
                    connections,
                    is_in_zone,
                    avoid_until,
                    awaits_data,
                    has_sent,
                    silence,
                    activity: self.activity.clone(),
                }));
            }
        }
    }

    pub(crate) fn set_in_zone(&self, address: SocketAddr, is_in_zone: bool) {
        self.all
            .borrow()
            .iter()
            .filter(|it| it.address == address)
            .for_each(|it| it.is_in_zone.set(is_in_zone));
    }

    /// A connection ends when its user gets another identity, or none.
    pub(crate) fn recheck_callers(&self, workloads: &Workloads) {
        for gateway in self.all.borrow().iter() {
            gateway
                .connections
                .reset_if(|call| call.user.and_then(|it| workloads.caller(it)) != call.caller);
        }
    }

    /// Handshakes overlap, but only one gateway at a time gets the header. A gateway that is cut
    /// off is used only if no other accepts soon.
    pub(crate) async fn open(
        &self,
        own: &MachineTls,
        header: &MachineHeader,
    ) -> io::Result<GatewayConnection> {
        let (mut order, now) = (self.all.borrow().clone(), Instant::now());
        order.shuffle(&mut rand::rng());
        order.sort_by_key(|it| (it.avoid_until.get() > now, !it.is_in_zone.get()));
        let (mut untried, mut attempts) = (order.iter().enumerate(), FuturesUnordered::new());
        let mut failure = io::Error::other("no gateway is known yet");
        let mut cut_off: Vec<GatewayConnection> = Vec::new();
        while cut_off.len() < limits::CUT_OFF_GATEWAYS_MAX {
            attempts.extend(
                untried.next().map(|(at, it)| async move { (at, it.handshake(own).await) }),
            );
            let (at, connected) =
                match starvation::timeout(limits::GATEWAY_ATTEMPT_DELAY, attempts.next()).await {
                    Ok(Some(finished)) => finished,
                    Err(_) if cut_off.is_empty() || untried.len() > 0 => continue,
                    Ok(None) | Err(_) => break,
                };
            let opened = async {
                let (stream, tls) = connected?;
                let requesting = machine::request(&stream, &tls, header);
                let reply =
                    starvation::timeout(limits::GATEWAY_RESPONSE_TIME_MAX, requesting).await??;
                io::Result::Ok((reply, (order[at].clone(), stream, tls)))
            };
            match opened.await {
                Ok((MachineReply::CutOff, connection)) => cut_off.push(connection),
                Ok((_, connection)) => {
                    order[..at].iter().for_each(|it| it.avoid());
                    return Ok(connection);
                }
                Err(_) if failure.kind() == io::ErrorKind::PermissionDenied => {}
                Err(error) => {
                    failure =
                        io::Error::new(error.kind(), format!("{}: {error}", order[at].address))
                }
            }
        }
        let (gateway, stream, tls) = cut_off.into_iter().next().ok_or(failure)?;
        machine::insist(&stream, &tls).await?;
        Ok((gateway, stream, tls))
    }

    /// A machine that loses power resets nothing, so this does. Runs until dropped.
    pub(crate) async fn watch(&self) {
        let mut due = Instant::now();
        loop {
            if !self.all.borrow().iter().any(|it| it.is_awaited()) {
                self.activity.notified().await;
                due = next_tick(limits::GATEWAY_PROBE_TIME);
            }
            sleep_until(due).await;
            due = Instant::now() + limits::GATEWAY_PROBE_TIME;
            let all = self.all.borrow().clone();
            if all.iter().filter(|it| it.needs_probe()).count() == 0 {
                continue;
            }
            let has_other = join_all(all.iter().map(|it| it.probe())).await.contains(&true);
            for gateway in all {
                let Some(silence) = gateway.silence.get() else { continue };
                let ends_http = has_other && silence >= limits::HTTP_OUTAGE_MAX;
                gateway
                    .connections
                    .reset_if(|call| (call.is_http && ends_http) || silence >= limits::OUTAGE_MAX);
            }
        }
    }
}

impl Gateway {
    async fn handshake(&self, own: &MachineTls) -> io::Result<(TcpStream, SocketTls)> {
        let connecting = async {
            let stream = TcpStream::connect(self.address).await?;
            configure(&stream);
            own.connect(&stream, None).await.map(|tls| (stream, tls))
        };
        starvation::timeout(limits::CONNECT_TIMEOUT, connecting).await?
    }

    fn avoid(&self) {
        self.avoid_until.set(Instant::now() + limits::GATEWAY_AVOID_TIME);
    }

    /// Whether a probe may become necessary without further data.
    fn is_awaited(&self) -> bool {
        self.silence.get().is_some() || (self.awaits_data.get() && !self.connections.is_empty())
    }

    fn needs_probe(&self) -> bool {
        if self.has_sent.take() || self.connections.is_empty() {
            self.silence.set(None);
            return false;
        }
        self.is_awaited()
    }

    /// Returns whether the gateway accepts connections. A draining one refuses, but is not silent.
    async fn probe(&self) -> bool {
        let (began, connecting) = (Instant::now(), TcpStream::connect(self.address));
        let probed = starvation::timeout(limits::GATEWAY_PROBE_TIME, connecting).await;
        let probed = probed.unwrap_or_else(|late| Err(late.into())).map_err(|error| error.kind());
        let is_silent =
            matches!(probed, Err(io::ErrorKind::TimedOut | io::ErrorKind::HostUnreachable));
        if is_silent && !self.has_sent.get() {
            self.avoid();
            let first = began.elapsed().min(limits::GATEWAY_PROBE_TIME);
            self.silence.update(|it| Some(it.map_or(first, |it| it + limits::GATEWAY_PROBE_TIME)));
        } else {
            self.silence.set(None);
            self.awaits_data.set(false);
        }
        probed.is_ok()
    }
}

impl ByteCounter for Gateway {
    fn add_bytes(&self, _from_client: u64, from_gateway: u64) {
        self.awaits_data.set(from_gateway == 0);
        self.has_sent.update(|before| before || from_gateway > 0);
        self.activity.notify_one();
    }
}

#[cfg(test)]
mod tests;
