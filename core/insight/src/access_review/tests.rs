use std::collections::BTreeMap;
use std::time::Duration;

use rialto_control::state::{Action, Precondition};
use rialto_control::testing::actions::{put_of, report};
use rialto_control::testing::session::{StateFixture, port};
use rialto_routing::testing::world::parse;
use rialto_types::api::access_review::{
    AccessMatrix, AccessMatrixQuery, CallAccess, CanIQuery, HistoryFilter, WhoCanQuery,
};
use rialto_types::error::Code;
use rialto_types::id::{Revision, ServiceName, Timestamp};
use rialto_types::object::{Document, Key};
use rialto_types::resource::tenancy::ApiTokenSpec;
use serde_json::{Value, json};

use super::*;
use crate::limits;
use crate::view::changes::matches_filter;

fn key(kind: Kind, name: &str) -> Key {
    let (namespace, name) = name.split_once('/').map_or((None, name), |it| (Some(it.0), it.1));
    Key { kind, namespace: namespace.map(parse), name: parse(name) }
}

fn put(fixture: &mut StateFixture, kind: Kind, name: &str, spec: Value) -> Revision {
    let Key { namespace, name, .. } = key(kind, name);
    let document: Document = from_json(json!({
        "apiVersion": kind.api_version(), "kind": kind, "spec": spec,
        "metadata": { "namespace": namespace, "name": name },
    }));
    let applied = fixture.apply(put_of(document.into_resource().expect("valid")));
    applied.outcome.expect("accepted");
    applied.revision
}

fn delete(fixture: &mut StateFixture, kind: Kind, name: &str) -> Revision {
    let action = Action::Delete { key: key(kind, name), precondition: Precondition::None };
    let applied = fixture.apply(action);
    applied.outcome.expect("accepted");
    applied.revision
}

fn bind(fixture: &mut StateFixture, name: &str, role: &str, scope: &str, subject: &str) {
    let spec = json!({ "role": role, "scope": scope, "subjects": [subject] });
    put(fixture, Kind::RoleBinding, name, spec);
}

fn policy(fixture: &mut StateFixture, service: &str, action: &str, rules: Value) -> Revision {
    let name = parse::<ServiceName>(service).name;
    let target = json!({ "group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": name });
    let spec = json!({ "targetRefs": [target], "action": action, "rules": rules });
    put(fixture, Kind::AccessPolicy, &format!("{service}-{}", action.to_lowercase()), spec)
}

fn create_token(fixture: &mut StateFixture, name: &str, ttl: Duration) -> Revision {
    let spec = ApiTokenSpec {
        role: parse("service-owner"),
        scope: parse("workspace:shop"),
        expires_at: fixture.now.plus(ttl),
        secret_hash: String::new(),
        created_by: "token:admin".into(),
    };
    fixture.apply(Action::CreateApiToken { name: parse(name), spec }).revision
}

/// Most numbered clusters have headless services: 2,000 virtual IPs take long to allocate.
fn add_cluster(fixture: &mut StateFixture, name: &str, services: impl Iterator<Item = String>) {
    put(fixture, Kind::Cluster, name, json!({}));
    let headless = (name.starts_with("cluster-") && name != "cluster-0").then(|| json!([]));
    let service = json!({ "ports": [port("http:80")], "exported": true, "headless": headless });
    let services: BTreeMap<_, _> =
        services.map(|name| (parse(&name), from_json(service.clone()))).collect();
    let action = Action::ApplyReport(Box::new(report(parse(name), None, 1, services)));
    fixture.apply(action).outcome.expect("accepted");
}

fn from_json<T: serde::de::DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).expect("a valid value")
}

fn user(actor: &str) -> UserInfo {
    UserInfo { actor: actor.into(), ..UserInfo::default() }
}

