use std::sync::Arc;

use rialto_types::edge::{EdgeChange, EdgeTable, RouteKind};
use rialto_types::resource::service::AppProtocol;
use serde_json::{Value, json};

use super::{Cluster, get, object, port, prefix, section, service, summary, terminate, to};
use crate::edge::{EdgeCompiler, compile, permitted_secrets};

const VALID: &str = "Accepted Programmed ResolvedRefs";

/// The conditions, supported kinds and attached routes of each listener.
fn listeners(cluster: &Cluster) -> Vec<(String, String, u32)> {
    let listeners = cluster.compiled().status.listeners.into_iter();
    let rows = listeners.map(|it| {
        let kinds: Vec<&str> = it.supported_kinds.iter().map(|it| it.kind.as_str()).collect();
        (summary(&it.conditions), kinds.join(" "), it.attached_routes)
    });
    rows.collect()
}

fn gateway_summary(cluster: &Cluster) -> String {
    summary(&cluster.compiled().status.conditions)
}

fn listener(name: &str, protocol: &str, hostname: Option<&str>) -> Value {
    let tls = match protocol {
        "HTTPS" => terminate(),
        "TLS" => json!({ "mode": "Passthrough" }),
        _ => Value::Null,
    };
    json!({ "name": name, "port": 80, "protocol": protocol, "hostname": hostname, "tls": tls })
}

// GatewayInvalidRouteKind, GatewayInvalidTLSConfiguration, GatewaySecretMissingReferenceGrant,
// TLSRouteListenerPassthroughSupportedKinds
#[test]
fn a_listener_reports_its_kinds_and_references() {
    const WEB: &str = "HTTPRoute GRPCRoute";
    let kinds = |kinds: &[&str]| {
        let kinds: Vec<Value> = kinds.iter().map(|kind| json!({ "kind": kind })).collect();
        ("allowedRoutes", json!({ "kinds": kinds }))
    };
    let certificate = |reference: Value| ("tls", json!({ "certificateRefs": [reference] }));
    let bad_kind = "Accepted Programmed !ResolvedRefs:InvalidRouteKinds";
    let bad_secret = "Accepted !Programmed:Invalid !ResolvedRefs:InvalidCertificateRef";
    let no_grant = "Accepted !Programmed:Invalid !ResolvedRefs:RefNotPermitted";
    let bad_value = "!Accepted:UnsupportedValue !Programmed:Invalid ResolvedRefs";
    let bad_protocol = "!Accepted:UnsupportedProtocol !Programmed:Invalid ResolvedRefs";
    for (protocol, (field, value), conditions, supported) in [
        ("HTTP", kinds(&[]), VALID, WEB),
        ("TCP", kinds(&[]), VALID, "TCPRoute"),
        ("UDP", kinds(&[]), VALID, "UDPRoute"),
        ("SCTP", kinds(&[]), bad_protocol, ""),
        ("HTTP", kinds(&["InvalidRoute"]), bad_kind, ""),
        ("HTTP", kinds(&["InvalidRoute", "HTTPRoute"]), bad_kind, "HTTPRoute"),
        ("TLS", kinds(&["TCPRoute", "TLSRoute"]), bad_kind, "TLSRoute"),
        ("TLS", ("tls", terminate()), VALID, "TLSRoute"),
        ("HTTPS", certificate(json!({ "name": "missing" })), bad_secret, WEB),
        ("HTTPS", certificate(json!({ "name": "malformed" })), bad_secret, WEB),
        ("HTTPS", certificate(json!({ "name": "cert", "kind": "Wrong" })), bad_secret, WEB),
        ("HTTPS", certificate(json!({ "name": "cert", "group": "wrong" })), bad_secret, WEB),
        ("HTTPS", certificate(json!({ "name": "cert", "namespace": "apps" })), no_grant, WEB),
        ("HTTPS", ("tls", Value::Null), bad_secret, WEB),
        ("HTTP", ("tls", terminate()), bad_value, WEB),
        ("HTTP", ("hostname", json!("a.*.com")), bad_value, WEB),
    ] {
        let mut spec = listener("one", protocol, None);
        spec[field] = value;
        let mut cluster = Cluster::new(json!([spec]));
        cluster
            .inputs
            .secrets
            .insert(object("infra/malformed"), Err(crate::edge::SecretError::Certificate));
        let expected = (conditions.to_owned(), supported.to_owned(), 0);
        assert_eq!(listeners(&cluster), [expected], "{spec}");
    }
}

