use std::future::poll_fn;
use std::pin::pin;

use tokio::time::timeout;

use super::*;

#[tokio::test(start_paused = true)]
async fn gateways_are_watched_only_after_data() {
    let gateways = Gateways::default();
    gateways.set_addresses(&[SocketAddr::from(([127, 0, 0, 1], 0))]);
    let (mut watching, polls) = (pin!(gateways.watch()), Cell::new(0));
    let mut counting = poll_fn(|context| {
        polls.update(|it| it + 1);
        watching.as_mut().poll(context)
    });
    let minute = Duration::from_secs(60);
    timeout(minute, &mut counting).await.expect_err("it goes on");
    assert_eq!(polls.take(), 2, "at the start and at the end");
    gateways.all.borrow()[0].add_bytes(0, 1);
    timeout(minute, &mut counting).await.expect_err("it goes on");
    assert!((3..=4).contains(&polls.get()), "and for the data and one round: {polls:?}");
}
