//! Open streams while objects, owners and tokens change.

use std::io::BufRead as _;

use rialto_types::object::Kind;
use serde_json::{Value, json};

use super::requests::Request;
use super::teams::{self, APPLE, Teams, ZEBRA};
use crate::control_plane::rest::{Bridge, until};

#[tokio::test(flavor = "multi_thread")]
async fn streams_deliver_a_teams_own_changes_only() {
    let teams = Teams::start().await;
    let open = |path: &str, first: &str| {
        let request = Request::new("GET", format!("/api/v1/{path}"), Value::Null);
        let mut stream = request.open(&teams.bridge, Some(teams.token("lead")));
        until(&mut stream, |line| line.starts_with(first));
        stream
    };
    let mut bindings = open("rolebindings?watch=true", "event: bookmark");
    let mut routes = open("httproutes?watch=true", "event: bookmark");
    let mut live = open("live?view=changes&view=services", "data: ");
    for team in [ZEBRA, APPLE] {
        teams.admin("DELETE", &teams::path(Kind::RoleBinding, team), Value::Null);
    }
    let mut seen = until(&mut bindings, |line| line.contains("apple-rolebinding"));
    assert!(seen.iter().any(|line| line == "event: delete"), "{seen:?}");
    seen.extend(until(&mut live, |line| line.contains("deleted RoleBinding apple-rolebinding")));

    // The team loses its namespace, and so its routes and services.
    let mut workspace = teams::object(Kind::Workspace, APPLE);
    workspace["spec"]["namespaces"] = json!(["apple-elsewhere"]);
    teams.admin("PUT", &teams::path(Kind::Workspace, APPLE), workspace);
    seen.extend(until(&mut routes, |line| line == "event: delete"));
    let is_empty =
        |line: &str| line.contains(r#""view":"services""#) && !line.contains("apple-web");
    seen.extend(until(&mut live, is_empty));
    assert!(!seen.concat().contains(ZEBRA), "{seen:?}");
}

#[test]
fn a_token_revoked_at_one_node_ends_at_once_at_another() {
    let first = Bridge::start();
    let second = first.start_another("bridge-2", json!({}));
    let request = json!({ "name": "ci", "role": "viewer", "scope": "federation" });
    let issued =
        Request::new("POST", "/api/v1/apitokens", request).send(&first, Some(&first.token));
    let token = issued.json()["token"].as_str().expect("a token").to_owned();
    let get = |path: &str| Request::new("GET", format!("/api/v1/{path}"), Value::Null);
    assert_eq!(get("clusters").send(&second, Some(&token)).status, 200);
    let mut streams = ["clusters?watch=true", "live?view=overview"].map(|path| {
        let mut stream = get(path).open(&second, Some(&token));
        until(&mut stream, |line| line.starts_with("data: "));
        stream
    });

    let revoke = Request::new("DELETE", "/api/v1/apitokens/ci", Value::Null);
    assert_eq!(revoke.send(&first, Some(&first.token)).status, 200);
    assert_eq!(get("clusters").send(&second, Some(&token)).status, 401);
    for stream in &mut streams {
        // An open stream sends heartbeats forever, so limit the lines to wait for.
        let rest: Vec<_> = stream.lines().take(40).map(|line| line.expect("no timeout")).collect();
        assert!(rest.len() < 40, "the stream goes on: {rest:?}");
    }
}
