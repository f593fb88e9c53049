use rialto_types::edge::ListenerProtocol::{Http, Https};
use std::collections::BTreeMap;

use rialto_types::edge::RouteKind;
use rialto_types::resource::service::Transport;
use serde_json::{Value, json};

use super::{Cluster, get, prefix, section, send, service, tcp, terminate, to};
use crate::choose::HttpRequest;
use crate::edge::{Destination, EdgeAction, EdgeConnection, EdgeRouter, RouteLoss};

fn with_rules(rules: Value) -> EdgeRouter {
    let mut cluster = Cluster::http();
    cluster.route(RouteKind::Http, "infra/route", json!({ "rules": rules }));
    cluster.router()
}

// HTTPRoutePathMatchOrder, HTTPRouteExactPathMatching, HTTPRouteMatching
#[test]
fn paths_match_in_order_of_precedence() {
    let typed = |kind: &str, path: &str, backend: &str| {
        let mut rule = prefix(path, backend);
        rule["matches"][0]["path"]["type"] = json!(kind);
        rule
    };
    let router = with_rules(json!([
        prefix("/", "v1"),
        typed("RegularExpression", "/(match|r)/[0-9]+", "v3"),
        prefix("/match/", "v2"),
        prefix("/match/prefix", "v1"),
        typed("Exact", "/match", "v3"),
        typed("Exact", "/slash/", "v2"),
    ]));
    for (path, expected) in [
        ("/", "v1"),
        ("/match", "v3"),
        ("/match/", "v2"),
        ("/match/1", "v2"),
        ("/matches", "v1"),
        ("/match/prefix/any", "v1"),
        ("/match/prefixes", "v2"),
        ("/match/caf%C3%A9", "v2"),
        ("/r/1", "v3"),
        ("/slash/", "v2"),
        ("/slash", "v1"),
        ("/other/../match", "400"),
        ("/%6datch", "400"),
    ] {
        assert_eq!(get(&router, "a", path), expected, "{path}");
    }
}

// HTTPRouteHeaderMatching, HTTPRouteMethodMatching, HTTPRouteQueryParamMatching
#[test]
fn a_method_goes_before_headers_and_headers_before_parameters() {
    let rule = |condition: Value, name| json!({ "matches": [condition], "backendRefs": to(name) });
    let pair = json!([{ "name": "version", "value": "two" }]);
    let router = with_rules(json!([
        rule(json!({ "queryParams": pair }), "v1"),
        rule(json!({ "headers": pair }), "v2"),
        rule(json!({ "method": "PUT" }), "v3"),
    ]));
    let headers: &[(&str, &[u8])] = &[("Version", b"two")];
    for (method, query, count, expected) in [
        ("PUT", Some("version=two"), 1, "v3"),
        ("GET", Some("version=two"), 1, "v2"),
        ("GET", Some("version=two"), 0, "v1"),
        ("GET", None, 0, "404"),
    ] {
        let http = HttpRequest::new(method, "/", query, &headers[..count]);
        assert_eq!(send(&router, tcp(80, None), "a", http), expected);
    }
}

// HTTPRouteHostnameIntersection, HTTPRouteMatchingAcrossRoutes
#[test]
fn the_more_specific_hostname_goes_first_and_then_the_older_route() {
    let listener = json!({ "name": "a", "port": 80, "protocol": "HTTP", "hostname": "*.shop.io" });
    let mut cluster = Cluster::new(json!([listener]));
    for (name, hostnames, rule) in [
        ("infra/z", json!([]), prefix("/any/long", "v1")),
        ("infra/younger", json!([]), prefix("/any/long", "v2")),
        ("infra/wide", json!(["*.io"]), prefix("/wide", "v2")),
        ("infra/exact", json!(["a.shop.io", "other.com"]), prefix("/any", "v3")),
    ] {
        cluster.route(RouteKind::Http, name, json!({ "hostnames": hostnames, "rules": [rule] }));
    }
    let router = cluster.router();
    for (host, path, expected) in [
        ("a.shop.io", "/any/long", "v3"),
        ("A.Shop.io.:8080", "/any", "v3"),
        ("a.shop.io", "/wide", "v2"),
        ("b.c.shop.io", "/any/long", "v1"),
        ("b.shop.io", "/any", "404"),
        ("shop.io", "/wide", "404"),
        (".shop.io", "/wide", "404"),
        ("other.com", "/any", "404"),
        ("", "/any/long", "404"),
    ] {
        assert_eq!(get(&router, host, path), expected, "{host}{path}");
    }
}

