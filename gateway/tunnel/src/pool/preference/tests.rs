use TransportKind::{Quic, Tcp};

use super::*;

/// A transport preference and its simulated clock.
struct Peer {
    preference: TransportPreference,
    now: Instant,
}

impl Peer {
    fn new() -> Self {
        Self { preference: TransportPreference::new(Quic), now: Instant::now() }
    }

    fn look(&mut self, round_trip_us: u64, lost: u64) -> (TransportKind, Reason) {
        self.now += limits::TRANSPORT_CHECK_INTERVAL;
        let round_trip = Duration::from_micros(round_trip_us);
        self.preference.evaluate(PathSample { round_trip, sent: 1_000, lost }, self.now);
        self.reported()
    }

    fn reported(&self) -> (TransportKind, Reason) {
        (self.preference.transport(), self.preference.report().because)
    }
}

#[test]
fn a_short_lossless_path_uses_tcp_and_any_other_uses_quic() {
    assert_eq!(Peer::new().reported(), (Quic, Reason::Usual));
    assert_eq!(Peer::new().look(300, 0), (Tcp, Reason::ShortPath));
    assert_eq!(Peer::new().look(20_000, 0), (Quic, Reason::LongPath));
    assert_eq!(Peer::new().look(300, 50), (Quic, Reason::LossyPath));
}

#[test]
fn late_acknowledgements_do_not_make_a_short_path_long() {
    let mut peer = Peer::new();
    let stats = ConnectionStats {
        round_trip: Duration::from_millis(11),
        round_trip_min: Duration::from_micros(100),
        ..ConnectionStats::default()
    };
    for _ in 0..2 * limits::TRANSPORT_SWITCH_CHECKS {
        peer.preference.evaluate(PathSample::since((0, 0), &stats), peer.now);
        assert_eq!(peer.reported(), (Tcp, Reason::ShortPath));
    }
}

#[test]
fn one_outlier_sample_does_not_switch_the_transport() {
    let mut peer = Peer::new();
    peer.look(300, 0);
    for _ in 0..10 {
        assert_eq!(peer.look(9_000, 0), (Tcp, Reason::ShortPath));
        assert_eq!(peer.look(300, 100), (Tcp, Reason::ShortPath));
        // Between the two thresholds the transport does not switch in either direction.
        assert_eq!(peer.look(2_500, 0), (Tcp, Reason::ShortPath));
    }
    for _ in 1..limits::TRANSPORT_SWITCH_CHECKS {
        assert_eq!(peer.look(9_000, 0), (Tcp, Reason::ShortPath));
    }
    assert_eq!(peer.look(9_000, 0), (Quic, Reason::LongPath));
    assert_eq!(peer.look(2_500, 0), (Quic, Reason::LongPath));
    for _ in 1..limits::TRANSPORT_SWITCH_CHECKS {
        assert_eq!(peer.look(300, 0), (Quic, Reason::LongPath));
    }
    assert_eq!(peer.look(300, 0), (Tcp, Reason::ShortPath));
}

#[test]
fn a_dial_started_before_the_preference_changed_does_not_affect_it() {
    let mut peer = Peer::new();
    assert_eq!(peer.look(100, 0), (Tcp, Reason::ShortPath));
    peer.preference.handle_connected(Quic, Quic, peer.now);
    assert_eq!(peer.reported(), (Tcp, Reason::ShortPath));
}

#[test]
fn blocked_udp_falls_back_to_tcp_and_quic_is_retried() {
    let mut peer = Peer::new();
    peer.preference.handle_connected(Tcp, Quic, peer.now);
    let blocked = (Tcp, Reason::UdpBlocked);
    assert_eq!(peer.reported(), blocked);
    let mut tries = Vec::new();
    for second in 1..200 {
        assert_eq!(peer.look(40_000, 0), blocked);
        if peer.preference.probe_transport() == Quic {
            tries.push(second);
            peer.preference.handle_dial_failed(Quic, peer.now);
            assert_eq!(peer.preference.probe_transport(), Tcp);
        }
    }
    assert_eq!(tries, [5, 15, 35, 75, 135, 195]);
    peer.now += limits::TRANSPORT_RETRY_MAX;
    peer.look(40_000, 0);
    peer.preference.handle_connected(Quic, Quic, peer.now);
    assert_eq!(peer.reported(), (Quic, Reason::Usual));
    assert_eq!(peer.look(40_000, 0), (Quic, Reason::LongPath));
}

#[test]
fn a_peer_without_tcp_keeps_quic_on_a_short_path() {
    let mut peer = Peer::new();
    assert_eq!(peer.look(300, 0), (Tcp, Reason::ShortPath));
    peer.preference.handle_dial_failed(Tcp, peer.now);
    for _ in 0..4 {
        assert_eq!(peer.look(300, 0), (Quic, Reason::TcpBlocked));
    }
    // An upgrade of the peer is noticed.
    while peer.look(300, 0).0 == Quic {}
    assert_eq!(peer.reported(), (Tcp, Reason::ShortPath));
}

#[test]
fn quic_that_was_only_slow_is_retried_without_the_backoff() {
    let mut peer = Peer::new();
    peer.preference.handle_connected(Tcp, Quic, peer.now);
    peer.preference.handle_handshake(Tcp);
    assert_eq!(peer.preference.probe_transport(), Tcp);
    peer.preference.handle_handshake(Quic);
    assert_eq!(peer.preference.probe_transport(), Quic);
    peer.preference.handle_connected(Quic, Quic, peer.now);
    assert_eq!(peer.look(20_000, 0), (Quic, Reason::LongPath));
}

#[test]
fn a_late_quic_handshake_leaves_a_short_path_on_tcp() {
    let mut peer = Peer::new();
    peer.look(300, 0);
    peer.preference.handle_handshake(Quic);
    assert_eq!(peer.preference.probe_transport(), Tcp);
}

#[test]
fn a_trial_of_tcp_lasts_on_a_long_path_until_it_is_ended() {
    let mut preference = TransportPreference::new(Quic);
    preference.avoid_udp(Some(Reason::LossyPath));
    let long = PathSample { round_trip: Duration::from_millis(50), ..PathSample::default() };
    for _ in 0..=limits::TRANSPORT_SWITCH_CHECKS {
        preference.evaluate(long, Instant::now());
    }
    assert_eq!(preference.report().to_string(), "tcp (lossy path)");
    preference.avoid_udp(None);
    assert_eq!(preference.transport(), Quic);
}
