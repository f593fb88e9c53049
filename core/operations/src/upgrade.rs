//! Limits what is stored while a downgrade must remain possible, and decides when an upgrade can
//! finish.

use rialto_control::state::{Action, State};
use rialto_types::api::upgrade::{MemberFormat, Upgrade};
use rialto_types::error::{Code, Problem};
use rialto_types::format::Format;

/// The warning of a command that finishes an upgrade as a side effect.
pub const NO_DOWNGRADE_WARNING: &str =
    "this finishes the upgrade: a downgrade to the previous release is no longer possible";

/// The status of the upgrade, while the control plane stores formats up to `stored`.
pub fn status(state: &State, stored: Format, members: Vec<MemberFormat>) -> Upgrade {
    let finished = state.agreed_format() == Format::CURRENT;
    let warning = if finished { left_behind_warning } else { finish_blocker };
    let warnings = members.iter().filter_map(warning).collect();
    let revision = state.revision();
    Upgrade { finished, stored, newest: Format::CURRENT, members, revision, warnings }
}

/// Rejects an action that needs a newer format than `stored`.
pub fn check_write(action: &Action, stored: Format) -> Result<(), Problem> {
    if action.format() <= stored {
        return Ok(());
    }
    let text = format!(
        "the upgrade is not finished: this needs format {}, and the control plane stores format {}",
        action.format().number(),
        stored.number()
    );
    let hint =
        "run `rialto upgrade finish` once every control plane node is to stay on this release";
    Err(Problem::new(Code::NotSupported, text).with_hint(hint))
}

/// Checks that every node is known to run this release. The first release skips commands that it
/// cannot read, so its state would diverge.
pub fn check_finish<'a>(
    members: impl IntoIterator<Item = &'a MemberFormat>,
) -> Result<(), Problem> {
    let blockers: Vec<String> = members.into_iter().filter_map(finish_blocker).collect();
    if blockers.is_empty() {
        return Ok(());
    }
    let text = format!("the upgrade cannot be finished: {}", blockers.join(", "));
    let hint = "run this release on every control plane node; `rialto members remove NAME` \
         removes a lost one";
    Err(Problem::new(Code::InUse, text).with_hint(hint))
}

/// What must happen before an urgent repair can be proposed.
#[derive(Debug, Default, PartialEq)]
pub struct Repair {
    pub prerequisite: Option<Action>,
    pub warnings: Vec<String>,
}

/// Removing a node or replacing a leaked token cannot wait for nodes that may be lost. If such an
/// action needs the new format, it finishes the upgrade with the reachable nodes among `remaining`.
pub fn plan_repair(
    action: &Action,
    stored: Format,
    remaining: &[MemberFormat],
) -> Result<Repair, Problem> {
    if action.format() <= stored {
        return Ok(Repair::default());
    }
    let (reachable, unreachable): (Vec<_>, Vec<_>) =
        remaining.iter().partition(|it| it.reads.is_some());
    check_finish(reachable).map_err(|problem| Problem {
        detail: format!("the previous release could not read this, and {}", problem.detail),
        ..problem
    })?;
    let unreachable = unreachable.iter().map(|member| {
        format!("{} is unreachable: start it only with this release, or remove it", member.id)
    });
    Ok(Repair {
        prerequisite: Some(Action::FinishUpgrade { format: Format::CURRENT }),
        warnings: [NO_DOWNGRADE_WARNING.into()].into_iter().chain(unreachable).collect(),
    })
}

/// Warns about a node that was unreachable during a repair, and has since skipped that command.
fn left_behind_warning(member: &MemberFormat) -> Option<String> {
    let what = member.reads.and(finish_blocker(member))?;
    Some(format!(
        "{what} and has missed changes: remove it, and join it again with an empty data directory"
    ))
}

fn finish_blocker(MemberFormat { id, reads }: &MemberFormat) -> Option<String> {
    match reads {
        None => Some(format!("{id} is unreachable")),
        Some(reads) => (*reads < Format::CURRENT).then(|| format!("{id} runs an earlier release")),
    }
}

#[cfg(test)]
mod tests;