#[test]
fn conflicting_listeners_are_all_rejected() {
    let (a, b) = (Some("a.example.com"), Some("b.example.com"));
    for (first, second, conflict) in [
        (("HTTP", a), ("HTTP", b), None),
        (("HTTPS", a), ("TLS", b), None),
        (("TCP", None), ("UDP", None), None),
        (("HTTP", a), ("HTTP", a), Some("HostnameConflict")),
        (("HTTPS", None), ("TLS", None), Some("HostnameConflict")),
        (("HTTP", a), ("HTTPS", b), Some("ProtocolConflict")),
        (("HTTP", a), ("TCP", None), Some("ProtocolConflict")),
        (("UDP", None), ("UDP", None), Some("ProtocolConflict")),
    ] {
        let other = json!({ "name": "other", "port": 81, "protocol": "HTTP" });
        let pair = [listener("one", first.0, first.1), listener("two", second.0, second.1)];
        let cluster = Cluster::new(json!([pair[0], pair[1], other]));
        let rejected =
            |it| format!("!Accepted:{it} !Programmed:Invalid ResolvedRefs Conflicted:{it}");
        let expected = conflict.map_or(VALID.to_owned(), rejected);
        let found: Vec<String> = listeners(&cluster).into_iter().map(|row| row.0).collect();
        assert_eq!(found, [expected.as_str(), expected.as_str(), VALID], "{first:?} {second:?}");
        let (accepted, count) =
            if conflict.is_some() { ("Accepted:ListenersNotValid", 1) } else { ("Accepted", 3) };
        assert_eq!(gateway_summary(&cluster), format!("{accepted} Programmed"));
        assert_eq!(cluster.table().listeners.len(), count);
    }
}

#[test]
fn overlapping_tls_hostnames_are_reported() {
    let names = ["foo.example.com", "foo.example.org", "*.example.com"];
    let cluster = Cluster::new(json!(names.map(|name| listener(name, "HTTPS", Some(name)))));
    let overlaps = format!("{VALID} OverlappingTLSConfig:OverlappingHostnames");
    let found: Vec<String> = listeners(&cluster).into_iter().map(|row| row.0).collect();
    assert_eq!(found, [overlaps.as_str(), VALID, overlaps.as_str()]);
}

// GatewayListenerUnsupportedProtocol, GatewayInvalidParametersRef
#[test]
fn a_gateway_is_rejected_for_what_it_cannot_honour() {
    let parameters = |kind| json!({ "parametersRef": { "group": "", "kind": kind, "name": "x" } });
    let validation = json!({ "default": { "validation": {} } });
    for (field, value, reason, has_table) in [
        ("listeners", json!([listener("one", "INVALID", None)]), "ListenersNotValid", true),
        ("listeners", json!([]), "Invalid", false),
        ("misspelt", json!(1), "Invalid", false),
        ("addresses", json!([{ "value": "192.0.2.1" }]), "UnsupportedAddress", false),
        ("infrastructure", parameters("Other"), "InvalidParameters", false),
        ("infrastructure", parameters("ConfigMap"), "InvalidParameters", false),
        ("tls", json!({ "frontend": validation }), "ListenersNotValid", true),
        ("tls", json!({ "backend": { "misspelt": 1 } }), "Invalid", false),
    ] {
        let mut spec = json!({ "listeners": [listener("one", "HTTPS", None)] });
        spec[field] = value;
        let cluster = Cluster::with_spec(spec);
        assert_eq!(gateway_summary(&cluster), format!("!Accepted:{reason} !Programmed:Invalid"));
        let listener_count = cluster.compiled().table.map(|table| table.listeners.len());
        assert_eq!(listener_count, has_table.then_some(0), "{field}");
    }
}

#[test]
fn annotations_override_parameters() {
    let reference = json!({ "parametersRef": { "group": "", "kind": "ConfigMap", "name": "x" } });
    let spec = json!({ "listeners": [listener("a", "HTTP", None)], "infrastructure": reference });
    let mut cluster = Cluster::with_spec(spec);
    let data = [("health-path", "/a"), ("trusted-proxies", "10.0.0.0/8")];
    let data = data.map(|(key, value)| (key.to_owned(), value.to_owned()));
    cluster.inputs.config_maps.insert(object("infra/x"), data.into());
    cluster.annotate("health-path", "/b");
    cluster.annotate("proxy-protocol", "true");
    let router = cluster.router();
    assert!(router.is_health_check("GET", "/b") && !router.is_health_check("GET", "/a"));
    assert!(router.table().settings.trusts([10, 1, 2, 3].into()));
    cluster.annotate("trusted-proxies", "");
    assert_eq!(gateway_summary(&cluster), "!Accepted:InvalidParameters !Programmed:Invalid");
}