/// Listeners for all hosts, `*.example.com` and `foo.example.com`, with a route to `v1`, `v2` and
/// `v3` on the paths `/v1`, `/v2` and `/v3`.
fn nested_listeners(protocol: &str, tls: &Value) -> EdgeRouter {
    let names = [("v1", None), ("v2", Some("*.example.com")), ("v3", Some("foo.example.com"))];
    let listeners = names.map(|(name, hostname)| {
        json!({ "name": name, "port": 80, "protocol": protocol, "hostname": hostname, "tls": tls })
    });
    let mut cluster = Cluster::new(json!(listeners));
    for (name, _) in names {
        let rule = prefix(&format!("/{name}"), name);
        let spec = json!({ "parentRefs": section(name), "rules": [rule] });
        cluster.route(RouteKind::Http, &format!("infra/{name}"), spec);
    }
    cluster.router()
}

// GatewayHTTPListenerIsolation
#[test]
fn only_the_most_specific_listener_serves_a_host() {
    let router = nested_listeners("HTTP", &Value::Null);
    for (host, owner) in [("bar.com", "v1"), ("bar.example.com", "v2"), ("foo.example.com", "v3")] {
        for name in ["v1", "v2", "v3"] {
            let expected = if name == owner { name } else { "404" };
            assert_eq!(get(&router, host, &format!("/{name}")), expected, "{host}");
        }
    }
}

// HTTPRouteHTTPSListenerDetectMisdirectedRequests
#[test]
fn a_host_of_another_listener_is_misdirected() {
    let router = nested_listeners("HTTPS", &terminate());
    for (server_name, host, path, expected) in [
        (Some("foo.example.com"), "foo.example.com", "/v3", "v3"),
        (Some("FOO.example.com"), "foo.example.com:80", "/v3", "v3"),
        (Some("a.example.com"), "b.example.com", "/v2", "v2"),
        (Some("a.example.com"), "foo.example.com", "/v3", "421"),
        (Some("foo.example.com"), "a.example.com", "/v2", "421"),
        (Some("foo.example.com"), "unknown.org", "/v1", "421"),
        (Some("other.org"), "unknown.org", "/none", "404"),
        (None, "unknown.org", "/v1", "v1"),
        (None, "foo.example.com", "/v3", "421"),
    ] {
        let http = HttpRequest::new("GET", path, None, &[]);
        assert_eq!(send(&router, tcp(80, server_name), host, http), expected, "{server_name:?}");
    }
}

// HTTPRouteRedirectPortAndScheme
#[test]
fn a_redirect_knows_the_scheme_and_port_of_its_listener() {
    let listeners = json!([
        { "name": "a", "port": 80, "protocol": "HTTP" },
        { "name": "b", "port": 8080, "protocol": "HTTP" },
        { "name": "c", "port": 443, "protocol": "HTTPS", "tls": terminate() },
    ]);
    for (port, redirect, expected) in [
        (80, json!({}), "302 http://a.org/x?q"),
        (80, json!({ "port": 8080 }), "302 http://a.org:8080/x?q"),
        (80, json!({ "scheme": "https", "statusCode": 301 }), "301 https://a.org/x?q"),
        (8080, json!({ "hostname": "b.org" }), "302 http://b.org:8080/x?q"),
        (8080, json!({ "port": 80 }), "302 http://a.org/x?q"),
        (8080, json!({ "scheme": "https" }), "302 https://a.org/x?q"),
        (443, json!({}), "302 https://a.org/x?q"),
        (443, json!({ "port": 8443 }), "302 https://a.org:8443/x?q"),
        (443, json!({ "scheme": "http" }), "302 http://a.org/x?q"),
    ] {
        let mut cluster = Cluster::new(listeners.clone());
        let rule =
            json!({ "filters": [{ "type": "RequestRedirect", "requestRedirect": redirect }] });
        cluster.route(RouteKind::Http, "infra/route", json!({ "rules": [rule] }));
        let http = HttpRequest::new("GET", "/x", Some("q"), &[]);
        assert_eq!(send(&cluster.router(), tcp(port, None), "a.org:1234", http), expected);
    }
}

