//! The daily work of a service owner, and the writes whose permission depends on their content.

use rialto_types::object::Kind;
use serde_json::{Value, json};

use super::requests::Request;
use super::teams::{self, APPLE, Teams, ZEBRA};
use crate::commands::support_bundle::unpacked;

/// Runs a command as a user, and returns whether it succeeded and what it printed.
fn rialto(teams: &Teams, user: &str, command: &str) -> (bool, String) {
    let token = teams.bridge.file(user, teams.token(user)).display().to_string();
    let words: Vec<&str> = command.split(' ').chain(["--token-file", &token]).collect();
    let output = teams.bridge.rialto(&words);
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).expect("text");
    assert!(!teams::without_caller(&printed).contains(ZEBRA), "{command}: {printed}");
    (output.status.success(), printed)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_service_owner_works_with_the_command_line() {
    let teams = Teams::start().await;
    let mut policy = teams::object(Kind::FailoverPolicy, APPLE);
    policy["spec"]["order"] = json!(["east"]);
    let file = teams.bridge.file("policy.json", &policy.to_string());
    let run = |command: &str, expected: &str| {
        let (is_done, printed) = rialto(&teams, "owner", command);
        assert!(is_done && printed.contains(expected), "{command}: {printed}");
        printed
    };
    run(&format!("apply -f {} --wait", file.display()), "live on all 1");
    let revision = run("history --limit 1 -o name", ".");
    teams.admin("DELETE", &teams::path(Kind::FailoverPolicy, ZEBRA), Value::Null);
    run("history --limit 1", "apple-failoverpolicy");
    run(&format!("revert --only {}", revision.trim()), "was reverted");
    run("describe service apple-ns/apple-web", "apple-host is down");
    run("describe cluster east", "registry");
    run("top", "apple-ns/apple-web");
    run("status", "east");
    // No gateway of `west` responds, which the exit code reports.
    let (_, explained) = rialto(&teams, "owner", "explain --from west --to apple-ns/apple-web");
    assert!(explained.contains("apple-httproute rule 0 matches"), "{explained}");
    run("shift apple-ns/apple-web apple-web=1 apple-next=1 --wait", "live on all 1");
    run("rollout", "apple-api");
    // The agent's registry has an error, so the command fails for every user.
    let (_, checked) = rialto(&teams, "owner", "check");
    assert!(checked.contains("apple-host is down"), "{checked}");
    let (is_done, described) = rialto(&teams, "releaser", "describe service apple-ns/apple-web");
    assert!(is_done && described.contains("unknown: you may not read"), "{described}");

    let dir = tempfile::tempdir().expect("a directory");
    let archive = teams.bridge.file("case.tar.gz", "");
    run(&format!("support {} --part {}", archive.display(), teams.bridge.admin), "admin pages");
    let files = unpacked(&archive, dir.path());
    for (name, text) in &files {
        assert!(!text.contains(ZEBRA) && !name.starts_with("parts/"), "{name}: {text}");
    }
    let has_own = |name: &str| files.iter().any(|it| it.0 == name && it.1.contains("apple-web"));
    assert!(["traffic.json", "history.json", "objects/services.json"].into_iter().all(has_own));
}

#[tokio::test(flavor = "multi_thread")]
async fn traffic_counts_only_the_calls_to_a_teams_services() {
    let teams = Teams::start().await;
    let get = |user, path| teams.send(user, "GET", &format!("/api/v1/{path}"), Value::Null).json();
    for (path, total) in [("traffic", "/total"), ("views/overview", "/traffic/now")] {
        let counts = |user| {
            let rates = get(user, path).pointer(total).cloned().unwrap_or_default();
            (rates["requests"].as_u64() > Some(0), rates["errors"].as_u64() > Some(0))
        };
        assert_eq!(
            (counts("owner"), counts("all-viewer")),
            ((true, false), (true, true)),
            "{path}"
        );
    }
    let mut policy = teams::object(Kind::AccessPolicy, APPLE);
    policy["spec"]["rules"] = json!([{ "from": [{ "workspaces": ["zebra-workspace"] }] }]);
    teams.admin("PUT", &teams::path(Kind::AccessPolicy, APPLE), policy);
    let page = get("owner", "views/namespaces/apple-ns/services/apple-web");
    assert_eq!(page["callers"][0]["identity"], "spiffe://east.rialto/ns/zebra-ns/sa/zebra-caller");
    let rules = &page["access"]["policies"][0]["rules"];
    assert_eq!(rules, &json!(["namespaces that you may not read: everything"]));
    assert_eq!(get("owner", "clusters/east")["status"]["services"], 4);

    get("owner", "traffic/past?over=1h");
    let queries: Vec<String> = teams.prometheus.lock().expect("no panic").try_iter().collect();
    assert!(queries.len() == 3 && queries.iter().all(|it| it.contains("apple-ns")), "{queries:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn reverts_and_refusals_stay_within_a_scope() {
    let teams = Teams::start().await;
    let post = |user, path: &str| teams.send(user, "POST", &format!("/api/v1/{path}"), Value::Null);
    let policy = |team| teams.bridge.get(&teams::path(Kind::FailoverPolicy, team));
    let of_zebra = policy(ZEBRA).json()["metadata"]["resourceVersion"].clone();
    let undone =
        post("owner", &format!("revisions/{}:undo", of_zebra.as_str().expect("a revision")));
    assert!(undone.status >= 400 && !undone.body.contains(ZEBRA), "{}", undone.body);
    let revert = format!("revisions/{}:revert", teams.before_last_changes);
    assert_eq!(post("viewer", &revert).status, 403);
    assert_eq!(post("owner", &revert).status, 200);
    assert_eq!((policy(APPLE).status, policy(ZEBRA).status), (404, 200));

    // Both teams' policies name the cluster.
    let refused = teams.send("east", "DELETE", "/api/v1/clusters/east", Value::Null);
    assert_eq!(refused.json()["detail"], "Cluster east is needed by objects outside your scopes");
    let refusals = |user| {
        let history = teams.send(user, "GET", "/api/v1/history", Value::Null).json();
        let entries = history["items"].as_array().cloned().unwrap_or_default();
        entries
            .iter()
            .filter_map(|it| it["refused"].as_str().map(Into::into))
            .collect::<Vec<String>>()
    };
    assert_eq!(refusals("east"), ["Cluster east is needed by objects outside your scopes"]);
    assert_eq!(refusals("viewer"), ["token:viewer may not change any object"]);
    assert_eq!((refusals("all-viewer").len(), refusals("all-auditor").len()), (0, 2));

    let mut role = teams::object(Kind::Role, APPLE);
    role["spec"]["rules"] = json!([{ "kinds": ["Cluster"], "verbs": ["write"] }]);
    teams.admin("PUT", "/api/v1/roles/releaser", role);
    let request = json!({ "name": "writer", "role": "releaser", "scope": "cluster:east" });
    let token = teams.admin("POST", "/api/v1/apitokens", request)["token"].clone();
    let mut east = teams::object(Kind::Cluster, APPLE);
    east["spec"]["drained"] = true.into();
    let put = Request::new("PUT", "/api/v1/clusters/east", east);
    assert_eq!(put.send(&teams.bridge, token.as_str()).status, 200, "`write` is enough to drain");
}
