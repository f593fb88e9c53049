use rialto_types::format::Format;

use super::*;
use crate::edge::ClientLimiter;

const JWT: &str = r#"{"issuer": "id", "audiences": ["a"], "jwksUri": "https://id.test/keys"}"#;

fn with_private_path() -> Cluster {
    let mut cluster = Cluster::http();
    let mut private = prefix("/private", "v2");
    let authorizer = json!({ "protocol": "HTTP", "backendRef": to("v3")[0] });
    private["filters"] = json!([{ "type": "ExternalAuth", "externalAuth": authorizer }]);
    cluster.route(RouteKind::Http, "infra/a", json!({ "rules": [prefix("/", "v1"), private] }));
    cluster
}

#[test]
fn an_earlier_release_serves_nothing_that_it_cannot_restrict() {
    let served = |cluster: &Cluster, reader| {
        let router = EdgeRouter::new(Arc::new(cluster.table()).for_reader(reader));
        ["/", "/private"].map(|path| get(&router, "a.test", path))
    };
    let mut cluster = with_private_path();
    assert_eq!(served(&cluster, Format::EIGHTH), ["v1", "500"]);
    cluster.annotate("denied-clients", "192.0.2.0/24");
    assert_eq!(served(&cluster, Format::EIGHTH), ["404", "404"]);
    assert_eq!(served(&cluster, Format::NINTH), ["v1", "v2"]);
}

#[test]
fn no_spelling_of_a_path_gets_around_its_authorizer() {
    let router = with_private_path().router();
    for path in
        ["/a/../private", "//private", "/%70rivate", "/private%2fa", "/private;a", "/./private"]
    {
        assert_ne!(get(&router, "a.test", path), "v1", "{path}");
    }
}

#[test]
fn an_open_request_ends_with_a_guard_that_it_has_not_passed() {
    let mut cluster = with_private_path();
    cluster.annotate("denied-clients.http", "192.0.2.0/24");
    for (client, path, was_asked, continues) in [
        ("198.51.100.1", "/", false, true),
        ("::ffff:192.0.2.1", "/", false, false),
        ("198.51.100.1", "/private", true, true),
        ("198.51.100.1", "/private", false, false),
    ] {
        let on = EdgeConnection { client: client.parse().ok(), ..tcp(80, None) };
        let http = HttpRequest::new("GET", path, None, &[]);
        let has_passed =
            cluster.router().has_passed_guards(on, "a.test", http, was_asked, |_| false);
        assert_eq!(has_passed, continues, "{client} {path}");
    }
}

fn annotate_route(cluster: &mut Cluster, setting: &str, value: &str) {
    let annotations = &mut Arc::make_mut(&mut cluster.inputs.routes[0]).meta.annotations;
    annotations.insert(format!("edge.rialto.dev/{setting}"), value.into());
}

#[test]
fn a_request_that_one_rate_limit_refuses_counts_against_no_other() {
    let mut cluster = with_private_path();
    cluster.annotate("requests-per-second.http", "2");
    annotate_route(&mut cluster, "requests-per-second-per-address", "1");
    let (router, mut limiter, now) = (cluster.router(), ClientLimiter::default(), some_time());
    for (client, path, passes) in
        [(1, "/", true), (1, "/private", false), (2, "/", true), (3, "/", false)]
    {
        let http = HttpRequest::new("GET", path, None, &[]);
        let decision = router.route_request(tcp(80, None), "a.test", http, 0).expect("a rule");
        let admitted =
            limiter.admit_routed(router.client_rules(&decision), [192, 0, 2, client].into(), now);
        assert_eq!(admitted.is_ok(), passes, "{client} {path}");
    }
}

#[test]
fn an_earlier_release_ignores_no_rate_limit_or_token() {
    let served = |cluster: Cluster| {
        let table = Arc::new(cluster.table()).for_reader(Format::EIGHTH);
        get(&EdgeRouter::new(table), "a.test", "/")
    };
    for (setting, value) in [("jwt", JWT), ("requests-per-second", "1")] {
        let mut clusters = [(); 3].map(|()| with_private_path());
        clusters[0].annotate(setting, value);
        clusters[1].annotate(&format!("{setting}.http"), value);
        annotate_route(&mut clusters[2], setting, value);
        assert_eq!(clusters.map(served), ["404", "404", "500"], "{setting}");
    }
}

#[test]
fn a_demanded_token_ends_open_requests_without_it_and_refuses_connections() {
    let mut cluster = with_private_path();
    cluster.annotate("jwt", JWT);
    let http = HttpRequest::new("GET", "/", None, &[]);
    let passes = |has| cluster.router().has_passed_guards(tcp(80, None), "a", http, false, |_| has);
    assert!(passes(true) && !passes(false));

    let mut cluster = Cluster::new(json!([{ "name": "tcp", "port": 80, "protocol": "TCP" }]));
    cluster.route(RouteKind::Tcp, "infra/a", json!({ "rules": [{ "backendRefs": to("v1") }] }));
    assert!(cluster.router().route_connection(tcp(80, None), 0).is_ok());
    cluster.annotate("jwt", JWT);
    assert!(cluster.router().route_connection(tcp(80, None), 0).is_err());
}

