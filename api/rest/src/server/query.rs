//! Query parameters; unknown ones are refused.

use axum::extract::{FromRequestParts, Query};
use axum::http::Uri;
use axum::http::request::Parts;
use rialto_types::api::access_review::HistoryFilter;
use rialto_types::error::{Code, Problem};
use rialto_types::id::{Namespace, ResourceName, Revision, Timestamp};
use rialto_types::object::Kind;
use rialto_types::rbac::UserInfo;
use rialto_types::resource::statement::{Handover, STATED_KINDS};
use rialto_types::view::changes::ActorFilter;
use schemars::JsonSchema;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::response::{ApiError, ApiResult, Principal};
use crate::limits;

/// The user and options of a write.
#[derive(Debug, Clone, Default)]
pub struct WriteContext {
    pub user: UserInfo,
    /// The reason that the caller gave.
    pub reason: Option<String>,
    /// Whether to report the result without storing it.
    pub dry_run: bool,
}

/// Which page of a list to return.
#[derive(Debug, Clone)]
pub struct PageRequest {
    pub limit: usize,
    /// The token from the previous page.
    pub continue_token: Option<String>,
    /// List the objects as they were at this revision.
    pub at: Option<Revision>,
}

/// A query extractor that rejects invalid and unknown parameters with a problem.
pub(super) struct StrictQuery<T>(pub(super) T);

impl<T: DeserializeOwned, S: Sync> FromRequestParts<S> for StrictQuery<T> {
    type Rejection = ApiError;
    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, ApiError> {
        Ok(Self(parse(&parts.uri)?))
    }
}

pub(super) fn parse<T: DeserializeOwned>(uri: &Uri) -> ApiResult<T> {
    match Query::<T>::try_from_uri(uri) {
        Ok(Query(query)) => Ok(query),
        Err(rejection) => Err(Problem::new(Code::BadQuery, rejection.body_text())),
    }
}

/// Parameters of a list or watch.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(super) struct ListQuery {
    /// Items of one page, 1 to 500; 100 by default.
    #[schemars(range(min = 1, max = limits::REST_PAGE_MAX))]
    pub(super) limit: Option<usize>,
    /// The `continue` token of the previous page.
    #[serde(rename = "continue")]
    pub(super) continue_token: Option<String>,
    /// Only this namespace.
    pub(super) namespace: Option<Namespace>,
    /// `true` turns the list into a stream of server-sent events.
    pub(super) watch: bool,
    /// With `watch`: only what changed after this revision (also by `Last-Event-ID`).
    pub(super) since: Option<Revision>,
    /// The objects as they were at this revision, without their status. Not with `watch`.
    pub(super) at: Option<Revision>,
}

/// Parameters of a read of one object.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(super) struct GetQuery {
    /// The object as it was at this revision, without its status.
    pub(super) at: Option<Revision>,
}

impl ListQuery {
    pub(super) fn page(&self) -> Result<PageRequest, ApiError> {
        let limit = self.limit.unwrap_or(limits::REST_PAGE_DEFAULT);
        if !(1..=limits::REST_PAGE_MAX).contains(&limit) {
            let problem = Problem::new(Code::BadQuery, format!("`limit` is {limit}"))
                .with_field("limit")
                .with_expected(format!("1 to {}", limits::REST_PAGE_MAX));
            return Err(ApiError(problem));
        }
        // As in Kubernetes, an empty token asks for the first page.
        Ok(PageRequest {
            limit,
            continue_token: self.continue_token.clone().filter(|it| !it.is_empty()),
            at: self.at,
        })
    }
}

/// Parameters of every write.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(super) struct WriteQuery {
    /// `server`: return the result without storing it.
    pub(super) dry_run: Option<DryRun>,
    /// The reason for the change, recorded in the history.
    pub(super) reason: Option<String>,
}

#[derive(Debug, Clone, Copy, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum DryRun {
    Server,
}

impl<S: Sync> FromRequestParts<S> for WriteContext {
    type Rejection = ApiError;
    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, ApiError> {
        let Principal { user, .. } = Principal::from_request_parts(parts, state).await?;
        let WriteQuery { dry_run, reason } = parse(&parts.uri)?;
        Ok(Self { user, reason, dry_run: dry_run.is_some() })
    }
}

/// Parameters of a write of one object.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(super) struct ObjectWriteQuery {
    /// `server`: return the result without storing it.
    pub(super) dry_run: Option<DryRun>,
    /// The reason for the change, recorded in the history.
    pub(super) reason: Option<String>,
    /// `take-over` with PUT: replace an object that clusters state. `release` with DELETE: put the
    /// version that clusters state in force.
    pub(super) handover: Option<Handover>,
}

/// The user and options of a write of one object.
pub(super) struct ObjectWrite {
    pub(super) context: WriteContext,
    handover: Option<Handover>,
}

impl ObjectWrite {
    /// Whether the request asks for `possible`, the only handover that its method has.
    pub(super) fn asks_for(&self, possible: Handover, kind: Kind) -> ApiResult<bool> {
        let Some(handover) = self.handover else { return Ok(false) };
        let problem = if !STATED_KINDS.contains(&kind) {
            Problem::new(Code::BadQuery, format!("clusters cannot state {}", kind.plural()))
                .with_hint("only routes, policies and names can be taken over or released")
        } else if handover != possible {
            Problem::new(Code::BadQuery, "`handover` does not match the method")
                .with_expected(possible.as_str())
                .with_found(handover.as_str())
        } else {
            return Ok(true);
        };
        Err(problem.with_field("handover"))
    }
}

impl<S: Sync> FromRequestParts<S> for ObjectWrite {
    type Rejection = ApiError;
    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, ApiError> {
        let Principal { user, .. } = Principal::from_request_parts(parts, state).await?;
        let ObjectWriteQuery { dry_run, reason, handover } = parse(&parts.uri)?;
        Ok(Self { context: WriteContext { user, reason, dry_run: dry_run.is_some() }, handover })
    }
}

/// Parameters of the history.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(super) struct HistoryQuery {
    /// Newest revisions to show; by default 50, and all in CSV.
    #[schemars(range(max = usize::MAX))]
    pub(super) limit: Option<usize>,
    /// Only changes of this kind. Those of a Service are those of its exports, routes and policies.
    pub(super) kind: Option<Kind>,
    /// Only changes of objects in this namespace.
    pub(super) namespace: Option<Namespace>,
    /// Only changes of objects with this name.
    pub(super) name: Option<ResourceName>,
    /// Only entries of this actor, such as `user:NAME` or `token:NAME`.
    pub(super) actor: Option<String>,
    /// `people` leaves out automatic changes, sign-ins and backups.
    pub(super) by: Option<ActorFilter>,
    /// Words that must all occur in the actor, summary, reason, refusal, revision or objects.
    pub(super) search: Option<String>,
    /// Only entries at or after this time (RFC 3339).
    pub(super) since: Option<Timestamp>,
    /// Only entries before this time (RFC 3339).
    pub(super) until: Option<Timestamp>,
}

impl HistoryQuery {
    pub(super) fn into_filter(self) -> HistoryFilter {
        let Self { limit: _, kind, namespace, name, actor, by, search, since, until } = self;
        HistoryFilter { kind, namespace, name, actor, by, search, since, until }
    }
}

/// Parameters of convergence.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(super) struct ConvergenceQuery {
    /// The current revision by default.
    pub(super) revision: Option<Revision>,
}

/// No parameters.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct NoQuery {}
