//! Finds the services whose entries are too large for gateways, and workspaces near their budget.
//!
//! A write cannot prevent every such entry: it also grows with the workspaces that it names.

use std::collections::BTreeSet;

use rialto_types::error::{Code, Problem};
use rialto_types::id::ServiceName;
use rialto_types::object::{Kind, Resource};
use rialto_types::snapshot::{AccessEntry, SnapshotEntry};

use crate::limits;
use crate::size::json_bytes;
use crate::state::{Reference, State};

/// Whether a service is closed without being compiled.
pub(super) fn is_closed(state: &State, service: &ServiceName) -> bool {
    state.has_budgets() && is_oversized(state, service)
}

/// Whether no message could carry the entry.
pub(super) fn exceeds_message(entry: &SnapshotEntry) -> bool {
    json_bytes(entry) > limits::SERVICE_BYTES_MAX
}

/// Replaces all routes and policies of such a service.
pub(super) fn denial(service: &ServiceName) -> SnapshotEntry {
    SnapshotEntry::Access(AccessEntry::closed(service.clone(), "configuration-too-large"))
}

fn is_oversized(state: &State, service: &ServiceName) -> bool {
    state.compiled_bytes(service) > limits::SERVICE_BYTES_MAX
}

pub(super) fn check(state: &State, resource: &Resource, problems: &mut Vec<Problem>) {
    if resource.spec.kind() == Kind::Workspace {
        return check_workspace(state, resource, problems);
    }
    let oversized: BTreeSet<_> = resource.services().filter(|it| is_oversized(state, it)).collect();
    problems.extend(oversized.iter().map(|service| too_large(state, resource, service)));
}

pub(super) fn too_large(state: &State, resource: &Resource, service: &ServiceName) -> Problem {
    let when =
        if state.has_budgets() { "" } else { ", at the latest when the upgrade is finished" };
    let detail = format!(
        "the routes and policies of {service} compile to more than {} bytes, so all calls to it \
         are denied{when}",
        limits::SERVICE_BYTES_MAX
    );
    let hint = "use fewer rules, name each workspace once, or give it a pattern such as `shop-*`";
    Problem::new(Code::Ineffective, detail).with_subject(resource.key()).with_hint(hint)
}

fn check_workspace(state: &State, workspace: &Resource, problems: &mut Vec<Problem>) {
    let name = &workspace.metadata.name;
    let problem =
        |detail: String| Problem::new(Code::QuotaReached, detail).with_subject(workspace.key());
    for (field, used, max) in state.budget_use(name) {
        if used > 0 && used * 100 >= max * limits::BUDGET_WARNING_PERCENT {
            let detail = format!("uses {used} of the {max} `{field}` in its budget");
            let hint = "a write beyond it is refused; delete objects, or raise `spec.budget`";
            problems.push(problem(detail).with_hint(hint));
        }
    }
    let policies = state.referrers(&Reference::Workspace(name.clone()));
    if policies.flat_map(Resource::services).any(|service| is_oversized(state, &service)) {
        let detail = "a policy that names this workspace is too large, which closes its service";
        let hint = "`rialto check` names it; a pattern such as `shop-*` shortens the namespaces";
        problems.push(problem(detail.into()).with_field("spec.namespaces").with_hint(hint));
    }
}
