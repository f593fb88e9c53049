use super::*;

fn percent(used: usize) -> MemoryUsage {
    MemoryUsage { limit: 800, used: 8 * used }
}

#[test]
fn the_window_shrinks_under_memory_pressure_and_recovers() {
    let mut window = StreamWindow::new(65_536, percent(0));
    let mut announced = Vec::new();
    for used in [30, 40, 90, 30, 20, 30] {
        window.update(percent(used), |bytes| {
            announced.push((used, bytes));
            Ok::<(), ()>(())
        });
    }
    assert_eq!(announced, [(40, 24_576), (20, 65_536)]);
    assert_eq!(StreamWindow::new(65_536, percent(40)).bytes(), 24_576);
}

#[test]
fn a_window_change_that_cannot_be_sent_is_retried() {
    let mut window = StreamWindow::new(65_536, percent(0));
    window.update(percent(90), |_| Err(()));
    assert_eq!(window.bytes(), 65_536);
    window.update(percent(90), |_| Ok::<(), ()>(()));
    assert_eq!(window.bytes(), 24_576);
}
