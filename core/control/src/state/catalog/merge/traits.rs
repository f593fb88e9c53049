//! Merges the ServiceImport properties other than ports. The oldest export wins.

use std::collections::BTreeSet;

use rialto_types::id::ClusterName;
use rialto_types::ordered::CollectTree as _;
use rialto_types::resource::import::{Conflict, ConflictReason, ImportProperties, IpFamily};

use super::ClusterExport;

/// The traits that one cluster's export declares.
#[derive(Clone, Copy)]
struct ExportTraits<'a> {
    cluster: &'a ClusterName,
    traits: &'a ImportProperties,
    headless: bool,
}

/// Merges everything but ports. `exports` must be sorted by age. An export without a ServiceExport
/// object declares only affinity, which applies if no export has such an object.
pub(super) fn merge(
    exports: &[ClusterExport<'_>],
    headless: bool,
    conflicts: &mut Vec<Conflict>,
) -> ImportProperties {
    let declared: Vec<ExportTraits<'_>> = exports
        .iter()
        .filter_map(|export| {
            let traits = &export.service.export.as_ref()?.traits;
            let headless = export.service.headless.is_some();
            Some(ExportTraits { cluster: export.cluster, traits, headless })
        })
        .collect();
    let without_object = exports.iter().filter(|export| export.service.export.is_none());
    let mut sticky =
        without_object.filter_map(|it| Some((it.cluster, it.service.client_affinity_s?)));
    let Some((oldest, younger)) = declared.split_first() else {
        let client_affinity_s = sticky.next().map(|(_, seconds)| seconds);
        return ImportProperties { client_affinity_s, ..ImportProperties::default() };
    };
    if oldest.traits.client_affinity_s.is_none() {
        conflicts.extend(sticky.map(|(cluster, _)| Conflict {
            reason: ConflictReason::SessionAffinityConflict,
            message: format!(
                "cluster {cluster}: sessionAffinity is not as in {}, whose ServiceExport counts",
                oldest.cluster
            ),
        }));
    }
    for other in younger {
        for (reason, what) in differences(oldest, other) {
            let cluster = other.cluster;
            let first = oldest.cluster;
            let message = format!(
                "cluster {cluster}: {what} is not as in {first}, whose export is older and counts"
            );
            conflicts.push(Conflict { reason, message });
        }
    }
    let mut merged = ImportProperties { ports: Vec::new(), ..oldest.traits.clone() };
    if headless {
        // DNS returns the endpoints of all clusters, each in its own IP family.
        for other in younger.iter().filter(|other| other.headless) {
            for family in &other.traits.ip_families {
                if !merged.ip_families.contains(family) {
                    merged.ip_families.push(*family);
                }
            }
        }
    }
    merged
}

fn differences(
    oldest: &ExportTraits<'_>,
    other: &ExportTraits<'_>,
) -> Vec<(ConflictReason, &'static str)> {
    let ours = oldest.traits;
    let theirs = other.traits;
    let affinity = (ours.client_affinity_s, theirs.client_affinity_s);
    let all = [
        (
            affinity.0.is_some() != affinity.1.is_some(),
            ConflictReason::SessionAffinityConflict,
            "sessionAffinity",
        ),
        (
            matches!(affinity, (Some(ours), Some(theirs)) if ours != theirs),
            ConflictReason::SessionAffinityConfigConflict,
            "sessionAffinityConfig",
        ),
        (ours.labels != theirs.labels, ConflictReason::LabelsConflict, "exportedLabels"),
        (
            ours.annotations != theirs.annotations,
            ConflictReason::AnnotationsConflict,
            "exportedAnnotations",
        ),
        (
            ours.internal_traffic_policy != theirs.internal_traffic_policy,
            ConflictReason::InternalTrafficPolicyConflict,
            "internalTrafficPolicy",
        ),
        (
            ours.traffic_distribution != theirs.traffic_distribution,
            ConflictReason::TrafficDistributionConflict,
            "trafficDistribution",
        ),
        // A gateway serves a virtual IP in both families, whatever its endpoints support. Headless
        // pods are reached directly, so their families must agree.
        (
            oldest.headless && other.headless && families(ours) != families(theirs),
            ConflictReason::IpFamilyConflict,
            "ipFamilies",
        ),
    ];
    let differing = all.into_iter().filter(|(differs, ..)| *differs);
    differing.map(|(_, reason, what)| (reason, what)).collect()
}

fn families(traits: &ImportProperties) -> BTreeSet<IpFamily> {
    traits.ip_families.iter().copied().collect_tree()
}
