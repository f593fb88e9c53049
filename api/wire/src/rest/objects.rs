//! Resources: get, list, put, delete. One handler serves every kind.

use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::rejection::JsonRejection;
use axum::extract::{Path, State};
use axum::http::HeaderMap;
use axum::http::header::{IF_MATCH, IF_NONE_MATCH};
use axum::response::{IntoResponse, Response};
use rialto_types::api::{Precondition, WriteResponse};
use rialto_types::error::{Code, Problem};
use rialto_types::id::{Namespace, ResourceName};
use rialto_types::object::{Document, Key, Kind, Resource, Spec};

use super::query::{ListQuery, NoQuery, StrictQuery, WriteQuery};
use super::response::{self, ApiError, Principal};
use super::{ControlPlane, WriteContext, watch};
use crate::limits;

type ObjectResult = Result<Response, ApiError>;

/// Parses the key in a path. An invalid name is reported as not found.
fn key(kind: Kind, namespace: Option<String>, name: &str) -> Result<Key, ApiError> {
    let not_found =
        |error: rialto_types::id::Error| ApiError(Problem::new(Code::NotFound, error.to_string()));
    let namespace =
        namespace.map(|text| text.parse::<Namespace>()).transpose().map_err(not_found)?;
    let name: ResourceName = name.parse().map_err(not_found)?;
    Ok(Key { kind, namespace, name })
}

pub(super) async fn list<C: ControlPlane>(
    kind: Kind,
    namespace: Option<String>,
    control_plane: Arc<C>,
    query: ListQuery,
    headers: HeaderMap,
    caller: Principal,
) -> ObjectResult {
    let namespace = match namespace {
        Some(text) => Some(
            text.parse::<Namespace>()
                .map_err(|error| ApiError(Problem::new(Code::NotFound, error.to_string())))?,
        ),
        None => query.namespace.clone(),
    };
    if query.watch {
        return watch::serve(kind, namespace, &*control_plane, &query, &headers, caller).await;
    }
    let list = control_plane.list(kind, namespace, query.page()?).await?;
    Ok(Json(list).into_response())
}

pub(super) async fn get<C: ControlPlane>(
    kind: Kind,
    namespace: Option<String>,
    name: String,
    control_plane: Arc<C>,
    headers: HeaderMap,
) -> ObjectResult {
    let document = control_plane.get(key(kind, namespace, &name)?).await?;
    Ok(response::object(&document, &headers))
}

/// The inputs of a write besides its path and body.
pub(super) struct WriteRequest {
    pub(super) caller: Principal,
    pub(super) query: WriteQuery,
    pub(super) headers: HeaderMap,
}

pub(super) async fn put<C: ControlPlane>(
    key: Key,
    control_plane: Arc<C>,
    write: WriteRequest,
    body: Bytes,
) -> ObjectResult {
    check_media_type(&write.headers)?;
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
    let precondition = precondition(&key, &*control_plane, &write.headers).await?;
    let context = write.query.context(write.caller);
    let written = match keeps_drain {
        true => put_keeping_drain(resource, precondition, context, &*control_plane).await?,
        false => control_plane.put(resource, precondition, context).await?,
    };
    Ok(response::written(&written))
}

