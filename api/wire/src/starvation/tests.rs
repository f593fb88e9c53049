use std::future::pending;

use futures::poll;
use tokio::sync::oneshot;
use tokio::time::advance;

use super::meter::ThreadTime;
use super::*;

#[test]
fn a_process_that_runs_100_ms_in_every_800_is_starved_whenever_its_ticks_fall() {
    for offset in (0..800).step_by(50) {
        let mut meter = StarvationMeter::default();
        for tick in 0..20 {
            let stopped_for = 700_u64.saturating_sub((offset + tick * 2_000) % 800);
            // It uses all the time that it gets.
            meter.record(&sample(stopped_for, &[(250, 0), (250, 0)]));
            assert!(tick < 3 || meter.starved_for().is_some(), "tick {tick} from {offset} ms");
        }
    }
}

#[test]
fn waiting_for_others_is_starvation_and_work_is_not() {
    for (case, lateness, threads, is_starved) in [
        ("idle", 1, &[(2, 0)][..], false),
        ("busy", 900, &[(2_000, 0)], false),
        ("more busy threads than cores", 40, &[(250, 1_750); 16], false),
        ("busy beside two busy loops", 15, &[(1_000, 1_000); 2], false),
        ("a limit of 25 millicores", 60, &[(45, 1_900), (5, 300)], true),
        ("a kernel without statistics", 400, &[], true),
    ] {
        let mut meter = StarvationMeter::default();
        (0..4).for_each(|_| meter.record(&sample(lateness, threads)));
        assert_eq!(meter.starved_for().is_some(), is_starved, "{case}");
    }
}

#[test]
fn one_pause_is_only_counted_and_starvation_ends_with_its_window() {
    let mut meter = StarvationMeter::default();
    meter.record(&sample(9_000, &[(1, 0)]));
    meter.record(&Sample { span: ms(30), ..sample(20, &[(0, 30)]) });
    assert_eq!((meter.starved_for(), meter.total()), (None, ms(9_030)));
    meter.record(&sample(500, &[(1, 0)]));
    assert_eq!(meter.starved_for(), Some(ms(9_500)));
    (1..limits::STARVATION_SAMPLES).for_each(|_| meter.record(&sample(0, &[(1, 0)])));
    assert_eq!((meter.starved_for(), meter.total()), (None, ms(9_530)));
}

#[test]
fn a_pause_is_known_before_the_next_sample_is_taken() {
    let due = Instant::now();
    let process = ProcessWaits { due: Some(due), paused: ms(1_000), ..ProcessWaits::default() };
    assert_eq!([20, 7_000].map(|late| process.paused(due + ms(late))), [ms(1_000), ms(8_000)]);
}

#[tokio::test(start_paused = true)]
async fn a_process_that_runs_times_out_at_the_limit() {
    let start = Instant::now();
    assert!(timeout(ms(1_000), pending::<()>()).await.is_err());
    assert_eq!(start.elapsed(), ms(1_000));
}

#[tokio::test(start_paused = true)]
async fn a_response_that_waits_after_a_pause_is_in_time() {
    for steps_before in [0, limits::TIMEOUT_STEPS - 1] {
        let (respond, response) = oneshot::channel();
        let mut waiting = pin!(timeout(ms(1_000), response));
        assert!(poll!(&mut waiting).is_pending());
        for pause in (0..steps_before).map(|_| ms(100)).chain([ms(60_000)]) {
            advance(pause).await;
            assert!(poll!(&mut waiting).is_pending());
        }
        respond.send(()).expect("it still waits");
        assert_eq!(waiting.await, Ok(Ok(())));
    }
}

#[tokio::test(start_paused = true)]
async fn a_process_that_is_always_late_still_times_out() {
    let (mut waiting, mut turns) = (pin!(timeout(ms(1_000), pending::<()>())), 0);
    while poll!(&mut waiting).is_pending() {
        advance(ms(800)).await;
        turns += 1;
    }
    assert_eq!(turns, limits::TIMEOUT_STEPS + 1);
}

/// Two seconds on two cores. Each thread has its milliseconds of running and of waiting.
fn sample(lateness_ms: u64, threads: &[(u64, u64)]) -> Sample {
    let time = |&(running, waiting)| ThreadTime { running: ms(running), waiting: ms(waiting) };
    let threads = threads.iter().map(time).collect();
    Sample { span: ms(2_000), lateness: ms(lateness_ms), threads, cores: 2 }
}

fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}
