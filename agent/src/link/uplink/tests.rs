use std::sync::Arc;

use rialto_types::report::ClusterReport;
use rialto_types::resource::cluster::GatewayAddress;

use super::*;

const EPOCH: u64 = 7;

fn report(revision: u64) -> VersionedReport {
    let cluster = "east".parse().expect("a cluster name");
    VersionedReport { revision, report: Arc::new(ClusterReport::empty(cluster)) }
}

/// The base and the sequence number of the sent report.
fn sent(next: UplinkAction) -> (Option<u64>, u64) {
    match next {
        UplinkAction::Send(change) => (change.base, change.revision),
        other @ (UplinkAction::Nothing | UplinkAction::TimedOut) => {
            panic!("nothing was sent: {other:?}")
        }
    }
}

fn open(position: (u64, u64)) -> Uplink {
    let mut uplink = Uplink::new(EPOCH);
    uplink.handle_position(position.0, position.1);
    uplink
}

#[test]
fn the_first_report_is_full_and_the_next_is_a_delta() {
    let now = Instant::now();
    let mut uplink = Uplink::new(EPOCH);
    assert_eq!(uplink.poll(Some(&report(1)), now), UplinkAction::Nothing, "not greeted yet");
    uplink.handle_position(0, 0);
    assert_eq!(uplink.poll(None, now), UplinkAction::Nothing, "no registry yet");
    assert_eq!(sent(uplink.poll(Some(&report(1)), now)), (None, 1));
    // Changes made while a report is in flight wait, and are sent together.
    assert_eq!(uplink.poll(Some(&report(2)), now), UplinkAction::Nothing);
    assert_eq!(uplink.poll(Some(&report(3)), now), UplinkAction::Nothing);
    uplink.handle_committed(1);
    assert_eq!(sent(uplink.poll(Some(&report(3)), now)), (Some(1), 3));
    uplink.handle_committed(3);
    assert_eq!(uplink.poll(Some(&report(3)), now), UplinkAction::Nothing);
}

#[test]
fn a_session_resumes_where_it_was_interrupted() {
    let now = Instant::now();
    for (what, position, base) in [
        ("committed before the break", (EPOCH, 1), Some(1)),
        ("committed, the answer was lost", (EPOCH, 2), Some(2)),
        ("another agent's", (EPOCH + 1, 1), None),
        ("older than we know", (EPOCH, 0), None),
        ("newer than we are", (EPOCH, 9), None),
    ] {
        let mut uplink = open((0, 0));
        assert_eq!(sent(uplink.poll(Some(&report(1)), now)), (None, 1));
        uplink.handle_committed(1);
        assert_eq!(sent(uplink.poll(Some(&report(2)), now)), (Some(1), 2));
        uplink.handle_disconnected();
        assert_eq!(uplink.poll(Some(&report(3)), now), UplinkAction::Nothing, "{what}");
        uplink.handle_position(position.0, position.1);
        assert_eq!(sent(uplink.poll(Some(&report(3)), now)), (base, 3), "{what}");
    }
}

#[test]
fn a_gap_triggers_a_full_report() {
    let now = Instant::now();
    let mut uplink = open((0, 0));
    assert_eq!(sent(uplink.poll(Some(&report(1)), now)), (None, 1));
    uplink.handle_committed(1);
    assert_eq!(sent(uplink.poll(Some(&report(2)), now)), (Some(1), 2));
    uplink.handle_need_full();
    assert_eq!(sent(uplink.poll(Some(&report(2)), now)), (None, 2));
    // A late response for a report that is not in flight changes nothing.
    uplink.handle_committed(1);
    assert_eq!(uplink.poll(Some(&report(2)), now), UplinkAction::Nothing);
}

#[test]
fn a_rejected_report_waits_for_a_newer_one_or_is_retried_after_backoff() {
    let now = Instant::now();
    let mut uplink = open((0, 0));
    sent(uplink.poll(Some(&report(1)), now));
    uplink.handle_refused(false, now);
    let later = now + limits::RECONNECT_BACKOFF_MAX;
    assert_eq!(uplink.poll(Some(&report(1)), later), UplinkAction::Nothing);
    assert_eq!(sent(uplink.poll(Some(&report(2)), now)), (None, 2));
    uplink.handle_refused(true, now);
    assert_eq!(uplink.poll(Some(&report(2)), now), UplinkAction::Nothing);
    assert_eq!(sent(uplink.poll(Some(&report(2)), later)), (None, 2));
}

