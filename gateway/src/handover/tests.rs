use std::pin::pin;
use std::time::Duration;

use tokio::time::Instant;

use super::*;

const LONG: Duration = Duration::from_secs(600);

#[tokio::test(start_paused = true)]
async fn handover_waits_until_no_endpoint_slice_lists_it_and_connections_stop() {
    let routing = watch::Sender::new(Routing::Moving);
    let arrivals = ArrivalFlag::default();
    let mut waiting = pin!(wait(routing.subscribe(), &arrivals));
    assert!(timeout(LONG, &mut waiting).await.is_err(), "slices still name it");
    routing.send_replace(Routing::Moved);
    for _ in 0..10 {
        assert!(timeout(limits::HANDOVER_QUIET / 2, &mut waiting).await.is_err());
        arrivals.set();
    }
    assert!(timeout(limits::HANDOVER_QUIET * 3, waiting).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn handover_skips_the_wait_when_alone_and_limits_it_without_an_agent() {
    let waited = async |routing| {
        let routing = watch::Sender::new(routing);
        let began = Instant::now();
        wait(routing.subscribe(), &ArrivalFlag::default()).await;
        began.elapsed()
    };
    assert_eq!(waited(Routing::Alone).await, Duration::ZERO);
    let bound = limits::HANDOVER_UNKNOWN_MAX + limits::HANDOVER_QUIET;
    assert_eq!(waited(Routing::Unknown).await, bound);
}
