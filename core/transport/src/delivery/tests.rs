use super::*;

const IDLE: Delivery = Delivery { bytes: 500, is_starved: false, queue_delay: Duration::ZERO };
const STARVED: Delivery = Delivery { bytes: 40_000, is_starved: true, ..IDLE };
const FAST: Delivery = Delivery { bytes: 2_000_000, ..IDLE };

/// Each step is a number of periods, and what QUIC and TCP deliver in each.
fn after(steps: &[(u32, Delivery, Delivery)]) -> (bool, Vec<PathProblem>) {
    #[expect(clippy::disallowed_methods, reason = "a test needs some instant to start from")]
    let mut now = Instant::now();
    let mut monitor = PathMonitor::new(now);
    for (periods, quic, tcp) in steps {
        for _ in 0..*periods {
            now += limits::DELIVERY_PERIOD;
            monitor.record(*quic, *tcp, now);
        }
    }
    (monitor.avoids_udp(), monitor.problems(now).collect())
}

#[test]
fn udp_counts_as_throttled_only_once_tcp_has_done_better_and_not_forever() {
    let steps = [(2, STARVED, IDLE), (2, STARVED, FAST), (310, IDLE, FAST)];
    assert_eq!(after(&steps[..1]), (true, vec![]));
    assert_eq!(after(&steps[..2]), (true, vec![PathProblem::UdpThrottled]));
    assert_eq!(after(&steps), (false, vec![]));
}

#[test]
fn a_path_that_starves_both_transports_stays_with_quic() {
    let steps = [(2, STARVED, IDLE), (2, IDLE, STARVED), (100, STARVED, IDLE)];
    assert_eq!(after(&steps), (false, vec![PathProblem::Congested]));
}

#[test]
fn one_burst_of_loss_changes_nothing() {
    assert_eq!(after(&[(1, STARVED, IDLE), (1, FAST, IDLE), (1, STARVED, IDLE)]), (false, vec![]));
    assert!(!is_starved(1_000, 50, 1_400_000));
    assert!(!is_starved(100, 10, 10_000));
    assert!(is_starved(100, 10, 140_000));
}

#[test]
fn a_long_queue_is_reported_while_it_lasts() {
    let queued = Delivery { queue_delay: Duration::from_secs(2), ..FAST };
    assert_eq!(after(&[(3, IDLE, queued)]).1, [PathProblem::Congested]);
    assert_eq!(after(&[(3, IDLE, queued), (1, IDLE, FAST)]).1, []);
}

#[test]
fn an_outage_withdraws_the_congestion_that_its_beginning_looked_like() {
    #[expect(clippy::disallowed_methods, reason = "a test needs some instant to start from")]
    let mut now = Instant::now();
    let mut monitor = PathMonitor::new(now);
    let queued = Delivery { queue_delay: limits::CONGESTED_QUEUE_DELAY, ..IDLE };
    while monitor.problems(now).count() == 0 {
        now += limits::DELIVERY_PERIOD;
        monitor.record(queued, IDLE, now);
    }
    monitor.record_outage();
    assert_eq!(monitor.problems(now).count(), 0);
}
