use super::*;

#[tokio::test]
async fn a_low_priority_applies_only_to_its_own_work() {
    let niceness = || rustix::process::getpriority_process(None).expect("always permitted");
    let usual = niceness();
    for _ in 0..2 {
        let low = Priority::Low.run_blocking(niceness).await;
        assert_eq!(low, (usual + limits::LOW_PRIORITY_NICENESS).min(19));
        assert_eq!(Priority::Normal.run_blocking(niceness).await, usual);
    }
}
