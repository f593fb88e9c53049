use super::field;

#[test]
fn text_stays_text() {
    let cases = [
        ("", r#""""#),
        ("a, b; ü", r#""a, b; ü""#),
        (r#"the "new" one"#, r#""the ""new"" one""#),
        ("one\r\n=two\x1b", r#""one  =two ""#),
        ("=1+1", r#""'=1+1""#),
        ("\t+1", r#""' +1""#),
        ("-2", r#""'-2""#),
        ("@SUM(A1)", r#""'@SUM(A1)""#),
        ("＝1", r#""'＝1""#),
        ("1=1", r#""1=1""#),
    ];
    for (text, expected) in cases {
        assert_eq!(field(text), expected);
    }
}
