use std::collections::BTreeMap;
use std::sync::Arc;

use expect_test::expect;
use proptest::prelude::*;
use rialto_routing::admission::{Admission, RateLimitCharge, admit};
use rialto_routing::authorize::{Call, CallerInfo, Operation, authorize};
use rialto_routing::choose::HttpRequest;
use rialto_routing::testing::world::{World, parse};
use rialto_types::format::Format;
use rialto_types::id::{ClusterName, Namespace};
use rialto_types::object::{Kind, Spec};
use rialto_types::resource::service::Transport;
use rialto_types::snapshot::{Snapshot, SnapshotEntry};

use super::*;
use crate::compile::{Compilation, compile};
use crate::testing::session::StateFixture;

mod edges;

const NAMESPACES: [&str; 5] = ["shop", "shop-eu", "shop-new", "bank", "other"];
const SERVICES: [&str; 3] = ["shop-eu/a", "bank/a", "other/a"];

/// The commands of a random history. `REV` stands for a recent revision, `NEXT` for a new one.
const COMMANDS: &[&str] = &[
    "report east 1.NEXT service shop-eu/a http:80 exported service bank/a http:80 exported",
    "report east 1.NEXT service bank/a http:80 exported service other/a http:80 exported",
    "report west 1.NEXT service shop-eu/a http:81 exported service other/a http:80",
    "report west 1.NEXT",
    "put ServiceExport other/a {}",
    r#"put Workspace shop {"namespaces": ["shop-*"], "tenant": "retail"}"#,
    r#"put Workspace shop {"namespaces": ["shop-eu", "shop"], "tenant": "retail"}"#,
    r#"put Workspace shop {"namespaces": ["shop*", "other"]}"#,
    r#"put Workspace bank {"namespaces": ["bank"], "tenant": "finance"}"#,
    r#"put Workspace bank {"namespaces": ["bank", "shop-new"], "tenant": "retail"}"#,
    r#"put Workspace bank {"namespaces": ["b*", "other"], "tenant": "finance"} protection=true"#,
    r#"put Guardrail a {"scope": "federation", "isolation": {}}"#,
    r#"put Guardrail a {"scope": "tenant:retail", "isolation": {"exceptWorkspaces": ["bank"]}}"#,
    r#"put Guardrail b {"scope": "workspace:shop", "denyByDefault": true}"#,
    r#"put Guardrail b {"scope": "tenant:finance", "breaker": {"maxRequests": 5}}"#,
    r#"put Guardrail c {"scope": "federation", "limits": [{"requests": 9, "each": "Workspace"}]}"#,
    r#"put Guardrail c {"scope": "tenant:finance", "requireCallers": true}"#,
    "report east 1.NEXT service shop-eu/a http:80 service bank/a http:80",
    "delete Guardrail a",
    "delete Guardrail b",
    "delete Guardrail c",
    r#"put AccessPolicy shop-eu/a {"targetRefs": [@a], "action": "ALLOW",
        "rules": [{"from": [{"workspaces": ["bank", "shop"]}]}]}"#,
    r#"put AccessPolicy bank/a {"targetRefs": [@a], "action": "ALLOW", "rules": [{}]}"#,
    r#"put AccessPolicy bank/a {"targetRefs": [@a], "action": "DENY",
        "rules": [{"from": [{"workspaces": ["shop"]}]}]}"#,
    r#"put AccessPolicy shop-eu/a {"targetRefs": [@a], "action": "ALLOW", "mode": "Audit",
        "rules": [{"from": [{"workspaces": ["shop"]}]}]}"#,
    r#"put TrafficPolicy bank/a {"targetRefs": [@a], "breaker": {"maxRequests": 9},
        "limits": [{"requests": 3, "from": [{"workspaces": ["shop"]}]}]}"#,
    r#"put RoleBinding a {"role": "exporter", "scope": "tenant:retail",
        "subjects": ["agent:east"]}"#,
    r#"put RoleBinding b {"role": "own", "scope": "workspace:bank",
        "subjects": ["agent:east", "agent:west"]}"#,
    r#"put Role own {"rules": [{"kinds": ["ServiceExport"], "verbs": ["write"]}]}"#,
    r#"put Role own {"rules": [{"kinds": ["ServiceExport"], "verbs": ["read"]}]}"#,
    "delete RoleBinding a",
    "delete RoleBinding b",
    "revert 1.REV",
];

