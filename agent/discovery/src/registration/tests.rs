use std::sync::Arc;
use std::time::{Duration, Instant};

use rialto_types::error::Code;
use rialto_types::format::Format;
use tokio::sync::watch;

use super::config::RegistrationToken;
use super::leases::{Leases, authorize};
use super::registrar::Registrar;
use super::request::{InstancePath, Registration};
use crate::address_owners::AddressOwners;
use crate::link::LinkStatus;
use crate::provider::static_file::document;
use crate::state::DiscoveryState;
use crate::store::StateFile;

fn token() -> RegistrationToken {
    serde_saphyr::from_str("{tokenFile: a, namespaces: [shop], instancesMax: 2}").expect("a token")
}

fn put(leases: &mut Leases, path: &str, body: &str, now: Instant) -> Result<Registration, Code> {
    let path = InstancePath::parse(&format!("/v1/registrations/{path}")).expect("a path");
    let options = serde_json::from_str(body).expect("options");
    let address = authorize(&token(), &path, [10, 0, 0, 1].into()).map_err(|it| it.code)?;
    let registration = leases.admit(&token(), &path, address, &options).map_err(|it| it.code)?;
    leases.insert(registration.clone(), now);
    Ok(registration)
}

#[test]
fn paths_round_trip() {
    for instance in ["80", "10.0.0.1:80", "[fd00::1]:80"] {
        let text = format!("/v1/registrations/shop/web/{instance}");
        assert_eq!(InstancePath::parse(&text).expect("a path").to_path(), text);
    }
    let code = |rest: &str| {
        InstancePath::parse(&format!("/v1/registrations/{rest}")).expect_err(rest).code
    };
    assert_eq!(["shop/web", "a/b/c/80"].map(code), [Code::PathUnknown; 2]);
    assert_eq!(["shop/web/0", "shop/Web/80", "shop/web/host:80"].map(code), [Code::Invalid; 3]);
}

#[test]
fn a_token_is_limited_to_its_namespaces_its_address_and_its_count() {
    let (leases, now) = (&mut Leases::default(), Instant::now());
    assert_eq!(put(leases, "bank/web/80", "{}", now), Err(Code::Forbidden));
    assert_eq!(put(leases, "shop/web/10.0.0.2:80", "{}", now), Err(Code::Forbidden));
    assert_eq!(put(leases, "shop/web/80", r#"{"ttl": "0s"}"#, now), Err(Code::Invalid));
    for port in [80, 81, 80] {
        assert!(put(leases, &format!("shop/web/{port}"), "{}", now).is_ok());
    }
    assert_eq!(put(leases, "shop/web/82", "{}", now), Err(Code::QuotaReached));
}

#[test]
fn instances_of_one_service_agree() {
    let (leases, now) = (&mut Leases::default(), Instant::now());
    let first = put(leases, "shop/web/80", r#"{"protocol": "http"}"#, now).expect("registered");
    let other_port = put(leases, "shop/web/81", r#"{"servicePort": 81}"#, now);
    assert_eq!(other_port, Err(Code::DefinitionConflict));
    let second = put(leases, "shop/web/81", "{}", now).expect("registered");
    assert_eq!((second.service_port, second.protocol), (first.service_port, first.protocol));
}

#[test]
fn a_heartbeat_extends_the_ttl() {
    let (leases, now) = (&mut Leases::default(), Instant::now());
    let after = |seconds| now + Duration::from_secs(seconds);
    let silent = put(leases, "shop/web/80", "{}", now).expect("registered");
    put(leases, "shop/web/81", "{}", now).expect("registered");
    put(leases, "shop/web/81", "{}", after(20)).expect("renewed");
    assert_eq!(leases.expire(after(30)), [silent]);
    assert_eq!(leases.poll_timeout(), Some(after(50)));
}

#[test]
fn a_pause_of_the_agent_expires_no_registration() {
    let (leases, now) = (&mut Leases::default(), Instant::now());
    let after = |seconds| now + Duration::from_secs(seconds);
    put(leases, "shop/web/80", "{}", now).expect("registered");
    leases.handle_pause(Duration::from_secs(50), after(60));
    assert_eq!(leases.poll_timeout(), Some(after(80)));
}

#[tokio::test]
async fn an_endpoint_of_another_namespace_is_reported_and_after_the_upgrade_refused() {
    let file = "services:
- {namespace: bank, name: ledger, ports: [{port: 80}], endpoints: [{address: 10.0.0.1}]}
- {namespace: shop, name: cart, ports: [{port: 81}], endpoints: [{address: 10.0.0.1}]}";
    let address_owners =
        Arc::new(AddressOwners::of(&document::parse("file", file).expect("a registry")));
    let state = watch::Sender::new(DiscoveryState { address_owners, ..Default::default() });
    let (link, status) = watch::channel(LinkStatus::default());
    let directory = tempfile::tempdir().expect("a directory");
    let stored = StateFile::new(directory.path(), "registrations");
    let registrar =
        Registrar::new(vec![token()], state.clone(), stored, status, Default::default());
    let register = async |port: u16| {
        let path =
            InstancePath::parse(&format!("/v1/registrations/shop/web/{port}")).expect("a path");
        let (token, options) = (token(), serde_json::from_str("{}").expect("options"));
        let registered = registrar.register(&token, &path, [10, 0, 0, 1].into(), &options).await;
        registered.map(drop).map_err(|problem| problem.code)
    };
    assert_eq!(register(80).await, Ok(()));
    assert!(state.borrow().sources[0].findings[0].text.ends_with("10.0.0.1:80 of shop/web"));
    link.send_modify(|link| link.agreed = Format::NINTH);
    assert_eq!([register(80).await, register(81).await], [Err(Code::Forbidden), Ok(())]);
}
