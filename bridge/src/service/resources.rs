//! The REST backend for resources: reads, writes, watches and the history.

use std::sync::Arc;

use async_trait::async_trait;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use futures::stream::BoxStream;
use rialto_control::compile::problems::ProblemFinder;
use rialto_control::rbac::Permissions;
use rialto_control::state::command::{Action, Put};
use rialto_control::state::{ApplyError, Command, State, Success};
use rialto_control::statement_sync;
use rialto_insight::view::changes::{check_filter, matches_filter};
use rialto_insight::visibility::Visibility;
use rialto_rest::server::{
    ApiResult, PageRequest, ResourceApi, Reverted, WatchBatch, WriteContext,
};
use rialto_types::api::access_review::HistoryFilter;
use rialto_types::api::{
    DocumentList, History, HistoryEntry, ObjectChange, Precondition, WriteResponse,
};
use rialto_types::error::{Code, Problem};
use rialto_types::id::{Namespace, Revision};
use rialto_types::object::{Document, Key, Kind, Resource};
use rialto_types::rbac::UserInfo;
use rialto_wire::identity::now;

use super::status::{self, StatusBuilder};
use super::watch::Watches;
use super::write::{fresh_issuer, gains_of, hide_objects, write};
use crate::blocking::run_blocking;
use crate::node::Node;
use crate::problem::unexpected_outcome;
use crate::store::CommandOutcome;

#[derive(Debug)]
pub(super) struct ResourceService {
    pub(super) node: Arc<Node>,
    pub(super) watches: Watches,
}

impl ResourceService {
    fn authorize_put(
        &self,
        resource: Resource,
        precondition: Precondition,
        user: &UserInfo,
    ) -> ApiResult<Box<Put>> {
        let key = resource.key();
        let checked = self.node.check_change(user, &key, Some(&resource))?;
        let precondition = combine_preconditions(&key, precondition, checked)?;
        let fresh_issuer = match key.kind == Kind::Cluster {
            true => fresh_issuer(&self.node, &self.node.store.copy(), &key)?,
            false => None,
        };
        Ok(Box::new(Put { resource, precondition, fresh_issuer }))
    }
}

#[async_trait]
impl ResourceApi for ResourceService {
    async fn get(&self, user: &UserInfo, key: Key) -> ApiResult<Document> {
        self.node.read_barrier().await?;
        let state = self.node.store.copy();
        let found = statement_sync::document(&state, &key, &mut ProblemFinder::default());
        let found = found.filter(|_| Permissions::of(&state, user).may_read(&state, &key));
        let mut document = found.ok_or_else(|| not_found(&key))?;
        if status::has_live_status(key.kind) {
            StatusBuilder::gather(&self.node, user).await.add_status(&mut document);
        }
        Ok(document)
    }

    async fn get_at(&self, user: &UserInfo, key: Key, at: Revision) -> ApiResult<Document> {
        self.node.read_barrier().await?;
        let state = self.node.store.copy();
        let past = objects_at(&state, key.kind, at).await?;
        let permissions = Permissions::of(&state, user);
        let found = past.resource(&key).filter(|it| permissions.may_read_version(&state, it));
        let mut found = found.map(|resource| resource.to_document(None));
        if let Some(document) = &mut found {
            self.node.visibility(user).redact(document);
        }
        found.ok_or_else(|| {
            let hint = format!("`rialto get {} --at {at}` lists what existed", key.kind.plural());
            let problem = Problem::new(Code::NotFound, format!("{key} did not exist at {at}"));
            problem.with_subject(&key).with_hint(hint)
        })
    }