fn federation() -> StateFixture {
    let mut session = StateFixture::default();
    for line in ["bootstrap 1 demo", "put Cluster east {}", "put Cluster west {}"] {
        session.run(line);
    }
    run(&mut session, (COMMANDS[0], 0));
    session
}

fn history() -> impl Strategy<Value = Vec<(&'static str, u64)>> {
    prop::collection::vec((prop::sample::select(COMMANDS), 0u64..8), 0..40)
}

fn run(session: &mut StateFixture, (command, back): (&str, u64)) {
    let recent = session.state.revision().index.saturating_sub(back).to_string();
    let next = session.state.applied_index().to_string();
    session.run(&command.replace("REV", &recent).replace("NEXT", &next));
}

fn caller(namespace: Option<&str>) -> CallerInfo {
    let identity = namespace.map(|it| parse(&format!("spiffe://east.rialto/ns/{it}/sa/app")));
    CallerInfo { identity, cluster: parse("east"), address: None, has_certificate: false }
}

/// Whether each caller may call each service.
fn decisions(snapshot: &Snapshot) -> Vec<bool> {
    let mut allowed = Vec::new();
    for service in SERVICES.map(parse::<ServiceName>) {
        let operation = Operation { service: &service, backend: &service, http: None };
        for namespace in NAMESPACES.map(Some).into_iter().chain([None]) {
            allowed.push(authorize(snapshot, &caller(namespace), &operation).allowed);
        }
    }
    allowed
}

fn patterns(state: &State) -> Vec<(&NamespacePattern, &ResourceName)> {
    let listed = state.resources(Kind::Workspace).flat_map(|resource| {
        let Spec::Workspace(spec) = &resource.spec else { panic!("a workspace") };
        spec.namespaces.iter().map(|pattern| (pattern, &resource.metadata.name))
    });
    listed.collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn incremental_compilation_equals_a_full_one(history in history()) {
        let mut session = federation();
        let east: ClusterName = parse("east");
        let mut before = Compilation::default();
        let mut held: BTreeMap<Arc<str>, SnapshotEntry> = BTreeMap::new();
        for step in history {
            run(&mut session, step);
            // Sometimes several changes are compiled at once.
            if step.1 < 2 {
                continue;
            }
            let after = Compilation::new(&session.state, &before);
            let all = || after.sources(&east).into_iter().map(|(name, it)| (name, Some(it))).collect();
            for (name, source) in after.changes_since(&before, &east).unwrap_or_else(all) {
                match source {
                    Some(source) => held.insert(name, source.to_entry()),
                    None => held.remove(&name),
                };
            }
            let full = compile(&session.state, &east).0.into_iter();
            let full: BTreeMap<Arc<str>, _> = full.map(|it| (it.name().into(), it)).collect();
            prop_assert_eq!(&held, &full);
            for entry in full.values() {
                let SnapshotEntry::Service(service) = entry else { continue };
                prop_assert!(!service.virtual_ips.is_empty(), "{} has no address", service.name);
            }
            before = after;
        }
    }

    #[test]
    fn an_older_gateway_allows_nothing_more_and_differs_only_by_patterns(history in history()) {
        let mut session = federation();
        for step in history {
            run(&mut session, step);
        }
        let current = decisions(&session.snapshot_for(Format::CURRENT));
        let has_patterns = patterns(&session.state).iter().any(|(it, _)| !it.is_exact());
        for reader in Format::older_than(Format::CURRENT) {
            let older = decisions(&session.snapshot_for(reader));
            prop_assert!(older.iter().zip(&current).all(|(older, current)| !older || *current));
            prop_assert!(has_patterns || older == current);
        }
    }

    #[test]
    fn a_namespace_has_at_most_one_owner_and_the_index_finds_it(history in history()) {
        let mut session = federation();
        for step in history {
            run(&mut session, step);
            for namespace in NAMESPACES.map(parse::<Namespace>) {
                let mut owners = patterns(&session.state);
                owners.retain(|(pattern, _)| pattern.matches(namespace.as_str()));
                prop_assert!(owners.len() <= 1, "{owners:?}");
                let owner = owners.first().map(|(_, owner)| *owner);
                prop_assert_eq!(session.state.workspace_of(&namespace), owner);
            }
        }
    }
}

