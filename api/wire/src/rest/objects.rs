//! Resources: get, list, put, delete. One handler serves every kind.

use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::rejection::JsonRejection;
use axum::extract::{Path, State};
use axum::http::HeaderMap;
use axum::http::header::{IF_MATCH, IF_NONE_MATCH};
use axum::response::{IntoResponse, Response};
use rialto_types::api::{Precondition, Written};
use rialto_types::error::{Code, Problem};
use rialto_types::id::{Namespace, ResourceName};
use rialto_types::object::{Document, Key, Kind, Resource, Spec};

use super::answer::{self, Caller, Refused};
use super::query::{Checked, ListQuery, NoQuery, WriteQuery};
use super::{Context, ControlPlane, watch};
use crate::limits;

type Answered = Result<Response, Refused>;

/// The key that a path names; a path segment that is no name cannot exist.
fn key(kind: Kind, namespace: Option<String>, name: &str) -> Result<Key, Refused> {
    let fault =
        |error: rialto_types::id::Error| Refused(Problem::new(Code::NotFound, error.to_string()));
    let namespace = namespace.map(|text| text.parse::<Namespace>()).transpose().map_err(fault)?;
    let name: ResourceName = name.parse().map_err(fault)?;
    Ok(Key { kind, namespace, name })
}

