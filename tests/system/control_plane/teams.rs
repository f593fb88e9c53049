//! API tokens, questions about access, and reads of earlier revisions, through the command line.

use std::process::Output;

use serde_json::{Value, json};

use crate::control_plane::rest::Bridge;

/// In an order in which they cannot be applied.
fn team() -> String {
    let object = |kind: &str, name: &str, spec: Value| {
        let metadata = json!({ "name": name });
        json!({ "apiVersion": "rialto.dev/v1alpha1", "kind": kind, "metadata": metadata,
            "spec": spec })
    };
    let binding = json!({ "role": "router", "scope": "workspace:shop", "subjects": ["user:ana"] });
    let items = [
        object("RoleBinding", "ana", binding),
        object("Workspace", "shop", json!({ "namespaces": ["books"], "tenant": "retail" })),
        object(
            "Role",
            "router",
            json!({ "rules": [{ "kinds": ["HTTPRoute"], "verbs": ["write"] }] }),
        ),
        object("Tenant", "retail", json!({})),
    ];
    json!({ "items": items }).to_string()
}

fn run(bridge: &Bridge, line: &str) -> Output {
    bridge.rialto(&line.split(' ').collect::<Vec<_>>())
}

fn stdout_of(bridge: &Bridge, line: &str) -> String {
    bridge.stdout_of(&line.split(' ').collect::<Vec<_>>())
}

#[test]
fn a_token_is_created_reviewed_revoked_and_found_again_in_the_history() {
    let bridge = Bridge::start();
    let applied =
        run(&bridge, &format!("apply -f {}", bridge.file("team.json", &team()).display()));
    assert!(applied.status.success() && applied.stderr.is_empty(), "{applied:?}");
    let issued = stdout_of(&bridge, "token create ci --role router --scope workspace:shop -o json");
    let issued: Value = serde_json::from_str(&issued).expect("JSON");
    let file = bridge.file("ci.token", issued["token"].as_str().expect("a token"));
    let as_ci = |line: &str| run(&bridge, &format!("{line} --token-file {}", file.display()));
    assert_eq!(as_ci("auth whoami -o name").stdout, b"token:ci\n");
    assert_eq!(as_ci("auth can-i write httproutes -n books").status.code(), Some(0));
    assert_eq!(as_ci("auth can-i write httproutes -n other").status.code(), Some(1));
    assert_eq!(as_ci("auth who-can write httproutes").status.code(), Some(4));
    assert!(stdout_of(&bridge, "describe role router").contains("ApiToken ci: router in"));
    assert!(stdout_of(&bridge, "describe role viewer").contains("read: Cluster"));

    stdout_of(&bridge, "token revoke ci");
    assert_eq!(as_ci("auth whoami").status.code(), Some(4));
    assert_eq!(stdout_of(&bridge, "token list -o name"), "");
    let at = issued["revision"].as_str().expect("a revision");
    assert_eq!(stdout_of(&bridge, &format!("get apitokens --at {at} -o name")), "ci\n");
    assert!(stdout_of(&bridge, &format!("describe apitoken ci --at {at}")).contains("created"));
    let asked = format!("auth who-can write httproutes -n books --at {at} -o name");
    assert_eq!(stdout_of(&bridge, &asked), "token:ci\nuser:ana\ntoken:admin\n");
    assert_eq!(stdout_of(&bridge, "history apitoken ci -o name").lines().count(), 2);
    assert_eq!(stdout_of(&bridge, "history apitoken ci --actor user:ana -o name"), "");
    assert_eq!(run(&bridge, &format!("get services --at {at}")).status.code(), Some(1));
    assert_eq!(bridge.get("/api/v1/access-matrix?by=namespace&offset=0").status, 200);
}
