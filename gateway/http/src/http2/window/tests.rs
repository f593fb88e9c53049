use super::*;

fn percent(used: usize) -> MemoryUsage {
    MemoryUsage { limit: 800, used: 8 * used }
}

#[test]
fn the_window_shrinks_under_memory_pressure_and_recovers() {
    let mut window = StreamWindow::new(65_536, percent(0));
    let sizes = [30, 40, 90, 30, 20, 30].map(|used| {
        window = window.for_usage(percent(used));
        window.bytes()
    });
    assert_eq!(sizes, [65_536, 24_576, 24_576, 24_576, 65_536, 65_536]);
    assert_eq!(StreamWindow::new(65_536, percent(40)).bytes(), 24_576);
}

#[test]
fn a_fast_upload_gets_the_window_of_its_path_and_returns_it_when_it_slows_down() {
    let budget = MemoryBudget::default();
    let (now, round_trip) = (Instant::now(), Duration::from_millis(100));
    let mut extra = ExtraWindow::new(&budget, now);
    assert_eq!(extra.update(30_000, Some(5_000_000), round_trip, now), 5_030_000);
    assert_eq!(budget.usage().used, 5_000_000);
    assert_eq!(extra.update(30_000, None, round_trip, now + 10 * round_trip), 0);
    assert_eq!(budget.usage().used, 4_970_000);
    let _all = budget.reserve(budget.usage().limit);
    assert_eq!(ExtraWindow::new(&budget, now).update(30_000, None, round_trip, now), 30_000);
}
