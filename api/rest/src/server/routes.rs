//! Declares every route once, with its handler, the permission that it needs, and its OpenAPI
//! description.

mod oidc;
mod review;
mod suggest;
mod tap;

use axum::Extension;
use axum::handler::Handler;
use axum::routing::{MethodFilter, MethodRouter, on};
use http::Method;
use rialto_types::api::backup::Backup;
use rialto_types::api::check::CheckReport;
use rialto_types::api::fault::{FaultRequest, FaultsChanged};
use rialto_types::api::rotation::{RotationRequest, RotationStatus, SealKeyReplaced};
use rialto_types::api::session::{BrowserSession, SignIn, SignInCode};
use rialto_types::api::upgrade::Upgrade;
use rialto_types::api::{
    Convergence, DocumentList, DrainResult, ExplainRequest, Explanation, FederationStatus, History,
    MemberRemoved, RevertResult, ShiftRequest, ShiftResult, TokenReplaced, TokenReplacement,
    UnshiftRequest, UnshiftResult, WriteResponse,
};
use rialto_types::edge::EdgeExplainRequest;
use rialto_types::inventory::{CertificateList, EndpointList, EndpointsQuery, GatewayList};
use rialto_types::object::{Kind, RoleKind};
use rialto_types::rbac::Verb::{Delete, Operate, Read, Write};
use rialto_types::resource::cluster::{JoinTokenIssued, JoinTokenRequest};
use rialto_types::resource::rollout::RolloutRequest;
use rialto_types::resource::staged::{Rollouts, StagedRequest, StagedWrites};
use rialto_types::resource::statement::{Handover, STATED_KINDS};
use rialto_types::resource::tenancy::{ApiTokenIssued, ApiTokenRequest};
use rialto_types::traffic::{TrafficHistory, TrafficHistoryQuery, TrafficQuery, TrafficSummary};
use rialto_types::view::changes::{self, ChangesView};
use rialto_types::view::clusters::{self, ClusterPage, Clusters};
use rialto_types::view::map::{self, MapView};
use rialto_types::view::overview::{self, Overview};
use rialto_types::view::service::{self, ServicePage};
use rialto_types::view::services::{self, ServicesView};
use rialto_types::view::topology::{self, Topology};

use super::live::LiveQuery;
use super::query::{
    ConvergenceQuery, GetQuery, HistoryQuery, ListQuery, ObjectWriteQuery, WriteQuery,
};
use super::{
    SharedBackends, admin, live, objects, rollouts, rotation, session, status, tokens, traffic,
    views, watch,
};
use crate::openapi::{ApiOperation, BodySchema};
use crate::requirement::Extent::{Anywhere, Cluster, Federation, Namespace};
use crate::requirement::Requirement;

mod plan;

pub(super) struct Route {
    pub(super) path: String,
    pub(super) requirement: Requirement,
    pub(super) handler: MethodRouter<SharedBackends>,
}

/// Routes under `/api/v1`, with their description.
pub(super) struct ApiRoutes {
    pub(super) routes: Vec<Route>,
    operations: Vec<(ApiOperation, Requirement)>,
}

impl ApiRoutes {
    fn add<T: 'static>(
        &mut self,
        handler: impl Handler<T, SharedBackends>,
        requirement: Requirement,
        operation: ApiOperation,
    ) {
        let method = MethodFilter::try_from(operation.method.clone()).expect("a standard method");
        let path = operation.path.clone();
        self.routes.push(Route { path, requirement, handler: on(method, handler) });
        self.operations.push((operation, requirement));
    }
}

pub(super) fn routes() -> ApiRoutes {
    let mut routes = ApiRoutes { routes: Vec::new(), operations: Vec::new() };
    for kind in Kind::ALL {
        kind_routes(&mut routes, kind);
    }
    action_routes(&mut routes);
    review::add(&mut routes);
    status_routes(&mut routes);
    plan::add_routes(&mut routes);
    rollout_routes(&mut routes);
    fault_routes(&mut routes);
    suggest::add(&mut routes);
    tap::add(&mut routes);
    admin_routes(&mut routes);
    operation_routes(&mut routes);
    session_routes(&mut routes);
    oidc::add(&mut routes);
    view_routes(&mut routes);
    routes
}

fn read_op(path: &str, id: &str) -> ApiOperation {
    ApiOperation::new(Method::GET, path, id)
}

