use super::*;
use crate::testing::until;

#[test]
fn the_coarse_time_lies_between_the_last_precise_one_and_now() {
    for _ in 0..1_000 {
        assert!([coarse(), precise(), coarse(), Instant::now()].is_sorted());
    }
}

#[tokio::test]
async fn the_coarse_time_advances_by_itself() {
    let first = coarse();
    until("a tick", || coarse() > first).await;
}
