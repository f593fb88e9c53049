//! Commits or previews a write of one object, and adds warnings to its response.

use rialto_control::compile::problems;
use rialto_control::liveness;
use rialto_control::rbac::Permissions;
use rialto_control::state::traffic::shift::ShiftProposal;
use rialto_control::state::trust::SealedCa;
use rialto_control::state::{Action, Command, State};
use rialto_insight::access_review;
use rialto_rest::server::{ApiResult, WriteContext};
use rialto_types::api::WriteResponse;
use rialto_types::api::access_review::AccessGain;
use rialto_types::error::{Code, Problem};
use rialto_types::format::Format;
use rialto_types::id::ClusterName;
use rialto_types::object::{Document, Key, Kind, Resource};
use rialto_types::rbac::UserInfo;
use rialto_types::resource::cluster::{SubscriberStatus, trust_domain};
use rialto_wire::identity::now;

use crate::blocking::run_blocking;
use crate::node::Node;
use crate::problem::unexpected_outcome;
use crate::store::CommandOutcome;

pub(super) async fn write(
    node: &Node,
    action: Action,
    context: WriteContext,
) -> ApiResult<WriteResponse> {
    if context.dry_run {
        node.read_barrier().await?;
        return dry_run_write(node, action, context, &mut node.store.copy()).await;
    }
    let WriteContext { user, reason, .. } = context;
    let before = node.store.copy();
    let outcome = node.commit(user.actor.clone(), reason, action.clone()).await;
    let outcome = outcome.map_err(|problem| hide_objects(node, &user, problem))?;
    let CommandOutcome::Written(written) = outcome else {
        return Err(unexpected_outcome(&outcome));
    };
    let written = WriteResponse { gains: gains_of(before, action, &user).await, ..*written };
    Ok(with_warnings(node, &user, written, &node.store.copy()).await)
}

/// Whom an action newly allows. The store's state would include what others wrote meanwhile.
pub(super) async fn gains_of(before: State, action: Action, user: &UserInfo) -> Vec<AccessGain> {
    let permissions = Permissions::of(&before, user);
    let command = Command { now: now(), actor: user.actor.clone(), reason: None, action };
    run_blocking(move || access_review::gains(&before, &before.dry_run(command).0, &permissions))
        .await
}

/// The CA that a cluster gets when it is created; `None` for every other write.
pub(super) fn fresh_issuer(node: &Node, state: &State, key: &Key) -> ApiResult<Option<SealedCa>> {
    if key.kind != Kind::Cluster {
        return Ok(None);
    }
    let name: ClusterName = key.name.as_str().parse().map_err(|error| {
        Problem::new(Code::Invalid, format!("{error}")).with_field("metadata.name")
    })?;
    if state.cluster(&name).is_some() {
        return Ok(None);
    }
    Ok(Some(node.authority.create_issuer(&trust_domain(&name), state.sealing_key_id(), now())?))
}

/// Writes a shift, and adds warnings about traffic that it does not move.
pub(super) async fn write_proposal(
    node: &Node,
    proposal: ShiftProposal,
    context: WriteContext,
) -> ApiResult<WriteResponse> {
    let mut written = write(node, proposal.action, context).await?;
    written.warnings.extend(proposal.warnings);
    Ok(written)
}

/// Performs a dry run, and applies it to `copy`.
pub(super) async fn dry_run_write(
    node: &Node,
    action: Action,
    context: WriteContext,
    copy: &mut State,
) -> ApiResult<WriteResponse> {
    node.check_format(&action).await?;
    let WriteContext { user, reason, .. } = context;
    let gains = gains_of(copy.clone(), action.clone(), &user).await;
    let command = Command { now: now(), actor: user.actor.clone(), reason, action };
    let (after, applied) = copy.dry_run(command);
    *copy = after;
    let written = applied.into_write_response();
    let written = written.map_err(|error| hide_objects(node, &user, error.into()))?;
    Ok(with_warnings(node, &user, WriteResponse { gains, ..written }, copy).await)
}

/// Removes from a refusal the objects that the user may not read.
pub(super) fn hide_objects(node: &Node, user: &UserInfo, problem: Problem) -> Problem {
    if problem.code != Code::InUse {
        return problem;
    }
    Problem { detail: node.visibility(user).refusal(&problem.detail), ..problem }
}

/// Like [`add_warnings`], but asks the other nodes for their gateways only if that can matter.
async fn with_warnings(
    node: &Node,
    user: &UserInfo,
    written: WriteResponse,
    state: &State,
) -> WriteResponse {
    if newer_format(&written, state).is_none() {
        return with_problems(written, state);
    }
    let gathered = node.liveness_cached().await;
    add_warnings(written, state, &node.visibility(user).subscribers(&gathered.merged.subscribers))
}

/// Adds warnings for settings that cannot take effect, and for gateways too old to apply the
/// object.
pub(super) fn add_warnings(
    written: WriteResponse,
    state: &State,
    subscribers: &[SubscriberStatus],
) -> WriteResponse {
    let mut written = with_problems(written, state);
    if let Some(format) = newer_format(&written, state) {
        written.warnings.extend(liveness::outdated_warnings(subscribers, format));
    }
    written
}

/// The format that the written object needs, unless every release reads it.
fn newer_format(written: &WriteResponse, state: &State) -> Option<Format> {
    let key = written.after.as_deref().and_then(Document::key)?;
    state.resource(&key).map(Resource::format).filter(|format| *format > Format::FIRST)
}

/// Adds a warning for each part of the written object that cannot take effect.
fn with_problems(mut written: WriteResponse, state: &State) -> WriteResponse {
    written.warnings.extend(written.after.as_deref().and_then(Document::description_warning));
    let key = written.after.as_deref().and_then(Document::key);
    let Some(resource) = key.as_ref().and_then(|key| state.resource(key)) else { return written };
    written.warnings.extend(state.rollouts_ended_by(resource));
    let warnings = problems::find(state, resource).into_iter().map(|problem| {
        let Problem { detail, field, hint, .. } = problem;
        let field = field.map(|field| format!("`{field}`: ")).unwrap_or_default();
        let hint = hint.map(|hint| format!("; {hint}")).unwrap_or_default();
        format!("{field}{detail}{hint}")
    });
    let mut warnings: Vec<String> = warnings.collect();
    if warnings.is_empty() {
        return written;
    }
    // The problems repeat the warnings about fields, but not those about other objects.
    warnings.extend(written.warnings.into_iter().filter(|warning| !warning.starts_with('`')));
    WriteResponse { warnings, ..written }
}