// HTTPRouteWeight
#[test]
fn an_invalid_backend_fails_its_share() {
    let backends = [("v1", 70), ("missing", 30), ("v3", 0)];
    let backends = backends.map(|(name, it)| json!({ "name": name, "port": 8080, "weight": it }));
    let router = with_rules(json!([{ "backendRefs": backends }]));
    let mut counts: BTreeMap<String, u32> = BTreeMap::new();
    for draw in 0..10_000 {
        let http = HttpRequest::new("GET", "/", None, &[]);
        let action = router.route_request(tcp(80, None), "a", http, draw).expect("a rule").action;
        if let EdgeAction::Forward(destination) = action {
            *counts.entry(destination.service.to_string()).or_default() += 1;
        }
    }
    assert_eq!(counts.len(), 1);
    assert!((6_750..7_250).contains(&counts["infra/v1.local"]), "{counts:?}");
    assert_eq!(get(&with_rules(json!([{}])), "a", "/"), "500");
}

// HTTPRouteBackendRequestHeaderModifier, HTTPRouteRequestMirror, HTTPRouteRewritePath
#[test]
fn the_decision_has_the_filters_of_rule_and_backend() {
    let set = |name: &str, value: &str| {
        let modifier = json!({ "set": [{ "name": name, "value": value }] });
        json!({ "type": "RequestHeaderModifier", "requestHeaderModifier": modifier })
    };
    let mirror = |name: &str| {
        let mirror = json!({ "backendRef": { "name": name, "port": 8080 } });
        json!({ "type": "RequestMirror", "requestMirror": mirror })
    };
    let path = json!({ "type": "ReplacePrefixMatch", "replacePrefixMatch": "/new" });
    let rewrite = json!({ "type": "URLRewrite", "urlRewrite": { "path": path } });
    let mut rule = prefix("/old", "v1");
    rule["filters"] = json!([set("x-by", "rule"), mirror("missing"), mirror("v2"), rewrite]);
    rule["backendRefs"][0]["filters"] = json!([set("x-by", "backend")]);
    rule["timeouts"] = json!({ "request": "2s" });
    let router = with_rules(json!([rule]));
    let http = HttpRequest::new("GET", "/old/a", None, &[]);
    let decision = router.route_request(tcp(80, None), "a", http, 0).expect("a rule");
    assert_eq!(decision.rule, "HTTPRoute infra/route rule 0");
    assert_eq!(decision.timeout.map(|timeout| timeout.as_secs()), Some(2));
    assert_eq!(decision.filters.rewritten_path("/old/a").as_deref(), Some("/new/a"));
    let written = decision.filters.request_headers().expect("a modifier").headers_to_write();
    assert_eq!(written.map(|field| field.value.as_str()).collect::<Vec<_>>(), ["backend"]);
    let mirrors: Vec<_> = decision.filters.sample_mirrors(0).map(|it| it.service.clone()).collect();
    assert_eq!(mirrors, [service("infra/v2").to_local()]);
}

// HTTPRouteCORS
#[test]
fn the_edge_responds_to_a_preflight_for_a_rule_with_cors() {
    let mut rule = prefix("/cors", "v1");
    rule["matches"][0]["method"] = json!("PUT");
    rule["filters"] = json!([{ "type": "CORS", "cors": { "allowOrigins": ["https://a.org"] } }]);
    let router = with_rules(json!([rule, prefix("/", "v2")]));
    let headers: &[(&str, &[u8])] =
        &[("origin", b"https://a.org"), ("access-control-request-method", b"PUT")];
    for (path, expected) in [("/cors", "preflight"), ("/other", "v2")] {
        let http = HttpRequest::new("OPTIONS", path, None, headers);
        assert_eq!(send(&router, tcp(80, None), "a", http), expected);
    }
}

