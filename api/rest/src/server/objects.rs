//! Handlers for resources and their history. One handler serves every kind, which its route
//! attaches as an extension.

use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::HeaderMap;
use axum::http::header::{CONTENT_TYPE, IF_MATCH, IF_NONE_MATCH, USER_AGENT};
use axum::response::IntoResponse as _;
use axum::{Extension, Json};
use futures::stream::BoxStream;
use rialto_types::api::access_review::{AccessGain, HistoryFilter};
use rialto_types::api::command;
use rialto_types::api::{
    DocumentList, History, HistoryEntry, Precondition, RevertResult, WriteResponse,
};
use rialto_types::error::{Code, Problem};
use rialto_types::format::Format;
use rialto_types::id::{Namespace, Revision};
use rialto_types::object::{Document, Key, Kind, Resource, Spec};
use rialto_types::rbac::UserInfo;
use rialto_types::resource::statement::Handover;
use serde::Deserialize;

use super::query::{
    GetQuery, HistoryQuery, ListQuery, ObjectWrite, PageRequest, StrictQuery, WriteContext,
};
use super::response::{self, ApiError, ApiResult, HandlerResult, Principal};
use super::session::{self, SessionApi};
use super::{path, watch};
use crate::{diff, limits};

/// What a revert did, or would do.
#[derive(Debug)]
pub struct Reverted {
    pub entry: HistoryEntry,
    pub gains: Vec<AccessGain>,
    pub warnings: Vec<String>,
}

/// The stored resources and their history. Reads return only what the user may see.
#[async_trait]
pub trait ResourceApi: Debug + Send + Sync {
    async fn get(&self, user: &UserInfo, key: Key) -> ApiResult<Document>;

    /// An object as it was at a revision, if the user may read it today.
    async fn get_at(&self, user: &UserInfo, key: Key, at: Revision) -> ApiResult<Document>;

    async fn list(
        &self,
        user: &UserInfo,
        kind: Kind,
        namespace: Option<Namespace>,
        page: PageRequest,
    ) -> ApiResult<DocumentList>;

    async fn put(
        &self,
        resource: Resource,
        precondition: Precondition,
        context: WriteContext,
    ) -> ApiResult<WriteResponse>;

    async fn delete(
        &self,
        key: Key,
        precondition: Precondition,
        context: WriteContext,
    ) -> ApiResult<WriteResponse>;

    /// Like `put`, and also replaces an object that clusters state.
    async fn take_over(
        &self,
        resource: Resource,
        precondition: Precondition,
        context: WriteContext,
    ) -> ApiResult<WriteResponse>;

    /// Replaces an object by the version that clusters state.
    async fn release(
        &self,
        key: Key,
        precondition: Precondition,
        context: WriteContext,
    ) -> ApiResult<WriteResponse>;

    /// Streams the changes after `since`. Without `since`, the whole list comes first.
    async fn watch(
        &self,
        user: &UserInfo,
        kind: Kind,
        namespace: Option<Namespace>,
        since: Option<Revision>,
    ) -> ApiResult<BoxStream<'static, watch::WatchBatch>>;

    /// The newest `count` entries that the user may see, and that match the filter.
    async fn history(
        &self,
        user: &UserInfo,
        filter: HistoryFilter,
        count: usize,
    ) -> ApiResult<History>;

    async fn revert(&self, to: Revision, context: WriteContext) -> ApiResult<Reverted>;

    /// Reverts the changes of one revision only.
    async fn undo(&self, revision: Revision, context: WriteContext) -> ApiResult<Reverted>;
}

type Backend = State<Arc<dyn ResourceApi>>;

/// The path parameters of one object.
#[derive(Deserialize)]
pub(super) struct ObjectPath {
    namespace: Option<String>,
    name: String,
}

impl ObjectPath {
    fn key(&self, kind: Kind) -> ApiResult<Key> {
        let namespace = self.namespace.as_deref().map(path::parse_name).transpose()?;
        Ok(Key { kind, namespace, name: path::parse_name(&self.name)? })
    }
}