/// The tenant `retail` has the workspaces `shop` and `toys`; the workspace `bank` has no tenant.
fn federation() -> StateFixture {
    let mut fixture = StateFixture::default();
    fixture.run("bootstrap 1 demo");
    for cluster in ["east", "west"] {
        let services = ["books/reviews", "books/details", "vault/ledger"].map(String::from);
        add_cluster(&mut fixture, cluster, services.into_iter());
    }
    put(&mut fixture, Kind::Tenant, "retail", json!({}));
    for (name, spec) in [
        ("shop", json!({ "namespaces": ["books", "cart"], "tenant": "retail" })),
        ("toys", json!({ "namespaces": ["dolls"], "tenant": "retail" })),
        ("bank", json!({ "namespaces": ["vault"] })),
    ] {
        put(&mut fixture, Kind::Workspace, name, spec);
    }
    bind(&mut fixture, "owner", "service-owner", "workspace:shop", "user:owner");
    bind(&mut fixture, "reader", "viewer", "workspace:shop", "user:reader");
    bind(&mut fixture, "lead", "administrator", "tenant:retail", "user:lead");
    bind(&mut fixture, "banker", "administrator", "workspace:bank", "user:banker");
    bind(&mut fixture, "platform", "administrator", "federation", "group:platform");
    fixture
}

/// `VERB KIND [LOCATION]`
fn question(text: &str) -> Value {
    let words: Vec<&str> = text.split(' ').collect();
    json!({ "verb": words[0], "kind": words[1], "in": words.get(2) })
}

/// `yes`, or who could grant it.
fn can_i(state: &State, actor: &str, query: Value) -> Result<String, Code> {
    let query: CanIQuery = from_json(query);
    let decision = Reviewer::new(state, &user(actor)).can_i(&query, Timestamp::default());
    let decision = decision.map_err(|problem| problem.code)?;
    let grantors: Vec<String> = decision.grantors.into_iter().map(|it| it.subject).collect();
    Ok(if decision.allowed { "yes".into() } else { grantors.join(" ") })
}

fn who_can(fixture: &StateFixture, actor: &str, text: &str, at: Option<Revision>) -> String {
    let query = WhoCanQuery { at, ..from_json(question(text)) };
    let found = Reviewer::new(&fixture.state, &user(actor)).who_can(&query, fixture.now);
    let holders = found.expect("retained").holders.into_iter();
    holders.map(|holder| holder.subject).collect::<Vec<_>>().join(" ")
}

fn row(matrix: &AccessMatrix, service: &str) -> String {
    let row = matrix.rows.iter().find(|row| row.service == parse(service)).expect("a row");
    let cells = matrix.callers.iter().zip(&row.cells);
    let cells = cells.map(|(caller, cell)| format!("{}={}", caller.name, cell.access.as_str()));
    cells.collect::<Vec<_>>().join(" ")
}

fn matrix(state: &State, actor: &str) -> AccessMatrix {
    Reviewer::new(state, &user(actor)).access_matrix(&AccessMatrixQuery::default())
}

#[test]
fn whoami_lists_what_each_grant_covers() {
    let state = federation().state;
    let me = Reviewer::new(&state, &user("user:lead")).whoami();
    let grants = serde_json::to_value(&me.grants).expect("JSON");
    assert_eq!(me.grants.len(), 1);
    assert_eq!(grants[0]["workspaces"], json!(["shop", "toys"]));
    assert_eq!(grants[0]["namespaces"], json!(["books", "cart", "dolls"]));
}

#[test]
fn can_i_names_only_grantors_of_ones_own_team() {
    let state = federation().state;
    let global = "group:platform token:admin";
    let own = "user:lead group:platform token:admin";
    for (actor, asked, expected) in [
        ("user:owner", "write HTTPRoute namespace:books", "yes"),
        ("user:owner", "write HTTPRoute", "yes"),
        ("user:reader", "write HTTPRoute namespace:books", own),
        ("user:reader", "write HTTPRoute", own),
        ("user:reader", "write HTTPRoute namespace:vault", global),
        ("user:reader", "write HTTPRoute namespace:dolls", global),
        ("user:reader", "write HTTPRoute namespace:missing", global),
        ("user:nobody", "read Service namespace:books", global),
        ("user:lead", "write Workspace workspace:shop", global),
        ("user:lead", "operate Federation", global),
        ("user:banker", "read Federation", global),
        ("user:banker", "read AuditLog", global),
        ("user:banker", "read AuditLog workspace:bank", global),
        ("user:lead", "operate Cluster", global),
        ("user:owner", "operate Cluster", global),
    ] {
        let answer = can_i(&state, actor, question(asked));
        assert_eq!(answer.as_deref(), Ok(expected), "{actor}: {asked}");
    }
}

