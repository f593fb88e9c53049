//! Checks that direct calls are closed where an export denies them.

use rialto_types::error::Code;
use rialto_types::finding::FindingOwner;
use rialto_types::resource::direct_access::DirectAccessState;
use rialto_types::text::abbreviate;

use super::{CheckOutcome, CheckedService, Level};
use crate::limits;

const DIRECT: &str = "direct calls";

pub(super) fn check_direct_access(services: &[CheckedService]) -> Vec<CheckOutcome> {
    let (mut findings, mut closed, mut bypassed) = (Vec::new(), Vec::new(), Vec::new());
    for CheckedService { name, status, has_allow_policy } in services {
        let denying = status.direct_access();
        if *has_allow_policy && denying.len() < status.clusters.len() {
            bypassed.push(name);
        }
        for (cluster, direct) in denying {
            if direct.state == DirectAccessState::Closed {
                closed.push(format!("{name} in {cluster}"));
                continue;
            }
            let text = format!("{name}: {}", direct.describe(&cluster));
            let finding = CheckOutcome::new(DIRECT, Level::Warning, text)
                .with_subject(format!("direct calls to {name} in {cluster}"))
                .with_cause(format!("direct calls are not closed in {cluster}"))
                .with_code(Code::Ineffective)
                .with_fix("remove the cause, or `directAccess: Deny` from this cluster's export");
            findings.push(CheckOutcome {
                owner: name.parse().ok().map(FindingOwner::Service),
                ..finding
            });
        }
    }
    if !closed.is_empty() {
        let text = format!("closed: {}", abbreviate(&closed, limits::CHECK_NAMES_MAX));
        findings.push(CheckOutcome::new(DIRECT, Level::Good, text));
    }
    // No warning: nobody asked to close these, and a firewall may protect them.
    if !bypassed.is_empty() {
        let names = abbreviate(&bypassed, limits::CHECK_NAMES_MAX);
        let text = format!("not closed, so they skip the ALLOW policies of {names}");
        findings.push(CheckOutcome::new(DIRECT, Level::Skipped, text));
    }
    findings
}