#[test]
fn routes_still_change_while_a_setting_is_invalid() {
    let mut cluster = Cluster::http();
    cluster.annotate("health-path", "/healthz");
    cluster.route(RouteKind::Http, "infra/route", json!({ "rules": [super::prefix("/", "v1")] }));
    let served = cluster.table();
    assert_eq!(served.rules.len(), 1);
    cluster.annotate("health-path", "healthz");
    assert_eq!(cluster.compiled().table, None);

    cluster.inputs.served_settings.insert(served.gateway, served.settings.clone());
    cluster.inputs.routes.clear();
    let table = cluster.table();
    assert_eq!((table.settings, table.rules.len()), (served.settings, 0));
    assert_eq!(gateway_summary(&cluster), "!Accepted:InvalidParameters !Programmed:Invalid");
}

// GatewaySecretInvalidReferenceGrant, GatewaySecretReferenceGrantSpecific and AllInNamespace
#[test]
fn only_a_grant_that_matches_in_every_field_permits_a_secret() {
    for (namespace, pointer, value, is_permitted) in [
        ("apps", "/to/0/name", json!("cert"), true),
        ("apps", "/to/0/name", Value::Null, true),
        ("infra", "/to/0/name", json!("cert"), false),
        ("apps", "/to/0/name", json!("other"), false),
        ("apps", "/to/0/kind", json!("Service"), false),
        ("apps", "/to/0/group", json!("other"), false),
        ("apps", "/from/0/kind", json!("HTTPRoute"), false),
        ("apps", "/from/0/group", json!("other"), false),
        ("apps", "/from/0/namespace", json!("other"), false),
    ] {
        let mut spec = listener("https", "HTTPS", None);
        spec["tls"]["certificateRefs"][0]["namespace"] = json!("apps");
        let mut cluster = Cluster::new(json!([spec]));
        let group = "gateway.networking.k8s.io";
        let from = json!({ "group": group, "kind": "Gateway", "namespace": "infra" });
        let mut grant =
            json!({ "from": [from], "to": [{ "group": "", "kind": "Secret", "name": "cert" }] });
        *grant.pointer_mut(pointer).expect("a field of the grant") = value;
        cluster.grant(namespace, grant);
        let secrets = permitted_secrets(&cluster.inputs.gateways[0], &cluster.inputs.grants);
        assert_eq!(secrets.contains(&object("apps/cert")), is_permitted, "{pointer}");
        assert_eq!(listeners(&cluster)[0].0 == VALID, is_permitted, "{pointer}");
        assert_eq!(cluster.table().listeners[0].certificates.len(), usize::from(is_permitted));
    }
}

// HTTPRouteInvalidParentRefNotMatchingSectionName and ListenerPort, HTTPRouteDisallowedKind,
// HTTPRouteInvalidCrossNamespaceParentRef, GatewayWithAttachedRoutes
#[test]
fn a_route_attaches_where_parent_kind_namespace_and_hostname_agree() {
    let selector = json!({ "from": "Selector", "selector": { "matchLabels": { "edge": "yes" } } });
    let allowed = json!({ "namespaces": selector });
    let spec = json!([
        { "name": "own", "port": 80, "protocol": "HTTP", "hostname": "*.example.com" },
        { "name": "open", "port": 81, "protocol": "HTTP", "allowedRoutes": allowed },
        { "name": "tcp", "port": 82, "protocol": "TCP" },
    ]);
    for (namespace, section_name, number, hostname, accepted, counts) in [
        ("infra", None, None, "a.example.com", "Accepted", [1, 0, 0]),
        ("infra", Some("own"), Some(80), "*.com", "Accepted", [1, 0, 0]),
        ("apps", None, None, "a.example.com", "Accepted", [0, 1, 0]),
        ("infra", Some("other"), None, "a.example.com", "!Accepted:NoMatchingParent", [0; 3]),
        ("infra", Some("own"), Some(81), "a.example.com", "!Accepted:NoMatchingParent", [0; 3]),
        ("infra", Some("tcp"), None, "a.example.com", "!Accepted:NotAllowedByListeners", [0; 3]),
        ("other", None, None, "a.example.com", "!Accepted:NotAllowedByListeners", [0; 3]),
        ("infra", None, None, "example.com", "!Accepted:NoMatchingListenerHostname", [0; 3]),
    ] {
        let mut cluster = Cluster::new(spec.clone());
        let labels = [("edge".to_owned(), "yes".to_owned())].into();
        cluster.inputs.namespaces.insert("apps".parse().expect("a namespace"), labels);
        let mut parent = json!({ "name": "edge", "namespace": "infra" });
        parent["sectionName"] = json!(section_name);
        parent["port"] = json!(number);
        let name = format!("{namespace}/route");
        // The second reference must not count twice, and another controller's gets no status.
        let parents = json!([parent, parent, { "name": "foreign" }]);
        let route = json!({ "parentRefs": parents, "hostnames": [hostname] });
        cluster.route(RouteKind::Http, &name, route);
        let expected = format!("{accepted} ResolvedRefs");
        assert_eq!(cluster.route_status(&name), [expected.as_str(); 2], "{parent}");
        let found: Vec<u32> = listeners(&cluster).iter().map(|row| row.2).collect();
        assert_eq!(found, counts, "{parent}");
    }
}

