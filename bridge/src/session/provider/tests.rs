use std::collections::BTreeMap;

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair};
use axum::extract::State;
use axum::http::{StatusCode, Uri};
use axum::{Json, Router};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, EncodingKey, Header};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use super::*;

/// A server that returns prepared responses, and counts its requests, by path.
#[derive(Clone, Default)]
struct Responses(Arc<Mutex<BTreeMap<String, Prepared>>>);

/// The status, the body, and the number of requests.
type Prepared = (u16, Value, usize);

impl Responses {
    fn set(&self, path: &str, status: u16, body: Value) {
        lock(&self.0).insert(path.into(), (status, body, 0));
    }

    fn count(&self, path: &str) -> usize {
        lock(&self.0)[path].2
    }
}

async fn respond(State(responses): State<Responses>, uri: Uri) -> (StatusCode, Json<Value>) {
    let mut responses = lock(&responses.0);
    let (status, body, count) = responses.get_mut(uri.path()).expect("a prepared path");
    *count += 1;
    (StatusCode::from_u16(*status).expect("a status"), Json(body.clone()))
}

struct SigningKey {
    header: Header,
    private: EncodingKey,
}

impl SigningKey {
    fn generate(id: &str) -> Self {
        let algorithm = &ECDSA_P256_SHA256_FIXED_SIGNING;
        let der = EcdsaKeyPair::generate_pkcs8(algorithm, &SystemRandom::new()).expect("a key");
        let header = Header { kid: Some(id.into()), ..Header::new(Algorithm::ES256) };
        Self { header, private: EncodingKey::from_ec_der(der.as_ref()) }
    }

    fn public(&self) -> Jwk {
        let mut key = Jwk::from_encoding_key(&self.private, Algorithm::ES256).expect("a key");
        key.common.key_id.clone_from(&self.header.kid);
        key
    }

    fn sign(&self, claims: &Value) -> String {
        sign(&self.header, claims, &self.private)
    }
}

fn sign(header: &Header, claims: &Value, key: &EncodingKey) -> String {
    jsonwebtoken::encode(header, claims, key).expect("signed")
}

struct Fixture {
    provider: Provider,
    responses: Responses,
    key: SigningKey,
}

const DISCOVERY: &str = "/.well-known/openid-configuration";

impl Fixture {
    async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let issuer = format!("http://{}", listener.local_addr().expect("bound"));
        let responses = Responses::default();
        let router = Router::new().fallback(respond).with_state(responses.clone());
        tokio::spawn(async move { axum::serve(listener, router).await });
        let key = SigningKey::generate("first");
        responses.set("/keys", 200, json!({ "keys": [{ "kty": 7 }, key.public()] }));
        let config = json!({ "issuer": issuer, "clientId": "rialto", "externalUrl": "https://r" });
        let config = serde_json::from_value(config).expect("settings");
        let provider = Provider::new(config, watch::Sender::default());
        let fixture = Self { provider, responses, key };
        fixture.responses.set(DISCOVERY, 200, fixture.metadata());
        fixture
    }

    fn metadata(&self) -> Value {
        let url = |path: &str| format!("{}{path}", self.provider.config.issuer);
        json!({
            "issuer": url(""), "authorization_endpoint": url("/auth"), "jwks_uri": url("/keys"),
            "token_endpoint": url("/token"), "userinfo_endpoint": url("/me"),
            "device_authorization_endpoint": url("/device"),
        })
    }

    fn claims(&self) -> Value {
        let seconds = now().unix_ms / 1_000;
        json!({
            "iss": self.provider.config.issuer, "aud": "rialto", "sub": "1", "nonce": "once",
            "iat": seconds, "exp": seconds + 60, "email": "ada@example.com", "groups": ["shop"],
        })
    }

    async fn sign_in(&self, id_token: &str) -> Result<UserInfo, ProviderError> {
        let tokens = serde_json::from_value(tokens(Some(id_token))).expect("tokens");
        self.provider.identify(&tokens, Some("once")).await.map(|(user, _)| user)
    }
}

