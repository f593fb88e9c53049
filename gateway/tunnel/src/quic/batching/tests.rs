use super::*;

const LONG: Duration = Duration::from_millis(20);
const SHORT: Duration = Duration::from_micros(200);
const MILLISECOND: Duration = Duration::from_millis(1);
const CAPACITY: usize = 4_096;

#[test]
fn only_high_rate_datagrams_from_long_paths_are_batched() {
    assert_eq!(interval(CAPACITY, &[LONG; 4]), Some(MILLISECOND));
    assert_eq!(interval(CAPACITY, &[LONG; 2]), None, "2,000 a second are few");
    assert_eq!(interval(CAPACITY, &[SHORT; 100]), None);
    assert_eq!(interval(CAPACITY, &[LONG, LONG, LONG, LONG, SHORT]), None, "shared socket");
}

#[test]
fn the_interval_follows_the_nearest_peer_and_the_size_of_the_buffer() {
    assert_eq!(interval(CAPACITY, &[10 * LONG; 4]), Some(MILLISECOND));
    assert_eq!(interval(CAPACITY, &[LONG, LONG, LONG, LONG / 4]), Some(MILLISECOND / 4));
    assert_eq!(interval(100, &[LONG; 4]), Some(MILLISECOND / 4));
}

#[test]
fn the_interval_counts_from_the_first_of_several_reads() {
    let (mut batching, now) = receive(CAPACITY, &[LONG; 4]);
    let first = now + MILLISECOND;
    batching.handle_read(first, false);
    assert_eq!(batching.next_read(), Some(first), "the rest is read at once");
    batching.handle_read(first + MILLISECOND / 2, true);
    assert_eq!(batching.next_read(), Some(first + MILLISECOND));
}

#[test]
fn polling_ends_when_nothing_arrives() {
    let (mut batching, _) = receive(CAPACITY, &[LONG; 100]);
    let reads =
        std::iter::from_fn(|| batching.next_read().inspect(|due| batching.handle_read(*due, true)));
    assert_eq!(reads.take(100).count(), 10);
}

fn interval(capacity: usize, round_trips: &[Duration]) -> Option<Duration> {
    let (batching, now) = receive(capacity, round_trips);
    batching.next_read().map(|due| due - now)
}

/// Reads datagrams with these round-trip times every millisecond for 20 ms.
fn receive(capacity: usize, round_trips: &[Duration]) -> (ReceiveBatching, Instant) {
    let mut now = Instant::now();
    let mut batching = ReceiveBatching::new(capacity, now);
    for _ in 0..20 {
        now += MILLISECOND;
        round_trips.iter().for_each(|round_trip| batching.record_datagram(*round_trip));
        batching.handle_read(now, true);
    }
    (batching, now)
}
