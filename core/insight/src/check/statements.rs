//! Reports orphaned policies, and statements that are not in force.

use rialto_control::state::State;
use rialto_types::error::Code;
use rialto_types::id::ClusterName;
use rialto_types::object::Key;
use rialto_types::resource::statement::StatementVerdict;

use super::{CheckOutcome, Level, text};
use crate::limits;

const STATEMENTS: &str = "statements";

/// Has no outcome if no cluster states anything.
pub(super) fn check_statements(state: &State) -> Vec<CheckOutcome> {
    let mut findings = Vec::new();
    for (key, cluster) in state.orphans() {
        let text = format!(
            "{key}: orphan in effect; cluster {cluster} left, joined again, or lost its grant or \
             the CRD"
        );
        let fix = format!("state it in a granted cluster, or remove it with {}", delete(key));
        let finding = CheckOutcome::new(STATEMENTS, Level::Warning, text);
        findings.push(finding.with_subject(key.to_string()).with_fix(fix));
    }
    let verdicts = state.statement_verdicts();
    let count = verdicts.len();
    for (key, cluster, verdict) in verdicts {
        findings.extend(check_verdict(state, key, cluster, verdict));
    }
    let max = limits::STATEMENTS_PER_CLUSTER_MAX;
    for cluster in state.clusters().map(|cluster| cluster.name) {
        if count >= max && state.statements_of(cluster).count() >= max {
            let text = format!("cluster {cluster} has {max} statements, and more are ignored");
            let fix = "delete unused routes and policies in that cluster";
            let finding = CheckOutcome::new(STATEMENTS, Level::Failed, text);
            findings.push(finding.with_code(Code::QuotaReached).with_fix(fix));
        }
    }
    if findings.is_empty() && count > 0 {
        let text = format!("{}; all in force", text::pluralize(count, "statement", "statements"));
        findings.push(CheckOutcome::new(STATEMENTS, Level::Good, text));
    }
    findings
}

fn check_verdict(
    state: &State,
    key: &Key,
    cluster: &ClusterName,
    verdict: StatementVerdict,
) -> Option<CheckOutcome> {
    let (level, code, what, fix) = match verdict {
        StatementVerdict::Accepted
        | StatementVerdict::Staging { .. }
        | StatementVerdict::Halted { .. } => return None,
        StatementVerdict::Reverted { message } => {
            let fix = "correct the object, or change one of its stage annotations to try again";
            (Level::Warning, Code::Invalid, format!("is not in force: {message}"), fix.into())
        }
        StatementVerdict::Forbidden { message } => {
            let fix = format!("bind such a role to `agent:{cluster}`, or delete the object there");
            (Level::Warning, Code::Forbidden, format!("is forbidden: {message}"), fix)
        }
        StatementVerdict::Invalid { message } => {
            let fix = format!("correct the object in cluster {cluster}");
            (Level::Failed, Code::Invalid, format!("is invalid: {message}"), fix)
        }
        StatementVerdict::Shadowed => {
            let what = "is shadowed by the object that was written through the REST API".into();
            let fix = "hand that object to the clusters with `rialto delete --release`".into();
            (Level::Warning, Code::NotOwner, what, fix)
        }
        StatementVerdict::Waiting { cluster: other, field } => {
            let is_restricting = state.is_restricting(cluster, key);
            let effect = if is_restricting { "; what either version denies is denied" } else { "" };
            let what = format!("is waiting: cluster {other} states another `{field}`{effect}");
            let fix = match (state.is_silent(cluster), is_restricting) {
                (false, _) => "apply the same spec in every cluster that has the object".into(),
                (true, false) => format!("reconnect cluster {cluster}, or delete that cluster"),
                (true, true) => {
                    format!("reconnect cluster {cluster}, or drop its version with {}", delete(key))
                }
            };
            (Level::Warning, Code::Shadowed, what, fix)
        }
    };
    let finding =
        CheckOutcome::new(STATEMENTS, level, format!("{key} of cluster {cluster} {what}"));
    Some(finding.with_subject(key.to_string()).with_code(code).with_fix(fix))
}

fn delete(key: &Key) -> String {
    let namespace = key.namespace.as_ref().map(|it| format!("{it}/")).unwrap_or_default();
    let kind = key.kind.as_str().to_lowercase();
    format!("`rialto delete {kind} {namespace}{}`", key.name)
}
