use std::collections::BTreeMap;

use super::Selector;

#[test]
fn selectors_match_as_in_kubernetes() {
    let labels = BTreeMap::from([("team".into(), "books".into()), ("tier".into(), "web".into())]);
    for (text, expected) in [
        ("team=books", true),
        ("team == books , tier", true),
        ("team=books,tier=api", false),
        ("team!=books", false),
        ("owner!=books", true),
        ("tier in (api, web),team", true),
        ("tier notin (api,web)", false),
        ("owner notin (a)", true),
        ("!owner", true),
        ("!team", false),
        ("team=", false),
    ] {
        let selector: Selector = text.parse().expect(text);
        assert_eq!(selector.matches(&labels), expected, "{text}");
    }
}

/// An unset variable in a script must not select everything.
#[test]
fn an_empty_or_malformed_selector_is_an_error() {
    for text in ["", " ", "a=b,", "=b", "a=b=c", "a b", "a in b", "a in (b", "a on (b)", "!"] {
        assert!(text.parse::<Selector>().is_err(), "{text}");
    }
}
