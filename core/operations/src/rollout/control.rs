//! Decides what a user's pause, resume or stop of a service acts on.

use rialto_control::rbac::Permissions;
use rialto_control::state::State;
use rialto_control::state::command::Action;
use rialto_control::state::traffic::rollout::RolloutTransition;
use rialto_control::state::traffic::staged::StagedRecord;
use rialto_types::error::{Code, Problem};
use rialto_types::id::ServiceName;
use rialto_types::object::{Category, Key};
use rialto_types::resource::rollout::RolloutControl;
use rialto_types::text::abbreviate;

use crate::limits;

/// The commands for a user's request, at least one, and what the user may not expect of them.
#[derive(Debug, Default)]
pub struct ControlPlan {
    pub actions: Vec<Action>,
    pub warnings: Vec<String>,
}

/// Acts on what is under way for the service. If nothing is, a stop removes what has ended.
pub fn plan(
    state: &State,
    permissions: &Permissions,
    service: &ServiceName,
    steer: RolloutControl,
) -> Result<ControlPlan, Problem> {
    let is_own = |record: &StagedRecord| {
        record.services.contains(service) && may_read(permissions, state, record)
    };
    let mut changes: Vec<_> = state.staged_changes().filter(|it| is_own(it.1)).collect();
    let mut rollout = state.rollout(service).map(|it| it.phase);
    let mut plan = ControlPlan::default();
    if changes.iter().map(|it| it.1.phase).chain(rollout).any(|phase| phase.is_active()) {
        changes.retain(|it| it.1.phase.is_active());
        rollout = rollout.filter(|phase| phase.is_active());
        // Stopping a canary must not also revert a staged policy, nor need the right to.
        if rollout.is_some() && !changes.is_empty() {
            let objects = object_names(&std::mem::take(&mut changes));
            plan.warnings.push(format!("the staged change of {objects} is not affected"));
        } else if let count @ 2.. = changes.len() {
            let objects = object_names(&changes);
            plan.warnings.push(format!("this acts on {count} staged changes, of {objects}"));
        }
    } else if matches!(steer, RolloutControl::Stop | RolloutControl::Keep) {
        let text = "had ended already, so this only removes it from the list; `rialto history` \
                    shows what `rialto revert --only` can undo";
        plan.warnings.push(format!("the rollout of {service} {text}"));
    } else if !changes.is_empty() {
        let text = format!("the staged change of {} has ended", object_names(&changes));
        return Err(Problem::new(Code::Conflict, text).with_hint("`rialto rollout` says why"));
    }
    if rollout.is_some() || changes.is_empty() {
        plan.actions.push(state.control_action(service, steer)?);
    }
    for (id, record) in changes {
        // Who may shift traffic must not thereby undo a policy.
        for object in record.objects.iter().filter(|it| it.key.kind.category() != Category::Route) {
            if let Some(policy) = state.resource(&object.key) {
                let reverts = steer == RolloutControl::Stop && record.phase.is_active();
                let after = if reverts { object.previous.as_ref() } else { Some(policy) };
                permissions.check_change(state, &object.key, after)?;
            }
        }
        let order = RolloutTransition::Steer(steer);
        plan.actions.push(Action::SteerStaged { id, began: record.began, order });
    }
    Ok(plan)
}

/// Whether the user may read a change's services and all its objects.
pub fn may_read(permissions: &Permissions, state: &State, record: &StagedRecord) -> bool {
    permissions.may_read_services(state, &record.first_service().namespace)
        && record.objects.iter().all(|object| permissions.may_read(state, &object.key))
}

fn object_names(changes: &[(u64, &StagedRecord)]) -> String {
    let objects = changes.iter().flat_map(|(_, record)| &record.objects);
    let keys: Vec<&Key> = objects.map(|object| &object.key).collect();
    abbreviate(&keys, limits::STAGED_NAMES_SHOWN_MAX)
}
