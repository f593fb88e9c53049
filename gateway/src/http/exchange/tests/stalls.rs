//! A client that stops sending or reading.

use super::*;

fn at_an_edge<'a>(head: &str, upstream: &[Step<'a>], content: &[Step<'a>]) -> Case<'a> {
    let mut case = Case::new(head, upstream.iter().copied());
    case.content = content.to_vec();
    case.limits.body_idle_timeout = SILENCE * 10;
    case.limits.stall_timeout = Some(SILENCE / 10);
    case
}

#[tokio::test(start_paused = true)]
async fn a_stalled_body_times_out() {
    let paused = [Step::Bytes("bo"), Step::Silence, Step::Bytes("dy")];
    let mut case = at_an_edge(POST, &[Step::Wait], &paused);
    assert_eq!(case.run().await, Err(ExchangeError::SlowRequest));

    let begun = [Step::Bytes(OK.trim_end_matches('i')), Step::Wait];
    assert_eq!(at_an_edge(POST, &begun, &paused).run().await, Err(ExchangeError::ClientGone));
}

#[tokio::test(start_paused = true)]
async fn a_slow_service_is_no_stalled_client() {
    let mut case = at_an_edge(POST, &[Step::Silence, Step::Bytes(OK)], &[Step::Bytes("body")]);
    assert_eq!(case.run().await.expect("a response").status, 200);
}