#[test]
fn a_listener_without_a_certificate_still_counts_its_routes() {
    let mut cluster = Cluster::new(json!([listener("https", "HTTPS", None)]));
    cluster.inputs.secrets.clear();
    cluster.route(RouteKind::Http, "infra/route", json!({ "parentRefs": section("https") }));
    assert_eq!(listeners(&cluster)[0].2, 1);
    assert_eq!(gateway_summary(&cluster), "Accepted:ListenersNotValid !Programmed:Invalid");
}

// HTTPRouteInvalidBackendRefUnknownKind, InvalidNonExistentBackendRef, InvalidReferenceGrant,
// PartiallyInvalidViaInvalidReferenceGrant
#[test]
fn an_invalid_backend_fails_only_its_own_rule() {
    let group = "multicluster.x-k8s.io";
    let import =
        |name| json!({ "group": group, "kind": "ServiceImport", "name": name, "port": 80 });
    for (backend, reason, response) in [
        (json!({ "name": "web", "namespace": "apps", "port": 8080 }), None, "web"),
        (import("reviews"), None, "reviews"),
        (import("later"), Some("BackendNotFound"), "later"),
        (json!({ "name": "v1", "kind": "Other", "port": 8080 }), Some("InvalidKind"), "500"),
        (json!({ "name": "missing", "port": 8080 }), Some("BackendNotFound"), "500"),
        (json!({ "name": "v1", "port": 53 }), Some("UnsupportedProtocol"), "500"),
        (json!({ "name": "v1" }), Some("BackendNotFound"), "500"),
        (json!({ "name": "db", "namespace": "apps", "port": 1 }), Some("RefNotPermitted"), "500"),
    ] {
        let mut cluster = Cluster::http();
        let ports = vec![port(80, AppProtocol::Http)];
        cluster.inputs.imports = Some(Arc::new([(service("infra/reviews"), ports)].into()));
        let group = "gateway.networking.k8s.io";
        let from = json!({ "group": group, "kind": "HTTPRoute", "namespace": "infra" });
        let web = json!({ "kind": "Service", "name": "web" });
        cluster.grant("apps", json!({ "from": [from], "to": [web] }));
        let rules = json!([{ "backendRefs": [backend] }, prefix("/good", "v2")]);
        cluster.route(RouteKind::Http, "infra/route", json!({ "rules": rules }));
        let resolved = reason.map_or("ResolvedRefs".into(), |it| format!("!ResolvedRefs:{it}"));
        assert_eq!(cluster.route_status("infra/route"), [format!("Accepted {resolved}")]);
        let router = cluster.router();
        assert_eq!([get(&router, "a", "/"), get(&router, "a", "/good")], [response, "v2"]);
    }
}

#[test]
fn an_invalid_route_is_rejected_alone() {
    let mut cluster = Cluster::http();
    let pattern = json!({ "matches": [{ "path": { "type": "RegularExpression", "value": "(" } }] });
    cluster.route(RouteKind::Http, "infra/bad", json!({ "rules": [pattern] }));
    cluster.route(RouteKind::Http, "infra/good", json!({ "rules": [prefix("/", "v1")] }));
    assert_eq!(cluster.route_status("infra/bad"), ["!Accepted:UnsupportedValue"]);
    assert_eq!(listeners(&cluster)[0].2, 1);
    assert_eq!(get(&cluster.router(), "a", "/"), "v1");
}

#[test]
fn an_unknown_filter_is_never_skipped() {
    let mut cluster = Cluster::http();
    let mut guarded = prefix("/admin", "v1");
    guarded["filters"] = json!([{ "type": "ExtensionRef", "extensionRef": { "name": "auth" } }]);
    cluster.route(RouteKind::Http, "infra/route", json!({ "rules": [guarded, prefix("/", "v1")] }));
    assert_eq!(cluster.route_status("infra/route"), ["Accepted !ResolvedRefs:InvalidKind"]);
    let router = cluster.router();
    assert_eq!([get(&router, "a", "/admin"), get(&router, "a", "/")], ["500", "v1"]);
}