#[test]
fn asking_for_another_user_counts_only_readable_grants() {
    let state = federation().state;
    let ask = |actor: &str, subject: &str, groups: Option<&str>| {
        let mut query = question("write HTTPRoute");
        query["as"] = json!(subject);
        query["groups"] = json!(groups);
        can_i(&state, actor, query).map(|answer| answer == "yes")
    };
    assert_eq!(ask("user:lead", "user:owner", None), Ok(true));
    assert_eq!(ask("user:lead", "user:banker", None), Ok(false));
    assert_eq!(ask("token:admin", "user:banker", None), Ok(true));
    assert_eq!(ask("token:admin", "user:new", Some("other,platform")), Ok(true));
    assert_eq!(ask("token:admin", "token:missing", Some("platform")), Ok(false));
    assert_eq!(ask("token:admin", "owner", None), Err(Code::BadQuery));
    assert_eq!(ask("user:owner", "user:lead", None), Err(Code::Forbidden));
}

#[test]
fn only_grants_in_the_federation_read_the_audit_log() {
    let found = who_can(&federation(), "token:admin", "read AuditLog", None);
    assert_eq!(found, "group:platform token:admin");
}

#[test]
fn a_denial_for_another_user_says_that_groups_must_be_named() {
    let state = federation().state;
    for (subject, groups, has_note) in
        [("user:ada", None, true), ("user:ada", Some("other"), false), ("group:other", None, false)]
    {
        let mut query = question("write HTTPRoute");
        query["as"] = json!(subject);
        query["groups"] = json!(groups);
        let query: CanIQuery = from_json(query);
        let admin = user("token:admin");
        let decision = Reviewer::new(&state, &admin).can_i(&query, Timestamp::default());
        assert_eq!(decision.expect("valid").reason.contains("`--as-group`"), has_note, "{subject}");
    }
}

#[test]
fn who_could_have_includes_deleted_bindings_and_expired_tokens() {
    let mut fixture = federation();
    create_token(&mut fixture, "revoked", Duration::from_secs(3_600));
    let then = Some(create_token(&mut fixture, "expired", Duration::from_secs(60)));
    fixture.now = fixture.now.plus(Duration::from_secs(61));
    delete(&mut fixture, Kind::ApiToken, "revoked");
    delete(&mut fixture, Kind::RoleBinding, "owner");
    let asked = "write HTTPRoute namespace:books";
    assert_eq!(
        who_can(&fixture, "token:admin", asked, None),
        "group:platform user:lead token:admin"
    );
    assert_eq!(
        who_can(&fixture, "user:lead", asked, then),
        "token:expired token:revoked user:lead user:owner token:admin"
    );
    assert_eq!(who_can(&fixture, "user:banker", asked, then), "token:admin");
}

#[test]
fn objects_at_a_revision_equal_those_stored_then() {
    let mut fixture = federation();
    let mut states = vec![fixture.state.clone()];
    let steps: [&dyn Fn(&mut StateFixture) -> Revision; 7] = [
        &|it| policy(it, "books/reviews", "ALLOW", json!([])),
        &|it| create_token(it, "ci", Duration::from_secs(60)),
        &|it| policy(it, "books/reviews", "ALLOW", json!([{}])),
        &|it| delete(it, Kind::ApiToken, "ci"),
        &|it| delete(it, Kind::AccessPolicy, "books/reviews-allow"),
        &|it| put(it, Kind::Cluster, "west", json!({ "drained": true })),
        &|it| delete(it, Kind::Cluster, "west"),
    ];
    for step in steps {
        step(&mut fixture);
        states.push(fixture.state.clone());
    }
    for then in states {
        let past = fixture.state.objects_at(then.revision()).expect("retained");
        for kind in Kind::ALL {
            assert!(past.resources(kind).eq(then.resources(kind)), "{kind} at {}", then.revision());
        }
    }
}

