use std::time::Duration;

use serde_json::json;

use super::*;

fn spec() -> ExternalServiceSpec {
    let spec = json!({
        "service": "shop/db", "host": "db.example.com", "ports": [{"port": 5432}],
        "clusters": ["east"],
    });
    serde_json::from_value(spec).expect("a spec")
}

fn answer(addresses: &[&str]) -> Result<Resolved<IpAddr>, ResolveError> {
    let records = addresses.iter().map(|it| it.parse().expect("an address")).collect();
    Ok(Resolved { records, ttl: Duration::from_secs(30) })
}

fn addresses(server: &ExternalServer) -> Vec<String> {
    server.to_service().endpoints.iter().map(|it| it.address.to_string()).collect()
}

#[test]
fn a_failed_lookup_keeps_the_addresses_and_a_removed_name_drops_them() {
    let now = Instant::now();
    let mut server = ExternalServer::new(spec(), now);
    server.handle_lookup(answer(&["192.0.2.1", "2001:db8::1"]), now);
    assert_eq!((addresses(&server), &server.problem), (vec!["192.0.2.1".to_owned()], &None));
    assert_eq!(server.due, Some(now + Duration::from_secs(30)));

    server.handle_lookup(Err(ResolveError::Code(([10, 0, 0, 53], 53).into(), 2)), now);
    assert_eq!(addresses(&server), ["192.0.2.1"]);
    assert!(server.problem.as_ref().is_some_and(|it| it.0.ends_with("using the last addresses")));

    server.handle_lookup(Err(ResolveError::NotFound), now);
    assert!(addresses(&server).is_empty());
}

#[test]
fn forbidden_addresses_are_dropped_whether_resolved_or_listed() {
    let now = Instant::now();
    for forbidden in ["127.0.0.1", "169.254.169.254", "246.0.0.7", "::ffff:127.0.0.1"] {
        let mut resolved = ExternalServer::new(spec(), now);
        resolved.handle_lookup(answer(&[forbidden]), now);
        let listed = vec![forbidden.parse().expect("an address")];
        let listed = ExternalServer::new(ExternalServiceSpec { addresses: listed, ..spec() }, now);
        for server in [resolved, listed] {
            assert!(addresses(&server).is_empty(), "{forbidden}");
            assert!(server.problem.is_some_and(|it| it.0.contains("is not used")), "{forbidden}");
        }
    }
}

#[test]
fn only_a_new_host_discards_the_addresses() {
    let now = Instant::now();
    let mut servers = with_specs(BTreeMap::new(), &[spec()], now);
    servers.values_mut().for_each(|it| it.handle_lookup(answer(&["192.0.2.1"]), now));
    let unchecked = ExternalServiceSpec { check: ExternalCheck::None, ..spec() };
    let servers = with_specs(servers, &[unchecked], now);
    assert_eq!(addresses(&servers[&spec().service]), ["192.0.2.1"]);
    assert_eq!(servers[&spec().service].to_service().check, None);

    let moved = ExternalServiceSpec { host: "new.example.com".parse().expect("a name"), ..spec() };
    let servers = with_specs(servers, &[moved], now);
    assert!(addresses(&servers[&spec().service]).is_empty());
}

#[test]
fn the_clusters_own_service_and_a_missing_namespace_are_findings() {
    let spec = ExternalServiceSpec { addresses: vec![[192, 0, 2, 1].into()], ..spec() };
    let external = ExternalRegistry::new(&with_specs(BTreeMap::new(), &[spec], Instant::now()));
    let mut registry = Registry::default();
    assert_eq!(external.add_to(&mut registry), []);
    assert!(registry.services.values().all(|it| it.exported) && registry.services.len() == 1);
    assert!(external.add_to(&mut registry)[0].text.contains("hides this cluster's own"));

    let mut registry = Registry { namespaces: Some(BTreeSet::new()), ..Registry::default() };
    assert_eq!(external.add_to(&mut registry)[0].text, "this cluster has no namespace `shop`");
    assert!(registry.services.is_empty());
}

#[test]
fn a_restart_keeps_the_addresses_and_resolves_again() {
    let now = Instant::now();
    let mut server = ExternalServer::new(spec(), now);
    server.handle_lookup(answer(&["192.0.2.1"]), now);
    let restored = with_specs(restore(&[server.to_stored()], now), &[spec()], now);
    assert_eq!(addresses(&restored[&spec().service]), ["192.0.2.1"]);
    assert_eq!(restored[&spec().service].due, Some(now));
}
