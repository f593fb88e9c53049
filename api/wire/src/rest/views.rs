//! Handlers for the web UI's views. Each has its own path, and all are available on the live
//! stream.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::{Arc, OnceLock};

use crate::limits;
use axum::extract::{Path, Query, State};
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderValue, Uri};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use rialto_types::error::{Code, Problem};
use rialto_types::id::ServiceName;
use rialto_types::view::{self, changes, clusters, overview, service, services, topology};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::ControlPlane;
use super::query::StrictQuery;
use super::response::ApiError;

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
            hash(&value, &mut hasher);
            hasher.finish()
        })
    }
}

fn hash(value: &Value, hasher: &mut DefaultHasher) {
    match value {
        Value::Null => 0_u8.hash(hasher),
        Value::Bool(value) => value.hash(hasher),
        Value::Number(number) => number.hash(hasher),
        Value::String(text) => text.hash(hasher),
        Value::Array(items) => {
            items.len().hash(hasher);
            items.iter().for_each(|item| hash(item, hasher));
        }
        Value::Object(fields) => {
            let is_age = |name: &str| matches!(name, "ageMs" | "sinceMs" | "endAgeMs" | "silentMs");
            for (name, value) in fields.iter().filter(|(name, _)| !is_age(name)) {
                name.hash(hasher);
                hash(value, hasher);
            }
        }
    }
}

type ViewResult = Result<Response, ApiError>;

async fn respond<C: ControlPlane>(control_plane: Arc<C>, query: view::ViewQuery) -> ViewResult {
    let view = control_plane.view(query).await?;
    let mut response = view.json().clone().into_response();
    let json = HeaderValue::from_static("application/json");
    response.headers_mut().insert(CONTENT_TYPE, json);
    Ok(response)
}

pub(super) async fn overview<C: ControlPlane>(
    State(control_plane): State<Arc<C>>,
    StrictQuery(query): StrictQuery<overview::OverviewQuery>,
) -> ViewResult {
    respond(control_plane, view::ViewQuery::Overview(query)).await
}

pub(super) async fn services<C: ControlPlane>(
    State(control_plane): State<Arc<C>>,
    StrictQuery(query): StrictQuery<services::ServicesQuery>,
) -> ViewResult {
    respond(control_plane, view::ViewQuery::Services(query)).await
}

pub(super) async fn service<C: ControlPlane>(
    State(control_plane): State<Arc<C>>,
    Path((namespace, name)): Path<(String, String)>,
    StrictQuery(query): StrictQuery<service::ServicePageQuery>,
) -> ViewResult {
    respond(control_plane, view::ViewQuery::Service(service_name(&namespace, &name)?, query)).await
}

pub(super) async fn clusters<C: ControlPlane>(
    State(control_plane): State<Arc<C>>,
    StrictQuery(query): StrictQuery<clusters::ClustersQuery>,
) -> ViewResult {
    respond(control_plane, view::ViewQuery::Clusters(query)).await
}

pub(super) async fn cluster<C: ControlPlane>(
    State(control_plane): State<Arc<C>>,
    Path(name): Path<String>,
    StrictQuery(query): StrictQuery<clusters::ClustersQuery>,
) -> ViewResult {
    respond(control_plane, view::ViewQuery::Cluster(name.parse().map_err(not_found)?, query)).await
}

pub(super) async fn topology<C: ControlPlane>(
    State(control_plane): State<Arc<C>>,
    StrictQuery(query): StrictQuery<topology::TopologyQuery>,
) -> ViewResult {
    respond(control_plane, view::ViewQuery::Topology(query)).await
}

pub(super) async fn changes<C: ControlPlane>(
    State(control_plane): State<Arc<C>>,
    StrictQuery(query): StrictQuery<changes::ChangesQuery>,
) -> ViewResult {
    respond(control_plane, view::ViewQuery::Changes(query)).await
}

/// Parses a view's path and query, relative to `/api/v1/views/`.
pub(super) fn parse(text: &str) -> Result<view::ViewQuery, Problem> {
    let unknown = || {
        let shown: String = text.chars().take(limits::ERROR_TEXT_CHARS_MAX).collect();
        Problem::new(Code::BadQuery, format!("`{shown}` is not a view"))
            .with_field("view")
            .with_expected("a path below /api/v1/views/, with its query")
    };
    let uri: Uri = format!("/{text}").parse().map_err(|_| unknown())?;
    let path = uri.path().to_string();
    let segments: Vec<&str> = path[1..].split('/').collect();
    let query = match segments[..] {
        ["overview"] => parameters(&uri).map(view::ViewQuery::Overview),
        ["services"] => parameters(&uri).map(view::ViewQuery::Services),
        ["namespaces", namespace, "services", name] => {
            let service = service_name(namespace, name).map_err(|ApiError(problem)| problem)?;
            parameters(&uri).map(|query| view::ViewQuery::Service(service, query))
        }
        ["clusters"] => parameters(&uri).map(view::ViewQuery::Clusters),
        ["clusters", name] => {
            let name = name.parse().map_err(|error| not_found(error).0)?;
            parameters(&uri).map(|query| view::ViewQuery::Cluster(name, query))
        }
        ["topology"] => parameters(&uri).map(view::ViewQuery::Topology),
        ["changes"] => parameters(&uri).map(view::ViewQuery::Changes),
        _ => return Err(unknown()),
    };
    query.map_err(|problem| problem.with_subject(text))
}

fn parameters<T: DeserializeOwned>(uri: &Uri) -> Result<T, Problem> {
    match Query::<T>::try_from_uri(uri) {
        Ok(Query(query)) => Ok(query),
        Err(rejection) => Err(Problem::new(Code::BadQuery, rejection.body_text())),
    }
}

fn service_name(namespace: &str, name: &str) -> Result<ServiceName, ApiError> {
    format!("{namespace}/{name}").parse().map_err(not_found)
}

fn not_found(error: rialto_types::id::Error) -> ApiError {
    ApiError(Problem::new(Code::NotFound, error.to_string()))
}

#[cfg(test)]
mod tests;