    async fn list(
        &self,
        user: &UserInfo,
        kind: Kind,
        namespace: Option<Namespace>,
        page: PageRequest,
    ) -> ApiResult<DocumentList> {
        self.node.read_barrier().await?;
        let after =
            page.continue_token.as_deref().map(|text| decode_continue(text, kind)).transpose()?;
        let (mut items, remaining, revision, last) = {
            let state = self.node.store.copy();
            let past = match page.at {
                Some(at) => Some(objects_at(&state, kind, at).await?),
                None => None,
            };
            let permissions = Permissions::of(&state, user);
            let may_read = |key: &Key| match past.as_ref().and_then(|past| past.resource(key)) {
                Some(resource) => permissions.may_read_version(&state, resource),
                None => permissions.may_read(&state, key),
            };
            let mut problems = ProblemFinder::default();
            let document = |key: &Key| match &past {
                Some(past) => past.get(key),
                None => statement_sync::document(&state, key, &mut problems),
            };
            let listed = past.as_ref().unwrap_or(&state);
            let mut keys: Vec<Key> = listed
                .keys(kind, namespace.as_ref())
                .filter(|key| after.as_ref().is_none_or(|after| key > after))
                .filter(may_read)
                .collect();
            keys.sort();
            let remaining = keys.len().saturating_sub(page.limit);
            keys.truncate(page.limit);
            let items: Vec<Document> = keys.iter().filter_map(document).collect();
            (items, remaining, listed.revision(), keys.pop())
        };
        let mut warnings = Vec::new();
        if page.at.is_none() && status::has_live_status(kind) {
            let builder = StatusBuilder::gather(&self.node, user).await;
            for document in &mut items {
                builder.add_status(document);
            }
            warnings = builder.warnings;
        } else if page.at.is_some() {
            let visibility = self.node.visibility(user);
            items.iter_mut().for_each(|document| visibility.redact(document));
        }
        let last = last.filter(|_| remaining > 0);
        let continue_token = last.map(|key| encode_continue(revision, &key));
        let remaining = u64::try_from(remaining).unwrap_or(u64::MAX);
        Ok(DocumentList { items, revision, continue_token, remaining, warnings })
    }

    async fn put(
        &self,
        resource: Resource,
        precondition: Precondition,
        context: WriteContext,
    ) -> ApiResult<WriteResponse> {
        let put = self.authorize_put(resource, precondition, &context.user)?;
        write(&self.node, Action::Put(put), context).await
    }

    async fn take_over(
        &self,
        resource: Resource,
        precondition: Precondition,
        context: WriteContext,
    ) -> ApiResult<WriteResponse> {
        let put = self.authorize_put(resource, precondition, &context.user)?;
        write(&self.node, Action::TakeOver(put), context).await
    }

    async fn delete(
        &self,
        key: Key,
        precondition: Precondition,
        context: WriteContext,
    ) -> ApiResult<WriteResponse> {
        let checked = self.node.check_change(&context.user, &key, None)?;
        let precondition = combine_preconditions(&key, precondition, checked)?;
        let warnings = super::fleet::revocation_warnings(&self.node, &key).await;
        let removed = self
            .node
            .store
            .read()
            .resource(&key)
            .filter(|_| key.kind == Kind::Host && !context.dry_run)
            .cloned();
        let mut written = write(&self.node, Action::Delete { key, precondition }, context).await?;
        written.warnings.extend(warnings);
        if let Some(machine) = removed {
            super::fleet::forget_components(&self.node, &machine).await;
        }
        Ok(written)
    }

    async fn release(
        &self,
        key: Key,
        precondition: Precondition,
        context: WriteContext,
    ) -> ApiResult<WriteResponse> {
        let checked = self.node.check_change(&context.user, &key, None)?;
        let precondition = combine_preconditions(&key, precondition, checked)?;
        write(&self.node, Action::Release { key, precondition }, context).await
    }

    async fn watch(
        &self,
        user: &UserInfo,
        kind: Kind,
        namespace: Option<Namespace>,
        since: Option<Revision>,
    ) -> ApiResult<BoxStream<'static, WatchBatch>> {
        self.node.read_barrier().await?;
        self.watches.open(user.clone(), kind, namespace, since)
    }

    async fn history(
        &self,
        user: &UserInfo,
        filter: HistoryFilter,
        count: usize,
    ) -> ApiResult<History> {
        check_filter(&filter)?;
        self.node.read_barrier().await?;
        let (visibility, state) = (self.node.visibility(user), self.node.store.copy());
        Ok(visibility.find_history(count, |entry| matches_filter(&state, entry, &filter)))
    }

    async fn revert(&self, to: Revision, context: WriteContext) -> ApiResult<Reverted> {
        self.node.read_barrier().await?;
        let (state, user) = (self.node.store.copy(), &context.user);
        let action = Permissions::of(&state, user).plan_revert(&state, to, now());
        let action = action.map_err(|problem| hide_objects(&self.node, user, problem))?;
        let summary = Visibility::of(state.clone(), user).state().revert_summary(to);
        write_revert(&self.node, &state, (action, summary), context).await
    }

    async fn undo(&self, revision: Revision, context: WriteContext) -> ApiResult<Reverted> {
        self.node.read_barrier().await?;
        let state = self.node.store.copy();
        let visibility = Visibility::of(state.clone(), &context.user);
        let action = visibility.permissions().plan_undo(&state, &visibility.state(), revision)?;
        let summary = format!("undo {revision}");
        let reason = context.reason.clone().unwrap_or_else(|| summary.clone());
        let context = WriteContext { reason: Some(reason), ..context };
        if matches!(action, Action::UndoObjects { .. }) {
            return write_revert(&self.node, &state, (action, summary), context).await;
        }
        let actor = context.user.actor.clone();
        let reason = context.reason.clone();
        let written = write(&self.node, action, context).await?;
        let key = written.before.as_deref().or(written.after.as_deref()).and_then(Document::key);
        let WriteResponse { revision, before, after, gains, warnings, .. } = written;
        let changes = key.map(|key| ObjectChange { key, before, after }).into_iter().collect();
        let entry =
            HistoryEntry { revision, time: now(), actor, reason, summary, changes, refused: None };
        Ok(Reverted { entry, gains, warnings })
    }
}

