//! What all workers have learned about the paths to peer gateways, and its findings for `check`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use rialto_routing::choose::PeerId;
use rialto_transport::delivery::{PathMonitor, PathProblem};
use rialto_types::finding::{ABOUT_CONGESTION, ABOUT_THROTTLING, Finding, FindingLevel, PathEnds};
use rialto_types::id::InstanceId;

/// Clones share the paths.
#[derive(Debug, Clone, Default)]
pub struct PeerPaths(Arc<Mutex<BTreeMap<PeerId, PathMonitor>>>);

impl PeerPaths {
    pub(crate) fn update<T>(
        &self,
        peer: &PeerId,
        change: impl FnOnce(&mut PathMonitor, Instant) -> T,
    ) -> T {
        let now = Instant::now();
        change(self.0.lock().entry(peer.clone()).or_insert_with(|| PathMonitor::new(now)), now)
    }

    /// One finding for each kind of problem. Also forgets the peers that are gone.
    pub fn findings(&self, gateway: &InstanceId) -> Vec<Finding> {
        let now = Instant::now();
        let mut paths = self.0.lock();
        paths.retain(|_, path| !path.is_stale(now));
        let mut clusters = BTreeMap::<_, BTreeSet<_>>::new();
        for (peer, path) in paths.iter() {
            for problem in path.problems(now) {
                clusters.entry(problem).or_default().insert(peer.cluster.as_str());
            }
        }
        let finding = |(problem, clusters)| {
            let (about, effect, fix) = describe(problem);
            let ends = PathEnds { gateway: gateway.as_str(), clusters: Vec::from_iter(clusters) };
            let text = format!("{ends} {effect}");
            Finding::new(about, FindingLevel::Warning, text).with_fix(fix)
        };
        clusters.into_iter().map(finding).collect()
    }
}

fn describe(problem: PathProblem) -> (&'static str, &'static str, &'static str) {
    match problem {
        PathProblem::UdpThrottled => (
            ABOUT_THROTTLING,
            "has throttled UDP, so new calls use TCP; QUIC is tried again every ten minutes",
            "lift the rate limit for UDP on the tunnel's port, or set `tunnel.carriers: tcp`",
        ),
        PathProblem::Congested => (
            ABOUT_CONGESTION,
            "is congested or throttled: packets wait for over 500 ms, or many are lost",
            "add bandwidth, or limit the bandwidth of large transfers with a TrafficPolicy",
        ),
        PathProblem::DropsLargePackets => (
            "packet size",
            "drops large packets without an ICMP error, so TCP tunnels use small segments",
            "lower the interface's MTU, clamp the TCP MSS on the path, or let ICMP errors pass",
        ),
    }
}
