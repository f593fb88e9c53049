use std::time::Duration;

use rialto_types::error::Chain;

use super::*;
use crate::grpc::{Anchor, problem_to_status};
use crate::identity::{Identity, Issuer};

const ID: &str = "spiffe://east.rialto/rialto/gateway/one";

fn issuer() -> Issuer {
    let domain = "east.rialto".parse().expect("a domain");
    Issuer::create(&domain, [1; 16], identity::now()).expect("an issuer")
}

fn credentials(issuer: &Issuer, csr: &[u8], id: &str, ttl: Duration) -> Credentials {
    credentials_from(issuer, csr, id, ttl, identity::now())
}

fn credentials_from(
    issuer: &Issuer,
    csr: &[u8],
    id: &str,
    ttl: Duration,
    from: Timestamp,
) -> Credentials {
    let id = id.parse().expect("an id");
    let chain = issuer.sign(csr, &id, [2; 16], ttl, from).expect("a certificate");
    let certificate = issuer.certificate().to_vec().into();
    Credentials {
        spiffe_id: id.to_string(),
        chain: chain.into_iter().map(Into::into).collect(),
        anchors: vec![Anchor { trust_domain: "east.rialto".into(), certificate }],
        bridges: vec!["127.0.0.1:1".into()],
        member: None,
    }
}

fn enrolled(issuer: &Issuer, ttl: Duration) -> Enrolled {
    enrolled_from(issuer, ttl, identity::now())
}

fn enrolled_from(issuer: &Issuer, ttl: Duration, from: Timestamp) -> Enrolled {
    let request = KeyRequest::new().expect("a key");
    let credentials = credentials_from(issuer, request.csr(), ID, ttl, from);
    let cluster = Some("east".parse().expect("a cluster"));
    let agent = Some("127.0.0.1:2".into());
    let contacts = PeerAddresses { cluster, bridges: Vec::new(), agent };
    build_enrolled(request, credentials, contacts).expect("an identity")
}

#[test]
fn persisted_credentials_are_loaded_again() {
    let dir = tempfile::tempdir().expect("a folder");
    let dir = IdentityDir::new(dir.path().join("identity"));
    assert!(dir.load().expect("nothing is no error").is_none());
    let enrolled = enrolled(&issuer(), limits::CERTIFICATE_TTL);
    dir.store(&enrolled).expect("kept");
    let kept = dir.load().expect("readable").expect("there");
    assert_eq!(kept.contacts, enrolled.contacts);
    assert_eq!(kept.contacts.bridges, ["127.0.0.1:1"]);
    assert_eq!(kept.svid.chain(), enrolled.svid.chain());
    assert_eq!(kept.bundle.domains().count(), 1);
}

#[test]
fn an_unreadable_token_name_differs_from_a_missing_one() {
    let dir = tempfile::tempdir().expect("a directory");
    let identity = IdentityDir::new(dir.path());
    identity.store(&enrolled(&issuer(), limits::CERTIFICATE_TTL)).expect("stored");
    assert_eq!(identity.join_token_name().expect("earlier releases store none"), "");
    std::os::unix::fs::symlink(JOINED_BY, identity.file(JOINED_BY)).expect("a link to itself");
    identity.join_token_name().expect_err("it cannot be opened");
    identity.contents().expect_err("the copy would lack it");
}

#[test]
fn a_certificate_for_another_key_is_refused() {
    let issuer = issuer();
    let mine = KeyRequest::new().expect("a key");
    let other = KeyRequest::new().expect("a key");
    let credentials = credentials(&issuer, other.csr(), ID, limits::CERTIFICATE_TTL);
    let contacts = PeerAddresses { cluster: None, bridges: Vec::new(), agent: None };
    assert!(matches!(build_enrolled(mine, credentials, contacts), Err(Error::Svid(_))));
}

#[tokio::test]
async fn renewal_is_due_at_half_the_lifetime() {
    let dir = tempfile::tempdir().expect("a folder");
    let dir = IdentityDir::new(dir.path());
    let issuer = issuer();
    let short = enrolled_from(&issuer, Duration::from_secs(60), ago(Duration::from_secs(40)));
    dir.store(&short).expect("stored");
    let contacts = short.contacts.clone();
    let identity = Identity::new(short.svid, short.bundle);
    let before = identity.svid().not_after();
    let mut changes = identity.watch();
    let mut calls = 0;
    let calls = std::cell::Cell::from_mut(&mut calls);
    let issue = |csr: Vec<u8>| {
        calls.set(calls.get() + 1);
        let answer = match calls.get() {
            1 => Err(Problem::new(Code::NoLeader, "not now")),
            2 => Ok(credentials(
                &issuer,
                &csr,
                "spiffe://east.rialto/rialto/gateway/two",
                limits::CERTIFICATE_TTL,
            )),
            _ => Ok(credentials(&issuer, &csr, ID, limits::CERTIFICATE_TTL)),
        };
        std::future::ready(answer)
    };
    tokio::select! {
        () = keep_renewed(identity.clone(), dir.clone(), contacts, issue) => {}
        changed = changes.changed() => changed.expect("the identity lives"),
    }
    assert_eq!(calls.get(), 3, "a failure and a foreign identity are tried again");
    assert!(identity.svid().not_after() > before);
    let kept = dir.load().expect("readable").expect("kept");
    assert_eq!(kept.svid.not_after(), identity.svid().not_after());
}

