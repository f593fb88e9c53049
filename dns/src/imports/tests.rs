use std::future::ready;

use rialto_types::error::{Code, Problem};

use super::with_retries;

/// Each response is whether the service exists, or `None` for a failure. All must be asked for.
async fn check(responses: &[Option<bool>], expected: Option<bool>) {
    let mut responses = responses.iter();
    let send = || {
        let response = responses.next().expect("no further attempt");
        ready(response.ok_or_else(|| Problem::new(Code::NoLeader, "the leader is lost")))
    };
    assert_eq!(with_retries(&"shop/books".parse().expect("valid"), send).await, expected);
    assert_eq!(responses.next(), None);
}

#[tokio::test(start_paused = true)]
async fn a_failed_import_is_tried_three_times_and_an_unknown_service_once() {
    check(&[Some(true)], Some(true)).await;
    check(&[Some(false)], Some(false)).await;
    check(&[None, None, Some(true)], Some(true)).await;
    check(&[None, None, None], None).await;
}
