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
