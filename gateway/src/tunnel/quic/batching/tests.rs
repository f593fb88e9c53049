use super::*;

const LONG: Duration = Duration::from_millis(20);
const SHORT: Duration = Duration::from_micros(200);

/// Whether the next poll is delayed after datagrams with these round-trip times have arrived every
/// millisecond for 20 ms.
fn waits(round_trips: &[Duration]) -> bool {
    let mut now = Instant::now();
    let mut gather = ReceiveBatching::new(now);
    for _ in 0..20 {
        now += Duration::from_millis(1);
        round_trips.iter().for_each(|round_trip| gather.record_datagram(*round_trip));
        gather.handle_drained(now);
    }
    let until = gather.next_read(now);
    assert!(until.is_none_or(|until| until == now + limits::TUNNEL_BATCH_DELAY));
    assert_eq!(gather.next_read(now + limits::TUNNEL_BATCH_DELAY), None);
    until.is_some()
}

#[test]
fn only_high_rate_datagrams_from_long_paths_are_batched() {
    assert!(waits(&[LONG; 4]));
    assert!(!waits(&[LONG; 2]), "2,000 a second are few");
    assert!(!waits(&[SHORT; 100]));
    assert!(!waits(&[LONG, LONG, LONG, LONG, SHORT]), "a short path shares the socket");
}
