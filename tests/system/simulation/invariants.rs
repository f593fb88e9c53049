//! The invariants of the simulation. Each second, each cluster calls every service of the other.

use std::collections::BTreeMap;
use std::net::IpAddr;

use rialto_control::liveness::LivenessReport;
use rialto_control::status;
use rialto_insight::check::StoredObjects;
use rialto_routing::admission::check_access;
use rialto_routing::authorize::{Call, CallerInfo, Operation};
use rialto_types::api::check::CheckLevel;
use rialto_types::id::{Revision, ServiceName};

use super::World;

/// Seconds for which a caller may hold an address: runtimes cache beyond the TTL.
const ADDRESS_HELD: u64 = 60;
/// Seconds for which a call may fail before `check` must report something.
const UNNOTICED: u64 = 15;
/// `check` is asked in each of the last seconds of that time. One look is not enough: if a fault
/// begins just as another ends, the silent component counts as connected for another six seconds.
const ASKED: u64 = 7;

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Violation {
    #[error("an acknowledged write is lost: {0}")]
    WriteLost(String),
    #[error("a denied call passes: {0}")]
    DeniedCallPasses(String),
    #[error("a virtual IP leads to another service: {0}")]
    AddressMoved(String),
    #[error("after the faults ended: {0}")]
    NotConverged(String),
    #[error("`check` finds nothing while a call fails: {0}")]
    CheckIsSilent(String),
}

/// By service: whether the other cluster is denied, and the revision that set this.
pub(super) type Policies = BTreeMap<ServiceName, (bool, Revision)>;

#[derive(Default)]
pub(super) struct Observer {
    /// The acknowledged writes.
    pub(super) policies: Policies,
    pub(super) backup: Option<(Vec<u8>, Policies)>,
    /// By cluster and address: the service, and the last time that a caller could resolve it to
    /// this address.
    addresses: BTreeMap<(usize, IpAddr), (ServiceName, u64)>,
    failing_since: BTreeMap<ServiceName, u64>,
}

