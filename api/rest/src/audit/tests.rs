use std::time::Duration;

use expect_test::{Expect, expect};
use rialto_types::id::{Role, SpiffeId};
use rialto_types::resource::cluster::bridge_trust_domain;
use rialto_wire::identity::{Issuer, KeyRequest, TrustBundle};

use super::*;

/// Long ago, so that every certificate of these tests has expired.
const THEN: Timestamp = Timestamp { unix_ms: 1_700_000_000_000 };
const UNSIGNED: &str = r#"{"time":"2023-11-14T22:13:20.000Z","revision":"1.1","actor":"token:admin","reason":null,"summary":"old","objects":[],"refused":null}"#;

#[test]
fn an_untouched_log_is_verified_also_after_a_trip_through_windows() {
    let (ca, log) = log_of(3);
    check(&ca, &log, expect!["Verified, 3 verified"]);
    let mut windows: Vec<String> = log.iter().map(|line| format!("{line}\r\n")).collect();
    windows[0].insert(0, '\u{feff}');
    assert_eq!(verify(&ca, &windows, Expectations::default()).verdict, AuditVerdict::Verified);
}

#[test]
fn no_part_of_a_line_can_be_changed_unnoticed() {
    let (ca, log) = log_of(2);
    // Every seventh byte reaches each field; all of them take too long in a debug build.
    for (number, at) in (0..2).flat_map(|n| (0..log[n].len()).step_by(7).map(move |at| (n, at))) {
        let mut bytes = log[number].clone().into_bytes();
        bytes[at] ^= 1;
        let mut changed = log.clone();
        changed[number] = String::from_utf8(bytes).expect("ASCII");
        let result = verify(&ca, &changed, Expectations::default());
        assert_ne!(result.verdict, AuditVerdict::Verified, "{}", changed[number]);
        assert!(result.verified_lines < 2, "{}", changed[number]);
    }
}