// GRPCExactMethodMatching
#[test]
fn a_grpc_method_goes_before_its_service() {
    let rule =
        |method: Value, name| json!({ "matches": [{ "method": method }], "backendRefs": to(name) });
    let rules = json!([
        rule(json!({ "service": "echo.Echo" }), "v1"),
        rule(json!({ "service": "echo.Echo", "method": "Two" }), "v2"),
    ]);
    let mut cluster = Cluster::http();
    cluster.route(RouteKind::Grpc, "infra/route", json!({ "rules": rules }));
    let router = cluster.router();
    let paths = ["/echo.Echo/One", "/echo.Echo/Two", "/echo.Other/Two"];
    assert_eq!(paths.map(|path| get(&router, "a", path)), ["v1", "v2", "404"]);
}

// TLSRouteHostnameIntersection, TCPRouteMultipleRoutesAttachment, UDPRouteSimple
#[test]
fn connections_are_routed_by_port_and_server_name() {
    let pass = json!({ "mode": "Passthrough" });
    let mut cluster = Cluster::new(json!([
        { "name": "tls", "port": 443, "protocol": "TLS", "hostname": "*.a.com", "tls": pass },
        { "name": "web", "port": 443, "protocol": "HTTPS", "tls": terminate() },
        { "name": "tcp", "port": 53, "protocol": "TCP" },
        { "name": "udp", "port": 53, "protocol": "UDP" },
    ]));
    for (kind, name, hostnames, backend, port) in [
        (RouteKind::Tls, "infra/wide", json!(["*.com"]), "v2", 8080),
        (RouteKind::Tls, "infra/exact", json!(["db.a.com"]), "v1", 8080),
        (RouteKind::Tls, "infra/broken", json!(["no.a.com"]), "missing", 8080),
        (RouteKind::Tcp, "infra/older", json!([]), "v3", 8080),
        (RouteKind::Tcp, "infra/newer", json!([]), "v1", 8080),
        (RouteKind::Udp, "infra/dns", json!([]), "v2", 53),
    ] {
        let rule = json!({ "backendRefs": [{ "name": backend, "port": port }] });
        cluster.route(kind, name, json!({ "hostnames": hostnames, "rules": [rule] }));
    }
    assert_eq!(cluster.route_status("infra/newer"), ["Accepted ResolvedRefs"]);
    let router = cluster.router();
    let udp = EdgeConnection { transport: Transport::Udp, ..tcp(53, None) };
    for (connection, expected) in [
        (tcp(443, Some("db.a.com")), Some("infra/v1.local")),
        (tcp(443, Some("other.a.com")), Some("infra/v2.local")),
        (tcp(443, Some("no.a.com")), None),
        (tcp(443, Some("b.com")), None),
        (tcp(53, None), Some("infra/v3.local")),
        (udp, Some("infra/v2.local")),
    ] {
        let found = router.route_connection(connection, 0).ok().map(|it| it.service.to_string());
        assert_eq!(found.as_deref(), expected, "{connection:?}");
    }
    let listener = router.listener(tcp(443, Some("b.com"))).expect("the HTTPS listener");
    assert_eq!((listener.name.as_str(), listener.certificates.len()), ("web", 1));
}

#[test]
fn the_table_grows_by_one_rule_for_each_of_2000_routes() {
    let mut cluster = Cluster::http();
    for number in 0..1_000 {
        let rules = json!([prefix("/own", "v1")]);
        let spec = json!({ "hostnames": [format!("h{number}.example.com")], "rules": rules });
        cluster.route(RouteKind::Http, &format!("infra/host-{number}"), spec);
        let spec = json!({ "rules": [prefix(&format!("/p{number}"), "v2")] });
        cluster.route(RouteKind::Http, &format!("infra/path-{number}"), spec);
    }
    let router = cluster.router();
    let table = router.table();
    assert_eq!(table.rules.len(), 2_000);
    assert_eq!(table.listeners[0].hosts.values().map(Vec::len).sum::<usize>(), 2_000);
    let paths = ["/own", "/p999/a", "/p1000"];
    assert_eq!(paths.map(|path| get(&router, "h7.example.com", path)), ["v1", "v2", "404"]);
}