fn tokens(id_token: Option<&str>) -> Value {
    json!({
        "access_token": "a", "token_type": "Bearer", "refresh_token": "new", "id_token": id_token,
    })
}

#[tokio::test]
async fn forged_signatures_of_every_kind_are_refused() {
    let fixture = Fixture::start().await;
    let Fixture { key, .. } = &fixture;
    let claims = fixture.claims();
    let genuine = key.sign(&claims);
    assert_eq!(fixture.sign_in(&genuine).await.expect("valid").actor, "user:ada@example.com");

    let encode = |value: &Value| URL_SAFE_NO_PAD.encode(value.to_string());
    let parts: Vec<_> = genuine.split('.').collect();
    let mut escalated = claims.clone();
    escalated["groups"] = json!(["admins"]);
    let public = serde_json::to_vec(&key.public()).expect("JSON");
    let public_as_secret = EncodingKey::from_secret(&public).expect("not empty");
    let foreign = SigningKey::generate("first");
    let header = || key.header.clone();
    let embedded = Header { jwk: Some(foreign.public()), ..header() };
    let critical = Header { crit: Some(vec!["x".into()]), ..header() };
    let access = Header { typ: Some("at+jwt".into()), ..header() };
    let symmetric = Header { alg: Algorithm::HS256, ..header() };
    let keys = &fixture.provider.discovery().await.expect("cached").keys;
    for (kind, token) in [
        ("alg none", format!("{}.{}.", encode(&json!({ "alg": "none" })), parts[1])),
        ("no signature", format!("{}.{}.", parts[0], parts[1])),
        ("changed claims", format!("{}.{}.{}", parts[0], encode(&escalated), parts[2])),
        ("HS256 with the public key", sign(&symmetric, &claims, &public_as_secret)),
        ("a foreign key with a known id", foreign.sign(&claims)),
        ("a key in the header", sign(&embedded, &claims, &foreign.private)),
        ("a critical extension", sign(&critical, &claims, &key.private)),
        ("an access token", sign(&access, &claims, &key.private)),
        ("no token", String::new()),
    ] {
        assert!(keys.verify(&token).is_err(), "{kind}");
    }
}

#[tokio::test]
async fn a_genuine_token_for_something_else_is_refused() {
    let fixture = Fixture::start().await;
    for (name, value, expected) in [
        ("iss", json!("https://other"), ClaimError::Issuer),
        ("aud", json!("grafana"), ClaimError::Audience),
        ("azp", json!("grafana"), ClaimError::AuthorizedParty),
        ("nonce", json!("earlier"), ClaimError::Nonce),
        ("exp", json!(0), ClaimError::Expired(Default::default())),
        ("email_verified", json!(false), ClaimError::EmailNotVerified),
    ] {
        let mut claims = fixture.claims();
        claims[name] = value;
        assert_eq!(fixture.sign_in(&fixture.key.sign(&claims)).await, Err(expected.into()));
    }
}

#[tokio::test]
async fn an_unknown_key_fetches_the_keys_once_for_all_who_wait() {
    let fixture = Fixture::start().await;
    let old = fixture.key.sign(&fixture.claims());
    fixture.sign_in(&old).await.expect("valid");
    let rotated = SigningKey::generate("second");
    fixture.responses.set("/keys", 200, json!({ "keys": [rotated.public()] }));
    let new = rotated.sign(&fixture.claims());
    let results = futures::future::join_all((0..10).map(|_| fixture.sign_in(&new))).await;
    assert!(results.iter().all(Result::is_ok), "{results:?}");
    assert_eq!(fixture.responses.count("/keys"), 1);
    assert_eq!(fixture.sign_in(&old).await, Err(ProviderError::UnknownKey), "withdrawn");
}

