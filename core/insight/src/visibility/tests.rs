use rialto_control::liveness::{AgentReport, LivenessReport};
use rialto_control::state::Action;
use rialto_control::testing::session::StateFixture;
use rialto_types::error::Code;
use rialto_types::finding::{AgentDiagnostics, Finding, FindingLevel, FindingOwner};
use rialto_types::resource::cluster::{ComponentContact, ContactState};

use super::*;
use crate::check::StoredObjects;

const SETUP: &str = r#"bootstrap 1 test
put Cluster east {}
put Cluster west {}
put Workspace shop {"namespaces": ["books"]}
put Workspace bank {"namespaces": ["ledger"]}
put RoleBinding shop {"role": "service-owner", "scope": "workspace:shop", "subjects": ["user:ann", "user:al"]}
put RoleBinding east {"role": "operator", "scope": "cluster:east", "subjects": ["user:eve"]}
put RoleBinding all {"role": "viewer", "scope": "federation", "subjects": ["user:vic"]}
report east 1.1 namespaces books ledger service books/reviews http:80 exported service ledger/vault http:80 exported
report west 1.1 service ledger/vault http:80 exported"#;

fn federation() -> StateFixture {
    let mut fixture = StateFixture::default();
    for line in SETUP.lines() {
        let before = fixture.state.revision();
        let printed = fixture.run(line);
        assert!(fixture.state.revision() > before, "{line}: {printed}");
    }
    fixture
}

