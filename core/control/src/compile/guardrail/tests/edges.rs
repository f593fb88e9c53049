//! From stored objects to what an edge admits.

use std::time::{Duration, Instant};

use rialto_routing::admission::quota::{DemandReport, GatewayKey, QuotaAllocator, QuotaClient};
use rialto_routing::edge::snapshot_view;
use rialto_routing::runtime::{GatewayView, Runtime};
use rialto_types::edge::{EdgeTable, ObjectName};

use super::*;

const OUTSIDER: &str = "shop/gateway/public";
const WORKLOAD: &str = "shop/sa/app";
const EXPORTED: &str = "report east 1.1 service shop/web http:80 exported";
const UNEXPORTED: &str = "report east 1.2 service shop/web http:80";
const ALLOW: &str =
    r#"put AccessPolicy shop/web {"targetRefs": [@web], "action": "ALLOW", "rules""#;

fn shop(commands: &[&str]) -> StateFixture {
    let mut session = StateFixture::default();
    let tenant = r#"put Workspace shop {"namespaces": ["shop"], "tenant": "retail"}"#;
    for line in ["bootstrap 1 demo", "put Cluster east {}", tenant].iter().chain(commands) {
        let result = session.run(line);
        assert!(!result.contains("RIA"), "{line}: {result}");
    }
    session
}

