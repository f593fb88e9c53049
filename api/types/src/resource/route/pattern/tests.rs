use super::*;

fn of_path(value: &str) -> HttpMatch {
    let path = PathMatch { kind: PathMatchKind::RegularExpression, value: value.into() };
    HttpMatch { path: Some(path), ..HttpMatch::default() }
}

#[test]
fn a_regular_expression_must_match_the_whole_value() {
    for (pattern, fitting, other) in [
        ("/v[0-9]+", "/v12", "/v12/a"),
        ("/v[0-9]+", "/v1", "/a/v1"),
        ("/a|/b", "/b", "/ab"),
        (r"/\d", "/1", "/\u{663}"),
        ("(?i)/a.*", "/Abc", "/b"),
        ("/a$", "/a", "/a\n"),
    ] {
        assert_eq!(check("f", pattern), Ok(()), "{pattern}");
        let patterns = Patterns::compile(&of_path(pattern));
        assert!(patterns.matches_path(fitting.as_bytes()), "{pattern} {fitting}");
        assert!(!patterns.matches_path(other.as_bytes()), "{pattern} {other}");
    }
}

#[test]
fn an_invalid_or_oversized_pattern_is_rejected_with_the_reason() {
    for (pattern, expect) in [
        ("/a(", "is not a valid regular expression: unclosed group"),
        ("a)(b", "is not a valid regular expression: unopened group"),
        (r"(a)\1", "is not a valid regular expression: backreferences are not supported"),
        ("(?x)a # b", "is not a valid regular expression"),
        ("([a-z]{1,100}){1,100}", "is too large a regular expression"),
    ] {
        let FieldError { field, reason } = check("spec.path", pattern).expect_err(pattern);
        assert_eq!(field, "spec.path");
        assert!(reason.contains(expect), "{reason}");
        assert!(!reason.contains('\n'), "{reason}");
    }
    // An ordinary long pattern is accepted.
    let long = format!("/({})/[a-z0-9-]{{1,64}}", vec!["reviews"; 64].join("|"));
    assert_eq!(check("f", &long), Ok(()));
}

#[test]
fn rules_share_an_expression_and_unused_ones_are_dropped() {
    let mut cache = PatternCache::default();
    let mut compile = |text: &str| {
        cache.compile(&of_path(text)).0.and_then(|it| it.path.clone()).expect("compiled")
    };
    let first = compile("/v[0-9]+");
    (0..100).for_each(|number| drop(compile(&format!("/{number}+"))));
    assert!(Arc::ptr_eq(&first, &compile("/v[0-9]+")));
    assert!(cache.compiled.len() <= 3);
}