#[test]
fn a_report_that_is_never_acknowledged_ends_the_session() {
    let now = Instant::now();
    let mut uplink = open((0, 0));
    sent(uplink.poll(Some(&report(1)), now));
    assert_eq!(uplink.poll(Some(&report(1)), now + limits::COMMIT_TIMEOUT), UplinkAction::Nothing);
    assert_eq!(
        uplink.poll(Some(&report(1)), now + 3 * limits::COMMIT_TIMEOUT),
        UplinkAction::TimedOut
    );
}

/// Includes a gateway that the first format cannot fully represent.
fn report_with_tcp(revision: u64) -> VersionedReport {
    let id = "g1".parse().expect("an id");
    let address = ([192, 0, 2, 1], 9443).into();
    let gateway = GatewayAddress {
        id,
        address,
        tcp: Some(([192, 0, 2, 1], 443).into()),
        tcp_host: None,
        zone: None,
    };
    let report = (*report(revision).report).clone();
    VersionedReport {
        revision,
        report: Arc::new(ClusterReport { gateways: vec![gateway], ..report }),
    }
}

/// The base of the sent report, and the format that it needs.
fn sent_form(next: UplinkAction) -> (Option<u64>, Format) {
    match next {
        UplinkAction::Send(change) => (change.base, change.format()),
        other @ (UplinkAction::Nothing | UplinkAction::TimedOut) => {
            panic!("nothing was sent: {other:?}")
        }
    }
}

#[test]
fn newer_fields_are_reported_once_all_nodes_can_read_them() {
    let now = Instant::now();
    let report = report_with_tcp(1);
    let mut uplink = open((0, 0));
    assert_eq!(sent_form(uplink.poll(Some(&report), now)), (None, Format::FIRST));
    uplink.handle_committed(1);
    assert_eq!(uplink.poll(Some(&report), now), UplinkAction::Nothing);
    // The format is announced again in the middle of a session.
    uplink.handle_format(Format::GATEWAY_TCP);
    uplink.handle_position(EPOCH, 1);
    assert_eq!(sent_form(uplink.poll(Some(&report), now)), (None, Format::GATEWAY_TCP));
    uplink.handle_committed(1);
    uplink.handle_format(Format::GATEWAY_TCP);
    assert_eq!(uplink.poll(Some(&report), now), UplinkAction::Nothing);
    // Connecting to a node with an older format does not remove what was already reported.
    uplink.handle_disconnected();
    uplink.handle_format(Format::FIRST);
    uplink.handle_position(EPOCH, 1);
    assert_eq!(uplink.poll(Some(&report), now), UplinkAction::Nothing);
}

#[test]
fn an_in_flight_report_in_an_older_format_is_followed_by_a_full_one() {
    let now = Instant::now();
    let report = report_with_tcp(1);
    for is_broken in [false, true] {
        let mut uplink = open((0, 0));
        assert_eq!(sent_form(uplink.poll(Some(&report), now)), (None, Format::FIRST));
        if is_broken {
            uplink.handle_disconnected();
        }
        uplink.handle_format(Format::GATEWAY_TCP);
        uplink.handle_position(EPOCH, 1);
        if !is_broken {
            assert_eq!(uplink.poll(Some(&report), now), UplinkAction::Nothing);
            uplink.handle_committed(1);
        }
        assert_eq!(sent_form(uplink.poll(Some(&report), now)), (None, Format::GATEWAY_TCP));
    }
}

#[test]
fn a_report_that_every_node_could_read_is_not_resent() {
    let now = Instant::now();
    let mut uplink = open((0, 0));
    sent(uplink.poll(Some(&report(1)), now));
    uplink.handle_committed(1);
    uplink.handle_format(Format::CURRENT);
    assert_eq!(uplink.poll(Some(&report(1)), now), UplinkAction::Nothing);
}