pub(super) async fn list<C: ControlPlane>(
    kind: Kind,
    namespace: Option<String>,
    control_plane: Arc<C>,
    query: ListQuery,
    headers: HeaderMap,
    caller: Caller,
) -> Answered {
    let namespace = match namespace {
        Some(text) => Some(
            text.parse::<Namespace>()
                .map_err(|error| Refused(Problem::new(Code::NotFound, error.to_string())))?,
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
) -> Answered {
    let document = control_plane.get(key(kind, namespace, &name)?).await?;
    Ok(answer::object(&document, &headers))
}

/// A write's parts besides its path.
pub(super) struct Write {
    pub(super) caller: Caller,
    pub(super) query: WriteQuery,
    pub(super) headers: HeaderMap,
}

pub(super) async fn put<C: ControlPlane>(
    key: Key,
    control_plane: Arc<C>,
    write: Write,
    body: Bytes,
) -> Answered {
    check_media_type(&write.headers)?;
    let refused = |error| Refused(Problem::from(error));
    let document = Document::from_json(&body).map_err(refused)?;
    let keeps_drain = key.kind == Kind::Cluster && document.spec.get("drained").is_none();
    let resource = document.into_resource().map_err(refused)?;
    if resource.key() != key {
        let problem = Problem::new(Code::Invalid, "the path names another object than the body")
            .with_field("metadata.name")
            .with_expected(key.to_string())
            .with_found(resource.key().to_string());
        return Err(Refused(problem));
    }
    let precondition = precondition(&key, &*control_plane, &write.headers).await?;
    let context = write.query.context(write.caller);
    let written = match keeps_drain {
        true => put_keeping_drain(resource, precondition, context, &*control_plane).await?,
        false => control_plane.put(resource, precondition, context).await?,
    };
    Ok(answer::written(&written))
}

/// A document that does not mention `drained` neither starts nor ends a drain.
async fn put_keeping_drain<C: ControlPlane>(
    mut resource: Resource,
    precondition: Precondition,
    context: Context,
    control_plane: &C,
) -> Result<Written, Problem> {
    let mut attempts = 1;
    loop {
        let held = match control_plane.get(resource.key()).await {
            Ok(held) => Some(held),
            Err(problem) if problem.code == Code::NotFound => None,
            Err(problem) => return Err(problem),
        };
        if let Spec::Cluster(spec) = &mut resource.spec {
            spec.drained = held.as_ref().is_some_and(|held| held.spec["drained"] == true);
        }
        let version = held.and_then(|held| held.metadata.resource_version);
        let ours = version.filter(|_| precondition == Precondition::None);
        let guard = ours.map_or(precondition, Precondition::IfMatch);
        let written = control_plane.put(resource.clone(), guard, context.clone()).await;
        let is_overtaken = written.as_ref().is_err_and(|it| it.code == Code::Conflict);
        if !is_overtaken || ours.is_none() || attempts == limits::REST_WRITE_ATTEMPTS_MAX {
            return written;
        }
        attempts += 1;
    }
}

/// What must hold of the object. `If-Match: *` asks that it exists: as it is now, because the log
/// knows no other way to say so.
async fn precondition<C: ControlPlane>(
    key: &Key,
    control_plane: &C,
    headers: &HeaderMap,
) -> Result<Precondition, Refused> {
    let asks_for_any = headers.get(IF_MATCH).is_some_and(|tag| tag == "*");
    if !asks_for_any || headers.contains_key(IF_NONE_MATCH) {
        return answer::precondition(headers);
    }
    let held = control_plane.get(key.clone()).await.map_err(|problem| {
        if problem.code != Code::NotFound {
            return problem;
        }
        let hint = "leave out `If-Match` to create it";
        Problem::new(Code::Conflict, problem.detail).with_subject(key).with_hint(hint)
    })?;
    Ok(held.metadata.resource_version.map_or(Precondition::None, Precondition::IfMatch))
}

fn check_media_type(headers: &HeaderMap) -> Result<(), Refused> {
    let found = headers.get("content-type").and_then(|value| value.to_str().ok()).unwrap_or("");
    if found.split(';').next().unwrap_or("").trim().eq_ignore_ascii_case("application/json") {
        return Ok(());
    }
    let problem = Problem::new(Code::MediaType, "the body's media type is not accepted")
        .with_field("Content-Type")
        .with_expected("application/json")
        .with_found(found);
    Err(Refused(problem))
}

pub(super) async fn delete<C: ControlPlane>(
    key: Key,
    control_plane: Arc<C>,
    write: Write,
) -> Answered {
    let precondition = precondition(&key, &*control_plane, &write.headers).await?;
    let context = write.query.context(write.caller);
    let written = control_plane.delete(key, precondition, context).await?;
    Ok(answer::written(&written))
}

/// The routes of one kind, as axum handlers.
pub(super) mod handlers {
    use super::*;

    pub(crate) fn list_all<C: ControlPlane>(kind: Kind) -> axum::routing::MethodRouter<Arc<C>> {
        axum::routing::get(
            async move |State(control_plane): State<Arc<C>>,
                        Checked(query): Checked<ListQuery>,
                        headers: HeaderMap,
                        caller: Caller| {
                list(kind, None, control_plane, query, headers, caller).await
            },
        )
    }

    pub(crate) fn list_in<C: ControlPlane>(kind: Kind) -> axum::routing::MethodRouter<Arc<C>> {
        axum::routing::get(
            async move |State(control_plane): State<Arc<C>>,
                        Path(namespace): Path<String>,
                        Checked(query): Checked<ListQuery>,
                        headers: HeaderMap,
                        caller: Caller| {
                list(kind, Some(namespace), control_plane, query, headers, caller).await
            },
        )
    }

    pub(crate) fn get_one<C: ControlPlane>(kind: Kind) -> axum::routing::MethodRouter<Arc<C>> {
        if kind.is_namespaced() {
            return axum::routing::get(
                async move |State(control_plane): State<Arc<C>>,
                            Path((namespace, name)): Path<(String, String)>,
                            Checked(NoQuery {}): Checked<NoQuery>,
                            headers: HeaderMap| {
                    get(kind, Some(namespace), name, control_plane, headers).await
                },
            );
        }
        axum::routing::get(
            async move |State(control_plane): State<Arc<C>>,
                        Path(name): Path<String>,
                        Checked(NoQuery {}): Checked<NoQuery>,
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
                            caller: Caller,
                            Checked(query): Checked<WriteQuery>,
                            headers: HeaderMap,
                            body: Bytes| {
                    let key = key(kind, Some(namespace), &name)?;
                    put(key, control_plane, Write { caller, query, headers }, body).await
                },
            );
        }
        axum::routing::put(
            async move |State(control_plane): State<Arc<C>>,
                        Path(name): Path<String>,
                        caller: Caller,
                        Checked(query): Checked<WriteQuery>,
                        headers: HeaderMap,
                        body: Bytes| {
                let key = key(kind, None, &name)?;
                put(key, control_plane, Write { caller, query, headers }, body).await
            },
        )
    }

    pub(crate) fn delete_one<C: ControlPlane>(kind: Kind) -> axum::routing::MethodRouter<Arc<C>> {
        if kind.is_namespaced() {
            return axum::routing::delete(
                async move |State(control_plane): State<Arc<C>>,
                            Path((namespace, name)): Path<(String, String)>,
                            caller: Caller,
                            Checked(query): Checked<WriteQuery>,
                            headers: HeaderMap| {
                    let key = key(kind, Some(namespace), &name)?;
                    delete(key, control_plane, Write { caller, query, headers }).await
                },
            );
        }
        axum::routing::delete(
            async move |State(control_plane): State<Arc<C>>,
                        Path(name): Path<String>,
                        caller: Caller,
                        Checked(query): Checked<WriteQuery>,
                        headers: HeaderMap| {
                let key = key(kind, None, &name)?;
                delete(key, control_plane, Write { caller, query, headers }).await
            },
        )
    }
}

pub(super) fn json<T>(body: Result<Json<T>, JsonRejection>) -> Result<T, Refused> {
    body.map(|Json(value)| value).map_err(Refused::from)
}