/// By the component's clock, every new certificate is already past half of its lifetime.
#[tokio::test(start_paused = true)]
async fn a_fast_clock_does_not_cause_a_tight_renewal_loop() {
    let dir = tempfile::tempdir().expect("a folder");
    let dir = IdentityDir::new(dir.path());
    let issuer = issuer();
    let life = Duration::from_secs(60);
    let age = Duration::from_secs(40);
    let old = enrolled_from(&issuer, life, ago(age));
    let contacts = old.contacts.clone();
    let identity = Identity::new(old.svid, old.bundle);
    let calls = std::cell::Cell::new(0);
    let issue = |csr: Vec<u8>| {
        calls.set(calls.get() + 1);
        std::future::ready(Ok(credentials_from(&issuer, &csr, ID, life, ago(age))))
    };
    let renewing = keep_renewed(identity, dir, contacts, issue);
    let ended = tokio::time::timeout(10 * limits::RENEWAL_INTERVAL_MIN, renewing).await;
    assert!(ended.is_err(), "it goes on for ever");
    assert!((2..=11).contains(&calls.get()), "{} renewals in ten pauses", calls.get());
}

#[tokio::test]
async fn calls_are_retried_until_the_response_is_final() {
    let mut answers = vec![
        Err(problem_to_status(&Problem::new(Code::TokenUsed, "again"))),
        Err(tonic::Status::unavailable("nobody is there")),
    ];
    let answer =
        retry(|| std::future::ready(answers.pop().unwrap_or(Ok(tonic::Response::new(()))))).await;
    let Err(Error::Refused(problem)) = answer else { panic!("not refused: {answer:?}") };
    assert_eq!(problem.code, Code::TokenUsed);
}

/// The time this long ago.
fn ago(age: Duration) -> Timestamp {
    let age_ms = u64::try_from(age.as_millis()).expect("not long");
    Timestamp::from_unix_ms(identity::now().unix_ms - age_ms)
}

#[test]
fn a_rejection_includes_a_hint() {
    let mut problem = Problem::new(Code::Invalid, "member bridge-3 has the Raft id 3, not 4");
    problem.hint = Some("give the new member another name".into());
    let reported = Chain(&Error::Refused(Box::new(problem))).to_string();
    let expected = "the certificate request was refused; give the new member another name: \
                    RIA6002: member bridge-3 has the Raft id 3, not 4";
    assert_eq!(reported, expected);
}

#[tokio::test(start_paused = true)]
async fn a_failing_disk_does_not_stop_renewal_and_is_reported_until_it_recovers() {
    let parent = tempfile::tempdir().expect("a folder");
    let path = parent.path().join("data");
    let dir = IdentityDir::new(&path);
    let issuer = issuer();
    let old = enrolled_from(&issuer, Duration::from_secs(60), ago(Duration::from_secs(40)));
    dir.store(&old).expect("kept");
    let aside = path.join("identity.pem.new");
    std::fs::create_dir(&aside).expect("a folder where the next one is written");
    let before = old.svid.not_after();
    let identity = Identity::new(old.svid, old.bundle);
    let issue = |csr: Vec<u8>| {
        std::future::ready(Ok(credentials(&issuer, &csr, ID, limits::CERTIFICATE_TTL)))
    };
    let mut renewing = Box::pin(keep_renewed(identity.clone(), dir.clone(), old.contacts, issue));
    tokio::time::timeout(limits::RENEWAL_POLL, &mut renewing).await.expect_err("it goes on");
    assert!(identity.svid().not_after() > before);
    assert_eq!(identity.disk_errors().finding().expect("told").about, "disk");

    std::fs::remove_dir(&aside).expect("room");
    tokio::time::timeout(2 * limits::RENEWAL_POLL, renewing).await.expect_err("it goes on");
    assert_eq!(identity.disk_errors().finding(), None);
    let kept = dir.load().expect("readable").expect("kept");
    assert_eq!(kept.svid.not_after(), identity.svid().not_after());
}