/// A document that does not mention `drained` neither starts nor ends a drain.
async fn put_keeping_drain<C: ControlPlane>(
    mut resource: Resource,
    precondition: Precondition,
    context: WriteContext,
    control_plane: &C,
) -> Result<WriteResponse, Problem> {
    let mut attempts = 1;
    loop {
        let current = match control_plane.get(resource.key()).await {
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
        let written = control_plane.put(resource.clone(), guard, context.clone()).await;
        let is_conflict = written.as_ref().is_err_and(|it| it.code == Code::Conflict);
        if !is_conflict || ours.is_none() || attempts == limits::REST_WRITE_ATTEMPTS_MAX {
            return written;
        }
        attempts += 1;
    }
}

/// Returns the write's precondition. `If-Match: *` becomes a match on the current version, because
/// the Raft log has no precondition for mere existence.
async fn precondition<C: ControlPlane>(
    key: &Key,
    control_plane: &C,
    headers: &HeaderMap,
) -> Result<Precondition, ApiError> {
    let asks_for_any = headers.get(IF_MATCH).is_some_and(|tag| tag == "*");
    if !asks_for_any || headers.contains_key(IF_NONE_MATCH) {
        return response::precondition(headers);
    }
    let current = control_plane.get(key.clone()).await.map_err(|problem| {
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

pub(super) async fn delete<C: ControlPlane>(
    key: Key,
    control_plane: Arc<C>,
    write: WriteRequest,
) -> ObjectResult {
    let precondition = precondition(&key, &*control_plane, &write.headers).await?;
    let context = write.query.context(write.caller);
    let written = control_plane.delete(key, precondition, context).await?;
    Ok(response::written(&written))
}

/// The routes of one kind, as axum handlers.
pub(super) mod handlers {
    use super::*;

    pub(crate) fn list_all<C: ControlPlane>(kind: Kind) -> axum::routing::MethodRouter<Arc<C>> {
        axum::routing::get(
            async move |State(control_plane): State<Arc<C>>,
                        StrictQuery(query): StrictQuery<ListQuery>,
                        headers: HeaderMap,
                        caller: Principal| {
                list(kind, None, control_plane, query, headers, caller).await
            },
        )
    }

    pub(crate) fn list_in<C: ControlPlane>(kind: Kind) -> axum::routing::MethodRouter<Arc<C>> {
        axum::routing::get(
            async move |State(control_plane): State<Arc<C>>,
                        Path(namespace): Path<String>,
                        StrictQuery(query): StrictQuery<ListQuery>,
                        headers: HeaderMap,
                        caller: Principal| {
                list(kind, Some(namespace), control_plane, query, headers, caller).await
            },
        )
    }

    pub(crate) fn get_one<C: ControlPlane>(kind: Kind) -> axum::routing::MethodRouter<Arc<C>> {
        if kind.is_namespaced() {
            return axum::routing::get(
                async move |State(control_plane): State<Arc<C>>,
                            Path((namespace, name)): Path<(String, String)>,
                            StrictQuery(NoQuery {}): StrictQuery<NoQuery>,
                            headers: HeaderMap| {
                    get(kind, Some(namespace), name, control_plane, headers).await
                },
            );
        }
        axum::routing::get(
            async move |State(control_plane): State<Arc<C>>,
                        Path(name): Path<String>,
                        StrictQuery(NoQuery {}): StrictQuery<NoQuery>,
                        headers: HeaderMap| {
                get(kind, None, name, control_plane, headers).await
            },
        )
    }

    pub(crate) fn put_one<C: ControlPlane>(kind: Kind) -> axum::routing::MethodRouter<Arc<C>> {
        if kind.is_namespaced() {
            return axum::routing::put(
                async move |State(control_plane): State<Arc<C>>,
                            Path((namespace, name)): Path<(String, String)>,
                            caller: Principal,
                            StrictQuery(query): StrictQuery<WriteQuery>,
                            headers: HeaderMap,
                            body: Bytes| {
                    let key = key(kind, Some(namespace), &name)?;
                    put(key, control_plane, WriteRequest { caller, query, headers }, body).await
                },
            );
        }
        axum::routing::put(
            async move |State(control_plane): State<Arc<C>>,
                        Path(name): Path<String>,
                        caller: Principal,
                        StrictQuery(query): StrictQuery<WriteQuery>,
                        headers: HeaderMap,
                        body: Bytes| {
                let key = key(kind, None, &name)?;
                put(key, control_plane, WriteRequest { caller, query, headers }, body).await
            },
        )
    }

    pub(crate) fn delete_one<C: ControlPlane>(kind: Kind) -> axum::routing::MethodRouter<Arc<C>> {
        if kind.is_namespaced() {
            return axum::routing::delete(
                async move |State(control_plane): State<Arc<C>>,
                            Path((namespace, name)): Path<(String, String)>,
                            caller: Principal,
                            StrictQuery(query): StrictQuery<WriteQuery>,
                            headers: HeaderMap| {
                    let key = key(kind, Some(namespace), &name)?;
                    delete(key, control_plane, WriteRequest { caller, query, headers }).await
                },
            );
        }
        axum::routing::delete(
            async move |State(control_plane): State<Arc<C>>,
                        Path(name): Path<String>,
                        caller: Principal,
                        StrictQuery(query): StrictQuery<WriteQuery>,
                        headers: HeaderMap| {
                let key = key(kind, None, &name)?;
                delete(key, control_plane, WriteRequest { caller, query, headers }).await
            },
        )
    }
}

pub(super) fn json<T>(body: Result<Json<T>, JsonRejection>) -> Result<T, ApiError> {
    body.map(|Json(value)| value).map_err(ApiError::from)
}
