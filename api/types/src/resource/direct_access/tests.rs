use super::*;
use crate::format::Format;
use crate::resource::stateful::ExportOptions;

#[test]
fn annotations_are_read() {
    let list = r#"[{"namespace": "ops", "podLabels": {"a.io/app": "x"}, "ports": [9090]}]"#;
    let denial = DirectAccessDenial::from_annotations(Some(" deny"), Some(list));
    let denial = denial.expect("valid").expect("denied");
    assert_eq!(denial.exceptions[0].to_string(), "namespace ops a.io/app=x on 9090/TCP");
    assert_eq!(DirectAccessDenial::from_annotations(Some("Allow"), Some(list)), Ok(None));
    assert!(DirectAccessDenial::from_annotations(None, Some(list)).is_err());
    assert!(DirectAccessDenial::from_annotations(Some("true"), None).is_err());
}

#[test]
fn an_exception_that_could_admit_more_than_intended_is_rejected() {
    for (list, expected) in [
        ("[{}]", "either `namespace` or `cidr`"),
        (r#"[{"namespace": "a", "cidr": "10.0.0.0/8"}]"#, "either"),
        (r#"[{"cidr": "0.0.0.0/0"}]"#, "admits everybody"),
        (r#"[{"cidr": "10.0.0.0/8", "podLabels": {"a": "b"}}]"#, "needs `namespace`"),
        (r#"[{"namespace": "a", "ports": []}]"#, "has 0 items"),
        (r#"[{"namespace": "a", "podLabels": {"a": "*"}}]"#, "not a Kubernetes label"),
        (r#"[{"namespace": "a", "port": 1}]"#, "unknown field"),
    ] {
        let error = DirectAccessDenial::from_annotations(Some("Deny"), Some(list)).expect_err(list);
        assert!(error.reason.contains(expected), "{error}");
    }
}

#[test]
fn options_without_a_denial_keep_their_stored_form() {
    let mut options = ExportOptions { endpoint_ips: true, ..ExportOptions::default() };
    let stored = serde_json::to_string(&options).expect("JSON");
    assert_eq!(stored, r#"{"endpointIps":true,"disableFailover":false}"#);
    assert_eq!(options.format(), Format::EIGHTH);
    options.deny_direct = Some(DirectAccessDenial::default());
    assert_eq!(options.format(), Format::NINTH);
}
