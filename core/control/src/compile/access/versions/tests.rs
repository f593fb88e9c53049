use super::*;

/// An ALLOW policy with one rule, which needs these roles. Without an issuer it has no `jwt`.
fn version(issuer: &str, audiences: &[&str], roles: &[&str]) -> CompiledPolicy {
    let jwt = (!issuer.is_empty()).then(|| {
        json!({ "issuer": issuer, "audiences": audiences, "jwksUri": "https://id.example/keys" })
    });
    let claims: Vec<Value> =
        roles.iter().map(|role| json!({ "name": "roles", "values": [role] })).collect();
    let rules = [json!({ "from": [], "to": [], "claims": claims })];
    let policy = json!({ "name": "users", "action": "ALLOW", "rules": rules, "jwt": jwt });
    serde_json::from_value(policy).expect("a policy")
}

#[test]
fn differing_versions_need_a_token_that_both_accept() {
    let buyers = version("a", &["shop", "app"], &["buyer"]);
    for (other, expected) in [
        (version("", &[], &[]), buyers.clone()),
        (version("a", &["app"], &["vip"]), version("a", &["app"], &["buyer", "vip"])),
    ] {
        assert_eq!(intersect_policies(buyers.clone(), other), expected);
    }
    assert_eq!(intersect_policies(version("", &[], &[]), buyers.clone()), buyers);
    let other_issuer = version("b", &["shop", "app"], &["buyer"]);
    assert!(intersect_policies(buyers, other_issuer).rules.is_empty());
}

#[test]
fn differing_inline_key_sets_keep_their_shared_keys() {
    let with_keys = |ids: &[&str]| {
        let keys: Vec<Value> = ids.iter().map(|id| json!({ "kid": id })).collect();
        let mut policy = version("a", &["shop"], &[]);
        let jwt = policy.jwt.as_mut().expect("a provider");
        (jwt.jwks_uri, jwt.jwks) = (None, Some(json!({ "keys": keys }).to_string()));
        policy
    };
    let old = with_keys(&["old"]);
    assert_eq!(intersect_policies(with_keys(&["new", "old"]), old.clone()), old);
    for other in [with_keys(&["new"]), version("a", &["shop"], &[])] {
        assert!(intersect_policies(old.clone(), other).rules.is_empty());
    }
}

#[test]
fn differing_versions_allow_an_edge_gateway_only_if_both_do() {
    let source = |identities: &[&str], clusters: &[&str], namespaces: Value| -> CompiledSource {
        let identities: Vec<String> =
            identities.iter().map(|path| format!("spiffe://*/{path}")).collect();
        let source =
            json!({ "identities": identities, "clusters": clusters, "namespaces": namespaces });
        serde_json::from_value(source).expect("a source")
    };
    let edge = source(&["ns/shop/gateway/public"], &[], Value::Null);
    for (other, is_allowed) in [
        (source(&[], &[], Value::Null), true),
        (source(&["ns/shop/gateway/*"], &[], Value::Null), true),
        (source(&["ns/shop/*", "ns/bank/gateway/*"], &[], Value::Null), false),
        (source(&[], &["east"], Value::Null), false),
        (source(&[], &[], json!(["shop"])), false),
    ] {
        let expected = is_allowed.then(|| edge.clone());
        assert_eq!(intersect_sources(&edge, &other, &mut 100), expected, "{other:?}");
        assert_eq!(intersect_sources(&other, &edge, &mut 100), expected, "{other:?}");
    }
}
