use super::*;

#[test]
fn each_probe_widens_a_full_window_until_an_acknowledgement_arrives() {
    let now = Instant::now();
    let mut controller = Arc::new(CongestionFactory).build(now, 1_200);
    let full = controller.initial_window();
    controller.on_sent(now, full, 0);
    for extra in [2_400, 4_800] {
        let copy = controller.clone_box().into_any();
        copy.downcast_ref::<CongestionAdapter>().expect("our adapter").allow_probe(1_200);
        assert_eq!(controller.window(), full + extra);
    }
    controller.on_end_acks(now, full, false, None);
    assert_eq!(controller.window(), full);
}
