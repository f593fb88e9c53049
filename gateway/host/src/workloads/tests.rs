use super::*;

#[test]
fn a_user_is_a_name_a_number_or_everybody_else() {
    let callers = "callers:\r\n- {user: root, namespace: a, account: named}\r\n\
        - {user: 1234, namespace: a, account: numbered}\r\n\
        - {user: '*', namespace: a, account: others}\r\n";
    let workloads = Workloads::parse(callers).expect("valid test data");
    let accounts = [0, 1234, 7]
        .map(|user| workloads.caller(user).expect("valid test data").account.to_string());
    assert_eq!(accounts, ["named", "numbered", "others"]);
    let unknown = format!("{callers}- {{user: no-such-user, namespace: a, account: b}}");
    assert_eq!(Workloads::parse(&unknown).expect("valid test data").caller(7), None);
}

#[test]
fn errors_say_what_to_change() {
    let service = |ports| format!("services: [{{namespace: a, name: b, ports: [{ports}]}}]");
    for (text, expected) in [
        (String::new(), "it is empty"),
        ("service: []".into(), "line 1"),
        (service(""), "`ports` of a/b: list 1 to"),
        (service("{port: 53, protocol: udp}"), "carries no UDP"),
        (service("{port: 1}, {port: 2}"), "give 1 a `name`"),
    ] {
        let error = format!("{:#}", Workloads::parse(&text).expect_err("it is invalid"));
        assert!(error.contains(expected), "{error}");
    }
}
