//! Health reports between gateways.
//!
//! ```text
//!  first worker ──> OwnReport ──> one connection to each peer ──> ReceivedReports ──> all workers
//! ```
//!
//! A report holds until the next one, so only changes are sent. If the connection that carries
//! them stalls or closes, another takes over.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use rialto_routing::health::HealthReport;
use rialto_wire::identity;
use rialto_wire::ticks::tick;
use tokio::sync::{mpsc, watch};

use super::{PeerId, PoolEvent, TunnelPool};
use crate::message::PeerMessage;
use crate::{ConnectionId, TunnelConnection, limits};

impl TunnelPool {
    /// Sends this cluster's health to every peer of any worker, now and when one connects.
    pub fn publish_report(&self, report: HealthReport) {
        self.inner.shared.own_report.publish(report);
    }

    /// The health of the peer's cluster, as the peer has last reported it to any worker.
    pub fn report_of(&self, peer: &PeerId) -> Option<Arc<HealthReport>> {
        self.inner.peers.borrow().get(peer)?.shared.reports.newest.borrow().clone()
    }

    pub(super) async fn follow_reports(self, peer: PeerId, mut reports: NewestReport) {
        while reports.changed().await.is_ok() {
            self.emit(PoolEvent::Report { peer: peer.clone() });
            self.inner.changed.notify_waiters();
        }
    }
}

#[derive(Debug, Clone, Default)]
struct VersionedReport {
    /// Rises with each change. It starts at the time of day, so it also rises across a restart.
    version: u64,
    report: Arc<HealthReport>,
}

/// This gateway's report. Clones share it.
#[derive(Debug, Clone, Default)]
pub(super) struct OwnReport(watch::Sender<Option<VersionedReport>>);

impl OwnReport {
    fn publish(&self, report: HealthReport) {
        self.0.send_if_modified(|current| {
            if current.as_ref().is_some_and(|it| *it.report == report) {
                return false;
            }
            let next = current.as_ref().map_or(0, |it| it.version + 1);
            let version = next.max(identity::now().unix_ms);
            *current = Some(VersionedReport { version, report: Arc::new(report) });
            true
        });
    }

    /// Sends the changes while this connection responds and holds the `reporter` lock.
    pub(super) async fn send_changes(
        &self,
        connection: &TunnelConnection,
        reporter: &tokio::sync::Mutex<()>,
        messages: mpsc::Sender<PeerMessage>,
    ) {
        let mut sent = VersionedReport::default();
        loop {
            connection.liveness().responsive().await;
            let _reporter = reporter.lock().await;
            tokio::select! {
                biased;
                () = connection.liveness().overdue() => {}
                () = self.send_deltas(&mut sent, &messages) => return,
            }
        }
    }

    async fn send_deltas(&self, sent: &mut VersionedReport, messages: &mpsc::Sender<PeerMessage>) {
        let mut reports = self.0.subscribe();
        let is_new = |it: &Option<VersionedReport>, sent: &VersionedReport| {
            it.as_ref().is_some_and(|it| it.version != sent.version)
        };
        while reports.wait_for(|it| is_new(it, sent)).await.is_ok() {
            // While the stream is busy, further changes are merged into this message.
            let Ok(permit) = messages.reserve().await else { return };
            let Some(next) = reports.borrow().clone() else { return };
            let delta = next.report.delta_from(&sent.report);
            permit.send(PeerMessage::Health { version: next.version, delta });
            *sent = next;
        }
    }

    /// A peer of format 9 forgets a report unless each connection repeats it every second.
    pub(super) async fn repeat(&self, pool: &TunnelPool, messages: mpsc::Sender<PeerMessage>) {
        let mut reports = self.0.subscribe();
        let mut sent_version = None;
        loop {
            let current = reports.borrow_and_update().clone().filter(|_| !pool.is_replaced());
            if let Some(VersionedReport { version, report }) = current {
                let is_new = sent_version.replace(version) != Some(version);
                let summary = match is_new {
                    true => {
                        PeerMessage::Summary { services: report.summaries().cloned().collect() }
                    }
                    false => PeerMessage::SameSummary,
                };
                let ports = Vec::from_iter(report.dead().iter().cloned());
                let dead = (is_new || !ports.is_empty()).then_some(PeerMessage::Dead { ports });
                for message in [summary].into_iter().chain(dead) {
                    let Ok(()) = messages.send(message).await else { return };
                }
            }
            tokio::select! {
                _ = reports.changed() => {}
                () = tick(limits::SUMMARY_REPEAT_INTERVAL) => {}
            }
        }
    }
}

type NewestReport = watch::Receiver<Option<Arc<HealthReport>>>;

/// What one peer has reported on each of its open connections.
#[derive(Debug, Default)]
pub(super) struct ReceivedReports {
    connections: Mutex<BTreeMap<ConnectionId, (TunnelConnection, VersionedReport)>>,
    newest: watch::Sender<Option<Arc<HealthReport>>>,
}

impl ReceivedReports {
    pub(super) fn subscribe(&self) -> NewestReport {
        self.newest.subscribe()
    }

    /// Changes the report of a connection. One without a `version` counts as the newest.
    pub(super) fn update(
        &self,
        connection: &TunnelConnection,
        version: Option<u64>,
        change: impl FnOnce(&mut HealthReport),
    ) {
        let mut connections = self.connections.lock();
        let highest = connections.values().map(|(_, it)| it.version).max().unwrap_or(0);
        let (_, known) = connections
            .entry(connection.id())
            .or_insert_with(|| (connection.clone(), VersionedReport::default()));
        known.version = version.unwrap_or(highest.saturating_add(1));
        change(Arc::make_mut(&mut known.report));
        drop(connections);
        self.select_newest();
    }

    pub(super) fn remove(&self, connection: ConnectionId) {
        if self.connections.lock().remove(&connection).is_some() {
            self.select_newest();
        }
    }

    /// During a reload, the process that serves speaks for the gateway.
    pub(super) fn select_newest(&self) {
        let connections = self.connections.lock();
        let rank = |(connection, received): &&(TunnelConnection, VersionedReport)| {
            (connection.load().is_peer_serving(), received.version)
        };
        let Some((_, best)) = connections.values().max_by_key(rank) else { return };
        self.newest.send_if_modified(|newest| {
            let is_new = newest.as_ref() != Some(&best.report);
            if is_new {
                *newest = Some(Arc::clone(&best.report));
            }
            is_new
        });
    }
}
