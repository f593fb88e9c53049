use super::WriteBatch;

#[test]
fn five_hundred_warnings_are_truncated_to_one_screen_and_a_count() {
    let mut done = WriteBatch::default();
    let two = ["no cluster has it".to_string(), "its port is not known".to_string()];
    let shown: usize = (0..250).map(|_| done.warnings_to_show(&two).len()).sum();
    assert_eq!((shown, done.hidden_warning_count()), (20, 480));
}