impl World {
    /// A call from the other cluster to a service of cluster `at`.
    fn call(&self, at: usize, service: &ServiceName) -> Result<(), &'static str> {
        let from = &self.clusters[1 - at];
        let home = &self.clusters[at];
        let near = &from.gateway;
        let far = &home.gateway;
        let require = |holds: bool, reason| if holds { Ok(()) } else { Err(reason) };
        require(near.is_running && far.is_running, "a gateway does not run")?;
        let entry = near.assembly.snapshot().services.get(service).ok_or("its name is unknown")?;
        require(!entry.virtual_ips.is_empty(), "it has no address")?;
        let trusts =
            |one: &super::cluster::Gateway, other| one.trusts(other, self.time, self.without);
        require(trusts(near, far) && trusts(far, near), "a certificate is not valid")?;
        let caller = CallerInfo {
            identity: None,
            cluster: from.name.clone(),
            address: None,
            has_certificate: false,
        };
        let operation = Operation { service, backend: service, http: None };
        let call = Call { caller: &caller, operation, headers: None };
        check_access(far.assembly.snapshot(), &call).map_err(|_| "it is refused")?;
        let endpoints = far.table.as_ref().and_then(|table| table.services.get(service));
        let address = endpoints.and_then(|endpoints| endpoints.first()).map(|it| it.address);
        require(address == home.services.get(service).copied(), "its endpoint is stale")
    }

    fn calls(&self) -> Vec<(usize, ServiceName, Result<(), &'static str>)> {
        let of = |at: usize| self.clusters[at].services.keys().map(move |name| (at, name));
        of(0).chain(of(1)).map(|(at, name)| (at, name.clone(), self.call(at, name))).collect()
    }

    fn denied_at(&self, service: &ServiceName) -> Option<Revision> {
        self.observer.policies.get(service).and_then(|(denies, at)| denies.then_some(*at))
    }

    pub(super) fn observe(&mut self) -> Result<(), Violation> {
        self.check_addresses()?;
        let now = self.time.seconds;
        let before = std::mem::take(&mut self.observer.failing_since);
        for (at, service, outcome) in self.calls() {
            match (self.denied_at(&service), outcome) {
                (Some(revision), Ok(())) => self.check_named(at, &service, revision)?,
                (Some(_), Err(_)) | (None, Ok(())) => {}
                (None, Err(reason)) => {
                    let mut since = before.get(&service).copied().unwrap_or(now);
                    if now - since >= UNNOTICED - ASKED
                        && self.control_plane.check(self.time).problems().next().is_some()
                    {
                        since = now;
                    }
                    if now - since >= UNNOTICED {
                        return Err(Violation::CheckIsSilent(format!("{service}: {reason}")));
                    }
                    self.observer.failing_since.insert(service, since);
                }
            }
        }
        Ok(())
    }

    /// A gateway that lets a denied call pass has not acknowledged the change, and `--wait` says so.
    fn check_named(
        &mut self,
        at: usize,
        service: &ServiceName,
        revision: Revision,
    ) -> Result<(), Violation> {
        let (heard, _, unsettled) = self.control_plane.gather(self.time);
        let reported =
            status::convergence(self.control_plane.newest(), &heard, revision, unsettled);
        let cluster = &self.clusters[at];
        let is_named = reported
            .missing
            .iter()
            .chain(&reported.unreachable)
            .any(|it| it.cluster == cluster.name);
        if cluster.gateway.assembly.revision() < revision && is_named {
            return Ok(());
        }
        Err(Violation::DeniedCallPasses(format!("{service}, denied at {revision}: {reported:?}")))
    }

    fn check_addresses(&mut self) -> Result<(), Violation> {
        let now = self.time.seconds;
        for (at, cluster) in self.clusters.iter().enumerate() {
            for entry in cluster.gateway.assembly.snapshot().services.values() {
                for address in &entry.virtual_ips {
                    let held =
                        self.observer.addresses.insert((at, *address), (entry.name.clone(), now));
                    let held = held
                        .filter(|(name, then)| *name != entry.name && now - then < ADDRESS_HELD);
                    if let Some((other, _)) = held {
                        let text = format!("{address} was {other}, and is {}", entry.name);
                        return Err(Violation::AddressMoved(text));
                    }
                }
            }
        }
        Ok(())
    }

    pub(super) fn check_writes(&mut self) -> Result<(), Violation> {
        let rules =
            StoredObjects::from_state(self.control_plane.newest(), &LivenessReport::default())
                .rules;
        for (service, (denies, revision)) in &self.observer.policies {
            let name = service.to_string().replace("shop/", "");
            let stored = rules.iter().find(|rule| rule.metadata.name.as_str() == name);
            if stored.map(|rule| rule.spec["action"] == "DENY") != Some(*denies) {
                return Err(Violation::WriteLost(format!("the policy of {service} at {revision}")));
            }
        }
        Ok(())
    }

    pub(super) fn check_converged(&mut self) -> Result<(), Violation> {
        self.check_writes()?;
        for (_, service, outcome) in self.calls() {
            let expected = self.denied_at(&service).map_or(Ok(()), |_| Err("it is refused"));
            if outcome != expected {
                return Err(Violation::NotConverged(format!("a call of {service}: {outcome:?}")));
            }
        }
        let revision = self.control_plane.newest().revision();
        if let Some(behind) =
            self.clusters.iter().find(|it| it.gateway.assembly.revision() != revision)
        {
            return Err(Violation::NotConverged(format!("{} lacks {revision}", behind.name)));
        }
        let checks = self.control_plane.check(self.time).items;
        let failed = checks.into_iter().find(|check| check.level == CheckLevel::Failed);
        failed.map_or(Ok(()), |check| Err(Violation::NotConverged(check.text)))
    }
}