#[test]
fn a_revision_outside_the_history_is_refused() {
    let mut fixture = federation();
    let code = |fixture: &StateFixture, kind, at| {
        fixture.state.check_retained(kind, at).err().map(|problem| problem.code)
    };
    let before_token = fixture.state.revision();
    let with_token = create_token(&mut fixture, "ci", Duration::from_secs(60));
    assert_eq!(code(&fixture, Kind::Service, with_token), Some(Code::BadQuery));
    assert_eq!(code(&fixture, Kind::Role, parse("1.99999")), Some(Code::BadQuery));
    for _ in 0..limits::AUDIT_ENTRIES_MAX {
        let key = key(Kind::Role, "missing");
        fixture.apply(Action::Delete { key, precondition: Precondition::None });
    }
    assert_eq!(code(&fixture, Kind::ApiToken, before_token), None, "refusals evict no change");
    for number in 0..limits::AUDIT_ENTRIES_MAX {
        fixture.apply(Action::ReplaceToken { admin_token_hash: number.to_string() });
    }
    assert_eq!(code(&fixture, Kind::ApiToken, before_token), Some(Code::RevisionGone));
    assert_eq!(code(&fixture, Kind::ApiToken, with_token), None);
    assert_eq!(code(&fixture, Kind::Role, before_token), None);
    assert!(
        !who_can(&fixture, "token:admin", "write HTTPRoute", Some(before_token)).contains("ci")
    );
    for number in 0..=limits::HISTORY_ENTRIES_MAX {
        put(&mut fixture, Kind::Tenant, "retail", json!({ "description": number.to_string() }));
    }
    assert_eq!(code(&fixture, Kind::Role, with_token), Some(Code::RevisionGone));
}

#[test]
fn the_history_is_filtered_by_object_and_actor() {
    let mut fixture = federation();
    let changed = policy(&mut fixture, "books/reviews", "ALLOW", json!([]));
    policy(&mut fixture, "books/details", "ALLOW", json!([]));
    let find = |kind, name: &str, actor: &str| -> Vec<Revision> {
        let Key { namespace, name, .. } = key(kind, name);
        let filter = HistoryFilter {
            kind: Some(kind),
            namespace,
            name: Some(name),
            actor: Some(actor.into()),
            ..HistoryFilter::default()
        };
        let entries = fixture.state.history_entries();
        entries
            .filter(|entry| matches_filter(&fixture.state, entry, &filter))
            .map(|it| it.revision)
            .collect()
    };
    assert_eq!(find(Kind::AccessPolicy, "books/reviews-allow", "token:admin"), [changed]);
    assert_eq!(find(Kind::Service, "books/reviews", "token:admin"), [changed]);
    assert_eq!(find(Kind::Service, "vault/reviews", "token:admin"), []);
    assert_eq!(find(Kind::Service, "books/reviews", "user:owner"), []);
}

#[test]
fn the_matrix_tells_all_calls_from_some_and_none() {
    let shop = json!([{ "workspaces": ["shop"] }]);
    let cases = [
        ("ALLOW", json!([{ "from": shop }]), "denied allowed denied denied"),
        ("ALLOW", json!([]), "denied denied denied denied"),
        (
            "ALLOW",
            json!([{ "from": shop, "to": [{ "methods": ["GET"] }] }]),
            "denied partly denied denied",
        ),
        ("ALLOW", json!([{ "from": [{ "clusters": ["east"] }] }]), "partly partly partly partly"),
        (
            "ALLOW",
            json!([{ "from": [{ "clusters": ["east", "west"] }] }]),
            "allowed allowed allowed allowed",
        ),
        (
            "ALLOW",
            json!([{ "from": [{ "identities": ["spiffe://*/ns/vault/sa/a"] }] }]),
            "partly denied denied denied",
        ),
        (
            "ALLOW",
            json!([{ "from": [{ "identities": ["spiffe://*/ns/new/*"] }] }]),
            "denied denied denied partly",
        ),
        // A DENY rule that names callers also matches unauthenticated clients.
        ("DENY", json!([{ "from": shop }]), "allowed denied allowed partly"),
        ("DENY", json!([{ "to": [{ "paths": ["/admin/*"] }] }]), "partly partly partly partly"),
    ];
    for (action, rules, expected) in cases {
        let mut fixture = federation();
        policy(&mut fixture, "books/reviews", action, rules.clone());
        let columns = ["bank", "shop", "toys", "all others"].iter().zip(expected.split(' '));
        let expected: Vec<_> = columns.map(|(name, access)| format!("{name}={access}")).collect();
        let found = row(&matrix(&fixture.state, "token:admin"), "books/reviews");
        assert_eq!(found, expected.join(" "), "{action} {rules}");
    }
}

