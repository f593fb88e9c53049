use super::*;

#[test]
fn units_are_parsed_and_invalid_values_are_rejected() {
    assert_eq!(parse_duration("50ms").ok(), Some(Duration::from_millis(50)));
    assert_eq!(parse_duration("1.5s").ok(), Some(Duration::from_millis(1_500)));
    for text in ["50", "-1ms", "fast", "ms", "2000m"] {
        assert!(parse_duration(text).is_err(), "{text}");
    }
    assert_eq!("0.5%".parse().ok(), Some(LossPpm(5_000)));
    for text in ["0.5", "101%", "-1%", "%"] {
        assert!(text.parse::<LossPpm>().is_err(), "{text}");
    }
    assert_eq!("1gbit".parse().ok(), Some(LinkRate { bits_per_second: Some(1_000_000_000) }));
    assert_eq!("none".parse().ok(), Some(LinkRate { bits_per_second: None }));
    for text in ["0mbit", "5", "-1mbit"] {
        assert!(text.parse::<LinkRate>().is_err(), "{text}");
    }
}

#[test]
fn a_change_preserves_the_other_parameters() {
    let shape = Shape { loss_ppm: 7, ..Shape::default() };
    let change = LinkChange { delay: Some(Duration::from_millis(50)), ..LinkChange::default() };
    let changed = change.applied_to(shape);
    assert_eq!(changed.delay, Duration::from_millis(50));
    assert_eq!(changed.loss_ppm, 7);
}
