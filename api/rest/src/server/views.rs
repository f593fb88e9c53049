//! Handlers for the web UI's views. Each has its own path, and all are available on the live
//! stream.

use std::fmt::Debug;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use axum::extract::{Path, State};
use axum::http::Uri;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse as _;
use bytes::Bytes;
use futures::stream::BoxStream;
use rialto_types::error::{Code, Problem};
use rialto_types::object::Kind;
use rialto_types::rbac::{Location, Scope, UserInfo};
use rialto_types::view::{
    self, ViewQuery, changes, clusters, map, overview, service, services, topology,
};
use serde_json::Value;

use super::path;
use super::query::{self, StrictQuery};
use super::response::{ApiResult, HandlerResult, Principal};
use crate::limits;

/// The web UI's views, each with only what the user may read.
#[async_trait]
pub trait ViewApi: Debug + Send + Sync {
    async fn view(
        self: Arc<Self>,
        user: UserInfo,
        query: ViewQuery,
    ) -> ApiResult<Arc<RenderedView>>;

    /// Streams each view immediately and whenever it changes.
    fn subscribe(
        self: Arc<Self>,
        user: UserInfo,
        topics: Vec<Topic>,
    ) -> ApiResult<BoxStream<'static, LiveEvent>>;
}

/// A subscribed view, with the name by which the client requested it.
#[derive(Debug, Clone)]
pub struct Topic {
    pub name: Arc<str>,
    pub query: ViewQuery,
}

/// An update of one topic.
#[derive(Debug, Clone)]
pub struct LiveEvent {
    pub name: Arc<str>,
    pub result: Result<Arc<RenderedView>, Box<Problem>>,
}

/// A view encoded as JSON once and shared by all clients.
#[derive(Debug)]
pub struct RenderedView {
    json: Bytes,
    fingerprint: OnceLock<u64>,
}

impl RenderedView {
    pub fn new(response: &view::ViewResponse) -> Self {
        let json = serde_json::to_vec(response).expect("a view has text keys only").into();
        Self { json, fingerprint: OnceLock::new() }
    }

    pub fn json(&self) -> &Bytes {
        &self.json
    }

    /// A hash of the view that ignores its age fields.
    pub fn fingerprint(&self) -> u64 {
        *self.fingerprint.get_or_init(|| {
            let value: Value = serde_json::from_slice(&self.json).unwrap_or_default();
            let mut hasher = DefaultHasher::new();
            hash_without_ages(&value, &mut hasher);
            hasher.finish()
        })
    }
}

fn hash_without_ages(value: &Value, hasher: &mut DefaultHasher) {
    match value {
        Value::Null => 0_u8.hash(hasher),
        Value::Bool(value) => value.hash(hasher),
        Value::Number(number) => number.hash(hasher),
        Value::String(text) => text.hash(hasher),
        Value::Array(items) => {
            items.len().hash(hasher);
            items.iter().for_each(|item| hash_without_ages(item, hasher));
        }
        Value::Object(fields) => {
            let is_age = |name: &str| matches!(name, "ageMs" | "sinceMs" | "endAgeMs" | "silentMs");
            for (name, value) in fields.iter().filter(|(name, _)| !is_age(name)) {
                name.hash(hasher);
                hash_without_ages(value, hasher);
            }
        }
    }
}

type Backend = State<Arc<dyn ViewApi>>;

async fn respond(State(api): Backend, caller: Principal, query: ViewQuery) -> HandlerResult {
    let view = api.view(caller.user, query).await?;
    Ok(([(CONTENT_TYPE, "application/json")], view.json().clone()).into_response())
}

pub(super) async fn overview(
    api: Backend,
    caller: Principal,
    StrictQuery(query): StrictQuery<overview::OverviewQuery>,
) -> HandlerResult {
    respond(api, caller, ViewQuery::Overview(query)).await
}

pub(super) async fn services(
    api: Backend,
    caller: Principal,
    StrictQuery(query): StrictQuery<services::ServicesQuery>,
) -> HandlerResult {
    respond(api, caller, ViewQuery::Services(query)).await
}

