//! Declares every route once, with its handler and its OpenAPI description.

use std::sync::{Arc, LazyLock};

use axum::Router;
use axum::routing::{MethodRouter, delete, get, post, put};
use rialto_types::api::{
    Convergence, DocumentList, DrainResult, ExplainRequest, Explanation, FederationStatus, History,
    MemberRemoved, RevertResult, ShiftRequest, ShiftResult, TokenReplaced, TokenReplacement,
    WriteResponse,
};
use rialto_types::backup::Backup;
use rialto_types::check::CheckReport;
use rialto_types::cluster::{JoinTokenIssued, JoinTokenRequest};
use rialto_types::fault::{FaultRequest, FaultsChanged};
use rialto_types::object::Kind;
use rialto_types::rollout::{RolloutRequest, Rollouts};
use rialto_types::rotation::{RotationRequest, RotationStatus, SealKeyReplaced};
use rialto_types::session::{BrowserSession, SignIn, SignInCode};
use rialto_types::traffic::{self, TrafficHistory, TrafficSummary};
use rialto_types::upgrade::Upgrade;
use rialto_types::view::changes::{self, ChangesView};
use rialto_types::view::clusters::{self, ClusterPage, Clusters};
use rialto_types::view::overview::{self, Overview};
use rialto_types::view::service::{self, ServicePage};
use rialto_types::view::services::{self, ServicesView};
use rialto_types::view::topology::{self, Topology};
use serde_json::Value;

use super::live::LiveQuery;
use super::objects::handlers;
use super::query::{ConvergenceQuery, HistoryQuery, ListQuery, NoQuery, WriteQuery};
use super::{ControlPlane, actions, faults, live, members, rollouts, session, trust, views, watch};
use crate::openapi::{ApiOperation, BodySchema, Method, OpenApiBuilder};

/// Routes under `/api/v1`, with their description.
pub(super) struct ApiRoutes<C> {
    /// Routes that require authentication.
    protected: Router<Arc<C>>,
    /// Routes that do not.
    public: Router<Arc<C>>,
    document: OpenApiBuilder,
}

impl<C: ControlPlane> ApiRoutes<C> {
    fn add(mut self, description: ApiOperation, handler: MethodRouter<Arc<C>>) -> Self {
        self.protected = self.protected.route(&description.path, handler);
        self.document.add(description);
        self
    }

    /// Describes another method of a handler that is already added.
    fn describe(mut self, description: ApiOperation) -> Self {
        self.document.add(description);
        self
    }

    fn add_public(mut self, description: ApiOperation, handler: MethodRouter<Arc<C>>) -> Self {
        self.public = self.public.route(&description.path, handler);
        self.document.add(description.public());
        self
    }

    pub(super) fn into_routers(self) -> Routers<C> {
        Routers { protected: self.protected, public: self.public }
    }
}

/// The routes without their description.
pub(super) struct Routers<C> {
    pub(super) protected: Router<Arc<C>>,
    pub(super) public: Router<Arc<C>>,
}

/// The OpenAPI 3.1 document.
pub fn openapi() -> Value {
    static DOCUMENT: LazyLock<Value> =
        LazyLock::new(|| routes::<NoControlPlane>().document.into_value());
    DOCUMENT.clone()
}

pub(super) fn routes<C: ControlPlane>() -> ApiRoutes<C> {
    let protected = Router::new();
    let public = Router::new();
    let mut routes = ApiRoutes { protected, public, document: OpenApiBuilder::new() };
    for kind in Kind::ALL {
        routes = kind_routes(routes, kind);
    }
    let routes = member_routes(fault_routes(rollout_routes(action_routes(routes))));
    view_routes(session_routes(operation_routes(routes)))
}

fn operation_routes<C: ControlPlane>(routes: ApiRoutes<C>) -> ApiRoutes<C> {
    let describe = |method, path: &str, id: &str, summary: &str| {
        ApiOperation::new(method, path, id.into(), summary.into())
    };
    routes
        .add(
            describe(Method::Get, "/api/v1/check", "check", "Lists problems and their fixes.")
                .query::<NoQuery>()
                .response::<CheckReport>(200),
            get(actions::check::<C>),
        )
        .add(
            describe(
                Method::Post,
                "/api/v1/rotations",
                "rotateCa",
                "Advances a CA rotation by one step.",
            )
            .query::<WriteQuery>()
            .body(BodySchema::of::<RotationRequest>())
            .response::<RotationStatus>(200),
            post(trust::rotate::<C>),
        )
        .add(
            describe(
                Method::Post,
                "/api/v1/sealing-key",
                "replaceSealingKey",
                "Seals the keys of all CAs with a new key; sessions of the web UI end.",
            )
            .query::<WriteQuery>()
            .response::<SealKeyReplaced>(200),
            post(trust::replace_seal_key::<C>),
        )
}

