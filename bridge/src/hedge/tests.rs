use std::time::Duration;

use tokio::time::Instant;

use super::*;

#[tokio::test(start_paused = true)]
async fn a_slow_server_delays_no_other_and_is_still_heard() {
    let delay = limits::EXPLAIN_HEDGE_DELAY;
    let (slow, fast) = (10 * delay, Duration::ZERO);
    assert_eq!(ask(&[(slow, Some(1)), (fast, Some(2))]).await, (Some(2), delay));
    assert_eq!(ask(&[(slow, Some(1)), (fast, None)]).await, (Some(1), slow));
    assert_eq!(ask(&[(fast, None), (fast, Some(2))]).await, (Some(2), fast));
    assert_eq!(ask(&[(slow, None), (fast, None)]).await, (None, slow));
    assert_eq!(ask(&[]).await, (None, fast));
}

/// Each server has its delay and its response. Returns the result, and how long it took.
async fn ask(servers: &[(Duration, Option<u32>)]) -> (Option<u32>, Duration) {
    let start = Instant::now();
    let attempts = servers.iter().map(async |(delay, response)| {
        let _ = timeout(*delay, std::future::pending::<()>()).await;
        *response
    });
    (first_response(attempts.collect()).await, start.elapsed())
}
