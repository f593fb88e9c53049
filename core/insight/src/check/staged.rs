//! Reports staged changes that have halted, and so leave clusters with differing policies.

use rialto_control::state::State;

use super::{CheckOutcome, Level};

pub(super) fn check_staged(state: &State) -> Vec<CheckOutcome> {
    let mut findings = Vec::new();
    for (_, record) in state.active_staged_changes() {
        let Some(why) = record.why.as_ref().filter(|_| record.is_halted()) else { continue };
        let (service, stage) = (record.first_service(), record.describe_stage());
        let text = format!("the staged change of {service} has halted at {stage}: {why}");
        let fix = format!(
            "revert it with `rialto rollout stop {service}`, or add `--keep` to put it in force \
             everywhere"
        );
        let finding = CheckOutcome::new("staged changes", Level::Warning, text);
        findings.push(finding.with_subject(service.to_string()).with_fix(fix));
    }
    findings
}