fn kind_routes<C: ControlPlane>(mut routes: ApiRoutes<C>, kind: Kind) -> ApiRoutes<C> {
    let object = routes.document.object_schema(kind);
    let plural = kind.plural();
    let all = format!("/api/v1/{plural}");
    let (collection, one) = if kind.is_namespaced() {
        let collection = format!("/api/v1/namespaces/{{namespace}}/{plural}");
        (collection.clone(), format!("{collection}/{{name}}"))
    } else {
        (all.clone(), format!("{all}/{{name}}"))
    };
    let list = |path: &str, id: String| {
        ApiOperation::new(Method::Get, path, id, format!("Lists or watches {plural}."))
            .query::<ListQuery>()
            .response::<DocumentList>(200)
            .or_events(watch::EVENTS)
    };
    routes = routes.add(list(&all, format!("list{kind}")), handlers::list_all(kind));
    if kind.is_namespaced() {
        let id = format!("listNamespaced{kind}");
        routes = routes.add(list(&collection, id), handlers::list_in(kind));
    }
    let what = format!("Gets a {kind}, unless `If-None-Match` names its ETag.");
    let read = ApiOperation::new(Method::Get, &one, format!("get{kind}"), what)
        .query::<NoQuery>()
        .schema_response(200, object.clone())
        .empty_response(304);
    routes = routes.add(read, handlers::get_one(kind));
    if kind.is_writable() {
        let what =
            format!("Creates or replaces a {kind}; supports `If-Match` and `If-None-Match: *`.");
        let put = ApiOperation::new(Method::Put, &one, format!("put{kind}"), what)
            .query::<WriteQuery>()
            .body(BodySchema::Schema(object))
            .response::<WriteResponse>(200)
            .response::<WriteResponse>(201);
        let what = format!("Deletes a {kind}; supports `If-Match`.");
        let delete = ApiOperation::new(Method::Delete, &one, format!("delete{kind}"), what)
            .query::<WriteQuery>()
            .response::<WriteResponse>(200);
        routes = routes.add(put, handlers::put_one(kind)).add(delete, handlers::delete_one(kind));
    }
    routes
}

fn action_routes<C: ControlPlane>(routes: ApiRoutes<C>) -> ApiRoutes<C> {
    let post_to = |path: &str, id: &str, summary: &str| {
        ApiOperation::new(Method::Post, path, id.into(), summary.into()).query::<WriteQuery>()
    };
    let get_from = |path: &str, id: &str, summary: &str| {
        ApiOperation::new(Method::Get, path, id.into(), summary.into())
    };
    routes
        .add(
            post_to("/api/v1/jointokens", "createJoinToken", "Issues a one-use join token.")
                .body(BodySchema::of::<JoinTokenRequest>())
                .response::<JoinTokenIssued>(201),
            post(actions::create_token::<C>),
        )
        .add(
            post_to(
                "/api/v1/clusters/{name}",
                "drainCluster",
                "`NAME:drain` moves a cluster's traffic elsewhere, `NAME:undrain` brings it back.",
            )
            .response::<DrainResult>(200),
            post(actions::cluster_action::<C>),
        )
        .add(
            post_to(
                "/api/v1/namespaces/{namespace}/services/{name}",
                "shiftService",
                "`NAME:shift` divides a service's traffic between backends by weight.",
            )
            .body(BodySchema::of::<ShiftRequest>())
            .response::<ShiftResult>(200)
            .response::<ShiftResult>(201),
            post(actions::service_action::<C>),
        )
        .add(
            post_to(
                "/api/v1/revisions/{name}",
                "revertRevision",
                "`REVISION:revert` creates a revision with every object as it was then; \
                 `REVISION:undo` reverts only the changes of that revision.",
            )
            .response::<RevertResult>(200),
            post(actions::revision_action::<C>),
        )
        .add(
            get_from("/api/v1/history", "getHistory", "Lists changes, newest first.")
                .query::<HistoryQuery>()
                .response::<History>(200),
            get(actions::history::<C>),
        )
        .add(
            get_from("/api/v1/status", "getStatus", "The state of the whole federation.")
                .query::<NoQuery>()
                .response::<FederationStatus>(200),
            get(actions::status::<C>),
        )
        .add(
            get_from(
                "/api/v1/convergence",
                "getConvergence",
                "Shows which components serve a revision.",
            )
            .query::<ConvergenceQuery>()
            .response::<Convergence>(200),
            get(actions::convergence::<C>),
        )
        .add(
            ApiOperation::new(
                Method::Post,
                "/api/v1/explain",
                "explainRequest".into(),
                "Explains how a hypothetical request would be routed.".into(),
            )
            .query::<NoQuery>()
            .body(BodySchema::of::<ExplainRequest>())
            .response::<Explanation>(200),
            post(actions::explain::<C>),
        )
        .add(
            get_from(
                "/api/v1/traffic",
                "getTraffic",
                "Current traffic: rates, errors, latencies, and the gateways that did not report.",
            )
            .query::<traffic::TrafficQuery>()
            .response::<TrafficSummary>(200),
            get(actions::traffic::<C>),
        )
        .add(
            get_from(
                "/api/v1/traffic/past",
                "getPastTraffic",
                "Traffic of the last hours or weeks, from Prometheus.",
            )
            .query::<traffic::TrafficHistoryQuery>()
            .response::<TrafficHistory>(200),
            get(actions::past::<C>),
        )
}