/// An operation that takes `dryRun` and `reason`.
fn write_op(method: Method, path: &str, id: &str) -> ApiOperation {
    ApiOperation::new(method, path, id).query::<WriteQuery>()
}

/// A write of one object, which also takes `handover` if clusters can state its kind.
fn object_write_op(kind: Kind, method: Method, path: &str, id: &str) -> ApiOperation {
    let handover = if method == Method::DELETE { Handover::Release } else { Handover::TakeOver };
    let operation = write_op(method, path, id).only("handover", handover.as_str());
    if STATED_KINDS.contains(&kind) { operation.query::<ObjectWriteQuery>() } else { operation }
}

fn kind_routes(routes: &mut ApiRoutes, kind: Kind) {
    let plural = kind.plural();
    let all = format!("/api/v1/{plural}");
    let (collection, one) = if kind.is_namespaced() {
        let collection = format!("/api/v1/namespaces/{{namespace}}/{plural}");
        (collection.clone(), format!("{collection}/{{name}}"))
    } else {
        (all.clone(), format!("{all}/{{name}}"))
    };
    // Their earlier revisions are not kept.
    let refused: &[&str] = if matches!(kind, Kind::Service | Kind::Host) { &["at"] } else { &[] };
    let list = |path: &str, id: String| {
        read_op(path, &id)
            .summary(format!("Lists or watches {plural}."))
            .query::<ListQuery>()
            .without(refused)
            .response::<DocumentList>(200)
            .or_events(watch::EVENTS_DOC)
    };
    let extent = if kind.is_namespaced() { Namespace } else { Anywhere };
    let operation = list(&all, format!("list{kind}"));
    routes.add(objects::list.layer(Extension(kind)), Anywhere.needs(Read, kind), operation);
    if kind.is_namespaced() {
        let operation = list(&collection, format!("listNamespaced{kind}"));
        routes.add(objects::list.layer(Extension(kind)), Namespace.needs(Read, kind), operation);
    }
    let get = read_op(&one, &format!("get{kind}"))
        .summary(format!("Gets a {kind}, unless `If-None-Match` names its ETag."))
        .query::<GetQuery>()
        .without(refused)
        .object_response(200, kind)
        .empty_response(304);
    routes.add(objects::get.layer(Extension(kind)), extent.needs(Read, kind), get);
    if kind.is_writable() {
        let what =
            format!("Creates or replaces a {kind}; supports `If-Match` and `If-None-Match: *`.");
        let put = object_write_op(kind, Method::PUT, &one, &format!("put{kind}"))
            .summary(what)
            .body(BodySchema::Object(kind))
            .response::<WriteResponse>(200)
            .response::<WriteResponse>(201);
        routes.add(objects::put.layer(Extension(kind)), extent.needs(Write, kind), put);
    }
    if kind.is_writable() || matches!(kind, Kind::ApiToken | Kind::JoinToken | Kind::Host) {
        let delete = object_write_op(kind, Method::DELETE, &one, &format!("delete{kind}"))
            .summary(format!("Deletes a {kind}; supports `If-Match`."))
            .response::<WriteResponse>(200);
        routes.add(objects::delete.layer(Extension(kind)), extent.needs(Delete, kind), delete);
    }
}

