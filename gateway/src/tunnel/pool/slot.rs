//! One connection kept up by dialling: dial, keep, and dial again when it is lost, must be new, or
//! is better carried by something else.

use std::cell::Cell;
use std::pin::pin;
use std::time::Duration;

use rand::RngExt;
use tokio::sync::oneshot;
use tokio::time::{MissedTickBehavior, interval};

use super::{
    AbortHandle, CarrierKind, Connection, DialError, Error, Event, Instant, Member, Notify, Path,
    Peer, PeerId, Pool, Rc, SocketAddr, limits, sleep, timeout, trust_domain,
};
use crate::tunnel::ConnectionLost;

/// One connection that is kept up by dialling.
pub(super) struct Slot {
    pub(super) task: AbortHandle,
    pub(super) wishes: Rc<Wishes>,
}

/// What is asked of a slot's task.
#[derive(Default)]
pub(super) struct Wishes {
    /// A new connection in place of the present one.
    pub(super) renew: Rc<Notify>,
    /// The same, if the other carrier gets through.
    switch: Notify,
    /// What carries the present connection; `None` while there is none or a new one is dialled.
    carrier: Cell<Option<CarrierKind>>,
}

/// What a slot dials.
#[derive(Clone)]
struct Target {
    /// The first slot of a peer is the one that tries things out.
    number: usize,
    peer: PeerId,
    address: SocketAddr,
    renew: Rc<Notify>,
}

/// A connection on its way from the task that dialled it to its slot. If the slot does not take it,
/// it is retired.
struct Unclaimed {
    pool: Pool,
    peer: PeerId,
    connection: Option<Connection>,
}

impl Drop for Unclaimed {
    fn drop(&mut self) {
        if let Some(connection) = &self.connection {
            self.pool.retire(&self.peer, connection);
        }
    }
}

impl Pool {
    pub(super) fn start_slot(&self, number: usize, peer: PeerId, address: SocketAddr) -> Slot {
        let wishes = Rc::new(Wishes::default());
        let target = Target { number, peer, address, renew: Rc::clone(&wishes.renew) };
        let task = self.spawn(self.clone().keep_dialled(target, Rc::clone(&wishes)));
        Slot { task, wishes }
    }

    async fn keep_dialled(self, target: Target, wishes: Rc<Wishes>) {
        let peer = &target.peer;
        let mut present: Option<Connection> = None;
        // Whether there must be a new connection, whatever carries it.
        let mut is_due = true;
        let mut delay = limits::DIAL_DELAY_MIN;
        loop {
            wishes.carrier.set(None);
            let dialled = match &present {
                Some(standing) if !is_due => self.try_other(&target, standing).await,
                _ => self.dial(&target).await,
            };
            match dialled {
                Ok(connection) => {
                    if let Some(old) = present.replace(connection) {
                        self.retire(peer, &old);
                    }
                    delay = limits::DIAL_DELAY_MIN;
                }
                Err(reason) => {
                    self.tell(Event::DialFailed { peer: peer.clone(), reason });
                    self.end_dial(peer);
                    if is_due {
                        // Spread, so that two gateways that lost each other do not meet in step.
                        sleep(delay.mul_f64(rand::rng().random_range(0.5..1.0))).await;
                        delay = (2 * delay).min(limits::DIAL_DELAY_MAX);
                        if present.as_ref().is_none_or(Connection::is_closed) {
                            present = None;
                        }
                        continue;
                    }
                }
            }
            let Some(connection) = &present else { continue };
            wishes.carrier.set(Some(connection.carrier()));
            if self.endpoint().has(connection.carrier().other()) {
                let now = Instant::now().into_std();
                self.with_peer(&target, |peer| peer.look_early(now));
            }
            is_due = tokio::select! {
                lost = connection.closed() => {
                    present = None;
                    if lost != ConnectionLost::ClosedHere {
                        sleep(limits::DIAL_DELAY_MIN.mul_f64(rand::rng().random_range(0.0..1.0)))
                            .await;
                    }
                    true
                }
                () = wishes.renew.notified() => true,
                () = wishes.switch.notified() => false,
            };
        }
    }

    /// By the preferred carrier, and by the other if that one takes long or fails.
    async fn dial(&self, target: &Target) -> Result<Connection, Error> {
        let first = self.wanted(target);
        let other = first.other();
        let mut leader = pin!(self.dial_by(first, target));
        if !self.endpoint().has(other) {
            return leader.await;
        }
        let has_failed = tokio::select! {
            dialled = &mut leader => match dialled {
                Ok(connection) => return Ok(self.reached(target, first, connection)),
                Err(reason) => Some(reason),
            },
            () = sleep(limits::CARRIER_HEAD_START) => None,
        };
        let follower = pin!(self.dial_by(other, target));
        let connection = match has_failed {
            // What the preferred carrier met says more.
            Some(reason) => follower.await.map_err(|_| reason)?,
            None => {
                let both: [std::pin::Pin<&mut dyn Future<Output = _>>; 2] = [leader, follower];
                futures::future::select_ok(both).await?.0
            }
        };
        Ok(self.reached(target, first, connection))
    }

