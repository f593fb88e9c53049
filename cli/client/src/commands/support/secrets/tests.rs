use serde_json::json;

use super::*;

#[test]
fn only_tokens_and_keys_are_redacted() {
    let key = "-----BEGIN PRIVATE KEY-----\nMIGH\n-----END PRIVATE KEY-----";
    let certificate = "-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----";
    let cases = [
        ("admin-token rialto-admin.0a1b2c, said", "admin-token rialto-admin.(left out), said"),
        ("join by rialto1.eyJh_bc-d\n", "join by rialto1.(left out)\n"),
        ("a token starts with `rialto1.`", "a token starts with `rialto1.`"),
        ("Authorization: Bearer abc.def==\r\n", "Authorization: Bearer (left out)\r\n"),
        ("token: rialto-session.AQ-_x\n", "token: rialto-session.(left out)\n"),
        ("mine and yours", "(left out) and yours"),
        (&format!("a {key} b {certificate} c"), &format!("a (left out) b {certificate} c")),
        ("cut -----BEGIN EC PRIVATE KEY-----\nMIGH", "cut (left out)"),
    ];
    for (text, expected) in cases {
        assert_eq!(redact(text, "mine"), expected);
    }
}

#[test]
fn credential_fields_are_redacted() {
    let mut value = json!({
        "spec": { "secretHash": "ab", "role": "agent" },
        "set": [{ "name": "x-tier", "value": "gold" }],
    });
    redact_json(&mut value);
    let expected = json!({
        "spec": { "secretHash": "(left out)", "role": "agent" },
        "set": [{ "name": "x-tier", "value": "(left out)" }],
    });
    assert_eq!(value, expected);
}
