use serde_json::json;

use super::*;

fn table() -> LocalTable {
    let endpoint =
        |address| json!({"address": address, "ports": {"80": 8080}, "health": "healthy"});
    let table = json!({
        "cluster": "vms", "epoch": 1, "revision": 1, "callers": {},
        "services": {"shop/db": [endpoint("127.0.0.1"), endpoint("10.0.0.5")]},
        "fleet": {"hosts": {"a": ["shop/web"], "b": ["bank/*"]}},
    });
    serde_json::from_value(table).expect("valid test data")
}

fn component(cluster: &str, path: &str) -> SpiffeId {
    format!("spiffe://{cluster}.rialto/rialto/{path}").parse().expect("valid test data")
}

#[test]
fn a_host_asserts_only_the_identities_of_its_token() {
    for (cluster, peer, namespace, account, expected) in [
        ("vms", "host/a", "shop", "web", Ok(())),
        ("vms", "host/b", "bank", "teller", Ok(())),
        ("vms", "host/a", "bank", "teller", Err("host_identity")),
        ("vms", "host/a", "shop", "admin", Err("host_identity")),
        ("vms", "host/revoked", "shop", "web", Err("unknown_host")),
        ("vms", "dns/a", "shop", "web", Err("unknown_host")),
        ("east", "host/a", "shop", "web", Err("unknown_host")),
    ] {
        let caller = LocalCaller {
            namespace: namespace.parse().expect("valid test data"),
            account: account.parse().expect("valid test data"),
        };
        let verdict = verify_host_caller(&table(), &component(cluster, peer), Some(&caller));
        assert_eq!(
            verdict.map(drop).map_err(|it| it.label()),
            expected,
            "{cluster} {peer} {account}"
        );
    }
}

#[test]
fn only_the_fleets_gateways_reach_listed_loopback_endpoints() {
    let own = component("vms", "host/a");
    assert_eq!(verify_gateway(&own, &component("vms", "gateway/g")), Ok(()));
    assert!(verify_gateway(&own, &component("east", "gateway/g")).is_err());
    assert!(verify_gateway(&own, &component("vms", "host/b")).is_err());
    let reaches = |target: &str| {
        verify_endpoint(
            &table(),
            &"shop/db".parse().expect("valid test data"),
            target.parse().expect("valid test data"),
        )
        .is_ok()
    };
    assert_eq!(
        ["127.0.0.1:8080", "127.0.0.1:22", "10.0.0.5:8080"].map(reaches),
        [true, false, false]
    );
}