/// Writes a FailoverPolicy for a service, and returns the revision.
fn prefer(fixture: &mut StateFixture, service: &str, cluster: &str) -> Revision {
    let (_, name) = service.split_once('/').expect("a service");
    let spec = format!(r#"{{"targetRefs": [@{name}], "order": ["{cluster}"]}}"#);
    fixture.run(&format!("put FailoverPolicy {service} {spec}"));
    fixture.state.revision()
}

fn visibility(fixture: &StateFixture, name: &str) -> Visibility {
    let user = UserInfo { actor: format!("user:{name}"), ..UserInfo::default() };
    Visibility::of(fixture.state.clone(), &user)
}

fn summaries(visibility: &Visibility, count: usize) -> Vec<String> {
    visibility.history(count).items.into_iter().map(|entry| entry.summary).collect()
}

/// Everything that can be listed in a state.
fn listing(state: &State) -> String {
    let objects = Kind::ALL.map(|kind| state.list(kind, None));
    let clusters: Vec<_> =
        state.clusters().map(|it| (it.name, it.namespaces, it.services)).collect();
    format!("{objects:?} {clusters:?} {:?}", state.history(usize::MAX))
}

#[test]
fn a_restricted_state_names_no_other_team() {
    let mut fixture = federation();
    prefer(&mut fixture, "books/reviews", "west");
    prefer(&mut fixture, "ledger/vault", "west");
    let cases = [
        ("ann", &["reviews", "shop", "west"][..], &["ledger", "vault", "bank", "user:eve"][..]),
        ("eve", &["east"], &["books", "ledger", "shop", "west"]),
        ("vic", &["reviews", "vault", "bank"], &["user:ann", "bootstrap"]),
        ("nobody", &[], &["east", "books", "shop"]),
    ];
    for (user, shown, hidden) in cases {
        let text = listing(&visibility(&fixture, user).state());
        shown.iter().for_each(|name| assert!(text.contains(name), "{user} misses {name}"));
        hidden.iter().for_each(|name| assert!(!text.contains(name), "{user} sees {name}: {text}"));
    }
    assert_eq!(Visibility::of(fixture.state.clone(), &UserInfo::admin()).state(), fixture.state);
}

#[test]
fn a_policy_that_allows_another_workspace_has_no_dangling_reference() {
    let mut fixture = federation();
    let rules = r#""action": "ALLOW", "rules": [{"from": [{"workspaces": ["bank"]}]}]"#;
    fixture
        .run(&format!(r#"put AccessPolicy books/callers {{"targetRefs": [@reviews], {rules}}}"#));
    let state = visibility(&fixture, "ann").state();
    let stored = StoredObjects::from_state(&state, &LivenessReport::default());
    let statuses: Vec<_> = stored.rules.iter().map(|rule| &rule.status).collect();
    assert_eq!(statuses, [&None]);
    assert!(!listing(&state).contains("ledger"), "its namespaces stay hidden");
}

#[test]
fn an_export_stays_refused_for_a_user_who_cannot_read_the_binding() {
    let mut fixture = federation();
    fixture.run("report west 1.2 service books/reviews http:80 exported");
    let open = visibility(&fixture, "ann").state();
    fixture.run(
        r#"put RoleBinding west
            {"role": "exporter", "scope": "workspace:bank", "subjects": ["agent:west"]}"#,
    );
    let state = visibility(&fixture, "ann").state();
    let service = "books/reviews".parse().expect("a service");
    let status = state.service_status(&service).expect("visible");
    assert_eq!(Some(&status), fixture.state.service_status(&service).as_ref());
    assert_eq!(status.refused_exports, ["west".parse::<ClusterName>().expect("a name")]);
    assert!(state.diff(&open).services.contains(&service));
    assert!(!listing(&state).contains("bank"));
    assert_eq!(state.workspace_of(&"ledger".parse().expect("a namespace")), None);
}

#[test]
fn users_with_the_same_grants_share_a_key() {
    let fixture = federation();
    let key = |name| visibility(&fixture, name).key();
    assert_eq!(key("ann"), key("al"));
    assert_ne!(key("ann"), key("vic"));
}

#[test]
fn the_history_limit_counts_visible_entries() {
    let mut fixture = federation();
    prefer(&mut fixture, "books/reviews", "west");
    for cluster in ["west", "east", "west"] {
        prefer(&mut fixture, "ledger/vault", cluster);
    }
    assert_eq!(
        summaries(&visibility(&fixture, "ann"), 2),
        ["created FailoverPolicy books/reviews", "created Workspace shop"]
    );
}

#[test]
fn a_user_sees_their_own_refusals_without_hidden_objects() {
    let mut fixture = federation();
    prefer(&mut fixture, "ledger/vault", "east");
    fixture.run("as user:eve");
    fixture.run("delete Cluster east");
    let refusal = |visibility: Visibility| visibility.history(1).items.remove(0).refused;
    assert_eq!(
        refusal(visibility(&fixture, "eve")).as_deref(),
        Some("Cluster east is needed by objects outside your scopes")
    );
    assert_eq!(refusal(visibility(&fixture, "eve").shared()), None);
    assert_eq!(refusal(visibility(&fixture, "vic")), None);
    let stored = fixture.state.history(1).items.remove(0).refused.expect("refused");
    assert_eq!(
        visibility(&fixture, "vic").refusal(&stored),
        "Cluster east is needed by FailoverPolicy ledger/vault and others"
    );
}

#[test]
fn findings_keep_their_text_only_for_visible_services() {
    let finding = |about| Finding::new(about, FindingLevel::Warning, format!("{about}: ledger"));
    let unowned =
        ["service books/reviews", "service ledger/vault", "HTTPRoute ledger/a", "registry"];
    let owned = ["books", "ledger"].map(|namespace| {
        finding("JWT keys").with_owner(FindingOwner::Namespace(namespace.parse().expect("a name")))
    });
    let findings = unowned.map(finding).into_iter().chain(owned).collect();
    let version = String::new();
    let agent = AgentReport {
        cluster: "east".parse().expect("a name"),
        contact: ComponentContact { state: ContactState::Connected, age_ms: None },
        health: Vec::new(),
        health_age_ms: None,
        examined: Some(AgentDiagnostics {
            local_rules: Default::default(),
            inventory: None,
            direct_access: Default::default(),
            version,
            clock_ahead_ms: 0,
            age_ms: 0,
            pod: None,
            findings,
        }),
    };
    let report = LivenessReport { agents: vec![agent], ..LivenessReport::default() };
    let fixture = federation();
    assert_eq!(visibility(&fixture, "vic").liveness(report.clone()), report);
    let mut seen = visibility(&fixture, "ann").liveness(report);
    let findings = seen.agents.remove(0).examined.expect("diagnostics").findings;
    let texts: Vec<_> =
        findings.iter().map(|it| (&*it.about, it.text.contains("ledger"))).collect();
    assert_eq!(texts, [("service books/reviews", true), ("registry", false), ("JWT keys", true)]);
}

#[test]
fn another_teams_route_shows_only_that_it_uses_a_visible_service() {
    let visibility = visibility(&federation(), "ann");
    for (backend, authorizer, is_shown) in [
        ("books/reviews", "ledger/vault", true),
        ("ledger/vault", "books/reviews", true),
        ("ledger/vault", "ledger/vault", false),
    ] {
        let rule = serde_json::json!({
            "kind": "EdgeRoute", "object": "HTTPRoute ledger/a", "text": "at Gateway ledger/b",
            "services": [backend], "authorizer": authorizer,
        });
        let seen = visibility.local_rule(&serde_json::from_value(rule).expect("a rule"));
        assert_eq!((seen.is_some(), format!("{seen:?}").contains("ledger")), (is_shown, false));
    }
}

#[test]
fn a_clusters_imports_name_other_teams_services_only_to_those_who_may_write_it() {
    let mut fixture = federation();
    fixture.run(r#"put RoleBinding own {"role": "operator", "scope": "cluster:east", "subjects": ["user:ada"]}"#);
    fixture.run(r#"put Cluster east {"imports": {"mode": "Requested", "always": ["books/reviews", "ledger/vault"]}}"#);
    let always = |user| {
        let change = visibility(&fixture, user).history(1).items.remove(0).changes.remove(0);
        change.after.expect("a Cluster").spec["imports"]["always"].to_string()
    };
    assert_eq!(always("ann"), r#"["books/reviews"]"#);
    for user in ["vic", "ada"] {
        assert_eq!(always(user), r#"["books/reviews","ledger/vault"]"#, "{user}");
    }
}

fn plan_revert(fixture: &StateFixture, name: &str, to: Revision) -> Result<Action, Code> {
    let visibility = visibility(fixture, name);
    visibility.permissions().plan_revert(&fixture.state, to, fixture.now).map_err(|it| it.code)
}

#[test]
fn a_revert_leaves_other_teams_alone_even_if_they_write_meanwhile() {
    let mut fixture = federation();
    let start = fixture.state.revision();
    prefer(&mut fixture, "books/reviews", "west");
    prefer(&mut fixture, "ledger/vault", "west");
    let action = plan_revert(&fixture, "ann", start).expect("allowed");
    prefer(&mut fixture, "ledger/later", "west");
    fixture.apply(action).outcome.expect("accepted");
    assert_eq!(
        fixture.run("list FailoverPolicy"),
        "FailoverPolicy ledger/later\nFailoverPolicy ledger/vault\n"
    );
}

#[test]
fn a_revert_fails_if_an_object_changed_since_it_was_authorized() {
    let mut fixture = federation();
    let start = fixture.state.revision();
    prefer(&mut fixture, "books/reviews", "west");
    let action = plan_revert(&fixture, "ann", start).expect("allowed");
    prefer(&mut fixture, "books/reviews", "east");
    assert_eq!(fixture.apply(action).outcome.map_err(|it| it.code()), Err(Code::Conflict));
}

#[test]
fn a_revert_needs_the_permission_for_every_visible_change() {
    let mut fixture = federation();
    let start = fixture.state.revision();
    fixture.run("drain east");
    assert_eq!(plan_revert(&fixture, "ann", start), Err(Code::Forbidden));
    assert_eq!(plan_revert(&fixture, "vic", start), Err(Code::Forbidden));
    let action = plan_revert(&fixture, "eve", start).expect("her cluster");
    assert_eq!(fixture.apply(action).changed.len(), 1);
}

#[test]
fn a_revert_across_teams_shows_each_team_its_own_changes() {
    let mut fixture = federation();
    let start = fixture.state.revision();
    prefer(&mut fixture, "books/reviews", "west");
    prefer(&mut fixture, "ledger/vault", "west");
    fixture.run("because the vault broke");
    fixture.run(&format!("revert {start}"));
    let entry = visibility(&fixture, "ann").history(1).items.remove(0);
    assert_eq!((entry.changes.len(), entry.reason), (1, None));
}

#[test]
fn another_teams_revision_cannot_be_undone_or_identified() {
    let mut fixture = federation();
    let own = prefer(&mut fixture, "books/reviews", "west");
    let other = prefer(&mut fixture, "ledger/vault", "west");
    fixture.run("drain east");
    let ann = visibility(&fixture, "ann");
    let undo = |revision| ann.permissions().plan_undo(&fixture.state, &ann.state(), revision);
    assert!(matches!(undo(own), Ok(Action::Delete { .. })));
    assert_eq!(
        undo(other).expect_err("hidden").detail,
        format!("{other} changed 0 objects, not one")
    );
    assert_eq!(undo(fixture.state.revision()).expect_err("a cluster").code, Code::Forbidden);
}
