use std::time::Duration;

use expect_test::{Expect, expect};

use super::escape::for_terminal;
use super::{Style, TextTable, format_age, json, pluralize, yaml};

#[test]
fn columns_are_as_wide_as_their_widest_cell_and_gaps_are_shown() {
    let mut table = TextTable::new(&["NAME", "STATE", "LAST"]);
    table.add_row(vec!["eu".into(), "ⓧ".into(), String::new()]);
    table.add_row(vec!["us-east-1".into(), "Unknown".into(), "2s".into()]);
    expect![[r#"
        NAME       STATE    LAST
        eu         ⓧ        –
        us-east-1  Unknown  2s
    "#]]
    .assert_eq(&table.render());
}

#[test]
fn no_escape_code_without_colour() {
    let plain = Style { colour: false };
    let painted = Style { colour: true };
    assert_eq!(plain.bad("x") + &plain.good("x") + &plain.heading("x"), "xxx");
    assert_eq!(for_terminal(&painted.bad("x")), "\x1b[31mx\x1b[0m");
}

#[test]
fn a_value_can_neither_control_the_terminal_nor_forge_a_row() {
    let mut table = TextTable::new(&["A", "B"]);
    table.add_row(vec!["a\x1b[2K\rb\nc".into(), "\u{9b}31m\u{202e}\x7f".into()]);
    table.add_row(vec![Style { colour: true }.bad("\x1b[0m"), "é".into()]);
    assert_eq!(
        for_terminal(&table.render()),
        "A                 B\n\
         a\\u001b[2K\\rb\\nc  \\u009b31m\\u202e\\u007f\n\
         \x1b[31m\\u001b[0m\x1b[0m         é\n"
    );
    assert_eq!(for_terminal("a\x1b]0;b\x07\n\tc"), "a\\u001b]0;b\\u0007\n\tc");
}

#[test]
fn escaping_preserves_values_in_machine_readable_output() {
    for text in [
        "a\x1b[2K\rb",
        "a\u{9b}b",
        "a\x7fb",
        "a\u{202e}b",
        "a\u{2028}b\u{200f}",
        "a\nb\x1bc\n",
        "a\r\nb\r\n",
    ] {
        let value = serde_json::json!({ text: text });
        let as_json = for_terminal(&json(&value));
        let as_yaml = for_terminal(&yaml(&value).expect("YAML"));
        assert_eq!(serde_json::from_str::<serde_json::Value>(&as_json).expect("JSON"), value);
        assert_eq!(serde_saphyr::from_str::<serde_json::Value>(&as_yaml).expect("YAML"), value);
        assert!(
            !(as_json + &as_yaml)
                .contains(|it: char| !it.is_ascii_graphic() && !" \n".contains(it))
        );
    }
}

fn check_age(ms: u64, expect: Expect) {
    expect.assert_eq(&format_age(Duration::from_millis(ms)));
}

#[test]
fn an_age_has_at_most_two_units() {
    check_age(7, expect!["7ms"]);
    check_age(59_999, expect!["59s"]);
    check_age(134_000, expect!["2m14s"]);
    check_age(11_100_000, expect!["3h05m"]);
    check_age(41 * 86_400_000, expect!["41d"]);
}

#[test]
fn a_count_of_one_is_singular() {
    assert_eq!(pluralize(1, "change", "changes"), "1 change");
    assert_eq!(pluralize(0, "change", "changes"), "0 changes");
}

#[test]
fn a_label_contains_its_text() {
    for word in ["error", "warning", "missing"] {
        assert!(super::label(word).contains(&format!("{word}:")), "{word}");
    }
}
