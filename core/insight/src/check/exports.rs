//! Reports which clusters may export in any namespace, and the exports that grants refuse.

use rialto_types::error::Code;
use rialto_types::object::Document;
use rialto_types::resource::cluster::ClusterStatus;

use super::text::parse_status;
use super::{CheckOutcome, CheckedService, Level};

const EXPORTS: &str = "export grants";

pub(super) fn check_exports(
    clusters: &[Document],
    services: &[CheckedService],
) -> Vec<CheckOutcome> {
    let mut findings: Vec<CheckOutcome> = check_default(clusters).into_iter().collect();
    for CheckedService { name, status, .. } in services {
        for (cluster, refusal) in status.refused_exports.iter().zip(status.refusals()) {
            let fix = format!(
                "bind the role `exporter` to `agent:{cluster}` in the service's workspace, or stop \
                 exporting it from {cluster}"
            );
            let finding = CheckOutcome::new(EXPORTS, Level::Warning, format!("{name}: {refusal}"));
            let finding = finding.with_subject(format!("service {name}"));
            findings.push(finding.with_code(Code::ExportRefused).with_fix(fix));
        }
    }
    findings
}

/// An unrestricted cluster is the default, so it is stated but is no warning.
fn check_default(clusters: &[Document]) -> Option<CheckOutcome> {
    let statuses: Vec<ClusterStatus> = clusters.iter().filter_map(parse_status).collect();
    let open = statuses.iter().filter(|status| !status.exports_restricted).count();
    let how = "a RoleBinding of `exporter` to `agent:CLUSTER` restricts one";
    let text = match (open, statuses.len()) {
        (_, 0) => return None,
        (0, _) => "every cluster may export only in the namespaces of its grants".into(),
        (open, all) if open == all => format!("every cluster may export in any namespace; {how}"),
        (open, all) => format!("{open} of {all} clusters may export in any namespace; {how}"),
    };
    Some(CheckOutcome::new(EXPORTS, Level::Good, text))
}
