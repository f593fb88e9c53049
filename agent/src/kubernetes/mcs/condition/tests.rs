use std::collections::BTreeMap;

use rialto_types::id::Timestamp;
use rialto_types::resource::import::{Conflict, ImportProperties, PortProtocol};

use super::*;
use crate::kubernetes::condition::{has_all, merge_conditions};
use crate::kubernetes::object::Condition;

fn cluster(name: &str) -> ClusterName {
    name.parse().expect("a cluster")
}

fn port(name: &str, protocol: PortProtocol, number: u16) -> ImportPort {
    let name = name.parse().ok();
    let port = number.try_into().expect("a port");
    ImportPort { name, protocol, port, app_protocol: None }
}

/// Exported by east, which defines the ports, and by west, which serves none of them.
fn entry(ports: Vec<ImportPort>, conflicts: &[(ConflictReason, &str)]) -> ImportEntry {
    let conflict = |(reason, message): &(ConflictReason, &str)| Conflict {
        reason: *reason,
        message: (*message).into(),
    };
    ImportEntry {
        origin: None,
        deny_direct: Default::default(),
        service: "shop/web".parse().expect("a service"),
        headless: false,
        traits: ImportProperties { ports: ports.clone(), ..ImportProperties::default() },
        clusters: BTreeMap::from([(cluster("east"), ports), (cluster("west"), Vec::new())]),
        conflicts: conflicts.iter().map(conflict).collect(),
    }
}

fn state(validity: ExportValidity) -> ExportState {
    ExportState { validity, generation: 3, conditions: Vec::new(), deny_direct: None }
}

/// `TYPE=STATUS REASON: MESSAGE` of each.
fn condition_lines(validity: ExportValidity, entry: Option<&ImportEntry>, of: &str) -> Vec<String> {
    let claims = for_export(&state(validity), entry, &cluster(of), None);
    let line = |claim: &ConditionSpec| {
        let ConditionSpec { kind, is_true: holds, reason, message } = claim;
        format!("{kind}={holds} {reason}: {message}")
    };
    claims.iter().map(line).collect()
}

#[test]
fn an_export_without_a_service_is_not_valid() {
    let lines = condition_lines(ExportValidity::NoService, None, "east");
    assert_eq!(
        lines,
        [
            "Valid=false NoService: there is no Service of this name in the namespace",
            "Ready=false Failed: see the condition `Valid`",
        ]
    );
}

#[test]
fn an_external_name_is_refused() {
    let lines = condition_lines(ExportValidity::InvalidServiceType, None, "east");
    assert!(lines[0].starts_with("Valid=false InvalidServiceType: "), "{lines:?}");
}

#[test]
fn an_export_is_pending_until_the_control_plane_has_it() {
    let lines = condition_lines(ExportValidity::Valid, None, "east");
    assert_eq!(lines[0], "Valid=true Valid: ");
    assert!(lines[1].starts_with("Ready=false Pending: "), "{lines:?}");
    assert_eq!(lines.len(), 2, "nothing is known of conflicts");
}

#[test]
fn matching_exports_have_no_conflict() {
    let entry = entry(vec![port("http", PortProtocol::Tcp, 80)], &[]);
    let lines = condition_lines(ExportValidity::Valid, Some(&entry), "east");
    assert_eq!(
        lines,
        ["Valid=true Valid: ", "Ready=true Exported: ", "Conflict=false NoConflicts: "]
    );
}

#[test]
fn conflicts_are_reported_once_per_reason_on_all_exporting_clusters() {
    let conflicts = [
        (ConflictReason::TypeConflict, "a"),
        (ConflictReason::PortConflict, "b"),
        (ConflictReason::PortConflict, "c"),
    ];
    let entry = entry(vec![port("http", PortProtocol::Tcp, 80)], &conflicts);
    for of in ["east", "west"] {
        let lines = condition_lines(ExportValidity::Valid, Some(&entry), of);
        assert_eq!(lines[2], "Conflict=true PortConflict,TypeConflict: a; b; c");
    }
    let west = condition_lines(ExportValidity::Valid, Some(&entry), "west");
    assert!(west[1].starts_with("Ready=false Failed: "), "nothing of it is served: {west:?}");
}

#[test]
fn an_unsupported_port_is_reported() {
    let ports = vec![port("dns", PortProtocol::Udp, 42), port("calls", PortProtocol::Sctp, 42)];
    let mut entry = entry(ports, &[]);
    let ready = condition_lines(ExportValidity::Valid, Some(&entry), "east")[1].clone();
    assert!(ready.starts_with("Ready=true Exported: ") && ready.ends_with(": calls 42/SCTP"));
    entry.headless = true;
    let ready = condition_lines(ExportValidity::Valid, Some(&entry), "east")[1].clone();
    assert_eq!(ready, "Ready=true Exported: ", "pods are dialled themselves");
}

#[test]
fn the_transition_time_changes_only_with_the_status() {
    let claim = |holds, reason: &str| ConditionSpec::new("Ready", holds, reason, String::new());
    let first =
        merge_conditions(&[claim(false, "Pending")], &[], 1, Timestamp::from_unix_ms(1_500));
    assert_eq!(first[0].last_transition_time, "1970-01-01T00:00:01Z");
    let same =
        merge_conditions(&[claim(false, "Failed")], &first, 2, Timestamp::from_unix_ms(9_000));
    assert_eq!(same[0].last_transition_time, "1970-01-01T00:00:01Z");
    assert_eq!((&*same[0].reason, same[0].observed_generation), ("Failed", 2));
    let turned =
        merge_conditions(&[claim(true, "Exported")], &same, 2, Timestamp::from_unix_ms(9_000));
    assert_eq!(turned[0].last_transition_time, "1970-01-01T00:00:09Z");
}

#[test]
fn conditions_of_other_controllers_are_preserved() {
    let others = Condition {
        kind: "Audited".into(),
        status: "True".into(),
        observed_generation: 1,
        last_transition_time: "1970-01-01T00:00:01Z".into(),
        reason: "Fine".into(),
        message: String::new(),
    };
    let claim = ConditionSpec::new("Ready", true, "Exported", String::new());
    let wanted = merge_conditions(&[claim], std::slice::from_ref(&others), 1, Timestamp::default());
    assert_eq!(wanted.len(), 1, "we write our own only");
    let held = [vec![others], wanted.clone()].concat();
    assert!(has_all(&held, &wanted), "and are content beside them");
}
