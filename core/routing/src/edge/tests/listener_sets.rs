use rialto_types::edge::ListenerSet;
use rialto_types::format::Format;

use super::*;
use crate::edge::listener_set_secrets;

const SERVED: &str = "Accepted Programmed";
const UNSERVED: &str = "!Accepted:ListenersNotValid !Programmed:ListenersNotValid";

// ListenerSetDefaultNotAllowed, ListenerSetAllowedNamespaceSame and Selector
#[test]
fn only_an_allowed_set_serves_or_has_its_secrets_read() {
    let selector = json!({ "matchLabels": { "kubernetes.io/metadata.name": "apps" } });
    for (namespaces, is_allowed) in [
        (json!({}), false),
        (json!({ "from": "Same" }), false),
        (json!({ "from": "Selector", "selector": selector }), true),
    ] {
        let mut spec = open_gateway();
        spec["allowedListeners"]["namespaces"] = namespaces;
        let mut cluster = Cluster::with_spec(spec);
        let expected =
            if is_allowed { SERVED } else { "!Accepted:NotAllowed !Programmed:NotAllowed" };
        assert_eq!(add_set(&mut cluster, "a", listener("HTTPS", 443, "a.test")), expected);
        let secrets = listener_set_secrets(&cluster.inputs.gateways[0], &cluster.inputs);
        assert_eq!(secrets.contains(&object("apps/cert")), is_allowed);
        assert_eq!(cluster.table().listeners.len(), 1 + usize::from(is_allowed));
    }
}

// ListenerSetHostnameConflict, ListenerSetProtocolConflict, ListenerSetHTTPRouting
#[test]
fn the_gateway_and_then_the_older_set_win_a_conflict() {
    let mut cluster = Cluster::with_spec(open_gateway());
    cluster.route(RouteKind::Http, "infra/own", json!({ "rules": [prefix("/", "v1")] }));
    for (name, protocol, hostname, expected) in [
        ("d", "TCP", "", UNSERVED),
        ("c", "HTTP", "*.shop.test", UNSERVED),
        ("b", "HTTP", "a.test", SERVED),
        ("a", "HTTP", "a.test", UNSERVED),
    ] {
        assert_eq!(add_set(&mut cluster, name, listener(protocol, 80, hostname)), expected);
    }
    assert_eq!(["a.shop.test", "a.test"].map(|it| get(&cluster.router(), it, "/")), ["v1", "web"]);
    assert_eq!(summary(&cluster.compiled().status.conditions), SERVED);
}

// ListenerSetReferenceGrant
#[test]
fn a_set_needs_a_grant_of_its_own_for_the_gateways_secret() {
    for (kind, expected) in [("Gateway", UNSERVED), ("ListenerSet", SERVED)] {
        let mut cluster = Cluster::with_spec(open_gateway());
        let from =
            json!({ "group": "gateway.networking.k8s.io", "kind": kind, "namespace": "apps" });
        cluster.grant("infra", json!({ "from": [from], "to": [{ "kind": "Secret" }] }));
        let mut https = listener("HTTPS", 443, "a.test");
        https["tls"]["certificateRefs"][0]["namespace"] = json!("infra");
        assert_eq!(add_set(&mut cluster, "a", https), expected);
    }
}

#[test]
fn a_narrower_hostname_keeps_the_rules_of_the_gateways_listener() {
    let mut cluster = Cluster::with_spec(open_gateway());
    cluster.annotate("denied-clients.web", "192.0.2.1");
    add_set(&mut cluster, "a", listener("HTTP", 80, "a.shop.test"));
    add_set(&mut cluster, "b", listener("HTTP", 80, "b.test"));
    let served = |reader| {
        let router = EdgeRouter::new(Arc::new(cluster.table()).for_reader(reader));
        let on = EdgeConnection { client: Some([192, 0, 2, 1].into()), ..tcp(80, None) };
        ["a.shop.test", "b.test"]
            .map(|host| send(&router, on, host, HttpRequest::new("GET", "/", None, &[])))
    };
    assert_eq!(served(Format::NINTH), ["403", "web"]);
    assert_eq!(served(Format::EIGHTH), ["404", "web"]);
}