fn guardrail(fields: &str) -> String {
    format!(r#"put Guardrail base {{"scope": "federation", {fields}}}"#)
}

/// An edge with `shop/web` as a `Service` backend.
struct Edge {
    world: World,
    runtime: Runtime,
}

impl Edge {
    fn new(session: &StateFixture, reader: Format) -> Self {
        let table = EdgeTable {
            client_certificate: None,
            gateway: ObjectName { namespace: parse("shop"), name: "public".into() },
            settings: Default::default(),
            listeners: Vec::new(),
            rules: Vec::new(),
            services: [(parse("shop/web"), Vec::new())].into(),
        };
        let mut world = World::from_script("own east");
        world.snapshot = snapshot_view(&session.snapshot_for(reader), &table, &parse("east"));
        Self { runtime: Runtime::default().for_snapshot(&world.snapshot), world }
    }

    fn admit(&self, path: &str, service: &ServiceName, now: Instant) -> Admission {
        let identity = Some(parse(&format!("spiffe://east.rialto/ns/{path}")));
        let caller = CallerInfo { identity, ..caller(None) };
        let http = Some(HttpRequest::new("GET", "/", None, &[]));
        let operation = Operation { service, backend: service, http };
        let call = Call { caller: &caller, operation, headers: None };
        let view = GatewayView { runtime: &self.runtime, ..self.world.view() };
        admit(view, &call, Transport::Tcp, RateLimitCharge::Due, now)
    }

    fn serves(&self, path: &str) -> bool {
        matches!(self.admit(path, &web().to_local(), self.world.now), Admission::Permit(_))
    }
}

fn web() -> ServiceName {
    parse("shop/web")
}

fn edge(commands: &[&str]) -> Edge {
    Edge::new(&shop(commands), Format::CURRENT)
}

#[test]
fn protection_holds_whether_a_service_is_exported_unexported_or_not_yet_reported() {
    let guardrails = [r#""denyByDefault": true"#, r#""isolation": {}"#, r#""gateways": []"#];
    for report in [EXPORTED, UNEXPORTED, "report east 1.1"] {
        assert!(edge(&[report]).serves(OUTSIDER), "{report}");
        for protection in guardrails.map(guardrail).into_iter().chain([format!("{ALLOW}: []}}")]) {
            assert!(!edge(&[report, &protection]).serves(OUTSIDER), "{report}: {protection}");
        }
    }
}

#[test]
fn an_edge_waits_for_a_service_whose_policies_were_not_sent_ahead() {
    let on_request = r#"put Cluster east {"imports": {"mode": "Requested"}}"#;
    for before in [on_request, "report east 1.1 namespaces other"] {
        assert!(!edge(&[before]).serves(OUTSIDER), "{before}");
        assert!(edge(&[before, UNEXPORTED]).serves(OUTSIDER), "{before}");
    }
}

#[test]
fn only_listed_gateways_expose_a_service_also_through_an_older_gateway() {
    let callers = [WORKLOAD, OUTSIDER, "shop/gateway/other", "bank/gateway/public"];
    let named = r#"{"identities": ["spiffe://*/*", "spiffe://*/ns/shop/gateway/*",
        "spiffe://east.rialto/ns/bank/gateway/public"]}"#;
    let policy = format!(r#"{ALLOW}: [{{"from": [{named}]}}]}}"#);
    for (fields, expected) in [
        (r#""isolation": {}"#, [true, false, false, false]),
        (r#""isolation": {"exceptWorkspaces": ["shop"]}"#, [true, true, true, false]),
        (r#""gateways": ["shop/public", "bank/public"]"#, [true, true, false, true]),
        (
            r#""isolation": {}, "gateways": ["shop/public", "bank/public"]"#,
            [true, true, false, false],
        ),
    ] {
        for last in [&guardrail(fields), &policy] {
            let session = shop(&[EXPORTED, &guardrail(fields), last]);
            for reader in [Format::EIGHTH, Format::CURRENT] {
                let edge = Edge::new(&session, reader);
                assert_eq!(callers.map(|it| edge.serves(it)), expected, "{fields} {reader:?}");
            }
        }
    }
}

#[test]
fn a_guardrail_can_require_that_everybody_is_spelled_out() {
    let strict = guardrail(r#""requireCallers": true"#);
    for (rule, is_explicit) in
        [("{}", false), (r#"{"from": [{}]}"#, false), (r#"{"from": [{"everybody": true}]}"#, true)]
    {
        let policy = format!("{ALLOW}: [{rule}]}}");
        assert!(edge(&[EXPORTED, &policy]).serves(OUTSIDER), "{rule}");
        assert_eq!(edge(&[EXPORTED, &policy, &strict]).serves(WORKLOAD), is_explicit, "{rule}");
        let warnings = shop(&[EXPORTED, &policy]).run("told AccessPolicy shop/web");
        assert_eq!(!warnings.contains("allows every caller"), is_explicit, "{warnings}");
    }
}

#[test]
fn a_value_that_would_be_stored_as_absent_is_rejected() {
    let callers = |entry: &str| format!(r#""limits": [{{"requests": 1, "from": [{entry}]}}]"#);
    for (fields, field) in [
        (r#""isolation": {}, "gateways": null"#.to_owned(), "spec.gateways"),
        (callers(r#"{"everybody": false}"#), "from[0].everybody"),
        (callers(r#"{"everybody": true, "clusters": ["east"]}"#), "from[0].everybody"),
    ] {
        let text = format!(
            r#"{{"apiVersion": "rialto.dev/v1alpha1", "kind": "Guardrail",
                "metadata": {{"name": "a"}}, "spec": {{"scope": "federation", {fields}}}}}"#
        );
        let document: rialto_types::object::Document = serde_json::from_str(&text).expect("JSON");
        let error = document.into_resource().expect_err("it would open").to_string();
        assert!(error.contains(field), "{error}");
    }
}

#[test]
fn a_service_backend_and_its_import_spend_one_limit() {
    let edge = edge(&[EXPORTED, &guardrail(r#""limits": [{"requests": 1}]"#)]);
    assert!(edge.serves(OUTSIDER));
    assert!(matches!(edge.admit(OUTSIDER, &web(), edge.world.now), Admission::Refused(_)));
}

#[test]
fn outside_clients_do_not_spend_the_limit_of_a_workspace_or_cluster() {
    for by in
        [r#""each": "Workspace""#, r#""each": "Cluster""#, r#""from": [{"workspaces": ["shop"]}]"#]
    {
        let edge =
            edge(&[UNEXPORTED, &guardrail(&format!(r#""limits": [{{"requests": 1, {by}}}]"#))]);
        let served = [OUTSIDER, OUTSIDER, WORKLOAD, WORKLOAD].map(|it| edge.serves(it));
        assert_eq!(served, [true, false, true, false], "{by}");
    }
}

/// Floods two processes that no snapshot lists with requests that take a second. Returns how many
/// they admit in the last 10 of 20 seconds.
fn admitted_by_two(session: &StateFixture) -> usize {
    let start = World::new().now;
    let mut leader = QuotaAllocator::new(1, start);
    let mut edges = ["one", "two"].map(|id| {
        let (edge, mut client) = (Edge::new(session, Format::CURRENT), QuotaClient::new(start));
        client.handle_snapshot(&edge.world.snapshot, &edge.runtime, &parse("east"), start);
        (GatewayKey { cluster: parse("east"), id: parse(id) }, edge, client)
    });
    let (mut in_flight, mut admitted) = (Vec::new(), 0);
    for step in 1..=1_000 {
        let now = start + Duration::from_millis(20) * step;
        in_flight.retain(|(began, _)| began + 50 > step);
        for (key, edge, client) in &mut edges {
            if let Admission::Permit(permit) = edge.admit(OUTSIDER, &web().to_local(), now) {
                in_flight.push((step, permit));
                admitted += usize::from(step > 500);
            }
            if step % 25 == 0 {
                let report = DemandReport { received_at: now, demands: client.tick(now) };
                leader.handle_report(key.clone(), report);
                client.handle_shares(&leader.allocate(now)[key], now);
            }
        }
    }
    admitted
}

#[test]
fn edges_share_rate_limits_and_capacities() {
    for setting in [
        r#""limits": [{"requests": 10}]"#,
        r#""capacity": {"east": {"requestsPerSecond": 10}}"#,
        r#""capacity": {"east": {"requestsInFlight": 10}}"#,
    ] {
        let policy = format!(r#"put TrafficPolicy shop/web {{"targetRefs": [@web], {setting}}}"#);
        let admitted = admitted_by_two(&shop(&[UNEXPORTED, &policy]));
        assert!((90..=110).contains(&admitted), "{setting}: {admitted}");
    }
}
