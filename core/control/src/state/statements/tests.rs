use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use rialto_routing::authorize::{CallerInfo, Operation, authorize};
use rialto_routing::choose::HttpRequest;
use rialto_types::format::Format;
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::object::Key;
use rialto_types::resource::statement::{StatementChange, StatementVerdict};
use rialto_types::snapshot::Snapshot;
use serde_json::{Value, json};

use crate::compile::Compilation;
use crate::limits;
use crate::state::command::Put;
use crate::state::{Action, Precondition, State, codec};
use crate::testing::session::StateFixture;

const CLUSTERS: [&str; 3] = ["east", "west", "north"];
const POLICY: &str = "AccessPolicy books/callers";

fn grant(cluster: &str) -> String {
    let agent = format!("agent:{cluster}");
    let spec = json!({"role": "service-owner", "scope": "federation", "subjects": [agent]});
    format!("put RoleBinding {cluster} {spec}")
}

/// Three granted clusters, and a fourth that has the services and is never removed.
fn federation() -> StateFixture {
    let mut fixture = StateFixture::default();
    fixture.run("bootstrap 1 demo");
    fixture.run("put Cluster home {}");
    fixture
        .run("report home 1.1 service books/a http:80 exported service books/b http:80 exported");
    fixture.run(r#"put Workspace shop {"namespaces": ["shop"]}"#);
    for cluster in CLUSTERS {
        fixture.run(&format!("put Cluster {cluster} {{}}"));
        fixture.run(&grant(cluster));
    }
    fixture
}

fn name(cluster: &str) -> ClusterName {
    cluster.parse().expect("a cluster")
}

fn snapshot(compiled: &Compilation, reader: Format) -> Snapshot {
    let sources = compiled.sources(&name("home"));
    let entries = sources.iter().filter_map(|(_, source)| source.to_entry().for_reader(reader));
    Snapshot::from_entries(compiled.revision(), entries)
}

/// The example calls that a gateway of this format lets through.
fn allowed_by(state: &State, reader: Format) -> BTreeSet<String> {
    let snapshot = snapshot(&Compilation::new(state, &Compilation::default()), reader);
    let requests =
        [("GET", "/api"), ("GET", "/api/x"), ("POST", "/api/x"), ("GET", "/"), ("GET", "//x")];
    let mut allowed = BTreeSet::new();
    for service in ["books/a", "books/b"] {
        let service: ServiceName = service.parse().expect("a service");
        for path in ["ns/shop/sa/web", "ns/shop/sa/job", "ns/bank/sa/web", ""] {
            let identity = format!("spiffe://home.rialto/{path}").parse().ok();
            let identity = identity.filter(|_| !path.is_empty());
            let caller = CallerInfo {
                identity,
                cluster: name("home"),
                address: None,
                has_certificate: false,
            };
            let http =
                requests.map(|(method, path)| Some(HttpRequest::new(method, path, None, &[])));
            for (at, http) in http.into_iter().chain([None]).enumerate() {
                let operation = Operation { service: &service, backend: &service, http };
                if authorize(&snapshot, &caller, &operation).allowed {
                    allowed.insert(format!("{path} calls {service} with request {at}"));
                }
            }
        }
    }
    allowed
}

fn allowed(state: &State) -> BTreeSet<String> {
    allowed_by(state, Format::CURRENT)
}

fn policy() -> impl Strategy<Value = Value> {
    let sources = vec![
        json!({"identities": ["spiffe://home.rialto/ns/shop/sa/web"]}),
        json!({"identities": ["spiffe://*/ns/shop/*", "spiffe://*/ns/bank/sa/web"]}),
        json!({"identities": ["spiffe://home.rialto/*"]}),
        json!({"workspaces": ["shop"]}),
        json!({"clusters": ["home"]}),
    ];
    let operations = vec![
        json!({"methods": ["GET"]}),
        json!({"paths": ["/api/*"]}),
        json!({"paths": ["/api", "/"]}),
        json!({"methods": ["GET", "POST"], "paths": ["/api/x"]}),
    ];
    let from = prop::sample::subsequence(sources, 0..3);
    let rule = (from, prop::sample::subsequence(operations, 0..3)).prop_map(|(from, to)| {
        let fields = [("from", from), ("to", to)].into_iter().filter(|(_, list)| !list.is_empty());
        Value::Object(fields.map(|(field, list)| (field.to_owned(), Value::Array(list))).collect())
    });
    let targets = prop::sample::subsequence(vec!["a", "b"], 1..3);
    let flags = (prop::bool::weighted(0.75), prop::bool::weighted(0.85));
    (targets, flags, prop::collection::vec(rule, 1..3)).prop_map(|(targets, flags, rules)| {
        let group = "multicluster.x-k8s.io";
        let target = |name: &&str| json!({"group": group, "kind": "ServiceImport", "name": name});
        let targets: Vec<Value> = targets.iter().map(target).collect();
        let action = if flags.0 { "ALLOW" } else { "DENY" };
        let mode = if flags.1 { "Enforce" } else { "Audit" };
        json!({"targetRefs": targets, "action": action, "mode": mode, "rules": rules})
    })
}

/// A federation that may have another policy and a Guardrail, which the versions interact with.
fn surroundings() -> impl Strategy<Value = Vec<String>> {
    (prop::option::of(policy()), prop::bool::weighted(0.2)).prop_map(|(other, is_closed)| {
        let other = other.map(|spec| format!("put AccessPolicy books/other {spec}"));
        let closed = r#"put Guardrail closed {"scope": "federation", "denyByDefault": true}"#;
        other.into_iter().chain(is_closed.then(|| closed.to_owned())).collect()
    })
}

fn federation_with(commands: &[String]) -> StateFixture {
    let mut fixture = federation();
    for command in commands {
        assert!(fixture.run(command).starts_with("created"), "{command}");
    }
    fixture
}

/// What a version allows if a user writes it, which involves no merging.
fn allowed_alone(surroundings: &[String], spec: &Value) -> BTreeSet<String> {
    let mut fixture = federation_with(surroundings);
    fixture.run(&format!("put {POLICY} {spec}"));
    allowed(&fixture.state)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    #[test]
    fn differing_versions_allow_exactly_what_all_of_them_allow(
        surroundings in surroundings(),
        versions in prop::collection::vec(policy(), 2..4),
    ) {
        let mut fixture = federation_with(&surroundings);
        let mut expected = allowed_alone(&surroundings, &versions[0]);
        for (cluster, spec) in CLUSTERS.iter().zip(&versions) {
            fixture.run(&format!("state {cluster} {POLICY} {spec}"));
            expected = &expected & &allowed_alone(&surroundings, spec);
            prop_assert_eq!(&allowed(&fixture.state), &expected);
            prop_assert_eq!(&allowed_by(&fixture.state, Format::SEVENTH), &expected);
        }
    }

    #[test]
    fn no_call_that_both_versions_deny_gets_through_at_any_moment(
        surroundings in surroundings(),
        versions in prop::array::uniform2(policy()),
        steps in prop::collection::vec((0usize..3, 0usize..10), 1..20),
    ) {
        let alone = versions.each_ref().map(|spec| allowed_alone(&surroundings, spec));
        let mut fixture = federation_with(&surroundings);
        // The version that each cluster states, and the clusters without a grant.
        let mut stated: BTreeMap<&str, usize> = BTreeMap::new();
        let mut revoked: BTreeSet<&str> = BTreeSet::new();
        for cluster in CLUSTERS {
            fixture.run(&format!("state {cluster} {POLICY} {}", versions[0]));
            stated.insert(cluster, 0);
        }
        let mut compiled = Compilation::default();
        let mut before = allowed(&fixture.state);
        for (cluster, step) in steps {
            let cluster = CLUSTERS[cluster];
            let version = usize::from(step > 0);
            let command = match step {
                0..=2 => format!("state {cluster} {POLICY} {}", versions[version]),
                3 => format!("state {cluster} {POLICY} invalid books/a"),
                4 | 5 => format!("silent {cluster}"),
                6 => format!("connected {cluster}"),
                7 => format!("delete RoleBinding {cluster}"),
                8 => grant(cluster),
                _ => format!("delete Cluster {cluster}"),
            };
            if !fixture.run(&command).starts_with("refused") {
                match step {
                    0..=2 => _ = stated.insert(cluster, version),
                    7 => _ = revoked.insert(cluster),
                    8 => _ = revoked.remove(cluster),
                    9 => _ = stated.remove(cluster),
                    _ => {}
                }
            }
            let state = &fixture.state;
            let now = allowed(state);
            prop_assert!(now.is_subset(&(&alone[0] | &alone[1])), "after {}", command);
            for (cluster, version) in &stated {
                if !revoked.contains(cluster) && !state.is_silent(&name(cluster)) {
                    prop_assert!(now.is_subset(&alone[*version]), "{} after {}", cluster, command);
                }
            }
            if matches!(step, 7 | 9) {
                prop_assert_eq!(&now, &before, "after {}", command);
            }
            before = now;
            compiled = Compilation::new(state, &compiled);
            let whole = Compilation::new(state, &Compilation::default());
            let reader = Format::CURRENT;
            prop_assert_eq!(snapshot(&compiled, reader), snapshot(&whole, reader));
            prop_assert_eq!(state, &codec::decode(&codec::encode(state)).expect("own bytes"));
        }
    }
}

fn first_key(state: &State, cluster: &str) -> Key {
    state.statements_of(&name(cluster)).next().expect("a statement").key.clone()
}

#[test]
fn a_statement_that_is_too_large_is_invalid_and_denies_its_targets() {
    let mut fixture = federation();
    let identities = (0..5_000).map(|at| format!("spiffe://home.rialto/ns/shop/sa/app-{at}"));
    let rules = json!([{"from": [{"identities": identities.collect::<Vec<_>>()}]}]);
    fixture.run(&format!(
        r#"state east {POLICY} {{"targetRefs": [@a], "action": "ALLOW", "rules": {rules}}}"#
    ));
    let state = &fixture.state;
    let (status, _) =
        state.statement_status(&name("east"), &first_key(state, "east")).expect("stored");
    let StatementVerdict::Invalid { message } = status.verdict else { panic!("it is invalid") };
    assert!(message.contains("at most 131072 are allowed"), "{message}");
    assert!(codec::encode(state).len() < limits::STATED_SPEC_BYTES_MAX);
    assert!(allowed(state).iter().all(|call| call.contains("books/b")));
}

#[test]
fn statements_beyond_a_clusters_limit_are_ignored() {
    let mut fixture = federation();
    let max = limits::STATEMENTS_PER_CLUSTER_MAX;
    let statements: Vec<String> =
        (0..=max).map(|at| format!("east TCPRoute books/r{at} invalid")).collect();
    let result = fixture.run(&format!("state {}", statements.join(" and ")));
    assert!(result.contains(&format!("TCPRoute books/r{max} is ignored")), "{result}");
    assert_eq!(fixture.state.statements_of(&name("east")).count(), max);
}

fn failover(cluster: &str, same_region: bool) -> String {
    let spec = format!(r#"{{"targetRefs": [@a], "sameRegion": {same_region}}}"#);
    format!("state {cluster} FailoverPolicy books/near {spec}")
}

#[test]
fn a_command_has_the_format_of_its_specs() {
    for (same_region, expected) in [(false, Format::EIGHTH), (true, Format::NINTH)] {
        let mut fixture = federation();
        fixture.run(&failover("east", same_region));
        let (state, cluster) = (&fixture.state, name("east"));
        let stated = state.statements_of(&cluster).cloned().collect();
        let change = Box::new(StatementChange { stated, ..StatementChange::default() });
        assert_eq!(Action::ApplyStatements { cluster, change }.format(), expected);
        let resource = state.resource(&first_key(state, "east")).expect("in force").clone();
        let put = Box::new(Put { resource, precondition: Precondition::None, fresh_issuer: None });
        assert_eq!(Action::TakeOver(put.clone()).format(), expected);
        assert_eq!(Action::Override(put).format(), expected);
    }
}

#[test]
fn a_boundary_outlasts_another_version_and_a_rebuilt_cluster() {
    let (mut fixture, mut compiled) = (federation(), Compilation::default());
    let service: ServiceName = "books/a".parse().expect("a service");
    let (open, bounded) = (failover("east", false), failover("west", true));
    for (command, expected) in [
        (open.as_str(), 0),
        (bounded.as_str(), 1),
        ("rejoin west", 1),
        ("withdraw west FailoverPolicy books/near", 1),
        ("withdraw east FailoverPolicy books/near", 1),
        ("delete FailoverPolicy books/near", 0),
    ] {
        fixture.run(command);
        compiled = Compilation::new(&fixture.state, &compiled);
        let served = snapshot(&compiled, Format::CURRENT);
        let entry = served.services.get(&service).expect("exported");
        assert_eq!(entry.failover.boundaries.len(), expected, "{command}");
    }
}