#[test]
fn no_protocol_evades_a_restriction_of_the_gateway() {
    for (setting, value, protocol, port, expected) in [
        ("health-path", "/", "TCP", 81, SERVED),
        ("max-body-size", "1", "TCP", 81, UNSERVED),
        ("min-tls-version", "1.3", "HTTP", 81, UNSERVED),
        ("min-tls-version", "1.3", "HTTP", 80, SERVED),
        ("min-tls-version", "1.3", "HTTPS", 443, SERVED),
    ] {
        let mut cluster = Cluster::with_spec(open_gateway());
        cluster.annotate(setting, value);
        let status = add_set(&mut cluster, "a", listener(protocol, port, "a.test"));
        assert_eq!(status, expected, "{setting} {protocol} {port}");
    }
}

#[test]
fn client_certificates_are_verified_with_the_cas_of_the_gateways_namespace() {
    let mut spec = open_gateway();
    let validation = json!({ "caCertificateRefs": [{ "kind": "ConfigMap", "name": "ca" }] });
    spec["tls"] = json!({ "frontend": { "default": { "validation": validation } } });
    let mut cluster = Cluster::with_spec(spec);
    cluster.inputs.bundles =
        Arc::new(["infra/ca", "apps/ca"].map(|it| (object(it), it.into())).into());
    assert_eq!(add_set(&mut cluster, "a", listener("HTTPS", 443, "a.test")), SERVED);
    assert_eq!(add_set(&mut cluster, "b", listener("TCP", 81, "")), UNSERVED);
    let validation = cluster.table().listeners.remove(1).client_validation;
    assert_eq!(&*validation.expect("it is demanded").bundle, "infra/ca");
}

#[test]
fn a_set_with_an_invalid_rule_keeps_its_hostname_closed() {
    let mut cluster = Cluster::with_spec(open_gateway());
    cluster.route(RouteKind::Http, "infra/own", json!({ "rules": [prefix("/", "v1")] }));
    add_set(&mut cluster, "a", listener("HTTP", 80, "a.shop.test"));
    cluster.inputs.listener_sets[0]
        .meta
        .annotations
        .insert("edge.rialto.dev/jwt".into(), "".into());
    assert_eq!(
        ["a.shop.test", "b.shop.test"].map(|it| get(&cluster.router(), it, "/")),
        ["403", "v1"]
    );
}

#[test]
fn a_set_cannot_take_the_port_of_http3() {
    let mut spec = open_gateway();
    spec["listeners"][0] = listener("HTTPS", 443, "");
    let mut cluster = Cluster::with_spec(spec);
    cluster.annotate("http3", "true");
    assert_eq!(add_set(&mut cluster, "a", listener("UDP", 443, "")), UNSERVED);
    assert_eq!(cluster.table().http3_ports(), [443].into());
}

fn open_gateway() -> Value {
    let listeners = [listener("HTTP", 80, "*.shop.test")];
    json!({ "listeners": listeners, "allowedListeners": { "namespaces": { "from": "All" } } })
}

fn listener(protocol: &str, port: u16, hostname: &str) -> Value {
    let tls = (protocol == "HTTPS").then(terminate);
    json!({ "name": "web", "port": port, "protocol": protocol, "hostname": hostname, "tls": tls })
}

/// Adds the youngest ListenerSet in `apps`, with a route to `web`, and returns its conditions.
fn add_set(cluster: &mut Cluster, name: &str, listener: Value) -> String {
    let parent = json!({ "name": "edge", "namespace": "infra" });
    let spec = json!({ "parentRef": parent, "listeners": [listener] });
    let (full_name, age) = (format!("apps/{name}"), cluster.inputs.listener_sets.len() as u64);
    let set = ListenerSet::parse(meta(&full_name, age), &spec).expect("a ListenerSet");
    cluster.inputs.listener_sets.push(set);
    let parents = json!([{ "kind": "ListenerSet", "name": name }]);
    let route = json!({ "parentRefs": parents, "rules": [prefix("/", "web")] });
    cluster.route(RouteKind::Http, &full_name, route);
    summary(&cluster.compiled().listener_sets[&object(&full_name)].conditions)
}
