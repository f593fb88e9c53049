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
        ("x;=1+1; @a;", r#""x;'=1+1;' @a;""#),
        (r#"x;"=1"#, r#""x;'""=1""#),
        ("x\t=1", r#""x =1""#),
        ("1=1", r#""1=1""#),
    ];
    for (text, expected) in cases {
        assert_eq!(field(text), expected);
    }
}