#[test]
fn changed_removed_moved_and_inserted_lines_are_named() {
    let (ca, log) = log_of(4);
    let pick = |numbers: &[usize]| numbers.iter().map(|n| log[n - 1].clone()).collect::<Vec<_>>();
    let with = |line: &str| [&log[..2], &[line.to_owned()], &log[2..]].concat();
    let mut changed = log.clone();
    changed[1] = changed[1].replace("anna", "bert");
    check(
        &ca,
        &changed,
        expect![[r#"
        Failed, 3 verified
        error: log:2: the line was changed: its signature does not match"#]],
    );
    check(
        &ca,
        &pick(&[1, 4]),
        expect![[r#"
        Failed, 2 verified
        error: log:2: 2 lines removed or moved, between entries 1 and 4"#]],
    );
    check(
        &ca,
        &pick(&[1, 3, 2, 4]),
        expect![[r#"
        Failed, 3 verified
        error: log:2: 1 line removed or moved, between entries 1 and 3
        error: log:3: entry 2 is out of order, after entry 3"#]],
    );
    check(
        &ca,
        &pick(&[3, 4]),
        expect![[r#"
        Incomplete, 2 verified
        warning: log:1: the log starts at entry 3; earlier ones are not here"#]],
    );
    check(
        &ca,
        &pick(&[1, 2, 1, 3, 4]),
        expect![[r#"
        Incomplete, 4 verified
        warning: log:3: this is a copy of entry 1"#]],
    );
    check(
        &ca,
        &with(UNSIGNED),
        expect![[r#"
        Failed, 4 verified
        error: log:3: 1 line without a signature: inserted, or changed"#]],
    );
    check(
        &ca,
        &with("all is well"),
        expect![[r#"
        Failed, 4 verified
        error: log:3: this is not an audit log entry: it was inserted, or changed"#]],
    );
}

#[test]
fn a_chain_that_is_computed_again_with_another_key_fails() {
    let (ca, log) = log_of(3);
    let link = SignedLine::parse(log[1].as_bytes()).expect("signed").link;
    for signer in [svid(&new_ca(), Role::Member), svid(&ca, Role::Gateway)] {
        let forged = sign(&mut link.clone(), &signer, 2..=3);
        let result = verify(&ca, &[&log[..1], &forged[..]].concat(), Expectations::default());
        assert_eq!((result.verdict, result.verified_lines), (AuditVerdict::Failed, 1));
    }
    let mut record = record(2);
    record.actor = "user:bert".into();
    let forged = link.clone().sign(record, &svid(&new_ca(), Role::Member)).expect("signed");
    check(
        &ca,
        &[log[0].clone(), forged, log[2].clone()],
        expect![[r#"
        Failed, 2 verified
        error: log:2: 1 line signed by no control plane node of the given CAs: forged, from another federation, or from after a CA rotation
        error: log:3: entry 3 does not continue the entry before it; is it from another node's log?"#]],
    );
}

#[test]
fn the_newest_ca_vouches_for_lines_from_before_renewals_and_rotations() {
    let (old, new, mut link) = (new_ca(), new_ca(), ChainLink::first(THEN));
    let log = [
        sign(&mut link, &svid(&old, Role::Member), 1..=2),
        sign(&mut link, &svid(&old, Role::Member), 3..=3),
        sign(&mut link, &svid(&new, Role::Member), 4..=5),
    ];
    check(&new, &log.concat(), expect!["Verified, 5 verified"]);
    check(
        &old,
        &log.concat(),
        expect![[r#"
        Failed, 3 verified
        error: log:4: 2 lines signed by no control plane node of the given CAs: forged, from another federation, or from after a CA rotation"#]],
    );
}

#[test]
fn a_cut_end_is_found_by_a_checkpoint_or_a_revision() {
    let (ca, log) = log_of(3);
    let hash = |lines: &[String]| verify(&ca, lines, Expectations::default()).last_hash;
    let checkpoint = |lines: &[String]| Expectations {
        checkpoint: hash(lines).map(|hash| hash.parse().expect("a hash")),
        through: None,
    };
    let through = || Expectations { checkpoint: None, through: Some(Revision::new(1, 3)) };
    for (lines, expected, verdict) in [
        (&log[..], checkpoint(&log[..2]), AuditVerdict::Verified),
        (&log[2..], checkpoint(&log[..2]), AuditVerdict::Verified),
        (&log[..2], checkpoint(&log), AuditVerdict::Failed),
        (&log[..], through(), AuditVerdict::Verified),
        (&log[..2], through(), AuditVerdict::Failed),
    ] {
        assert_eq!(verify(&ca, lines, expected).verdict, verdict);
    }
}

#[test]
fn unsigned_lines_are_never_verified() {
    let (ca, log) = log_of(2);
    let old = [UNSIGNED.to_owned()];
    check(
        &ca,
        &[&old[..], &log[..]].concat(),
        expect![[r#"
        Incomplete, 2 verified
        warning: log:1: 1 line without a signature, as earlier releases wrote them, cannot be verified"#]],
    );
    check(
        &ca,
        &[&old[..], &log[1..]].concat(),
        expect![[r#"
        Failed, 1 verified
        error: log:1: 1 line without a signature: inserted, or changed
        warning: log:2: the log starts at entry 2; earlier ones are not here"#]],
    );
    check(
        &ca,
        &old,
        expect![[r#"
        Failed, 0 verified
        error: the log has no signed line
        warning: log:1: 1 line without a signature, as earlier releases wrote them, cannot be verified"#]],
    );
}

#[test]
fn a_partial_line_is_harmless_only_if_it_is_repeated_in_full() {
    let (ca, log) = log_of(2);
    let partial = format!("{}\0\0", &log[1][..90]);
    check(
        &ca,
        &[log[0].clone(), partial.clone(), log[1].clone()],
        expect![[r#"
        Verified, 2 verified
        note: log:2: a write was interrupted; the next entry repeats this line in full"#]],
    );
    check(
        &ca,
        &[log[0].clone(), partial],
        expect![[r#"
        Incomplete, 1 verified
        warning: log:2: the log ends in a partial line, which cannot be verified"#]],
    );
}

#[test]
fn gaps_new_chains_and_expired_certificates_are_warnings() {
    let (ca, mut log) = log_of(1);
    let later = THEN.plus(Duration::from_secs(7_200));
    let gap = AuditRecord::gap("member:a".into(), Revision::default(), Revision::new(1, 9), later);
    log.push(ChainLink::first(later).sign(gap, &svid(&ca, Role::Member)).expect("signed"));
    check(
        &ca,
        &log,
        expect![[r#"
        Incomplete, 2 verified
        warning: log:2: a new chain starts, as after the loss of a data directory; entries may be missing before it
        warning: log:2: entries after revision 0.0, up to 1.9, may have left the history before this node logged them
        warning: log:2: the certificate that signed this line had expired at 2023-11-14T23:13:20.000Z"#]],
    );
}

#[test]
fn a_digest_is_that_of_sorted_compact_json() {
    let text = br#"{"kind":"K","apiVersion":"v","spec":{"b":1,"a":[]},"metadata":{"name":"x"}}"#;
    let document: Document = serde_json::from_slice(text).expect("a document");
    let sorted = br#"{"metadata":{"name":"x"},"spec":{"a":[],"b":1}}"#;
    assert_eq!(document_digest(&document), hex(&sha256(sorted)));
}

fn new_ca() -> Issuer {
    Issuer::create(&bridge_trust_domain(), rand::random(), THEN).expect("a CA")
}

fn svid(ca: &Issuer, role: Role) -> Svid {
    let id = SpiffeId::component(ca.domain(), role, &"a".parse().expect("a name"));
    let request = KeyRequest::new().expect("a key");
    let chain = ca.sign(request.csr(), &id, [1; 16], Duration::from_secs(3_600), THEN);
    request.into_svid(chain.expect("issued")).expect("an SVID")
}

fn record(index: u64) -> AuditRecord {
    AuditRecord::from_entry(&HistoryEntry {
        revision: Revision::new(1, index),
        time: THEN,
        actor: "user:anna".into(),
        reason: Some(r#"quotes ,"signature":"x"}"#.into()),
        summary: "signed in".into(),
        changes: Vec::new(),
        refused: None,
    })
}

fn sign(link: &mut ChainLink, svid: &Svid, indexes: impl Iterator<Item = u64>) -> Vec<String> {
    indexes.map(|index| link.sign(record(index), svid).expect("signed")).collect()
}

fn log_of(count: u64) -> (Issuer, Vec<String>) {
    let ca = new_ca();
    let log = sign(&mut ChainLink::first(THEN), &svid(&ca, Role::Member), 1..=count);
    (ca, log)
}

fn verify(ca: &Issuer, lines: &[String], expected: Expectations) -> Verification {
    let mut bundle = TrustBundle::default();
    bundle.insert(ca.domain(), ca.certificate()).expect("an anchor");
    let mut verifier = Verifier::new(vec![bundle], expected);
    for (line, text) in (1..).zip(lines) {
        verifier.check_line(&LinePlace { file: "log".into(), line }, text.as_bytes());
    }
    verifier.finish()
}

fn check(ca: &Issuer, lines: &[String], expected: Expect) {
    let Verification { verdict, verified_lines, errors, warnings, notes, .. } =
        verify(ca, lines, Expectations::default());
    let mut text = format!("{verdict:?}, {verified_lines} verified");
    for (level, findings) in [("error", errors), ("warning", warnings), ("note", notes)] {
        text.extend(findings.iter().map(|finding| format!("\n{level}: {finding}")));
    }
    expected.assert_eq(&text);
}