fn rollout_routes<C: ControlPlane>(routes: ApiRoutes<C>) -> ApiRoutes<C> {
    let describe = |method, path: &str, id: &str, summary: &str| {
        ApiOperation::new(method, path, id.into(), summary.into())
    };
    let one = "/api/v1/namespaces/{namespace}/rollouts/{name}";
    routes
        .add(
            describe(
                Method::Get,
                "/api/v1/rollouts",
                "listRollouts",
                "Lists rollouts with their progress, and why each is waiting or has ended.",
            )
            .query::<NoQuery>()
            .response::<Rollouts>(200),
            get(rollouts::list::<C>),
        )
        .add(
            describe(
                Method::Put,
                one,
                "beginRollout",
                "Starts moving a service's traffic to a backend, step by step.",
            )
            .query::<WriteQuery>()
            .body(BodySchema::of::<RolloutRequest>())
            .response::<WriteResponse>(200)
            .response::<WriteResponse>(201),
            put(rollouts::begin::<C>).post(rollouts::steer::<C>),
        )
        .describe(
            describe(
                Method::Post,
                one,
                "steerRollout",
                "`NAME:pause` and `NAME:resume` control a rollout; `NAME:stop` ends it with the \
                 original weights, and `NAME:keep` with the current ones.",
            )
            .query::<WriteQuery>()
            .response::<WriteResponse>(200),
        )
}

fn fault_routes<C: ControlPlane>(routes: ApiRoutes<C>) -> ApiRoutes<C> {
    let describe = |method, id: &str, summary: &str| {
        let path = "/api/v1/namespaces/{namespace}/faults/{name}";
        let description = ApiOperation::new(method, path, id.into(), summary.into());
        description.query::<WriteQuery>().response::<FaultsChanged>(200)
    };
    routes
        .add(
            describe(
                Method::Put,
                "startFault",
                "Injects errors or delays into a share of a service's calls.",
            )
            .body(BodySchema::of::<FaultRequest>()),
            put(faults::start::<C>).delete(faults::stop::<C>),
        )
        .describe(describe(Method::Delete, "stopFaults", "Stops fault injection for a service."))
}

