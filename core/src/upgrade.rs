//! What may be stored while the release before must be able to start again, and when that ends.

use rialto_types::error::{Code, Problem};
use rialto_types::format::Format;
use rialto_types::upgrade::{MemberFormat, Upgrade};

use crate::state::{Action, State};

/// Told by what finishes an upgrade besides its own purpose.
pub const NO_DOWNGRADE_WARNING: &str =
    "this finishes the upgrade: the release before cannot be started again";

/// Where things stand, while the members store up to `stored`.
pub fn status(state: &State, stored: Format, members: Vec<MemberFormat>) -> Upgrade {
    let finished = state.agreed_format() == Format::CURRENT;
    let warnings =
        members.iter().filter_map(if finished { left_behind } else { blocker }).collect();
    Upgrade {
        finished,
        stored,
        newest: Format::CURRENT,
        members,
        revision: state.revision(),
        warnings,
    }
}

/// Whether the action may be proposed as it is.
pub fn check_write(action: &Action, stored: Format) -> Result<(), Problem> {
    if action.format() <= stored {
        return Ok(());
    }
    let text = format!(
        "the upgrade is not finished: this needs format {}, and the members store format {}",
        action.format().number(),
        stored.number()
    );
    let hint = "run `rialto upgrade finish` once this release is to stay on every member";
    Err(Problem::new(Code::NotSupported, text).with_hint(hint))
}

/// Every member must be known to run this release: the first one passes over commands that it
/// cannot read, and would go on with another state.
pub fn check_finish<'a>(
    members: impl IntoIterator<Item = &'a MemberFormat>,
) -> Result<(), Problem> {
    let blockers: Vec<String> = members.into_iter().filter_map(blocker).collect();
    if blockers.is_empty() {
        return Ok(());
    }
    let text = format!("the upgrade cannot be finished: {}", blockers.join(", "));
    let hint = "run this release on every member; `rialto members remove NAME` takes out one that \
                is lost";
    Err(Problem::new(Code::InUse, text).with_hint(hint))
}

/// What a repair needs before it can be proposed.
#[derive(Debug, Default, PartialEq)]
pub struct Repair {
    pub first: Option<Action>,
    pub warnings: Vec<String>,
}

/// Removing a member and replacing a leaked token cannot wait for members that may be lost: they
/// finish the upgrade, if they need it, with those of `staying` that answer.
pub fn repair(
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
        detail: format!("the release before could not read this, and {}", problem.detail),
        ..problem
    })?;
    let unreachable = unreachable.iter().map(|member| {
        format!("{} does not answer: start it with this release only, or remove it", member.id)
    });
    Ok(Repair {
        first: Some(Action::FinishUpgrade { format: Format::CURRENT }),
        warnings: [NO_DOWNGRADE_WARNING.into()].into_iter().chain(unreachable).collect(),
    })
}

/// One that was silent during a repair, and has passed over it since.
fn left_behind(member: &MemberFormat) -> Option<String> {
    let what = member.reads.and(blocker(member))?;
    Some(format!("{what} and has missed changes: remove it, and let it join with an empty folder"))
}

fn blocker(MemberFormat { id, reads }: &MemberFormat) -> Option<String> {
    match reads {
        None => Some(format!("{id} does not answer")),
        Some(reads) => (*reads < Format::CURRENT).then(|| format!("{id} runs an earlier release")),
    }
}

#[cfg(test)]
mod tests;
