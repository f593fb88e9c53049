use super::*;

#[test]
fn install_commands_are_self_contained() {
    let install = JoinCommand::Kubernetes {
        cluster: "east".parse().expect("a cluster"),
        anchor: Fingerprint::of(b"a certificate"),
    };
    let command = install.with_token("rialto1.abc");
    assert!(command.starts_with("helm install rialto deploy/helm/rialto "));
    let anchor = Fingerprint::of(b"a certificate");
    let settings =
        ["cluster=east".to_owned(), format!("anchor={anchor}"), "joinToken=rialto1.abc".into()];
    for setting in settings {
        assert!(command.contains(&format!("--set-string {setting}")), "{command}");
    }
    let command = JoinCommand::Machine.with_token("rialto1.abc");
    assert!(command.contains("'rialto1.abc' > join.token"), "{command}");
    assert!(command.ends_with("rialto join machine --token-file join.token"), "{command}");
}