fn action_routes(routes: &mut ApiRoutes) {
    let operation = write_op(Method::POST, "/api/v1/apitokens", "createApiToken")
        .summary("Issues an API token with one role in one scope. Only this response shows it.")
        .body(BodySchema::of::<ApiTokenRequest>())
        .response::<ApiTokenIssued>(201);
    routes.add(tokens::create, Anywhere.needs(Write, Kind::ApiToken), operation);
    let operation = write_op(Method::POST, "/api/v1/jointokens", "createJoinToken")
        .summary("Issues a one-use join token.")
        .body(BodySchema::of::<JoinTokenRequest>())
        .response::<JoinTokenIssued>(201);
    routes.add(admin::create_token, Anywhere.needs(Write, Kind::JoinToken), operation);
    let operation = write_op(Method::POST, "/api/v1/clusters/{name}", "drainCluster")
        .summary("`NAME:drain` moves a cluster's traffic elsewhere, `NAME:undrain` brings it back.")
        .response::<DrainResult>(200);
    routes.add(traffic::cluster_action, Cluster.needs(Operate, Kind::Cluster), operation);
    let service = "/api/v1/namespaces/{namespace}/services/{name}";
    let operation = write_op(Method::POST, service, "shiftService")
        .summary("`NAME:shift` divides a service's traffic between backends by weight.")
        .body(BodySchema::of::<ShiftRequest>())
        .response::<ShiftResult>(200)
        .response::<ShiftResult>(201);
    routes.add(traffic::service_action, Namespace.needs(Operate, Kind::Service), operation);
    // The same handler serves this action, which has another request and response.
    let operation = write_op(Method::POST, &format!("{service}:unshift"), "unshiftService")
        .summary("Ends a shift, so that the service itself serves its calls again.")
        .body(BodySchema::of::<UnshiftRequest>())
        .response::<UnshiftResult>(200);
    routes.operations.push((operation, Namespace.needs(Operate, Kind::Service)));
    let operation = write_op(Method::POST, "/api/v1/revisions/{name}", "revertRevision")
        .summary(
            "`REVISION:revert` creates a revision with every object as it was then; \
             `REVISION:undo` reverts only the changes of that revision. Both cover only the \
             objects that the user may read.",
        )
        .response::<RevertResult>(200);
    routes.add(objects::revision_action, Requirement::EachChange, operation);
    let operation = read_op("/api/v1/history", "getHistory")
        .summary("Lists changes, newest first.")
        .query::<HistoryQuery>()
        .response::<History>(200);
    routes.add(objects::history, Requirement::SignIn, operation);
    let operation = read_op("/api/v1/history.csv", "exportHistory")
        .summary("Lists changes as CSV, newest first.")
        .query::<HistoryQuery>()
        .text_response(200, "text/csv");
    routes.add(objects::history_csv, Requirement::SignIn, operation);
}

fn status_routes(routes: &mut ApiRoutes) {
    let operation = read_op("/api/v1/status", "getStatus")
        .summary("The state of the whole federation.")
        .response::<FederationStatus>(200);
    routes.add(status::status, Anywhere.needs(Read, RoleKind::Federation), operation);
    let operation = read_op("/api/v1/gateways", "listGateways")
        .summary("Lists the Gateways of all clusters, with the statuses of their routes.")
        .response::<GatewayList>(200);
    routes.add(status::gateways, Anywhere.needs(Read, Kind::Service), operation);
    let operation = read_op("/api/v1/endpoints", "listEndpoints")
        .summary("Lists the endpoints of services, as a gateway of each cluster sees them now.")
        .query::<EndpointsQuery>()
        .response::<EndpointList>(200);
    routes.add(status::endpoints, Anywhere.needs(Read, Kind::Service), operation);
    let operation = read_op("/api/v1/certificates", "listCertificates")
        .summary("Lists the certificates of CAs, listeners and components, with their expiry.")
        .response::<CertificateList>(200);
    routes.add(status::certificates, Anywhere.needs(Read, RoleKind::Federation), operation);
    let operation = read_op("/api/v1/convergence", "getConvergence")
        .summary("Shows which components serve a revision.")
        .query::<ConvergenceQuery>()
        .response::<Convergence>(200);
    routes.add(status::convergence, Requirement::SignIn, operation);
    let operation = ApiOperation::new(Method::POST, "/api/v1/explain", "explainRequest")
        .summary("Explains how a hypothetical request would be routed.")
        .body(BodySchema::of::<ExplainRequest>())
        .response::<Explanation>(200);
    routes.add(status::explain, Anywhere.needs(Read, Kind::Service), operation);
    let operation = ApiOperation::new(Method::POST, "/api/v1/explain/edge", "explainEdgeRequest")
        .summary("Explains how an edge gateway would route a hypothetical request from outside.")
        .body(BodySchema::of::<EdgeExplainRequest>())
        .response::<Explanation>(200);
    routes.add(status::explain_edge, Anywhere.needs(Read, Kind::Service), operation);
    let operation = read_op("/api/v1/traffic", "getTraffic")
        .summary("Current traffic: rates, errors, latencies, and the gateways that did not report.")
        .query::<TrafficQuery>()
        .response::<TrafficSummary>(200);
    routes.add(status::traffic, Anywhere.needs(Read, Kind::Service), operation);
    let operation = read_op("/api/v1/traffic/past", "getPastTraffic")
        .summary("Traffic of the last hours or weeks, from Prometheus.")
        .query::<TrafficHistoryQuery>()
        .response::<TrafficHistory>(200);
    routes.add(status::traffic_history, Anywhere.needs(Read, Kind::Service), operation);
}