#[test]
fn answers_about_calls_hide_the_namespaces_of_other_teams() {
    let mut fixture = federation();
    let rules = json!([{ "from": [{ "workspaces": ["bank", "shop"] }] }]);
    policy(&mut fixture, "books/reviews", "ALLOW", rules);
    let state = &fixture.state;
    let seen = matrix(state, "user:owner");
    assert_eq!(seen.services_total, 2);
    assert_eq!(row(&seen, "books/reviews"), "shop=allowed all others=partly");
    let owner = user("user:owner");
    let reviewer = Reviewer::new(state, &owner);
    let answer = reviewer.who_can_call(&parse("books/reviews"), None).expect("readable");
    assert_eq!(answer.rules[0].reason, "rule 0 of AccessPolicy books/reviews-allow");
    assert!(answer.rules[0].callers.starts_with("workspace bank or shop (namespace books or"));
    assert!(!format!("{seen:?} {answer:?}").contains("vault"));
    let code = |service| reviewer.who_can_call(&parse(service), None).err().map(|it| it.code);
    assert_eq!(code("vault/ledger"), Some(Code::Forbidden));
    assert_eq!(code("books/missing"), Some(Code::NotFound));
}

#[test]
fn a_policy_in_audit_mode_is_listed_but_denies_nobody() {
    let mut fixture = federation();
    let target =
        json!({ "group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": "reviews" });
    let rules = json!([{ "from": [{ "workspaces": ["shop"] }] }]);
    let spec =
        json!({ "targetRefs": [target], "action": "ALLOW", "mode": "Audit", "rules": rules });
    put(&mut fixture, Kind::AccessPolicy, "books/trial", spec);
    let seen = matrix(&fixture.state, "user:lead");
    assert_eq!(row(&seen, "books/reviews"), "shop=allowed toys=allowed all others=allowed");
    let warns = seen.rows[1].cells.iter().map(|cell| cell.reason.contains("books/trial"));
    assert_eq!(warns.collect::<Vec<_>>(), [false, true, true]);
    let answer = Reviewer::new(&fixture.state, &user("user:lead"))
        .who_can_call(&parse("books/reviews"), None);
    let answer = answer.expect("readable");
    assert!(answer.summary.starts_with("every workload may call it"), "{answer:?}");
    assert_eq!(answer.rules.iter().map(|rule| rule.audit).collect::<Vec<_>>(), [true]);
}

#[test]
fn callers_that_need_a_token_are_partly_allowed() {
    let mut fixture = federation();
    let target =
        json!({ "group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": "reviews" });
    let jwt = json!({ "issuer": "id", "audiences": ["shop"], "jwksUri": "https://id.example/k" });
    let claims = json!([{ "name": "scope", "values": ["read"] }]);
    let rules = json!([{ "from": [{ "workspaces": ["shop"] }], "claims": claims }]);
    let spec = json!({ "targetRefs": [target], "action": "ALLOW", "jwt": jwt, "rules": rules });
    put(&mut fixture, Kind::AccessPolicy, "books/users", spec);
    let seen = matrix(&fixture.state, "user:lead");
    assert_eq!(row(&seen, "books/reviews"), "shop=partly toys=denied all others=denied");
    assert!(seen.rows[1].cells[0].reason.contains("needs a token"), "{seen:?}");
    let answer = Reviewer::new(&fixture.state, &user("user:lead"))
        .who_can_call(&parse("books/reviews"), None);
    let answer = answer.expect("readable");
    assert!(answer.summary.contains("needs a token"), "{answer:?}");
    assert!(answer.rules[0].callers.ends_with("token from id for shop whose scope has read"));
}

#[test]
fn an_edge_gateway_is_among_the_other_callers() {
    let mut fixture = federation();
    let rules = json!([{ "from": [{ "identities": ["spiffe://*/ns/books/gateway/*"] }] }]);
    policy(&mut fixture, "books/reviews", "ALLOW", rules);
    let seen = matrix(&fixture.state, "user:lead");
    assert_eq!(row(&seen, "books/reviews"), "shop=denied toys=denied all others=partly");
    let answer = Reviewer::new(&fixture.state, &user("user:lead"))
        .who_can_call(&parse("books/reviews"), None);
    assert_eq!(
        answer.expect("readable").summary,
        "a call must match an ALLOW rule and no DENY rule"
    );
}