#[test]
fn an_invalid_setting_closes_what_it_may_have_restricted() {
    for (setting, value, expected) in [
        ("allowed-clients", "192.0.2", ["403", "403"]),
        ("alowed-clients.a", "192.0.2.1", ["403", "v1"]),
        ("alowed-clients", "192.0.2.1", ["403", "403"]),
        ("allowed-clients.typo", "192.0.2.1", ["403", "403"]),
        ("allowed-clients.b", "192.0.2", ["v1", "403"]),
        ("request-burst.b", "1", ["v1", "403"]),
        ("jwt.a", "{}", ["403", "v1"]),
        ("health-path", "healthz", ["v1", "v1"]),
    ] {
        let listener = |name, port| json!({ "name": name, "port": port, "protocol": "HTTP" });
        let mut cluster = Cluster::new(json!([listener("a", 80), listener("b", 81)]));
        cluster.route(RouteKind::Http, "infra/a", json!({ "rules": [prefix("/", "v1")] }));
        let served = cluster.table();
        cluster.inputs.served_settings.insert(served.gateway, served.settings);
        cluster.annotate(setting, value);
        cluster.annotate("denied-clients", "192.0.2.1");
        let (router, http) = (cluster.router(), HttpRequest::new("GET", "/", None, &[]));
        assert_eq!(
            [80, 81].map(|it| send(&router, tcp(it, None), "a", http)),
            expected,
            "{setting}"
        );
        assert!(!router.table().settings.clients.admits([192, 0, 2, 1].into()));
    }
}

#[test]
fn a_mistake_keeps_the_last_settings_of_a_gateway_without_client_rules() {
    for (setting, value, is_restricted) in [
        ("alowed-clients", "192.0.2.1", true),
        ("allowed-clients-http", "192.0.2.1", true),
        ("my.note", "", false),
        ("note", "", false),
        ("max-connections-per-address", "many", false),
        ("requests-per-second-per-address", "-1", false),
        ("request-burst-per-address", "5", false),
    ] {
        let mut before = Cluster::http();
        before.annotate("max-connections-per-address", "7");
        if is_restricted {
            before.annotate("jwt.http", JWT);
        }
        let (served, mut cluster) = (before.table(), Cluster::http());
        cluster.annotate(setting, value);
        assert_eq!(cluster.compiled().table, None, "{setting}");
        cluster.inputs.served_settings.insert(served.gateway, served.settings.clone());
        let settings = cluster.table().settings;
        assert_eq!(
            (settings.clients.is_closed, settings == served.settings),
            (is_restricted, !is_restricted),
            "{setting}"
        );
    }
}

#[test]
fn a_reload_does_not_refill_a_rate_limit() {
    let mut cluster = Cluster::http();
    cluster.annotate("requests-per-second-per-address", "1");
    let (settings, client, now) = (cluster.table().settings, [192, 0, 2, 1].into(), some_time());
    let (mut old, mut new) = (ClientLimiter::default(), ClientLimiter::default());
    assert_eq!(old.admit_request(&settings, client, now), Ok(()));
    new.restore_debts(&old.debts(now), now);
    assert!(new.admit_request(&settings, client, now).is_err());
}

#[test]
fn the_summary_tells_apart_rules_that_demand_different_things() {
    let mut cluster = with_private_path();
    cluster.annotate("jwt.http", JWT);
    let summary = crate::edge::summarize(&Default::default(), [&cluster.table()].into_iter());
    let cut = summary.clone().truncated(2_000);
    assert_eq!((summary.is_truncated, cut.is_truncated, cut.rules.len()), (false, true, 1));
    let texts: Vec<_> =
        summary.rules.iter().map(|it| format!("{} {:?}", it.text, it.services)).collect();
    assert_eq!(
        texts,
        [
            "at Gateway infra/edge (http) demands a token, asks an authorizer {infra/v2}",
            "at Gateway infra/edge (http) demands a token {infra/v1}"
        ]
    );
}

#[test]
fn an_invalid_rule_is_dropped_alone_unless_that_could_open_a_path() {
    const PARTLY: &str = "Accepted ResolvedRefs PartiallyInvalid:UnsupportedValue";
    let mut retrying = prefix("/a", "v2");
    retrying["retry"] = json!({ "attempts": 100 });
    let mut unmatched = prefix("/a(?=b)", "v2");
    unmatched["matches"][0]["path"]["type"] = json!("RegularExpression");
    let mut guarded = unmatched.clone();
    guarded["filters"] = json!([{ "type": "ExternalAuth" }]);
    for (rule, status, responses) in [
        (retrying, PARTLY, ["500", "v1"]),
        (unmatched, PARTLY, ["v1", "v1"]),
        (guarded, "!Accepted:UnsupportedValue", ["404", "404"]),
    ] {
        let mut cluster = Cluster::http();
        cluster.route(RouteKind::Http, "infra/a", json!({ "rules": [rule, prefix("/", "v1")] }));
        assert_eq!(cluster.route_status("infra/a"), [status]);
        assert_eq!(["/a", "/"].map(|path| get(&cluster.router(), "a", path)), responses);
    }
}

#[test]
fn a_route_is_failing_if_all_its_rules_are() {
    let mut cluster = Cluster::http();
    let rules = [prefix("/a", "missing"), prefix("/", "v1")];
    cluster.route(RouteKind::Http, "infra/a", json!({ "rules": rules }));
    assert_eq!(compile(&cluster.inputs).failing_routes.len(), 0);
    annotate_route(&mut cluster, "jwt", "");
    assert_eq!(compile(&cluster.inputs).failing_routes.len(), 1);
}