#[test]
fn an_open_call_continues_while_a_matching_rule_names_its_backend() {
    use RouteLoss::{Replaced, Withdrawn};
    let web =
        |weight| json!({ "name": "web", "namespace": "apps", "port": 8080, "weight": weight });
    let other = json!({ "name": "v1", "port": 8080 });
    let name = service("apps/web").to_local();
    let backend = Destination { service: &name, port: 8080 };
    for (kind, protocol) in [(RouteKind::Http, "HTTP"), (RouteKind::Tcp, "TCP")] {
        // The backends of each route, the oldest first.
        for (routes, has_grant, expected) in [
            (vec![json!([web(1)])], true, Ok(())),
            (vec![json!([web(0), other])], true, Ok(())),
            (vec![json!([other]), json!([web(1)])], true, Ok(())),
            (vec![json!([other])], true, Err(Replaced)),
            (vec![json!([web(1)])], false, Err(Withdrawn)),
            (vec![json!([web(0), other])], false, Err(Withdrawn)),
            (vec![json!([other]), json!([web(1)])], false, Err(Withdrawn)),
            (vec![], true, Err(Withdrawn)),
        ] {
            let mut cluster =
                Cluster::new(json!([{ "name": "main", "port": 80, "protocol": protocol }]));
            for (at, backends) in routes.iter().enumerate() {
                let spec = json!({ "rules": [{ "backendRefs": backends }] });
                cluster.route(kind, &format!("infra/route-{at}"), spec);
            }
            if has_grant {
                let group = "gateway.networking.k8s.io";
                let from = json!({ "group": group, "kind": kind.as_str(), "namespace": "infra" });
                let to = json!({ "group": "", "kind": "Service" });
                cluster.grant("apps", json!({ "from": [from], "to": [to] }));
            }
            let router = cluster.router();
            let http = HttpRequest::new("GET", "/", None, &[]);
            let recheck = |on| match kind.is_http() {
                true => router.recheck_request(on, Http, "a", http, backend),
                false => router.recheck_connection(on, backend),
            };
            assert_eq!(recheck(tcp(80, None)), expected, "{protocol} {routes:?}");
            assert_eq!(recheck(tcp(81, None)), Err(Withdrawn), "no listener");
        }
    }
}

#[test]
fn an_open_request_needs_a_listener_of_its_protocol_for_its_host() {
    let name = service("infra/v2").to_local();
    let backend = Destination { service: &name, port: 8080 };
    let router = nested_listeners("HTTPS", &terminate());
    // The server name has a listener of its own, so a new request would be misdirected.
    let connection = tcp(80, Some("foo.example.com"));
    let http = HttpRequest::new("GET", "/v2", None, &[]);
    for (protocol, expected) in [(Https, Ok(())), (Http, Err(RouteLoss::Withdrawn))] {
        let result = router.recheck_request(connection, protocol, "a.example.com", http, backend);
        assert_eq!(result, expected, "{protocol:?}");
    }
}

#[test]
fn a_method_override_within_one_rule_keeps_a_request_open() {
    let name = service("infra/v1").to_local();
    let backend = Destination { service: &name, port: 8080 };
    let matches = json!([{ "method": "POST" }, { "method": "PATCH" }]);
    let router = with_rules(json!([{ "matches": matches, "backendRefs": to("v1") }]));
    let http = HttpRequest::new("POST", "/", None, &[("x-http-method-override", b"PATCH")]);
    assert_eq!(router.recheck_request(tcp(80, None), Http, "a", http, backend), Ok(()));
}

#[test]
fn a_rule_for_other_requests_keeps_no_request_open() {
    let name = service("infra/v1").to_local();
    let backend = Destination { service: &name, port: 8080 };
    let router = with_rules(json!([{ "matches": [{ "method": "PUT" }], "backendRefs": to("v1") }]));
    for (method, expected) in [("PUT", Ok(())), ("GET", Err(RouteLoss::Withdrawn))] {
        let http = HttpRequest::new(method, "/", None, &[]);
        assert_eq!(router.recheck_request(tcp(80, None), Http, "a", http, backend), expected);
    }
}

#[test]
fn a_request_to_the_import_stays_open_after_a_failback() {
    let name = service("infra/v1");
    let backend = Destination { service: &name, port: 8080 };
    let router = with_rules(json!([{ "backendRefs": to("v1") }]));
    let http = HttpRequest::new("GET", "/", None, &[]);
    assert_eq!(router.recheck_request(tcp(80, None), Http, "a", http, backend), Ok(()));
}
