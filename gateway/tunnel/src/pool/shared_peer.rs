//! What all workers of a gateway have in common about each peer gateway.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::watch;

use super::PeerId;
use super::reports::{OwnReport, ReceivedReports};
use crate::liveness::PeerProbes;

/// Clones share the peers.
#[derive(Debug, Clone)]
pub(super) struct SharedPeers {
    /// A random ID by which peers tell which connections end at this process.
    pub(super) process_id: u64,
    workers: Arc<AtomicUsize>,
    peers: Arc<Registry<PeerId, SharedPeer>>,
    /// The number of peers that have an overdue connection.
    pub(super) alerts: watch::Sender<usize>,
    pub(super) own_report: OwnReport,
}

#[derive(Debug)]
pub(super) struct SharedPeer {
    pub(super) probes: Arc<PeerProbes>,
    pub(super) reports: ReceivedReports,
    /// For each of the peer's processes, a lock. The connection that holds it sends our report.
    pub(super) reporters: Registry<u64, tokio::sync::Mutex<()>>,
}

impl Default for SharedPeers {
    fn default() -> Self {
        Self {
            process_id: rand::random(),
            workers: Arc::default(),
            peers: Arc::default(),
            alerts: watch::Sender::default(),
            own_report: OwnReport::default(),
        }
    }
}

impl SharedPeers {
    /// Numbers the workers in the order in which they start.
    pub(super) fn add_worker(&self) -> usize {
        self.workers.fetch_add(1, Ordering::Relaxed)
    }

    pub(super) fn get(&self, peer: &PeerId) -> Arc<SharedPeer> {
        self.peers.get_or_insert_with(peer.clone(), || SharedPeer {
            probes: Arc::new(PeerProbes::new(self.alerts.clone())),
            reports: ReceivedReports::default(),
            reporters: Registry::default(),
        })
    }
}

/// Values that live as long as somebody uses them.
#[derive(Debug)]
pub(super) struct Registry<K, V>(Mutex<BTreeMap<K, Weak<V>>>);

impl<K, V> Default for Registry<K, V> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<K: Ord, V> Registry<K, V> {
    pub(super) fn get_or_insert_with(&self, key: K, create: impl FnOnce() -> V) -> Arc<V> {
        let mut values = self.0.lock();
        values.get(&key).and_then(Weak::upgrade).unwrap_or_else(|| {
            values.retain(|_, value| value.strong_count() > 0);
            let value = Arc::new(create());
            values.insert(key, Arc::downgrade(&value));
            value
        })
    }
}
