use std::time::{Duration, Instant};

use rialto_types::error::Code;

use super::config::RegistrationToken;
use super::leases::{Leases, authorize};
use super::request::{InstancePath, Registration};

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