pub(super) async fn list(
    api: Backend,
    State(sessions): State<Arc<dyn SessionApi>>,
    Extension(kind): Extension<Kind>,
    namespace: Option<Path<String>>,
    StrictQuery(query): StrictQuery<ListQuery>,
    headers: HeaderMap,
    caller: Principal,
) -> HandlerResult {
    let namespace = match namespace {
        Some(Path(text)) => Some(path::parse_name(&text)?),
        None => query.namespace.clone(),
    };
    if !query.watch {
        return Ok(
            Json(api.list(&caller.user, kind, namespace, query.page()?).await?).into_response()
        );
    }
    if query.at.is_some() {
        let problem = Problem::new(Code::BadQuery, "an earlier revision cannot be watched");
        return Err(ApiError(problem.with_field("at").with_hint("use `since`")));
    }
    let since = watch::last_event_id(&headers)?.or(query.since);
    let events = api.watch(&caller.user, kind, namespace, since).await?;
    // A node that is cut off would miss changes, and the client could not tell.
    let needs_leader = true;
    Ok(watch::sse_response(events, session::wait_for_end(sessions, caller, needs_leader)))
}

pub(super) async fn get(
    api: Backend,
    Extension(kind): Extension<Kind>,
    Path(object): Path<ObjectPath>,
    StrictQuery(query): StrictQuery<GetQuery>,
    headers: HeaderMap,
    caller: Principal,
) -> HandlerResult {
    let document = match query.at {
        Some(at) => api.get_at(&caller.user, object.key(kind)?, at).await?,
        None => api.get(&caller.user, object.key(kind)?).await?,
    };
    Ok(response::with_etag(&document, &headers))
}

pub(super) async fn put(
    State(api): Backend,
    Extension(kind): Extension<Kind>,
    Path(object): Path<ObjectPath>,
    write: ObjectWrite,
    headers: HeaderMap,
    body: Bytes,
) -> HandlerResult {
    let takes_over = write.asks_for(Handover::TakeOver, kind)?;
    let context = write.context;
    let key = object.key(kind)?;
    check_media_type(&headers)?;
    let refused = |error| ApiError(Problem::from(error));
    let document = Document::from_json(&body).map_err(refused)?;
    let keeps_drain = key.kind == Kind::Cluster && document.spec.get("drained").is_none();
    let resource = document.into_resource().map_err(refused)?;
    if resource.key() != key {
        let problem = Problem::new(Code::Invalid, "the path names another object than the body")
            .with_field("metadata.name")
            .with_expected(key.to_string())
            .with_found(resource.key().to_string());
        return Err(ApiError(problem));
    }
    let precondition = resolve_precondition(&key, &context.user, &*api, &headers).await?;
    let written = match keeps_drain {
        true => put_keeping_drain(resource, precondition, context, &*api).await?,
        false if takes_over => api.take_over(resource, precondition, context).await?,
        false => api.put(resource, precondition, context).await?,
    };
    Ok(response::from_write(&written, &written))
}

/// A document that does not mention `drained` neither starts nor ends a drain.
async fn put_keeping_drain(
    mut resource: Resource,
    precondition: Precondition,
    context: WriteContext,
    api: &dyn ResourceApi,
) -> Result<WriteResponse, Problem> {
    let mut attempts = 1;
    loop {
        let current = match api.get(&context.user, resource.key()).await {
            Ok(current) => Some(current),
            Err(problem) if problem.code == Code::NotFound => None,
            Err(problem) => return Err(problem),
        };
        if let Spec::Cluster(spec) = &mut resource.spec {
            spec.drained = current.as_ref().is_some_and(|current| current.spec["drained"] == true);
        }
        let version = current.and_then(|current| current.metadata.resource_version);
        let ours = version.filter(|_| precondition == Precondition::None);
        let guard = ours.map_or(precondition, Precondition::IfMatch);
        let written = api.put(resource.clone(), guard, context.clone()).await;
        let is_conflict = written.as_ref().is_err_and(|it| it.code == Code::Conflict);
        if !is_conflict || ours.is_none() || attempts == limits::REST_WRITE_ATTEMPTS_MAX {
            return written;
        }
        attempts += 1;
    }
}

