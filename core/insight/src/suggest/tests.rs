use std::time::Instant;

use expect_test::expect;
use rialto_control::testing::session::StateFixture;
use rialto_control::traffic::{GatewayKey, MetricsStore, WindowSources};
use rialto_types::traffic::{TrafficKey, TrafficRecord, TrafficReport};

use super::*;

#[test]
fn allows_the_callers_that_were_served_and_names_the_rest() {
    let calls = [
        call("reviews", "reviews-v1", Some("page"), 10, 0),
        call("front", "reviews", Some("routed"), 3, 1),
        call("reviews", "reviews", Some("stream"), 0, 0),
        call("reviews", "reviews", Some("banned"), 4, 4),
        call("reviews", "reviews", None, 2, 0),
        call("ratings", "ratings", Some("unrelated"), 9, 0),
    ];
    expect![[r#"
        AccessPolicy books/reviews-observed from 2000 ms
        {"action":"ALLOW","mode":"Audit","rules":[{"from":[{"identities":["spiffe://east.rialto/ns/books/sa/page","spiffe://east.rialto/ns/books/sa/routed","spiffe://east.rialto/ns/books/sa/stream"]}]}],"targetRefs":[{"group":"multicluster.x-k8s.io","kind":"ServiceImport","name":"reviews"}]}
        callers in east without an identity are left out (calls: 2); register them with their agent, or add `clusters: [east]` as another `from` entry
        spiffe://east.rialto/ns/books/sa/banned is left out, because all of its calls were denied
        1 of 3 calls of spiffe://east.rialto/ns/books/sa/routed were denied; this policy allows every method and path that no DENY rule matches
        gateway g1 of west has not reported its traffic"#]].assert_eq(&suggest(&[], &calls, &SuggestionQuery::default()));
}

#[test]
fn can_be_enforced_for_every_cluster() {
    let query = SuggestionQuery { over: None, mode: Some(AccessMode::Enforce), any_cluster: true };
    let calls = [call("reviews", "reviews", Some("page"), 1, 0)];
    expect![[r#"
        AccessPolicy books/reviews-observed from 2000 ms
        {"action":"ALLOW","rules":[{"from":[{"identities":["spiffe://*/ns/books/sa/page"]}]}],"targetRefs":[{"group":"multicluster.x-k8s.io","kind":"ServiceImport","name":"reviews"}]}
        gateway g1 of west has not reported its traffic"#]].assert_eq(&suggest(&[], &calls, &query));
}

#[test]
fn warns_of_policies_that_it_replaces_or_leaves_in_effect() {
    let policies = ["wide", "reviews-observed"].map(|name| {
        format!(r#"put AccessPolicy books/{name} {{"targetRefs": [@reviews], "action": "ALLOW"}}"#)
    });
    let calls = [call("reviews", "reviews", Some("page"), 1, 0)];
    expect![[r#"
        AccessPolicy books/reviews-observed from 2000 ms
        {"action":"ALLOW","mode":"Audit","rules":[{"from":[{"identities":["spiffe://east.rialto/ns/books/sa/page"]}]}],"targetRefs":[{"group":"multicluster.x-k8s.io","kind":"ServiceImport","name":"reviews"}]}
        gateway g1 of west has not reported its traffic
        books/reviews has other ALLOW policies; their callers stay allowed until you delete them
        applying this replaces the existing AccessPolicy books/reviews-observed, which is enforced, by one that is not; this may open the service"#]].assert_eq(&suggest(&policies, &calls, &SuggestionQuery::default()));
}

#[test]
fn never_suggests_a_policy_that_allows_nobody() {
    let query = SuggestionQuery::default();
    expect!["RIA6001: no gateway has reported a call to `books/reviews` in the last 5m; gateway g1 of west has not reported its traffic"].assert_eq(&suggest(&[], &[], &query));
    let calls =
        [call("reviews", "reviews", None, 2, 0), call("reviews", "reviews", Some("banned"), 1, 1)];
    expect!["RIA6001: every caller of `books/reviews` in the last 5m was denied or has no identity, so the policy would allow nobody; gateway g1 of west has not reported its traffic"].assert_eq(&suggest(&[], &calls, &query));
}

#[test]
fn a_caller_that_never_had_a_valid_token_is_not_allowed() {
    let mut rejected = call("reviews", "reviews", Some("stranger"), 3, 3);
    rejected.counts.refused_by = [(Code::JwtRequired, 2), (Code::AccessDenied, 1)].into();
    let text = suggest(&[], &[rejected], &SuggestionQuery::default());
    assert!(text.contains("the policy would allow nobody"), "{text}");
}

#[test]
fn ignores_calls_before_the_window() {
    let query = SuggestionQuery { over: Some(Duration::from_secs(2)), ..Default::default() };
    let calls = [call("reviews", "reviews", Some("page"), 1, 0)];
    assert!(suggest(&[], &calls, &query).starts_with("RIA6001: no gateway has reported"));
}

#[test]
fn allows_a_nightly_job_but_no_earlier_caller_that_has_lost_its_access() {
    let earlier = |cluster: &str, account: &str, backends: &[&str]| PastCaller {
        cluster: cluster.parse().expect("a name"),
        identity: format!("spiffe://{cluster}.rialto/ns/books/sa/{account}").parse().ok(),
        last_served: rialto_types::id::Timestamp::from_unix_ms(1_000),
        backends: backends.iter().map(|it| it.parse().expect("a service")).collect(),
    };
    let direct = [("east", "nightly"), ("east", "revoked"), ("gone", "job"), ("east", "banned")];
    let services = [
        ("books/reviews", direct.map(|it| earlier(it.0, it.1, &[])).to_vec()),
        ("books/front", vec![earlier("east", "routed", &["books/reviews"])]),
        ("books/ratings", vec![earlier("east", "unrelated", &[])]),
    ];
    let services = services.map(|(name, callers)| (name.parse().expect("a service"), callers));
    let past = PastCallers { since: None, services: services.into() };
    let deny = [r#"put AccessPolicy books/deny {"targetRefs": [@reviews], "action": "DENY",
        "rules": [{"from": [{"identities": ["spiffe://*/ns/books/sa/revoked"]}]}]}"#
        .to_owned()];
    let calls = [call("reviews", "reviews", Some("banned"), 1, 1)];
    expect![[r#"
        AccessPolicy books/reviews-observed from 2000 ms
        {"action":"ALLOW","mode":"Audit","rules":[{"from":[{"identities":["spiffe://east.rialto/ns/books/sa/nightly","spiffe://east.rialto/ns/books/sa/routed"]}]}],"targetRefs":[{"group":"multicluster.x-k8s.io","kind":"ServiceImport","name":"reviews"}]}
        spiffe://east.rialto/ns/books/sa/banned is left out, because all of its calls were denied
        spiffe://east.rialto/ns/books/sa/revoked is left out (last: 1970-01-01T00:00:01.000Z), because today's policies deny it
        gateway g1 of west has not reported its traffic"#]].assert_eq(&suggest_with(&deny, (&calls, &past), &SuggestionQuery::default()));
    let query = SuggestionQuery { over: Some(Duration::from_secs(60)), ..Default::default() };
    assert!(suggest_with(&deny, (&calls, &past), &query).contains("would allow nobody"));
}

fn call(to: &str, backend: &str, account: Option<&str>, calls: u64, denied: u64) -> TrafficRecord {
    let service = |name| format!("books/{name}").parse().expect("a service");
    let caller = account.map(|name| format!("spiffe://east.rialto/ns/books/sa/{name}"));
    let key = TrafficKey {
        service: service(to),
        backend: Some(service(backend)),
        cluster: None,
        caller: caller.map(|id| id.parse().expect("an identity")),
    };
    let counts = TrafficCounts {
        requests: calls,
        refused: denied,
        refused_by: (denied > 0).then_some((Code::AccessDenied, denied)).into_iter().collect(),
        bytes_from_client: 100,
        ..TrafficCounts::default()
    };
    TrafficRecord { key, counts }
}

fn suggest(commands: &[String], calls: &[TrafficRecord], query: &SuggestionQuery) -> String {
    suggest_with(commands, (calls, &PastCallers::default()), query)
}

/// Suggests a policy for `books/reviews`, three seconds after the gateway of `east` reported
/// `calls`. The gateway of `west` never reports.
fn suggest_with(
    commands: &[String],
    (calls, past): (&[TrafficRecord], &PastCallers),
    query: &SuggestionQuery,
) -> String {
    let mut fixture = StateFixture::default();
    fixture.run("bootstrap 1 demo");
    fixture.run("put Cluster east {}");
    fixture.run("report east 1.1\n  namespaces books\n  service books/reviews http:9080 exported");
    for command in commands {
        fixture.run(command);
    }
    #[expect(clippy::disallowed_methods, reason = "a starting point; only differences count")]
    let start = Instant::now();
    let gateway = |cluster: &str| GatewayKey {
        cluster: cluster.parse().expect("a name"),
        id: "g1".parse().expect("a name"),
    };
    let entries = calls.to_vec();
    let report =
        TrafficReport { epoch: 1, end_ms: 2_000, span_ms: 2_000, entries, ..Default::default() };
    let mut store = MetricsStore::new(start);
    store.push(gateway("east"), report, start + Duration::from_secs(2)).expect("stored");
    let expected = [gateway("east"), gateway("west")].into();
    let sources = WindowSources { stores: &[&store], expected, unreachable: Vec::new() };
    let window = MetricsWindow::merge(&sources, start + Duration::from_secs(5));
    let service = "books/reviews".parse().expect("a service");
    match policy(&fixture.state, (&window, past), &service, query) {
        Ok(PolicySuggestion { policy, observed_ms, warnings, .. }) => {
            policy.clone().into_resource().expect("a valid policy");
            let (name, warnings) = (policy.subject(), warnings.join("\n"));
            format!("{name} from {observed_ms} ms\n{}\n{warnings}", policy.spec)
        }
        Err(problem) => problem.to_string(),
    }
}