fn rollout_routes(routes: &mut ApiRoutes) {
    let operation = read_op("/api/v1/rollouts", "listRollouts")
        .summary("Lists rollouts with their progress, and why each is waiting or has ended.")
        .response::<Rollouts>(200);
    routes.add(rollouts::list, Anywhere.needs(Read, Kind::Service), operation);
    let one = "/api/v1/namespaces/{namespace}/rollouts/{name}";
    let operation = write_op(Method::PUT, one, "beginRollout")
        .summary("Starts moving a service's traffic to a backend, step by step.")
        .body(BodySchema::of::<RolloutRequest>())
        .response::<WriteResponse>(200)
        .response::<WriteResponse>(201);
    routes.add(rollouts::begin, Namespace.needs(Operate, Kind::Service), operation);
    let operation = write_op(Method::POST, one, "steerRollout")
        .summary(
            "`NAME:pause` and `NAME:resume` control a rollout; `NAME:stop` ends it with the \
             original weights, and `NAME:keep` with the current ones. They also act on the \
             service's staged changes.",
        )
        .response::<WriteResponse>(200);
    routes.add(rollouts::control, Namespace.needs(Operate, Kind::Service), operation);
    let staged = "/api/v1/namespaces/{namespace}/staged-changes";
    let operation = write_op(Method::POST, staged, "beginStagedChange")
        .summary(
            "Writes routes and policies, and puts them in force cluster by cluster under guards. \
             Each object needs the permission to write it.",
        )
        .body(BodySchema::of::<StagedRequest>())
        .response::<StagedWrites>(200);
    routes.add(rollouts::begin_staged, Namespace.needs(Read, Kind::Service), operation);
}

fn fault_routes(routes: &mut ApiRoutes) {
    let path = "/api/v1/namespaces/{namespace}/faults/{name}";
    let operation = write_op(Method::PUT, path, "startFault")
        .summary("Injects errors or delays into a share of a service's calls.")
        .body(BodySchema::of::<FaultRequest>())
        .response::<FaultsChanged>(200);
    routes.add(traffic::start_fault, Namespace.needs(Operate, Kind::Service), operation);
    let operation = write_op(Method::DELETE, path, "stopFaults")
        .summary("Stops fault injection for a service.")
        .response::<FaultsChanged>(200);
    routes.add(traffic::stop_faults, Namespace.needs(Operate, Kind::Service), operation);
}

fn admin_routes(routes: &mut ApiRoutes) {
    let operation = write_op(Method::DELETE, "/api/v1/members/{name}", "removeMember")
        .summary("Permanently removes a control plane node and frees its name.")
        .response::<MemberRemoved>(200);
    routes.add(admin::remove_member, Federation.needs(Operate, RoleKind::Federation), operation);
    let operation = read_op("/api/v1/upgrade", "getUpgrade")
        .summary(
            "Shows whether a downgrade is still possible, and the format that each node reads.",
        )
        .response::<Upgrade>(200);
    routes.add(admin::upgrade_status, Federation.needs(Read, RoleKind::Federation), operation);
    let operation = write_op(Method::POST, "/api/v1/upgrade/finish", "finishUpgrade")
        .summary("Lets the nodes store this release's format, which makes a downgrade impossible.")
        .response::<Upgrade>(200);
    routes.add(admin::finish_upgrade, Federation.needs(Operate, RoleKind::Federation), operation);
    let operation = write_op(Method::POST, "/api/v1/administrator/token", "replaceToken")
        .summary("Replaces the administrator's token, which ends the old one and all sessions.")
        .body(BodySchema::of::<TokenReplacement>())
        .response::<TokenReplaced>(200);
    routes.add(admin::replace_token, Federation.needs(Operate, RoleKind::Federation), operation);
    let operation = ApiOperation::new(Method::POST, "/api/v1/backup", "takeBackup")
        .summary("Returns the control plane's full state, including keys. Requires a token.")
        .response::<Backup>(200);
    routes.add(admin::backup, Federation.needs(Operate, RoleKind::Federation), operation);
}