/// Returns the write's precondition. `If-Match: *` becomes a match on the current version, because
/// the Raft log has no precondition for mere existence.
async fn resolve_precondition(
    key: &Key,
    user: &UserInfo,
    api: &dyn ResourceApi,
    headers: &HeaderMap,
) -> Result<Precondition, ApiError> {
    let asks_for_any = headers.get(IF_MATCH).is_some_and(|tag| tag == "*");
    if !asks_for_any || headers.contains_key(IF_NONE_MATCH) {
        return response::parse_precondition(headers);
    }
    let current = api.get(user, key.clone()).await.map_err(|problem| {
        if problem.code != Code::NotFound {
            return problem;
        }
        let hint = "leave out `If-Match` to create it";
        Problem::new(Code::Conflict, problem.detail).with_subject(key).with_hint(hint)
    })?;
    Ok(current.metadata.resource_version.map_or(Precondition::None, Precondition::IfMatch))
}

fn check_media_type(headers: &HeaderMap) -> Result<(), ApiError> {
    let found = headers.get("content-type").and_then(|value| value.to_str().ok()).unwrap_or("");
    if found.split(';').next().unwrap_or("").trim().eq_ignore_ascii_case("application/json") {
        return Ok(());
    }
    let problem = Problem::new(Code::MediaType, "the body's media type is not accepted")
        .with_field("Content-Type")
        .with_expected("application/json")
        .with_found(found);
    Err(ApiError(problem))
}

pub(super) async fn delete(
    State(api): Backend,
    Extension(kind): Extension<Kind>,
    Path(object): Path<ObjectPath>,
    write: ObjectWrite,
    headers: HeaderMap,
) -> HandlerResult {
    let releases = write.asks_for(Handover::Release, kind)?;
    let context = write.context;
    let key = object.key(kind)?;
    let precondition = resolve_precondition(&key, &context.user, &*api, &headers).await?;
    let written = match releases {
        true => api.release(key, precondition, context).await?,
        false => api.delete(key, precondition, context).await?,
    };
    Ok(response::from_write(&written, &written))
}

pub(super) async fn history(
    api: Backend,
    StrictQuery(query): StrictQuery<HistoryQuery>,
    caller: Principal,
    headers: HeaderMap,
) -> HandlerResult<Json<History>> {
    let count = query.limit.unwrap_or(limits::REST_HISTORY_DEFAULT);
    let mut history = api.history(&caller.user, query.into_filter(), count).await?;
    // The command lines of earlier releases send no `User-Agent`, and fail on a kind that they do
    // not know. They still show the entry's summary.
    if !headers.contains_key(USER_AGENT) {
        for entry in &mut history.items {
            entry.changes.retain(|change| change.key.kind.format() < Format::EIGHTH);
        }
    }
    Ok(Json(history))
}

pub(super) async fn history_csv(
    api: Backend,
    StrictQuery(query): StrictQuery<HistoryQuery>,
    caller: Principal,
) -> HandlerResult {
    let count = query.limit.unwrap_or(limits::HISTORY_RETAINED_MAX);
    let history = api.history(&caller.user, query.into_filter(), count).await?;
    Ok(([(CONTENT_TYPE, "text/csv; charset=utf-8")], history.to_csv()).into_response())
}

pub(super) async fn revision_action(
    api: Backend,
    Path(segment): Path<String>,
    context: WriteContext,
) -> HandlerResult<Json<RevertResult>> {
    let (revision, verb) = path::split_action(&segment, &["revert", "undo"])?;
    let revision: Revision = path::parse_name(revision)?;
    let reason = context.reason.clone();
    let (Reverted { entry, gains, warnings }, command) = if verb == "undo" {
        (api.undo(revision, context).await?, command::undo(revision, reason.as_deref()))
    } else {
        (api.revert(revision, context).await?, command::revert(revision, reason.as_deref()))
    };
    let diff = entry.changes.iter().map(diff::of_change).collect();
    Ok(Json(RevertResult { entry, gains, warnings, diff, command }))
}
