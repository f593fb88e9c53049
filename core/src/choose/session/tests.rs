use serde_json::{Value, json};

use super::*;

fn at(seconds: u64) -> Timestamp {
    Timestamp::from_unix_ms(1_000 * seconds)
}

fn stated(stated: Value) -> SessionPersistence {
    serde_json::from_value(stated).expect("Gateway API's shape")
}

/// The session's key, and what the client is told, when it sends this.
fn check(stated: &SessionPersistence, sent: &[(&str, &str)], now_s: u64) -> (u64, Option<String>) {
    let headers: Vec<(&str, &[u8])> = sent.iter().map(|(n, v)| (*n, v.as_bytes())).collect();
    let http = HttpRequest::new("GET", "/", None, &headers);
    let session = Session::of(stated, &http, at(now_s), 0xab);
    let mut answer = HeaderModifier::default();
    session.change(&mut answer);
    let told = answer.written().next().map(|field| format!("{}: {}", field.name, field.value));
    (session.draw(), told)
}

#[test]
fn a_client_is_told_its_session_once() {
    let cookie = stated(json!({}));
    let told = "set-cookie: rialto-session=00000000000000ab; Path=/; HttpOnly";
    assert_eq!(check(&cookie, &[], 7), (0xab, Some(told.into())));
    let sent = [("Cookie", "a=b; rialto-session=00000000000000cd")];
    assert_eq!(check(&cookie, &sent, 7), (0xcd, None));
    for other in ["rialto-session=cd", "Rialto-Session=00000000000000cd", "rialto-session="] {
        assert_eq!(check(&cookie, &[("cookie", other)], 7).0, 0xab, "{other}");
    }

    let header = stated(json!({ "type": "Header", "sessionName": "x-session" }));
    assert_eq!(check(&header, &[], 7).1.as_deref(), Some("x-session: 00000000000000ab"));
    assert_eq!(check(&header, &[("X-Session", "00000000000000cd")], 7), (0xcd, None));
}

#[test]
fn a_session_ends_by_its_age_and_by_silence() {
    let permanent = json!({ "lifetimeType": "Permanent" });
    let stated = stated(json!({
        "sessionName": "s", "absoluteTimeout": "100s", "idleTimeout": "10s",
        "cookieConfig": permanent,
    }));
    let told = |token: &str, kept: u64| {
        Some(format!("set-cookie: s={token}; Path=/; Max-Age={kept}; HttpOnly"))
    };
    assert_eq!(check(&stated, &[], 0x10), (0xab, told("00000000000000ab-10-10", 100)));
    let sent = [("cookie", "s=00000000000000cd-10-20")];
    // Its use is told anew with each answer.
    assert_eq!(check(&stated, &sent, 0x29), (0xcd, told("00000000000000cd-10-29", 75)));
    assert_eq!(check(&stated, &sent, 0x2a).0, 0xab, "silent for 10 s");
    let sent = [("cookie", "s=00000000000000cd-10-74")];
    assert_eq!(check(&stated, &sent, 0x73).0, 0xcd);
    assert_eq!(check(&stated, &sent, 0x74).0, 0xab, "100 s old");
    let sent = [("cookie", "s=00000000000000cd")];
    assert_eq!(check(&stated, &sent, 0x74).0, 0xab, "of a time without bounds");
}
