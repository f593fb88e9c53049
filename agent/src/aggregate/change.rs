//! Computes the report delta to send to the control plane.

use rialto_types::report::{ClusterReport, ReportChange, VirtualIps};

use crate::aggregate::VersionedReport;

/// Returns the delta from `base`, which the control plane has, to `next`. Without a base, the delta
/// contains everything.
pub fn report_delta(
    epoch: u64,
    base: Option<&VersionedReport>,
    next: &VersionedReport,
) -> ReportChange {
    let report = &next.report;
    let differs = |(name, service): &(_, &_)| {
        base.is_none_or(|base| base.report.services.get(*name) != Some(*service))
    };
    let changed = report.services.iter().filter(differs);
    let services = changed.map(|(name, service)| (name.clone(), (**service).clone()));
    let before = base.into_iter().flat_map(|base| base.report.services.keys());
    let removed = before.filter(|name| !report.services.contains_key(*name)).cloned();
    ReportChange {
        cluster: report.cluster.clone(),
        epoch,
        base: base.map(|base| base.revision),
        revision: next.revision,
        namespaces: report.namespaces.clone(),
        gateways: report.gateways.clone(),
        services: services.collect(),
        removed: removed.collect(),
        virtual_ips: changed_virtual_ips(base, report),
    }
}

/// Returns the changed virtual IPs, or all of them if there is no base or the base had none.
fn changed_virtual_ips(
    base: Option<&VersionedReport>,
    report: &ClusterReport,
) -> Option<VirtualIps> {
    let all = report.virtual_ips.as_ref()?;
    let Some(before) = base.and_then(|base| base.report.virtual_ips.as_ref()) else {
        return Some(all.clone());
    };
    let differing =
        all.iter().filter(|(service, addresses)| before.get(*service) != Some(addresses));
    let gone = before.keys().filter(|service| !all.contains_key(*service));
    let gone = gone.map(|service| (service.clone(), Vec::new()));
    let differing = differing.map(|(service, addresses)| (service.clone(), addresses.clone()));
    Some(differing.chain(gone).collect())
}