fn member_routes<C: ControlPlane>(routes: ApiRoutes<C>) -> ApiRoutes<C> {
    let describe = |method, path: &str, id: &str, summary: &str| {
        ApiOperation::new(method, path, id.into(), summary.into())
    };
    routes
        .add(
            describe(
                Method::Delete,
                "/api/v1/members/{name}",
                "removeMember",
                "Permanently removes a control plane node and frees its name.",
            )
            .query::<WriteQuery>()
            .response::<MemberRemoved>(200),
            delete(members::remove::<C>),
        )
        .add(
            describe(
                Method::Get,
                "/api/v1/upgrade",
                "getUpgrade",
                "Shows whether a downgrade is still possible, and the format that each node reads.",
            )
            .query::<NoQuery>()
            .response::<Upgrade>(200),
            get(members::upgrade::<C>),
        )
        .add(
            describe(
                Method::Post,
                "/api/v1/upgrade/finish",
                "finishUpgrade",
                "Lets the nodes store this release's format, which makes a downgrade impossible.",
            )
            .query::<WriteQuery>()
            .response::<Upgrade>(200),
            post(members::finish_upgrade::<C>),
        )
        .add(
            describe(
                Method::Post,
                "/api/v1/administrator/token",
                "replaceToken",
                "Replaces the administrator's token, which ends the old one and all sessions.",
            )
            .query::<WriteQuery>()
            .body(BodySchema::of::<TokenReplacement>())
            .response::<TokenReplaced>(200),
            post(members::replace_token::<C>),
        )
        .add(
            describe(
                Method::Post,
                "/api/v1/backup",
                "takeBackup",
                "Returns the control plane's full state, including keys. Requires a token.",
            )
            .query::<NoQuery>()
            .response::<Backup>(200),
            post(members::backup::<C>),
        )
}

fn session_routes<C: ControlPlane>(routes: ApiRoutes<C>) -> ApiRoutes<C> {
    let describe = |method, path: &str, id: &str, summary: &str| {
        ApiOperation::new(method, path, id.into(), summary.into()).query::<NoQuery>()
    };
    let path = "/api/v1/session";
    routes
        .add_public(
            describe(Method::Post, path, "signIn", "Signs a browser in; the session is a cookie.")
                .body(BodySchema::of::<SignIn>())
                .response::<BrowserSession>(200),
            post(session::sign_in::<C>),
        )
        .add(
            describe(Method::Get, path, "getSession", "Returns the cookie's session.")
                .response::<BrowserSession>(200),
            get(session::get).delete(session::sign_out::<C>),
        )
        .describe(
            describe(Method::Delete, path, "signOut", "Ends the session on every node.")
                .empty_response(204),
        )
        .add(
            describe(
                Method::Post,
                "/api/v1/session/codes",
                "createSignInCode",
                "Creates a one-use code to sign a browser in. Requires a token.",
            )
            .response::<SignInCode>(201),
            post(session::create_code::<C>),
        )
}

fn view_routes<C: ControlPlane>(routes: ApiRoutes<C>) -> ApiRoutes<C> {
    let view = |path: &str, id: &str, summary: &str| {
        let path = format!("/api/v1/views/{path}");
        ApiOperation::new(Method::Get, &path, id.into(), summary.into())
    };
    routes
        .add(
            view(
                "overview",
                "viewOverview",
                "Overall health, and current problems with their age.",
            )
            .query::<overview::OverviewQuery>()
            .response::<Overview>(200),
            get(views::overview::<C>),
        )
        .add(
            view("services", "viewServices", "Services with their health, searched and sorted.")
                .query::<services::ServicesQuery>()
                .response::<ServicesView>(200),
            get(views::services::<C>),
        )
        .add(
            view(
                "namespaces/{namespace}/services/{name}",
                "viewService",
                "One service: its clusters, its traffic and its allowed callers.",
            )
            .query::<service::ServicePageQuery>()
            .response::<ServicePage>(200),
            get(views::service::<C>),
        )
        .add(
            view("clusters", "viewClusters", "Clusters with their agents and gateways.")
                .query::<clusters::ClustersQuery>()
                .response::<Clusters>(200),
            get(views::clusters::<C>),
        )
        .add(
            view("clusters/{name}", "viewCluster", "One cluster in detail.")
                .query::<clusters::ClustersQuery>()
                .response::<ClusterPage>(200),
            get(views::cluster::<C>),
        )
        .add(
            view(
                "topology",
                "viewTopology",
                "Clusters, their contents, and the calls between them.",
            )
            .query::<topology::TopologyQuery>()
            .response::<Topology>(200),
            get(views::topology::<C>),
        )
        .add(
            view("changes", "viewChanges", "The history with diffs, newest first.")
                .query::<changes::ChangesQuery>()
                .response::<ChangesView>(200),
            get(views::changes::<C>),
        )
        .add(
            ApiOperation::new(
                Method::Get,
                "/api/v1/live",
                "followViews".into(),
                "Several views as server-sent events: `view` with `{view, data}` at once and at \
                 every change, `problem` with `{view, problem}`."
                    .into(),
            )
            .query::<LiveQuery>()
            .text_response(200, "text/event-stream"),
            get(live::subscribe::<C>),
        )
}

/// The type parameter to use when only the description is needed.
enum NoControlPlane {}

mod stub;