pub(super) async fn service(
    api: Backend,
    caller: Principal,
    Path((namespace, name)): Path<(String, String)>,
    StrictQuery(query): StrictQuery<service::ServicePageQuery>,
) -> HandlerResult {
    respond(api, caller, ViewQuery::Service(path::parse_service(&namespace, &name)?, query)).await
}

pub(super) async fn clusters(
    api: Backend,
    caller: Principal,
    StrictQuery(query): StrictQuery<clusters::ClustersQuery>,
) -> HandlerResult {
    respond(api, caller, ViewQuery::Clusters(query)).await
}

pub(super) async fn cluster(
    api: Backend,
    caller: Principal,
    Path(name): Path<String>,
    StrictQuery(query): StrictQuery<clusters::ClustersQuery>,
) -> HandlerResult {
    respond(api, caller, ViewQuery::Cluster(path::parse_name(&name)?, query)).await
}

pub(super) async fn topology(
    api: Backend,
    caller: Principal,
    StrictQuery(query): StrictQuery<topology::TopologyQuery>,
) -> HandlerResult {
    respond(api, caller, ViewQuery::Topology(query)).await
}

pub(super) async fn map(
    api: Backend,
    caller: Principal,
    StrictQuery(query): StrictQuery<map::MapQuery>,
) -> HandlerResult {
    respond(api, caller, ViewQuery::Map(query)).await
}

pub(super) async fn changes(
    api: Backend,
    caller: Principal,
    StrictQuery(query): StrictQuery<changes::ChangesQuery>,
) -> HandlerResult {
    respond(api, caller, ViewQuery::Changes(query)).await
}

/// What a user must be able to read, and where, to follow a view. The routes declare the same.
pub(super) fn required_read(query: &ViewQuery) -> Option<(Kind, Option<Location>)> {
    Some(match query {
        ViewQuery::Overview(_)
        | ViewQuery::Services(_)
        | ViewQuery::Topology(_)
        | ViewQuery::Map(_) => (Kind::Service, None),
        ViewQuery::Service(service, _) => {
            (Kind::Service, Some(Location::Namespace(service.namespace.clone())))
        }
        ViewQuery::Clusters(_) => (Kind::Cluster, None),
        ViewQuery::Cluster(name, _) => {
            (Kind::Cluster, Some(Location::Scope(Scope::Cluster(name.clone()))))
        }
        ViewQuery::Changes(_) => return None,
    })
}

/// Parses a view's path and query, relative to `/api/v1/views/`.
pub(super) fn parse(text: &str) -> Result<ViewQuery, Problem> {
    let unknown = || {
        let shown: String = text.chars().take(limits::ERROR_TEXT_CHARS_MAX).collect();
        Problem::new(Code::BadQuery, format!("`{shown}` is not a view"))
            .with_field("view")
            .with_expected("a path below /api/v1/views/, with its query")
    };
    let uri: Uri = format!("/{text}").parse().map_err(|_| unknown())?;
    let segments: Vec<&str> = uri.path()[1..].split('/').collect();
    let query = match segments[..] {
        ["overview"] => query::parse(&uri).map(ViewQuery::Overview),
        ["services"] => query::parse(&uri).map(ViewQuery::Services),
        ["namespaces", namespace, "services", name] => {
            let service = path::parse_service(namespace, name)?;
            query::parse(&uri).map(|query| ViewQuery::Service(service, query))
        }
        ["clusters"] => query::parse(&uri).map(ViewQuery::Clusters),
        ["clusters", name] => {
            let name = path::parse_name(name)?;
            query::parse(&uri).map(|query| ViewQuery::Cluster(name, query))
        }
        ["topology"] => query::parse(&uri).map(ViewQuery::Topology),
        ["map"] => query::parse(&uri).map(ViewQuery::Map),
        ["changes"] => query::parse(&uri).map(ViewQuery::Changes),
        _ => return Err(unknown()),
    };
    query.map_err(|problem| problem.with_subject(text))
}

#[cfg(test)]
mod tests;
