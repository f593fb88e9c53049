use rialto_control::liveness::LivenessReport;
use rialto_control::testing::session::StateFixture;
use rialto_routing::authorize::CallerInfo;
use rialto_routing::testing::transcript;
use rialto_routing::testing::world::parse;
use rialto_types::rbac::UserInfo;
use serde_json::json;

use crate::check::{CheckInput, StoredObjects, text, upgrade};
use crate::limits;
use crate::visibility::Visibility;

const GRANT: &str = r#"put RoleBinding home {"role": "service-owner", "scope": "federation", "subjects": ["agent:home"]}"#;

#[test]
fn transcripts() {
    transcript::check("check", || {
        let mut fixture = StateFixture::default();
        move |line: &str| match line {
            "exports" => check_group(&fixture, "export grants"),
            "statements" => check_group(&fixture, "statements"),
            "services" => check_group(&fixture, "services"),
            "stateful check" => check_group(&fixture, "stateful services"),
            _ => fixture.run(line),
        }
    });
}

#[test]
fn statements_beyond_a_clusters_limit_are_reported() {
    let mut fixture = federation();
    fixture.run(GRANT);
    let statements: Vec<String> = (0..=limits::STATEMENTS_PER_CLUSTER_MAX)
        .map(|at| format!("home TCPRoute books/r{at} invalid"))
        .collect();
    fixture.run(&format!("state {}", statements.join(" and ")));
    assert!(check_group(&fixture, "statements").contains("and more are ignored"));
}

#[test]
fn a_team_sees_only_its_own_statements_and_not_the_grant_behind_them() {
    let mut fixture = federation();
    let team = json!({"role": "viewer", "scope": "workspace:shop", "subjects": ["user:ann"]});
    fixture.run(&format!("put RoleBinding team {team}"));
    for namespace in ["books", "shop"] {
        fixture
            .run(&format!(r#"state home FailoverPolicy {namespace}/order {{"targetRefs": [@a]}}"#));
    }
    fixture.run(GRANT);
    let user = UserInfo { actor: "user:ann".into(), ..UserInfo::default() };
    let visibility = Visibility::of(fixture.state.clone(), &user);
    let visible = visibility.state();
    let keys: Vec<String> =
        visible.statement_verdicts().iter().map(|it| it.0.to_string()).collect();
    assert_eq!(keys, ["FailoverPolicy shop/order"]);
    let newest = &visibility.history(1).items[0];
    assert_eq!(
        (newest.summary.as_str(), newest.changes.len()),
        ("changed what clusters may state", 1)
    );
}

#[test]
fn an_unfinished_upgrade_changes_no_entry_and_names_the_edges_that_it_will_refuse() {
    let mut fixture = StateFixture::default();
    for line in [
        "bootstrap 1 demo 8",
        "put Cluster home {}",
        "report home 1.1 service shop/a http:80 exported service b/closed http:80 \
         service b/limited http:80 service b/open http:80",
        r#"put Workspace shop {"namespaces": ["shop"], "tenant": "retail"}"#,
        r#"put Guardrail apart {"scope": "federation", "isolation": {}}"#,
        r#"put AccessPolicy b/a {"targetRefs": [@closed], "action": "ALLOW"}"#,
        r#"put TrafficPolicy b/a {"targetRefs": [@limited], "limits": [{"requests": 1}]}"#,
    ] {
        fixture.run(line);
    }
    let upgraded = fixture.state.upgraded();
    let identity = Some(parse("spiffe://home.rialto/ns/shop/gateway/public"));
    let edge =
        CallerInfo { identity, cluster: parse("home"), address: None, has_certificate: true };
    let warning =
        |service| upgrade::check_edge(&upgraded, &parse(service), &edge).map(|it| it.text);
    for (service, effect) in
        [("shop/a", "Guardrail `apart`"), ("b/closed", "AccessPolicies"), ("b/limited", "limits")]
    {
        assert!(warning(service).expect(service).contains(effect), "{service}");
    }
    assert_eq!(warning("b/open"), None);
    let added = ["exposure", "access/b/closed", "traffic/b/limited"];
    assert_eq!(added.map(|it| fixture.run("compile home").contains(it)), [false; 3]);
    fixture.run("finish-upgrade");
    assert_eq!(added.map(|it| fixture.run("compile home").contains(it)), [true; 3]);
}

fn federation() -> StateFixture {
    let mut fixture = StateFixture::default();
    fixture.run("bootstrap 1 demo");
    fixture.run("put Cluster home {}");
    fixture.run("report home 1.1 service books/a http:80 exported");
    fixture.run(r#"put Workspace shop {"namespaces": ["shop"]}"#);
    fixture
}

/// What `rialto check` reports in one group.
fn check_group(StateFixture { state, now, .. }: &StateFixture, group: &str) -> String {
    let liveness = LivenessReport::default();
    let status = rialto_control::status::federation(state, &liveness, vec![], &[]);
    let stored = Some(StoredObjects::from_state(state, &liveness));
    let mut checks = CheckInput { stored, ..CheckInput::new(status) }.check("0.0.0", *now);
    checks.retain(|check| check.group == group);
    text::render(&checks, |_, text| text.to_owned())
}

#[test]
fn open_direct_calls_are_a_warning_only_where_an_export_denies_them() {
    let mut fixture = StateFixture::default();
    fixture.run("bootstrap 1 demo");
    fixture.run("put Cluster east {}");
    fixture.run("report east 1.1 service shop/till tcp:80 vip");
    let policy = r#"{"targetRefs": [@till], "action": "ALLOW", "rules": [{}]}"#;
    fixture.run(&format!("put AccessPolicy shop/callers {policy}"));
    assert!(check_group(&fixture, "direct calls").contains("- not closed"));
    fixture.run(r#"put ServiceExport shop/till {"directAccess": "Deny"}"#);
    let shown = check_group(&fixture, "direct calls");
    assert!(shown.contains("! shop/till: direct calls in east may be open"), "{shown}");
}