fn operation_routes(routes: &mut ApiRoutes) {
    let operation = read_op("/api/v1/check", "check")
        .summary("Lists problems and their fixes.")
        .response::<CheckReport>(200);
    routes.add(status::check, Anywhere.needs(Read, RoleKind::Federation), operation);
    let operation = write_op(Method::POST, "/api/v1/rotations", "rotateCa")
        .summary("Advances a CA rotation by one step.")
        .body(BodySchema::of::<RotationRequest>())
        .response::<RotationStatus>(200);
    routes.add(rotation::rotate_ca, Federation.needs(Operate, RoleKind::Federation), operation);
    let operation = write_op(Method::POST, "/api/v1/sealing-key", "replaceSealingKey")
        .summary("Seals the keys of all CAs with a new key; sessions of the web UI end.")
        .response::<SealKeyReplaced>(200);
    routes.add(
        rotation::replace_seal_key,
        Federation.needs(Operate, RoleKind::Federation),
        operation,
    );
}

fn session_routes(routes: &mut ApiRoutes) {
    let path = "/api/v1/session";
    let operation = ApiOperation::new(Method::POST, path, "signIn")
        .summary("Signs a browser in; the session is a cookie.")
        .body(BodySchema::of::<SignIn>())
        .response::<BrowserSession>(200);
    routes.add(session::sign_in, Requirement::Nothing, operation);
    let operation = read_op(path, "getSession")
        .summary("Returns the caller's session.")
        .response::<BrowserSession>(200);
    routes.add(session::get, Requirement::SignIn, operation);
    let operation = ApiOperation::new(Method::DELETE, path, "signOut")
        .summary("Ends the session on every node.")
        .empty_response(204);
    routes.add(session::sign_out, Requirement::SignIn, operation);
    let operation = ApiOperation::new(Method::POST, "/api/v1/session/codes", "createSignInCode")
        .summary("Creates a one-use code to sign a browser in. Requires a token.")
        .response::<SignInCode>(201);
    routes.add(session::create_code, Requirement::SignIn, operation);
}

fn view_routes(routes: &mut ApiRoutes) {
    let operation = read_op("/api/v1/views/overview", "viewOverview")
        .summary("Overall health, and current problems with their age.")
        .query::<overview::OverviewQuery>()
        .response::<Overview>(200);
    routes.add(views::overview, Anywhere.needs(Read, Kind::Service), operation);
    let operation = read_op("/api/v1/views/services", "viewServices")
        .summary("Services with their health, searched and sorted.")
        .query::<services::ServicesQuery>()
        .response::<ServicesView>(200);
    routes.add(views::services, Anywhere.needs(Read, Kind::Service), operation);
    let operation = read_op("/api/v1/views/namespaces/{namespace}/services/{name}", "viewService")
        .summary("One service: its clusters, its traffic and its allowed callers.")
        .query::<service::ServicePageQuery>()
        .response::<ServicePage>(200);
    routes.add(views::service, Namespace.needs(Read, Kind::Service), operation);
    let operation = read_op("/api/v1/views/clusters", "viewClusters")
        .summary("Clusters with their agents and gateways.")
        .query::<clusters::ClustersQuery>()
        .response::<Clusters>(200);
    routes.add(views::clusters, Anywhere.needs(Read, Kind::Cluster), operation);
    let operation = read_op("/api/v1/views/clusters/{name}", "viewCluster")
        .summary("One cluster in detail.")
        .query::<clusters::ClustersQuery>()
        .response::<ClusterPage>(200);
    routes.add(views::cluster, Cluster.needs(Read, Kind::Cluster), operation);
    let operation = read_op("/api/v1/views/topology", "viewTopology")
        .summary("Clusters, their contents, and the calls between them.")
        .query::<topology::TopologyQuery>()
        .response::<Topology>(200);
    routes.add(views::topology, Anywhere.needs(Read, Kind::Service), operation);
    let operation = read_op("/api/v1/views/map", "viewMap")
        .summary("Clusters, namespaces or services and their calls, failing ones first.")
        .query::<map::MapQuery>()
        .response::<MapView>(200);
    routes.add(views::map, Anywhere.needs(Read, Kind::Service), operation);
    let operation = read_op("/api/v1/views/changes", "viewChanges")
        .summary("The history with diffs, newest first.")
        .query::<changes::ChangesQuery>()
        .response::<ChangesView>(200);
    routes.add(views::changes, Requirement::SignIn, operation);
    let operation = read_op("/api/v1/live", "followViews")
        .summary(
            "Several views as server-sent events: `view` with `{view, data}` at once and at \
             every change, `problem` with `{view, problem}`.",
        )
        .query::<LiveQuery>()
        .text_response(200, "text/event-stream");
    routes.add(live::subscribe, Requirement::SignIn, operation);
}

#[cfg(test)]
mod tests;