/// Commits or previews a revert of any number of objects.
async fn write_revert(
    node: &Node,
    state: &State,
    (action, summary): (Action, String),
    context: WriteContext,
) -> ApiResult<Reverted> {
    let WriteContext { user, reason, dry_run } = context;
    let redact = |problem| hide_objects(node, &user, problem);
    let actor = user.actor.clone();
    let gains = gains_of(state.clone(), action.clone(), &user).await;
    let (revision, changes, warnings) = if dry_run {
        let command = Command { now: now(), actor: actor.clone(), reason: reason.clone(), action };
        let (_, applied) = state.dry_run(command);
        let changes = match applied.outcome.map_err(|error| redact(Problem::from(error)))? {
            Success::Reverted(changes) => changes,
            Success::Written(_) | Success::Redeemed(_) | Success::Accepted => Vec::new(),
        };
        (applied.revision, changes, applied.warnings)
    } else {
        let outcome = node.commit(actor.clone(), reason.clone(), action).await.map_err(redact)?;
        let CommandOutcome::Reverted { revision, changes, warnings } = outcome else {
            return Err(unexpected_outcome(&outcome));
        };
        (revision, changes, warnings)
    };
    let entry =
        HistoryEntry { revision, time: now(), actor, reason, summary, changes, refused: None };
    Ok(Reverted { entry, gains, warnings })
}

/// The precondition of a write. `checked` names the version for which it was authorized, so the
/// user cannot ask for another one.
fn combine_preconditions(
    key: &Key,
    requested: Precondition,
    checked: Precondition,
) -> Result<Precondition, ApplyError> {
    let found = match checked {
        Precondition::None => return Ok(requested),
        Precondition::IfNoneMatch => None,
        Precondition::IfMatch(version) => Some(version),
    };
    match requested {
        Precondition::IfMatch(expected) if Some(expected) != found => {
            Err(ApplyError::Changed { key: key.clone(), expected, found })
        }
        Precondition::IfNoneMatch if found.is_some() => {
            Err(ApplyError::AlreadyExists { key: key.clone() })
        }
        Precondition::None | Precondition::IfNoneMatch | Precondition::IfMatch(_) => Ok(checked),
    }
}

async fn objects_at(state: &State, kind: Kind, at: Revision) -> ApiResult<State> {
    state.check_retained(kind, at)?;
    let state = state.clone();
    run_blocking(move || state.objects_at(at)).await
}

fn not_found(key: &Key) -> Problem {
    let hint = format!("`rialto get {}` lists what exists", key.kind.plural());
    Problem::new(Code::NotFound, format!("{key} does not exist")).with_subject(key).with_hint(hint)
}

/// Encodes a pagination token: the revision of the list, and the last key sent.
fn encode_continue(revision: Revision, key: &Key) -> String {
    let namespace = key.namespace.as_ref().map(ToString::to_string).unwrap_or_default();
    URL_SAFE_NO_PAD.encode(format!("{revision} {namespace} {}", key.name))
}

fn decode_continue(text: &str, kind: Kind) -> ApiResult<Key> {
    let parsed = URL_SAFE_NO_PAD.decode(text).ok().and_then(|bytes| {
        let text = String::from_utf8(bytes).ok()?;
        let (_, key) = text.split_once(' ')?;
        let (namespace, name) = key.split_once(' ')?;
        let namespace = if namespace.is_empty() { None } else { Some(namespace.parse().ok()?) };
        Some(Key { kind, namespace, name: name.parse().ok()? })
    });
    parsed.ok_or_else(|| {
        Problem::new(Code::BadQuery, "`continue` is not from a page of this list")
            .with_field("continue")
            .with_hint("start again without it")
    })
}
