use rialto_routing::choose::shares::backend_shares;
use rialto_routing::choose::{FlowKind, HttpRequest, RouteRequest};
use rialto_routing::detect::needs_http;
use rialto_types::format::Format;
use rialto_types::id::ServiceName;
use rialto_types::resource::policy::FailoverPolicySpec;
use rialto_types::resource::spec::ResourceSpec;
use serde_json::{Value, json};

use crate::compile::Compilation;
use crate::testing::session::StateFixture;

const WEIGHTS: &str =
    r#"put FailoverPolicy n/a {"targetRefs": [@a], "weights": {"east": 3, "west": 1}}"#;

/// Two clusters that export `n/a` and `n/b` with this port, and then these lines.
fn federation(port: &str, lines: &[&str]) -> StateFixture {
    let mut session = StateFixture::default();
    session.run("bootstrap 1 demo");
    for cluster in ["east", "west"] {
        session.run(&format!("put Cluster {cluster} {{}}"));
        let services = format!("service n/a {port} exported service n/b {port} exported");
        session.run(&format!("report {cluster} 1.1 {services}"));
    }
    for line in lines {
        session.run(line);
    }
    session
}

fn name(service: &str) -> ServiceName {
    service.parse().expect("a service")
}

fn request() -> FlowKind<'static> {
    FlowKind::Http(HttpRequest::new("GET", "/", None, &[]))
}

/// How a gateway of the previous release divides the calls to port 80.
fn shares(session: &StateFixture, service: &str, flow: FlowKind<'_>) -> String {
    let snapshot = session.snapshot_for(Format::SEVENTH);
    let service = name(service);
    let request = RouteRequest { service: &service, port: 80, flow, caller: None, excluded: &[] };
    let mut words = Vec::new();
    for (backend, share) in backend_shares(&snapshot, &request) {
        let Ok(backend) = backend else { return "refused".into() };
        let cluster = backend.cluster.map(|it| format!("@{it}")).unwrap_or_default();
        words.push(format!("{}{cluster}={share:.3}", backend.service.name));
    }
    words.join(" ")
}

#[test]
fn weights_apply_to_every_protocol_without_a_route() {
    for (port, flow) in [
        ("http:80", request()),
        ("grpc:80", request()),
        ("auto:80", request()),
        ("auto:80", FlowKind::TCP),
        ("detect:80", request()),
        ("detect:80", FlowKind::TCP),
        ("tcp:80", FlowKind::TCP),
        ("udp:80", FlowKind::Udp),
    ] {
        let session = federation(port, &[WEIGHTS]);
        assert_eq!(shares(&session, "n/a", flow), "a@east=0.750 a@west=0.250", "{port}");
    }
}

#[test]
fn weights_do_not_turn_on_protocol_detection() {
    let snapshot = federation("detect:80", &[WEIGHTS]).snapshot_for(Format::CURRENT);
    assert!(!needs_http(&snapshot, &name("n/a"), 80));
}

#[test]
fn a_backend_keeps_its_share_and_divides_it() {
    let route =
        r#"put HTTPRoute n/b {"parentRefs": [@b], "rules": [{"backendRefs": [@a*1, @b*4]}]}"#;
    let session = federation("http:80", &[WEIGHTS, route]);
    assert_eq!(shares(&session, "n/b", request()), "a@east=0.150 a@west=0.050 b=0.800");
}

#[test]
fn the_largest_weights_keep_their_shares() {
    let lines = [
        r#"put FailoverPolicy n/a {"targetRefs": [@a], "weights": {"east": 999999, "west": 333333}}"#,
        r#"put FailoverPolicy n/b {"targetRefs": [@b], "weights": {"east": 1000000, "west": 1000000}}"#,
        "shift n/a a=1000000 b=1000000",
    ];
    let expected = "a@east=0.375 a@west=0.125 b@east=0.250 b@west=0.250";
    assert_eq!(shares(&federation("tcp:80", &lines), "n/a", FlowKind::TCP), expected);
}

#[test]
fn weights_let_nothing_through_that_a_route_does_not_match() {
    let http = r#"put HTTPRoute n/a {"parentRefs": [@a], "rules": [{"matches": [{"path": {"value": "/x"}}], "backendRefs": [@a]}]}"#;
    assert_eq!(shares(&federation("http:80", &[WEIGHTS, http]), "n/a", request()), "refused");
    let tls = r#"put TLSRoute n/a {"parentRefs": [@a], "hostnames": ["a.example"], "rules": [{"backendRefs": [@a]}]}"#;
    let other = FlowKind::Tcp { server_name: Some("b.example") };
    assert_eq!(shares(&federation("tcp:80", &[WEIGHTS, tls]), "n/a", other), "refused");
}

#[test]
fn a_shift_between_clusters_takes_precedence_while_its_route_exists() {
    let mut session = federation("http:80", &[WEIGHTS, "shift n/a east=1 west=9"]);
    assert_eq!(shares(&session, "n/a", request()), "a@east=0.100 a@west=0.900");
    session.run("delete HTTPRoute n/a");
    assert_eq!(shares(&session, "n/a", request()), "a@east=0.750 a@west=0.250");
}

#[test]
fn a_rollout_takes_its_share_and_the_rest_follows_the_weights() {
    let session = federation("http:80", &[WEIGHTS, "rollout n/a a@west 20,100 5m"]);
    assert_eq!(shares(&session, "n/a", request()), "a@east=0.600 a@west=0.400");
}

#[test]
fn changed_weights_recompile_the_routes_that_lead_to_the_service() {
    let route = r#"put HTTPRoute n/b {"parentRefs": [@b], "rules": [{"backendRefs": [@a]}]}"#;
    let mut session = federation("http:80", &[route]);
    let mut before = Compilation::new(&session.state, &Compilation::default());
    for line in [WEIGHTS, "delete FailoverPolicy n/a"] {
        session.run(line);
        let after = Compilation::new(&session.state, &before);
        assert_eq!(Vec::from_iter(after.changed_services(&before)), [name("n/a"), name("n/b")]);
        before = after;
    }
}

#[test]
fn weights_are_validated_and_need_the_new_format_only_when_used() {
    let spec = |weights: Value| -> FailoverPolicySpec {
        let target =
            json!({"group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": "a"});
        serde_json::from_value(json!({"targetRefs": [target], "weights": weights})).expect("a spec")
    };
    let wrong_field = |weights: Value| spec(weights).check().err().map(|error| error.field);
    assert_eq!(wrong_field(json!({"east": 0, "west": 1})), None);
    assert_eq!(wrong_field(json!({"east": 0, "west": 0})).as_deref(), Some("spec.weights"));
    assert_eq!(wrong_field(json!({"east": 1_000_001})).as_deref(), Some("spec.weights.east"));
    assert_eq!(spec(json!({"east": 1})).format(), Format::EIGHTH);
    let unused = spec(json!({}));
    assert_eq!(unused.format(), Format::FIRST);
    assert_eq!(json!(unused).get("weights"), None);
}