#[tokio::test]
async fn a_provider_with_another_issuer_or_a_plain_endpoint_is_not_used() {
    for (name, value, expected) in [
        ("issuer", "https://other", "calls itself `https://other`"),
        ("authorization_endpoint", "javascript:alert(1)", "has no TLS"),
        ("token_endpoint", "http://id.invalid/token", "has no TLS"),
    ] {
        let fixture = Fixture::start().await;
        let mut metadata = fixture.metadata();
        metadata[name] = value.into();
        fixture.responses.set(DISCOVERY, 200, metadata);
        let error = fixture.provider.discover().await.expect_err(name).to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[tokio::test]
async fn only_a_verdict_on_the_user_ends_a_session() {
    let fixture = Fixture::start().await;
    let Fixture { provider, responses, .. } = &fixture;
    let mut grant = RefreshGrant::new("1".into(), RefreshToken::new("old".into()));
    for (status, body, ends_session) in [
        (400, json!({ "error": "invalid_grant" }), true),
        (400, json!({ "error": "invalid_request" }), true),
        (400, json!({ "error": "interaction_required" }), true),
        (400, json!({ "error": "temporarily_unavailable" }), false),
        (401, json!({ "error": "invalid_client" }), false),
        (503, json!({ "error": "invalid_grant" }), false),
        (200, json!("maintenance"), false),
    ] {
        responses.set("/token", status, body);
        let error = provider.refresh(&mut grant).await.expect_err("no tokens");
        assert_eq!(error.ends_session(), ends_session, "{error}");
    }
    responses.set("/token", 200, tokens(None));
    let tokens = provider.refresh(&mut grant).await.expect("tokens");
    assert_eq!(grant.refresh_token.secret(), "new");
    responses.set("/me", 200, json!({ "sub": "1", "email": "a@example.com", "groups": ["bank"] }));
    assert_eq!(
        provider.identify_again(&tokens, "1", &UserInfo::default()).await.expect("a user").groups,
        ["bank"]
    );
    assert_eq!(
        provider.identify_again(&tokens, "2", &UserInfo::default()).await,
        Err(ClaimError::Subject.into())
    );
}

#[tokio::test]
async fn a_device_poll_sends_one_request_and_reports_its_result() {
    let fixture = Fixture::start().await;
    let Fixture { provider, responses, .. } = &fixture;
    let authorization = json!({
        "device_code": "d", "user_code": "u", "verification_uri": "https://id", "expires_in": 600,
    });
    responses.set("/device", 200, authorization);
    let grant = provider.authorize_device().await.expect("a grant");
    for (status, body, expected) in [
        (400, json!({ "error": "authorization_pending" }), "pending"),
        (400, json!({ "error": "slow_down" }), "slow down"),
        (400, json!({ "error": "access_denied" }), "refused with `access_denied`"),
        (502, json!({}), "it returned 502"),
        (200, tokens(None), "granted"),
    ] {
        responses.set("/token", status, body);
        let found = match provider.poll_device(&grant).await {
            Ok(DeviceProgress::Pending) => "pending".into(),
            Ok(DeviceProgress::SlowDown) => "slow down".into(),
            Ok(DeviceProgress::Granted(_)) => "granted".into(),
            Err(error) => error.to_string(),
        };
        assert!(found.contains(expected), "{found}");
        assert_eq!(responses.count("/token"), 1);
    }
}

#[tokio::test]
async fn a_broken_provider_is_a_finding_until_it_responds_to_a_grant() {
    let fixture = Fixture::start().await;
    let refresh_token = RefreshToken::new("old".into());
    let mut grant = RefreshGrant::new("1".into(), refresh_token);
    for (status, body, expected) in [
        (503, json!({}), Some("check the provider")),
        (200, tokens(None), None),
        (401, json!({ "error": "invalid_client" }), Some("`oidc.clientSecretFile`")),
        (400, json!({ "error": "invalid_grant" }), None),
    ] {
        fixture.responses.set("/token", status, body);
        assert_eq!(fixture.provider.refresh(&mut grant).await.is_ok(), status == 200);
        let fix = fixture.provider.finding.borrow().clone().and_then(|finding| finding.fix);
        assert_eq!(fix.is_some(), expected.is_some(), "{status}");
        assert!(fix.unwrap_or_default().contains(expected.unwrap_or_default()), "{status}");
    }
}

#[tokio::test]
async fn a_refresh_token_is_revoked_only_at_a_published_https_endpoint() {
    for (path, is_ok) in [(None, true), (Some("/revoke"), false)] {
        let fixture = Fixture::start().await;
        let mut metadata = fixture.metadata();
        let issuer = &fixture.provider.config.issuer;
        metadata["revocation_endpoint"] = json!(path.map(|path| format!("{issuer}{path}")));
        fixture.responses.set(DISCOVERY, 200, metadata);
        fixture.responses.set("/revoke", 200, json!({}));
        let refresh_token = RefreshToken::new("old".into());
        let grant = RefreshGrant::new("1".into(), refresh_token);
        assert_eq!(fixture.provider.revoke(grant).await.is_ok(), is_ok);
        assert_eq!(fixture.responses.count("/revoke"), 0);
    }
}

#[test]
fn a_wrong_client_secret_names_its_setting() {
    let problem =
        rialto_types::error::Problem::from(ProviderError::refused("invalid_client", None));
    assert_eq!(problem.code, rialto_types::error::Code::ProviderUnavailable);
    assert!(problem.hint.expect("a hint").contains("`oidc.clientSecretFile`"));
}

#[test]
fn the_lock_outlasts_a_slow_refresh() {
    let requests = limits::OIDC_REQUEST_TIMEOUT * 3 + limits::OIDC_REFRESH_REQUEST_TIMEOUT;
    assert!([requests, limits::OIDC_REFRESH_TIMEOUT, limits::OIDC_LOCK_TTL].is_sorted());
}

#[tokio::test]
async fn an_unconfirmed_session_is_suspended_until_a_refresh_succeeds() {
    let fixture = Fixture::start().await;
    let at = |seconds: u64| Timestamp { unix_ms: seconds * 1_000 };
    for (status, body, seconds) in [
        (500, json!({ "error": "invalid_request" }), 45),
        (400, json!({ "error": "server_error" }), 45),
        (403, json!("forbidden"), 45),
        (503, json!("maintenance"), 3_600),
        (401, json!({ "error": "invalid_client" }), 3_600),
    ] {
        let mut grant = RefreshGrant::new("1".into(), RefreshToken::new("old".into()));
        grant.record(None, at(0));
        fixture.responses.set("/token", status, body);
        let error = fixture.provider.refresh(&mut grant).await.expect_err("no tokens");
        grant.record(Some(&error), at(30));
        grant.record(Some(&ProviderError::Unavailable("down".into())), at(40));
        assert!(!grant.is_suspended(at(seconds - 1)) && grant.is_suspended(at(seconds)), "{error}");
        grant.record(None, at(seconds));
        assert!(!grant.is_suspended(at(2 * seconds)));
    }
}

#[tokio::test]
async fn a_refresh_keeps_the_groups_only_if_it_says_nothing_about_the_user() {
    let fixture = Fixture::start().await;
    let Fixture { provider, responses, key } = &fixture;
    let mut claims = fixture.claims();
    let known = fixture.sign_in(&key.sign(&claims)).await.expect("a user");
    let mut grant = RefreshGrant::new("1".into(), RefreshToken::new("old".into()));
    responses.set("/me", 200, json!({ "sub": "1" }));
    for (removed, is_kept) in [("groups", false), ("email", true)] {
        claims.as_object_mut().expect("an object").remove(removed);
        let mut body = tokens(Some(&key.sign(&claims)));
        body["expires_in"] = "3599".into();
        responses.set("/token", 200, body);
        let tokens = provider.refresh(&mut grant).await.expect("tokens");
        let user = provider.identify_again(&tokens, "1", &known).await.expect("a user");
        assert_eq!((user == known, provider.finding.borrow().is_some()), (is_kept, is_kept));
    }
}

#[tokio::test]
async fn offline_access_is_not_requested_from_a_provider_that_lists_only_other_scopes() {
    let fixture = Fixture::start().await;
    for (listed, count) in
        [(json!(null), 4), (json!(["offline_access"]), 4), (json!(["openid"]), 3)]
    {
        let mut metadata = fixture.metadata();
        metadata["scopes_supported"] = listed;
        let metadata = serde_json::from_value(metadata).expect("metadata");
        assert_eq!(fixture.provider.scopes(&metadata).len(), count);
    }
}
