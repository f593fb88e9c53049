//! The worker's loop: commands and time.

use std::rc::Rc;

use rialto_core::{explain, rate};
use rialto_types::api::{ExplainRequest, Explanation};
use rialto_types::finding::{Finding, FindingLevel};
use rialto_types::id::ServiceName;
use tokio::sync::mpsc;
use tokio::time::{MissedTickBehavior, interval};

use super::{
    BTreeMap, Command, Duration, Expected, GATEWAY, Instant, PeerId, SocketAddr, Tables, Worker,
    health, identity, limits, timeout,
};
use crate::metrics::{PeerLabel, PeerShare, Side};
use crate::trace::Tracer;
use crate::tunnel::pool::MemberReport;

enum Event {
    Command(Command),
    Tick,
    SummaryDue,
    /// The control side is gone.
    Abandoned,
}

impl Worker {
    pub(super) async fn run(self, mut commands: mpsc::Receiver<Command>) {
        self.serve_tables(Tables::clone(&self.shared().tables()));
        let mut ticks = interval(limits::WORKER_TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let log = self.shared().clone();
        self.shared().spawn(async move { log.access_log().keep_flushed().await });
        let http = Rc::clone(&self.inner.http);
        self.shared().spawn(async move { http.keep_fresh().await });
        let mut clock = Clock::new();
        let within = loop {
            let event = tokio::select! {
                biased;
                command = commands.recv() => command.map_or(Event::Abandoned, Event::Command),
                () = self.inner.summary_due.notified() => Event::SummaryDue,
                _ = ticks.tick() => Event::Tick,
            };
            match event {
                Event::Command(Command::Snapshot { snapshot, runtime, done }) => {
                    let local = std::sync::Arc::clone(&self.shared().tables().local);
                    self.serve_tables(Tables { snapshot, local, runtime });
                    // Who asked may have gone meanwhile, here and below.
                    let _ = done.send(());
                }
                Event::Command(Command::Table { table, done }) => {
                    self.serve_tables(Tables {
                        local: table,
                        ..Tables::clone(&self.shared().tables())
                    });
                    let _ = done.send(());
                }
                Event::Command(Command::Renew) => self.shared().pool().renew(),
                Event::Command(Command::Recheck { rotated }) => self.recheck_identities(&rotated),
                Event::Command(Command::Explain { request, answer }) => {
                    let _ = answer.send(self.explain(&request));
                }
                Event::Command(Command::Ejected { transport, address, duration }) => {
                    let event = health::Event::EjectedElsewhere { transport, address, duration };
                    self.shared().observe(event);
                    self.inner.summary_due.notify_one();
                }
                Event::Command(Command::Traffic { answer }) => {
                    let _ = answer.send(self.report_traffic());
                }
                Event::Command(Command::Inspect { answer }) => {
                    let _ = answer.try_send(self.inspect());
                }
                Event::Command(Command::Stop { within }) => break within,
                Event::Abandoned => break Duration::ZERO,
                Event::SummaryDue => self.publish_summary(),
                Event::Tick => self.tick(&mut clock),
            }
        };
        self.stop(within).await;
    }

    pub(super) fn serve_tables(&self, tables: Tables) {
        let before = self.shared().replace_tables(tables.clone());
        let Tables { snapshot, local, .. } = &tables;
        if !(before.snapshot.traffic.is_empty() && snapshot.traffic.is_empty()) {
            self.shared().health().borrow_mut().handle_policies(snapshot, local);
        }
        if self.shared().is_first() {
            self.shared().metrics().traffic.set_callers(&local.cluster, snapshot);
        }
        if !std::sync::Arc::ptr_eq(&before.local, local) {
            let (tables, now) = ((&*before.local, &**local), std::time::Instant::now());
            self.shared().health().borrow_mut().handle_table(snapshot, tables, now);
        }
        // Routes and policies concern neither peers nor listeners.
        if before.snapshot.clusters == snapshot.clusters
            && before.snapshot.services == snapshot.services
            && std::sync::Arc::ptr_eq(&before.local, local)
        {
            return;
        }
        let others = snapshot.clusters.values().filter(|entry| entry.name != local.cluster);
        let peers: BTreeMap<PeerId, SocketAddr> = others
            .flat_map(|entry| {
                entry.gateways.iter().map(|gateway| {
                    let cluster = entry.name.clone();
                    (PeerId { cluster, gateway: gateway.id.clone() }, gateway.address)
                })
            })
            .collect();
        self.shared().health().borrow_mut().handle_snapshot(snapshot);
        self.shared().pool().set_peers(&peers);
        self.reconcile();
        self.publish_summary();
    }

    /// Opens and closes listeners, and tells what people have to put right.
    fn reconcile(&self) {
        self.inner.listeners.borrow_mut().reconcile(self.shared());
        if self.shared().is_first() {
            let mut found = self.inner.listeners.borrow().findings();
            let Tables { snapshot, local, .. } = Tables::clone(&self.shared().tables());
            found.extend(unmeasured(rate::unmeasured(&snapshot, &local)));
            self.shared().metrics().tell(found);
        }
    }

    fn tick(&self, clock: &mut Clock) {
        let now = std::time::Instant::now();
        let passed = now.saturating_duration_since(self.shared().tick(now));
        self.shared().reap_tasks();
        if passed > 2 * limits::WORKER_TICK {
            let stood = passed - limits::WORKER_TICK;
            self.shared().health().borrow_mut().handle_standstill(stood, now);
        }
        let members = self.shared().pool().members();
        for member in members.iter().filter(|member| member.silence < limits::WORKER_TICK) {
            let path =
                health::Path { rtt: member.stats.round_trip, pto: member.stats.probe_timeout };
            let peer = super::as_ref(&member.peer);
            self.shared().observe(health::Event::PeerHeard { peer, path });
        }
        self.shared().health().borrow_mut().handle_timeout(now);
        self.shared().tell_notices();
        [Side::Near, Side::Far].into_iter().for_each(|side| self.shared().common(side).flush());
        self.shared().tracer().into_iter().for_each(Tracer::flush);
        if clock.is_due(limits::SUMMARY_BEAT, |clock| &mut clock.summary) {
            self.publish_summary();
            self.export(&members);
        }
        self.inner.listeners.borrow_mut().reopen(self.shared());
        if clock.is_due(limits::LISTEN_RETRY, |clock| &mut clock.listen) {
            self.reconcile();
        }
        if clock.is_due(limits::CERTIFICATE_LOOK, |clock| &mut clock.certificates) {
            self.cut_expired();
        }
    }

    fn export(&self, members: &[MemberReport]) {
        let mut peers: BTreeMap<PeerLabel, PeerShare> = BTreeMap::new();
        for MemberReport { peer, stats, .. } in members {
            let label =
                PeerLabel { cluster: peer.cluster.to_string(), gateway: peer.gateway.to_string() };
            let share = PeerShare {
                connections: 1,
                round_trip: stats.round_trip,
                packets_lost: stats.packets_lost,
            };
            peers.entry(label).and_modify(|known| known.merge(&share)).or_insert(share);
        }
        self.shared().share(|share| {
            share.access_log_dropped = self.shared().access_log().dropped();
            share.peers = peers;
        });
    }

    fn report_traffic(&self) -> rialto_types::traffic::Report {
        let (connections, totals) =
            (self.shared().pool().members(), &self.shared().metrics().traffic);
        self.shared().traffic().report(&connections, totals, std::time::Instant::now())
    }

    fn publish_summary(&self) {
        let Tables { snapshot, local, .. } = Tables::clone(&self.shared().tables());
        let now = std::time::Instant::now();
        let summaries = self.shared().health().borrow().summaries(&snapshot, &local, now);
        self.shared().pool().publish_summary(summaries, health::dead_ports(&snapshot, &local));
    }

    fn recheck_identities(&self, rotated: &identity::TrustBundle) {
        let bundle = self.inner.identity.bundle();
        self.shared().pool().cut("trust was withdrawn", |certificates| {
            // An old connection outlives its certificate; only who vouched for it is asked.
            let Ok(validity) = identity::peer::validity(certificates) else { return true };
            let now = validity.verified_at(identity::now(), Duration::MAX);
            let expected = Expected::Role(GATEWAY);
            let refuses =
                |bundle| identity::peer::verify(certificates, bundle, &expected, now).is_err();
            refuses(&bundle) && refuses(rotated)
        });
    }

    /// Past its certificate's end, and the grace after it, a connection lives only beside one of
    /// the same peer whose certificate is valid.
    fn cut_expired(&self) {
        self.shared().pool().cut_expired(|certificates| {
            let not_after = identity::peer::not_after(certificates);
            let grace = self.inner.identity.grace();
            not_after.is_ok_and(|end| end.plus(grace) < identity::now())
        });
    }

    fn explain(&self, request: &ExplainRequest) -> Explanation {
        let Tables { snapshot, local, .. } = Tables::clone(&self.shared().tables());
        let health = self.shared().health().borrow();
        let view = explain::View { table: &local, health: &health };
        let now = (std::time::Instant::now(), identity::now());
        let mut explanation = explain::explain(&snapshot, Some(view), request, now, rand::random());
        self.shared().pool().explain_carriers(&mut explanation.steps);
        Explanation { gateway: Some(self.inner.gateway.clone()), ..explanation }
    }

    /// Takes nothing new; what was accepted ends by itself or at the bound.
    async fn stop(&self, within: Duration) {
        let deadline = Instant::now() + within;
        let shared = self.shared();
        shared.drain();
        self.inner.listeners.borrow_mut().close();
        shared.pool().announce_draining();
        let left = || deadline.saturating_duration_since(Instant::now());
        // Those of datagrams have no end of their own.
        let _ = timeout(left().min(limits::UDP_DRAIN_TIME), shared.no_flows(Side::Near)).await;
        self.inner.listeners.borrow_mut().end();
        // Near flows first: they may still have to open streams.
        let is_over = timeout(left(), shared.no_flows(Side::Near)).await.is_err()
            || timeout(left(), shared.pool().drain()).await.is_err()
            || timeout(left(), shared.no_flows(Side::Far)).await.is_err();
        if is_over {
            let [near, far] = [Side::Near, Side::Far].map(|side| shared.open_flows(side));
            tracing::warn!(near, far, "flows that outlived their grace are cut");
        }
        shared.end_tasks().await;
        shared.access_log().flush();
        shared.tracer().into_iter().for_each(Tracer::flush);
        [Side::Near, Side::Far].into_iter().for_each(|side| shared.common(side).flush());
        shared.pool().close("the gateway stopped").await;
    }
}

/// Of services whose limits wait for somebody to say how busy their endpoints are.
fn unmeasured<'a>(mut services: impl Iterator<Item = &'a ServiceName>) -> Option<Finding> {
    let first = services.next()?;
    let others = match services.count() {
        0 => String::new(),
        count => format!(", nor those of {count} others"),
    };
    let text = format!(
        "the limits of {first} with `above` do not hold{others}: nobody says how busy the \
         endpoints are"
    );
    let fix = "have its HTTP check answered with the header `endpoint-load-metrics`; in Kubernetes \
               install metrics-server and state what its pods may use";
    Some(Finding::new("usage", FindingLevel::Warning, text).with_fix(fix))
}

/// When what is done seldom was last done.
struct Clock {
    summary: Instant,
    listen: Instant,
    certificates: Instant,
}

impl Clock {
    fn new() -> Self {
        let now = Instant::now();
        Self { summary: now, listen: now, certificates: now }
    }

    fn is_due(&mut self, every: Duration, of: impl Fn(&mut Self) -> &mut Instant) -> bool {
        let now = Instant::now();
        let last = of(self);
        if now.duration_since(*last) < every {
            return false;
        }
        *last = now;
        true
    }
}
