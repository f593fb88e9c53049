//! Reports staged changes that have halted, or whose previous version no longer works.

use rialto_control::state::State;
use rialto_control::state::traffic::staged::StagedRecord;
use rialto_types::object::Category;

use super::{CheckOutcome, Level};

const GROUP: &str = "staged changes";

pub(super) fn check_staged(state: &State) -> Vec<CheckOutcome> {
    let mut findings = Vec::new();
    for (_, record) in state.active_staged_changes() {
        findings.extend(check_previous_routes(state, record));
        let Some(why) = record.why.as_ref().filter(|_| record.is_halted()) else { continue };
        let (service, stage) = (record.first_service(), record.describe_stage());
        let text = format!("the staged change of {service} has halted at {stage}: {why}");
        let fix = format!(
            "revert it with `rialto rollout stop {service}`, or add `--keep` to put it in force \
             everywhere"
        );
        let finding = CheckOutcome::new(GROUP, Level::Warning, text);
        findings.push(finding.with_subject(service.to_string()).with_fix(fix));
    }
    findings
}

/// The status of a route is about its new version alone.
fn check_previous_routes(state: &State, record: &StagedRecord) -> Vec<CheckOutcome> {
    let service = record.first_service();
    let (level, place) = match record.is_last_step() {
        true => (Level::Warning, "which a revert would restore"),
        false => (Level::Failed, "which later stages still have"),
    };
    let routes = record.objects.iter().filter(|it| it.key.kind.category() == Category::Route);
    let findings = routes.filter_map(|object| {
        let problem = state.warnings(object.previous.as_ref()?).into_iter().next()?;
        let text = format!("the previous version of {}, {place}: {problem}", object.key);
        let fix = format!(
            "restore what it names, or put the new version in force everywhere with `rialto \
             rollout stop {service} --keep`"
        );
        Some(CheckOutcome::new(GROUP, level, text).with_subject(service.to_string()).with_fix(fix))
    });
    findings.collect()
}