/// Admits one request to `bank/a` from each namespace, and keeps them all in flight.
fn admit_from(guardrail: &str, namespaces: &[&str], reader: Format) -> String {
    let mut session = federation();
    session.run(r#"put Workspace shop {"namespaces": ["shop-*"]}"#);
    session.run(&format!(r#"put Guardrail base {{"scope": "federation", {guardrail}}}"#));
    assert_eq!(session.state.has_rate_limits(), guardrail.contains("limits"));
    let mut world = World::from_script("own east");
    session.snapshot_for(reader).entries().into_iter().for_each(|entry| world.insert(entry));
    let service = parse("bank/a");
    let http = Some(HttpRequest::new("GET", "/", None, &[]));
    let operation = Operation { service: &service, backend: &service, http };
    let admitted = namespaces.iter().map(|namespace| {
        let call = Call { caller: &caller(Some(namespace)), operation, headers: None };
        admit(world.view(), &call, Transport::Tcp, RateLimitCharge::Due, world.now)
    });
    let admitted: Vec<Admission> = admitted.collect();
    let line = |(namespace, admission): (&&str, &Admission)| match admission {
        Admission::Refused(rejection) => format!("{namespace}: {}\n", rejection.text),
        Admission::Permit(_) | Admission::Wait(_) => format!("{namespace}: admitted\n"),
    };
    namespaces.iter().zip(&admitted).map(line).collect()
}

#[test]
fn a_limit_per_workspace_counts_all_namespaces_of_a_pattern_together() {
    let limit = r#""limits": [{"requests": 1, "each": "Workspace"}]"#;
    expect![[r#"
        shop-eu: admitted
        other: admitted
        shop-new: rate limit exceeded: `bank/a` allows 1 requests in 1s per workspace (Guardrail `base`); try again after the time in `Retry-After`
    "#]].assert_eq(&admit_from(
        limit,
        &["shop-eu", "other", "shop-new"],
        Format::CURRENT,
    ));
}

#[test]
fn current_and_released_gateways_enforce_the_circuit_breaker_of_a_guardrail() {
    let breaker = r#""breaker": {"maxRequests": 1}"#;
    expect![[r#"
        bank: admitted
        bank: circuit breaker: 1 requests to `bank/a` are in flight in this gateway, as many as Guardrail `base` allows; try again later
    "#]].assert_eq(&admit_from(breaker, &["bank", "bank"], Format::CURRENT));
    expect![[r#"
        bank: admitted
        bank: circuit breaker: 1 requests to `bank/a` are in flight in this gateway, as many as TrafficPolicy `bank/guardrail-base` allows; try again later
    "#]].assert_eq(&admit_from(breaker, &["bank", "bank"], Format::SEVENTH));
}

#[test]
fn only_new_features_need_the_new_format() {
    let mut session = StateFixture::default();
    session.run(r#"put Workspace shop {"namespaces": ["shop"]} protection=true"#);
    assert_eq!(session.state.stored_format(), Format::FIRST);
    let protected = session.state.resources(Kind::Workspace).next().expect("stored").clone();
    assert_eq!(crate::testing::actions::put_of(protected).format(), Format::EIGHTH);
    session.run(r#"put Workspace shop {"namespaces": ["shop-*"]}"#);
    assert_eq!(session.state.stored_format(), Format::EIGHTH);
}
