use crate::compile::Compilation;
use crate::testing::session::StateFixture;

#[test]
fn only_the_owner_of_a_host_diverts_its_calls() {
    let mut fixture = StateFixture::default();
    for line in [
        "bootstrap 1 demo 8",
        "put Cluster east {}",
        r#"put Workspace a {"namespaces": ["a"]}"#,
        r#"put ExternalService pay {"service": "a/pay", "host": "pay.example",
            "ports": [{"port": 80, "appProtocol": "http"}], "clusters": ["east"]}"#,
        r#"put HTTPRoute a/shift {"parentRefs": [@pay], "rules": [{"backendRefs": [@web]}]}"#,
        r#"put HTTPRoute a/copy {"parentRefs": [@pay], "rules": [{"backendRefs": [@pay],
            "filters": [{"type": "RequestMirror", "requestMirror": {"backendRef": @web}}]}]}"#,
        r#"put TrafficPolicy a/t {"targetRefs": [@pay], "fallback": {"backendRef": @spare}}"#,
    ] {
        fixture.run(line);
    }
    assert!(fixture.run("told ExternalService pay").contains("every team's calls to pay.example"));
    assert!(fixture.run("told HTTPRoute a/copy").contains("ignored once the upgrade is finished"));
    let mut compiled = Compilation::default();
    let mut destinations_after = |line: &str| {
        fixture.run(line);
        compiled = Compilation::new(&fixture.state, &compiled);
        format!("{:?}", compiled.delegates(&"a/pay".parse().expect("a service")))
    };
    assert_eq!(destinations_after("restart"), "{a/pay, a/spare, a/web}");
    assert_eq!(destinations_after("finish-upgrade"), "{}");
    let own = r#"put HTTPRoute a/own {"parentRefs": [@pay], "rules": [{"backendRefs": [@pay]}]}"#;
    assert_eq!(destinations_after(own), "{a/pay}");
    let owner = r#"put Workspace a {"namespaces": ["a"], "externalHosts": ["pay.example"]}"#;
    assert_eq!(destinations_after(owner), "{a/pay, a/spare, a/web}");
    assert!(!fixture.run("told ExternalService pay").contains("pay.example"));
}