#[test]
fn the_older_of_an_http_and_a_grpc_route_keeps_a_shared_hostname() {
    for (older, newer, conflicts) in [
        (json!(["a.example.com"]), json!(["b.example.com"]), false),
        (json!(["*.example.com"]), json!(["example.com"]), false),
        (json!(["a.example.com"]), json!(["a.example.com"]), true),
        (json!(["a.b.example.com"]), json!(["*.example.com"]), true),
        (json!(["*.example.com"]), json!(["a.b.example.com"]), true),
        (json!([]), json!(["a.example.com"]), true),
        (json!(["a.example.com"]), json!([]), true),
    ] {
        let mut cluster = Cluster::http();
        cluster.route(RouteKind::Grpc, "infra/z", json!({ "hostnames": older }));
        cluster.route(RouteKind::Http, "infra/a", json!({ "hostnames": newer }));
        assert_eq!(cluster.route_status("infra/z"), ["Accepted ResolvedRefs"]);
        let accepted = if conflicts { "!Accepted:HostnameConflict" } else { "Accepted" };
        let expected = format!("{accepted} ResolvedRefs");
        assert_eq!(cluster.route_status("infra/a"), [expected], "{older} {newer}");
    }
}

#[test]
fn the_order_of_the_inputs_does_not_matter() {
    let mut cluster = Cluster::http();
    for backend in ["v1", "v2", "v3"] {
        let spec = json!({ "rules": [{ "backendRefs": to(backend) }] });
        cluster.route(RouteKind::Http, &format!("infra/{backend}"), spec);
    }
    let before = compile(&cluster.inputs);
    cluster.inputs.routes.reverse();
    assert_eq!(compile(&cluster.inputs), before);
}

#[test]
fn a_later_compilation_reuses_unchanged_rules_and_equals_a_first_one() {
    let mut cluster = Cluster::http();
    let add_route = |cluster: &mut Cluster, backend: &str| {
        let matches = json!([{ "path": { "type": "PathPrefix", "value": format!("/{backend}") } }]);
        let spec = json!({ "rules": [{ "matches": matches, "backendRefs": to(backend) }] });
        cluster.route(RouteKind::Http, &format!("infra/{backend}"), spec);
    };
    let mut compiler = EdgeCompiler::default();
    let mut next_table = |cluster: &Cluster| {
        let mut compiled = compiler.compile(&cluster.inputs);
        assert_eq!(compiled, compile(&cluster.inputs));
        compiled.gateways.remove(&object("infra/edge")).and_then(|it| it.table).expect("a table")
    };
    add_route(&mut cluster, "v1");
    add_route(&mut cluster, "v2");
    let first = next_table(&cluster);

    cluster.inputs.routes.remove(0);
    add_route(&mut cluster, "v3");
    let second = next_table(&cluster);
    assert_eq!(second.shared_rules(&first), [Some(1), None]);
    let sent = json!(EdgeChange::between(&first, &second));
    let received: EdgeChange = serde_json::from_value(sent).expect("a delta");
    assert_eq!(received.clone().apply(&first).as_ref(), Some(&second));
    assert_eq!(received.apply(&EdgeTable { rules: Vec::new(), ..first }), None);

    Arc::make_mut(&mut cluster.inputs.services).remove(&service("infra/v2"));
    assert_eq!(next_table(&cluster).shared_rules(&second), [None, None]);

    // An older GRPCRoute takes the hostnames from unchanged routes, and then gives them back.
    cluster.route(RouteKind::Grpc, "infra/grpc", json!({ "rules": [{ "backendRefs": to("v3") }] }));
    let grpc = cluster.inputs.routes.last_mut().expect("just added");
    Arc::make_mut(grpc).meta.created_at = Default::default();
    assert_eq!(next_table(&cluster).rules.len(), 1);
    cluster.inputs.routes.pop();
    assert_eq!(next_table(&cluster).rules.len(), 2);
}

#[test]
fn the_admin_port_is_unavailable_for_tcp() {
    let mut cluster = Cluster::new(json!([
        { "name": "http", "port": 9906, "protocol": "HTTP" },
        { "name": "udp", "port": 9906, "protocol": "UDP" },
    ]));
    cluster.inputs.admin_port = Some(9906);
    let status = summary(&cluster.compiled().status.listeners[0].conditions);
    assert!(status.starts_with("!Accepted:PortUnavailable"), "{status}");
    assert!(cluster.table().listeners.iter().map(|it| it.name.as_str()).eq(["udp"]));
}