/// 50 clusters, and 50 teams with 40 services each. Every fourth service has a policy.
fn large_federation() -> StateFixture {
    let mut fixture = StateFixture::default();
    fixture.run("bootstrap 1 demo");
    for team in 0..50 {
        let services = (0..40).map(|number| format!("ns-{team}/service-{number}"));
        add_cluster(&mut fixture, &format!("cluster-{team}"), services);
        let name = format!("team-{team}");
        put(&mut fixture, Kind::Workspace, &name, json!({ "namespaces": [format!("ns-{team}")] }));
        let (scope, group) = (format!("workspace:{name}"), format!("group:{name}"));
        bind(&mut fixture, &name, "service-owner", &scope, &group);
    }
    for (team, number) in (0..50).flat_map(|team| (0..10).map(move |number| (team, number))) {
        let rules = json!([{ "from": [{ "workspaces": [format!("team-{team}")] }] }]);
        policy(&mut fixture, &format!("ns-{team}/service-{number}"), "ALLOW", rules);
    }
    fixture
}

#[expect(
    clippy::disallowed_methods,
    clippy::print_stderr,
    reason = "`--nocapture` shows the times, which no assertion uses"
)]
fn timed<T>(what: &str, work: impl FnOnce() -> T) -> T {
    let begun = std::time::Instant::now();
    let result = work();
    eprintln!("{what}: {:?}", begun.elapsed());
    result
}

#[test]
fn the_three_questions_with_50_clusters_and_2000_services() {
    let mut fixture = timed("building the state", large_federation);
    let early = fixture.state.resource(&key(Kind::RoleBinding, "team-49")).expect("bound");
    let early = early.metadata.resource_version;
    delete(&mut fixture, Kind::RoleBinding, "team-7");
    let state = &fixture.state;
    let admin = UserInfo::admin();
    let callers = timed("who may call", || {
        Reviewer::new(state, &admin).who_can_call(&parse("ns-7/service-3"), None)
    });
    assert_eq!(callers.expect("exists").rules[0].callers, "workspace team-7 (namespace ns-7)");
    let Key { kind, namespace, name } = key(Kind::Service, "ns-7/service-3");
    let filter =
        HistoryFilter { kind: Some(kind), namespace, name: Some(name), ..HistoryFilter::default() };
    let changes = timed("who changed", || {
        state.history_entries().filter(|entry| matches_filter(state, entry, &filter)).count()
    });
    assert_eq!(changes, 1);
    let asked = "write AccessPolicy namespace:ns-7";
    let holders = timed("who could have", || who_can(&fixture, "token:admin", asked, early));
    assert_eq!(holders, "group:team-7 token:admin");
    let page = timed("one page of the matrix", || matrix(state, "token:admin"));
    assert_eq!((page.services_total, page.callers_omitted), (2_000, 1));
    assert_eq!((page.rows.len(), page.callers.len()), (100, 50));
    assert_eq!(page.rows[0].cells[0].access, CallAccess::Allowed);
    assert_eq!(page.rows[0].cells[1].access, CallAccess::Denied);
}

#[test]
fn reviews_follow_guardrails_and_namespace_patterns() {
    let mut fixture = federation();
    fixture.run(r#"put Workspace toys {"namespaces": ["toys-*"], "tenant": "retail"}"#);
    fixture.run(r#"put Guardrail tenants {"scope": "federation", "isolation": {}}"#);
    let (admin, lead) = (UserInfo::admin(), user("user:lead"));
    let reviewer = Reviewer::new(&fixture.state, &admin);
    let matrix = reviewer.access_matrix(&from_json(json!({ "by": "workspace" })));
    let expected = "bank=denied shop=allowed toys=allowed all others=denied";
    assert_eq!(row(&matrix, "books/reviews"), expected);
    let callers = reviewer.who_can_call(&parse("books/reviews"), None).expect("it exists");
    let reasons: Vec<&str> = callers.rules.iter().map(|rule| rule.reason.as_str()).collect();
    assert_eq!(reasons, ["Guardrail tenants"; 2], "other tenants, and outside clients");
    let whoami = Reviewer::new(&fixture.state, &lead).whoami();
    assert_eq!(whoami.grants[0].namespace_patterns, ["toys-*"]);
}