    /// By the other carrier alone: the connection that stands serves meanwhile.
    async fn try_other(&self, target: &Target, standing: &Connection) -> Result<Connection, Error> {
        let carrier = standing.carrier().other();
        let dialled = tokio::select! {
            dialled = self.dial_by(carrier, target) => dialled,
            lost = standing.closed() => return Err(Error::Handshake(lost)),
        };
        match dialled {
            Ok(connection) => Ok(self.reached(target, carrier, connection)),
            Err(reason) => {
                let now = Instant::now().into_std();
                self.with_peer(target, |peer| peer.preference.handle_unreached(carrier, now));
                Err(reason)
            }
        }
    }

    fn reached(&self, target: &Target, first: CarrierKind, connection: Connection) -> Connection {
        let now = Instant::now().into_std();
        let carrier = connection.carrier();
        self.with_peer(target, |peer| peer.preference.handle_reached(carrier, first, now));
        connection
    }

    fn wanted(&self, target: &Target) -> CarrierKind {
        let wanted = self.with_peer(target, |peer| peer.wanted(target.number));
        wanted.unwrap_or(CarrierKind::Quic)
    }

    fn with_peer<T>(&self, target: &Target, work: impl FnOnce(&mut Peer) -> T) -> Option<T> {
        self.shared.peers.borrow_mut().get_mut(&target.peer).map(work)
    }

    /// Safe to cancel, as the loser of a race is. The peer uses a connection as soon as it has our
    /// greeting, so from then on the connection is retired in order and never dropped.
    async fn dial_by(&self, carrier: CarrierKind, target: &Target) -> Result<Connection, Error> {
        let closed = || Error::Handshake(ConnectionLost::ClosedHere);
        let (mut result, dialled) = oneshot::channel();
        let pool = self.clone();
        let target = target.clone();
        self.spawn(async move {
            let greeted = within(limits::HANDSHAKE_TIME_MAX, async {
                let connection = tokio::select! {
                    connection = pool.connect(carrier, &target) => connection?,
                    () = result.closed() => return Err(closed()),
                };
                pool.greet(target.peer.clone(), connection, Some(Rc::clone(&target.renew))).await
            });
            let greeted = greeted.await.map(Some);
            let unclaimed = |connection| Unclaimed { pool, peer: target.peer, connection };
            let _ = result.send(greeted.map(unclaimed));
        });
        dialled.await.map_err(|_| closed())??.connection.take().ok_or_else(closed)
    }

    async fn connect(&self, carrier: CarrierKind, target: &Target) -> Result<Connection, Error> {
        let Target { peer, address, .. } = target;
        let name = trust_domain(&peer.cluster);
        let dialled = self.shared.endpoint.dial(carrier, *address, name.as_str()).await;
        let connection = dialled.map_err(|error| match error {
            DialError::Handshake { source, .. } => Error::Handshake(source),
            DialError::Start { .. } => Error::Dial(error),
        })?;
        let found = self.identify(&connection)?;
        if found != *peer {
            connection.close("another peer was dialled");
            return Err(Error::OtherPeer { expected: peer.clone(), found });
        }
        Ok(connection)
    }

    /// Lets a connection end with its flows. `retire` on the member has told the peer.
    fn retire(&self, peer: &PeerId, connection: &Connection) {
        let peers = self.shared.peers.borrow();
        let members = peers.get(peer).map_or(&[][..], |peer| &peer.members);
        match members.iter().find(|member| member.connection.id() == connection.id()) {
            Some(member) => member.retire(),
            None => connection.close("replaced"),
        }
    }

    /// Judges every peer's path from time to time, and has its connections follow.
    pub(super) async fn keep_looking(self) {
        let mut ticks = interval(limits::CARRIER_LOOK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let now = ticks.tick().await.into_std();
            for peer in self.shared.peers.borrow_mut().values_mut() {
                peer.look(now);
            }
        }
    }
}

impl Peer {
    /// What a slot's connection should be carried by.
    fn wanted(&self, number: usize) -> CarrierKind {
        if number == 0 { self.preference.tried() } else { self.preference.carrier() }
    }

    /// Flows that come now may stay for long, so a path that a handshake has shown to be short is
    /// not left until the next look. A long one may only have been busy.
    fn look_early(&mut self, now: std::time::Instant) {
        let is_short =
            |member: &Member| member.connection.stats().round_trip_min < limits::CARRIER_SHORT_PATH;
        if self.preference.is_undecided() && self.members.iter().any(is_short) {
            self.look(now);
        }
    }

    fn look(&mut self, now: std::time::Instant) {
        let preferred = self.preference.carrier();
        let members = self.members.iter_mut().filter(|member| member.is_usable());
        let of_it = members.filter(|member| member.connection.carrier() == preferred);
        let path = of_it.map(Member::measure).reduce(|one, other| Path {
            round_trip: one.round_trip.min(other.round_trip),
            sent: one.sent + other.sent,
            lost: one.lost + other.lost,
        });
        if let Some(path) = path {
            self.preference.look(path, now);
        }
        for (number, slot) in self.slots.iter().enumerate() {
            let carrier = slot.wishes.carrier.get();
            if carrier.is_some_and(|carrier| carrier != self.wanted(number)) {
                slot.wishes.switch.notify_one();
            }
        }
    }
}

impl Member {
    /// What its path showed since the last time.
    fn measure(&mut self) -> Path {
        let stats = self.connection.stats();
        let packets = (stats.packets_sent, stats.packets_lost);
        Path::since(std::mem::replace(&mut self.packets, packets), &stats)
    }
}

pub(super) async fn within<T>(
    bound: Duration,
    work: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    timeout(bound, work).await.unwrap_or(Err(Error::TimedOut(bound)))
}
