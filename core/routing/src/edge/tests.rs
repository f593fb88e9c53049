//! Table tests. Those of routing and statuses follow Gateway API's conformance cases, whose names
//! their comments give.

mod backend_tls;
mod clients;
mod guards;
mod listener_sets;
mod routing;
mod statuses;
mod views;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use rialto_types::edge::{
    CertificateFiles, Condition, EdgeRoute, EdgeTable, Gateway, ObjectMeta, ObjectName,
    ReferenceGrant, RouteKind,
};
use rialto_types::id::{ServiceName, Timestamp};
use rialto_types::resource::service::{AppProtocol, ServicePort, Transport};
use serde_json::{Value, json};

use super::{EdgeAction, EdgeConnection, EdgeInputs, EdgeRouter, compile};
use crate::choose::HttpRequest;

/// A cluster with the Gateway `infra/edge`, the Services `v1` to `v3` in `infra`, `web` in `apps`,
/// and a Secret `cert` in both namespaces.
struct Cluster {
    inputs: EdgeInputs,
}

impl Cluster {
    fn new(listeners: Value) -> Self {
        Self::with_spec(json!({ "listeners": listeners }))
    }

    /// One HTTP listener on port 80.
    fn http() -> Self {
        Self::new(json!([{ "name": "http", "port": 80, "protocol": "HTTP" }]))
    }

    fn with_spec(spec: Value) -> Self {
        let ports =
            [(8080, AppProtocol::Detect), (8081, AppProtocol::Http2), (53, AppProtocol::Udp)];
        let ports = ports.map(|(number, protocol)| port(number, protocol)).to_vec();
        let services = ["infra/v1", "infra/v2", "infra/v3", "apps/web"];
        let secret = |name: &str| {
            let chain = format!("/tls/{name}.crt").into();
            (object(name), Ok(CertificateFiles { chain, key: format!("/tls/{name}.key").into() }))
        };
        let inputs = EdgeInputs {
            gateways: vec![Gateway::parse(meta("infra/edge", 0), &spec)],
            services: Arc::new(services.map(|name| (service(name), ports.clone())).into()),
            secrets: ["infra/cert", "apps/cert"].map(secret).into(),
            ..EdgeInputs::default()
        };
        Self { inputs }
    }

    /// Adds a route that is younger than all before it. Its parent is the Gateway by default.
    fn route(&mut self, kind: RouteKind, name: &str, mut spec: Value) {
        if spec.get("parentRefs").is_none() {
            spec["parentRefs"] = json!([{ "name": "edge", "namespace": "infra" }]);
        }
        let age = self.inputs.routes.len() as u64;
        self.inputs.routes.push(Arc::new(EdgeRoute::parse(kind, meta(name, age), &spec)));
    }

    fn grant(&mut self, namespace: &str, spec: Value) {
        let grant = ReferenceGrant::parse(namespace.parse().expect("a namespace"), &spec);
        self.inputs.grants.push(grant.expect("a valid grant"));
    }

    fn annotate(&mut self, setting: &str, value: &str) {
        let annotations = &mut self.inputs.gateways[0].meta.annotations;
        annotations.insert(format!("edge.rialto.dev/{setting}"), value.into());
    }

    fn compiled(&self) -> super::CompiledGateway {
        compile(&self.inputs).gateways.remove(&object("infra/edge")).expect("the Gateway")
    }

    /// The table as an edge receives it.
    fn table(&self) -> EdgeTable {
        let text = serde_json::to_string(&self.compiled().table).expect("a table serializes");
        serde_json::from_str(&text).expect("the Gateway has a table")
    }

    fn router(&self) -> EdgeRouter {
        EdgeRouter::new(Arc::new(self.table()))
    }

    /// The route's conditions for each parent.
    fn route_status(&self, name: &str) -> Vec<String> {
        let compiled = compile(&self.inputs);
        let routes = compiled.routes.iter().map(|(key, it)| (key.clone(), it.clone()));
        let parents = routes.filter(|(key, _)| key.name == object(name)).flat_map(|(_, it)| it);
        parents.map(|parent| summary(&parent.conditions)).collect()
    }
}

/// `Accepted !ResolvedRefs:BackendNotFound`: `!` is false, and an unremarkable reason is omitted.
fn summary(conditions: &[Condition]) -> String {
    let notable = conditions.iter().filter(|it| it.reason.as_str() != "NoConflicts");
    let words = notable.map(|it| {
        let (kind, reason) = (it.kind.as_str(), it.reason.as_str());
        let not = if it.is_true { "" } else { "!" };
        if kind == reason { format!("{not}{kind}") } else { format!("{not}{kind}:{reason}") }
    });
    words.collect::<Vec<_>>().join(" ")
}

/// The backend's name without namespace, or the status of the edge's own response.
fn send(router: &EdgeRouter, on: EdgeConnection<'_>, host: &str, http: HttpRequest<'_>) -> String {
    match router.route_request(on, host, http, 0).map(|decision| decision.action) {
        Ok(EdgeAction::Forward(to)) => to.service.name.as_str().replace(".local", ""),
        Ok(EdgeAction::Redirect { status, location }) => format!("{status} {location}"),
        Ok(EdgeAction::Preflight(_)) => "preflight".into(),
        Ok(EdgeAction::Fail(error)) | Err(error) => error.code.status().to_string(),
    }
}

fn get(router: &EdgeRouter, host: &str, path: &str) -> String {
    send(router, tcp(80, None), host, HttpRequest::new("GET", path, None, &[]))
}

fn tcp(port: u16, server_name: Option<&str>) -> EdgeConnection<'_> {
    EdgeConnection { client: None, transport: Transport::Tcp, port, server_name }
}

/// A rule that sends a path prefix to a Service of the route's namespace.
fn prefix(path: &str, backend: &str) -> Value {
    json!({ "matches": [{ "path": { "value": path } }], "backendRefs": to(backend) })
}

fn to(backend: &str) -> Value {
    json!([{ "name": backend, "port": 8080 }])
}

fn section(name: &str) -> Value {
    json!([{ "name": "edge", "sectionName": name }])
}

fn terminate() -> Value {
    json!({ "certificateRefs": [{ "name": "cert" }] })
}

fn meta(name: &str, created_ms: u64) -> ObjectMeta {
    let created_at = Timestamp::from_unix_ms(created_ms);
    ObjectMeta { name: object(name), created_at, annotations: BTreeMap::new() }
}

fn object(text: &str) -> ObjectName {
    let (namespace, name) = text.split_once('/').expect("NAMESPACE/NAME");
    ObjectName { namespace: namespace.parse().expect("a namespace"), name: name.into() }
}

fn service(text: &str) -> ServiceName {
    text.parse().expect("a service name")
}

fn port(number: u16, app_protocol: AppProtocol) -> ServicePort {
    ServicePort { name: None, port: number.try_into().expect("not zero"), app_protocol }
}

#[expect(clippy::disallowed_methods, reason = "a starting point; only differences count")]
fn some_time() -> Instant {
    Instant::now()
}
