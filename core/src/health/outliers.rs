//! The endpoints that failed lately, of one transport: who refuses datagrams may still take
//! connections on the same port.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use crate::limits;
use rialto_types::policy::Ejection;

use super::Outcome;
use super::outlier::Outlier;

#[derive(Debug, Clone, Default)]
pub struct Outliers {
    known: BTreeMap<SocketAddr, Outlier>,
    ejections: u64,
}

/// What a failure led to.
pub(super) struct Failed {
    /// When time has to pass for the endpoint.
    pub(super) next: Instant,
    pub(super) ejected_for: Option<Duration>,
}

impl Outliers {
    /// Until when an endpoint is ejected.
    pub fn ejected_until(&self, address: SocketAddr, now: Instant) -> Option<Instant> {
        self.known.get(&address)?.ejected_until(now)
    }

    /// Whether none failed lately: the common answer spares all look-ups.
    pub(crate) fn is_empty(&self) -> bool {
        self.known.is_empty()
    }

    /// The place of an endpoint's ejection in the order of all ejections; `None` if it is not out.
    pub(crate) fn ejection(&self, address: SocketAddr, now: Instant) -> Option<u64> {
        self.known.get(&address)?.ejection(now)
    }

    /// The share of its traffic that an endpoint gets after its return, in percent.
    pub(crate) fn share_percent(&self, address: SocketAddr, now: Instant) -> u32 {
        self.known.get(&address).map_or(100, |outlier| outlier.share_percent(now))
    }

    /// `None` if there is nothing to do about it.
    pub(super) fn observe(
        &mut self,
        address: SocketAddr,
        outcome: Outcome,
        rules: &Ejection,
        now: Instant,
    ) -> Option<Failed> {
        if outcome == Outcome::Success {
            if let Some(outlier) = self.known.get_mut(&address)
                && outlier.succeed()
            {
                self.known.remove(&address);
            }
            return None;
        }
        self.judge(address, now, |outlier, sequence| outlier.fail(outcome, sequence, rules, now))
    }

    /// A sample of its calls was bad.
    pub(super) fn eject(
        &mut self,
        address: SocketAddr,
        rules: &Ejection,
        now: Instant,
    ) -> Option<Failed> {
        self.judge(address, now, |outlier, sequence| outlier.eject_by(rules, sequence, now))
    }

    fn judge(
        &mut self,
        address: SocketAddr,
        now: Instant,
        judge: impl FnOnce(&mut Outlier, u64) -> Option<Duration>,
    ) -> Option<Failed> {
        let sequence = self.ejections;
        let outlier = self.outlier_mut(address, now)?;
        let ejected_for = judge(outlier, sequence);
        let next = outlier.next();
        self.ejections += u64::from(ejected_for.is_some());
        Some(Failed { next, ejected_for })
    }

    /// Another worker has ejected it; says when time has to pass for it.
    pub(super) fn take_ejection(
        &mut self,
        address: SocketAddr,
        duration: Duration,
        now: Instant,
    ) -> Option<Instant> {
        let sequence = self.ejections;
        let outlier = self.outlier_mut(address, now)?;
        if outlier.ejected_until(now).is_some() {
            return None;
        }
        outlier.eject(duration, sequence, now);
        let next = outlier.next();
        self.ejections += 1;
        Some(next)
    }

    /// Tells of those that may serve again, and forgets whose failure is long ago.
    pub(super) fn pass_time(&mut self, now: Instant, mut returned: impl FnMut(SocketAddr)) {
        self.known.retain(|address, outlier| {
            if outlier.end_ejection(now) {
                returned(*address);
            }
            !outlier.is_forgiven(now)
        });
    }

    /// When time has to pass next.
    pub(super) fn next(&self) -> Option<Instant> {
        self.known.values().map(Outlier::next).min()
    }

    /// `None` if too many have failed already.
    fn outlier_mut(&mut self, address: SocketAddr, now: Instant) -> Option<&mut Outlier> {
        let is_known = self.known.contains_key(&address);
        if !is_known && self.known.len() >= limits::OUTLIERS_MAX {
            return None;
        }
        Some(self.known.entry(address).or_insert_with(|| Outlier::new(now)))
    }
}
