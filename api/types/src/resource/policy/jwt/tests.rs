use serde_json::json;

use super::*;
use crate::format::Format;
use crate::resource::policy::AccessPolicySpec;
use crate::resource::spec::ResourceSpec;

fn policy(action: &str, jwt: Value, rule: Value) -> AccessPolicySpec {
    let target = json!({ "group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": "a" });
    let spec = json!({ "targetRefs": [target], "action": action, "jwt": jwt, "rules": [rule] });
    serde_json::from_value(spec).expect("a spec")
}

fn provider(field: &str, value: Value) -> Value {
    let mut provider = json!({ "issuer": "https://id.example", "audiences": ["shop"] });
    provider[field] = value;
    provider
}

#[test]
fn a_policy_with_a_token_needs_the_eighth_format() {
    let keys = json!({ "keys": [{ "kty": "OKP", "crv": "Ed25519", "x": "AA" }] }).to_string();
    for jwt in [provider("jwks", json!(keys)), provider("jwksUri", json!("https://id.example/k"))] {
        let spec = policy("ALLOW", jwt, json!({}));
        assert_eq!((spec.check(), spec.format()), (Ok(()), Format::EIGHTH));
    }
    assert_eq!(policy("ALLOW", Value::Null, json!({})).format(), Format::FIRST);
}

#[test]
fn unusable_providers_are_rejected_with_their_field() {
    let inline = |key: Value| provider("jwks", json!(json!({ "keys": [key] }).to_string()));
    for (jwt, field) in [
        (provider("jwks", Value::Null), "spec.jwt"),
        (provider("issuer", json!("")), "spec.jwt.issuer"),
        (provider("audiences", json!([])), "spec.jwt.audiences"),
        (provider("jwksUri", json!("ftp://id.example/k")), "spec.jwt.jwksUri"),
        (provider("jwksUri", json!("https://id.example@other.example/")), "spec.jwt.jwksUri"),
        (provider("jwks", json!("[]")), "spec.jwt.jwks"),
        (inline(json!({ "kty": "oct", "k": "AA" })), "spec.jwt.jwks"),
        (inline(json!({ "kty": "RSA", "n": "AA", "e": "AQAB", "d": "AA" })), "spec.jwt.jwks"),
        (inline(json!({ "kty": "RSA", "n": "AA" })), "spec.jwt.jwks"),
    ] {
        let error = policy("ALLOW", jwt.clone(), json!({})).check().expect_err("unusable");
        assert_eq!(error.field, field, "{jwt}");
    }
}

#[test]
fn claims_need_a_provider_and_a_deny_rule_with_a_provider_needs_claims() {
    let claims = |values: Value| json!({ "claims": [{ "name": "sub", "values": values }] });
    let jwt = provider("jwksUri", json!("https://id.example/k"));
    for (spec, field) in [
        (policy("ALLOW", Value::Null, claims(json!(["a"]))), "spec.rules[0].claims"),
        (policy("DENY", jwt.clone(), json!({})), "spec.rules[0].claims"),
        (policy("DENY", jwt, claims(json!([]))), "spec.rules[0].claims[0].values"),
    ] {
        assert_eq!(spec.check().expect_err("invalid").field, field);
    }
}
