//! Disaster recovery: the loss of one control plane node, of the quorum, and of all nodes.

use std::io::BufReader;
use std::path::Path;
use std::process::{Command, Output};

use serde_json::json;

use crate::control_plane::rest::{Bridge, SHOP, until, workspace};
use crate::support::program::{PROGRAM, wait_until};

/// The two nodes that form a quorum must find the third at its old address; no other test uses this
/// address.
const ADDRESS: &str = "127.0.77.3";

fn offline(arguments: &[&str]) -> Output {
    Command::new(PROGRAM).args(arguments).output().expect("the program starts")
}

fn stdout_of(arguments: &[&str]) -> String {
    let output = offline(arguments);
    assert!(output.status.success(), "{arguments:?}: {output:?}");
    String::from_utf8(output.stdout).expect("text")
}

fn text(path: &Path) -> &str {
    path.to_str().expect("a temporary folder has a plain name")
}

#[test]
fn a_lost_node_is_replaced_under_the_same_name() {
    let first = Bridge::start();
    let second = first.start_another("bridge-2", json!({}));
    drop(first.start_another("bridge-3", json!({})));

    let needed = first.rialto(&["members", "remove", "bridge-2"]);
    let hint = String::from_utf8_lossy(&needed.stderr).into_owned();
    assert!(hint.contains("rialto members remove bridge-3"), "{hint}");
    first.stdout_of(&["members", "remove", "bridge-3", "--reason", "its disk died"]);
    let third = first.start_another("bridge-3", json!({}));

    // Whichever node was leader, the new one votes, so the control plane tolerates the loss of
    // another.
    first.kill();
    third.stdout_of(&["members", "remove", "bridge-1"]);
    assert_eq!(third.stdout_of(&["members", "-o", "name"]), "bridge-2\nbridge-3\n");
    assert_eq!(second.put(SHOP, "", &workspace("shop", "books")).status, 201);
}

#[test]
fn a_new_address_takes_effect_at_the_next_start() {
    let first = Bridge::start();
    let second = first.start_another("bridge-2", json!({}));
    let third = first.start_another("bridge-3", json!({}));
    let before = third.grpc.clone();
    let third = Bridge::run(third.kill(), json!({ "id": "bridge-3" }));
    assert_ne!(third.grpc, before, "it listens elsewhere");
    let members = || second.stdout_of(&["members"]);
    let is_output = wait_until("the others know it", || Ok(members().contains(&third.grpc)));
    is_output.unwrap_or_else(|error| panic!("{error}: {}", members()));
}

#[test]
fn without_a_quorum_reads_and_writes_name_the_unreachable_nodes() {
    let first = Bridge::start();
    first.start_another("bridge-2", json!({})).kill();
    let read = first.get(SHOP);
    assert_eq!((read.status, read.code().as_str()), (503, "RIA5001"), "{}", read.body);
    // Until the node notices that it has lost the quorum, a write may still take effect.
    let write = || first.put(SHOP, "", &workspace("shop", "books"));
    wait_until("it takes no writes", || Ok(write().code() == "RIA5001")).expect("it sees that");
    let check = first.rialto(&["check"]);
    let printed = String::from_utf8_lossy(&check.stdout);
    assert!(printed.contains("no leader") && printed.contains("bridge-2 at"), "{check:?}");
    let read = first.get(SHOP).json()["detail"].to_string();
    assert!(read.contains("unreachable: bridge-2"), "{read}");
}

#[test]
fn without_a_quorum_a_watch_ends() {
    let first = Bridge::start();
    let second = first.start_another("bridge-2", json!({}));
    let stream = first.open("GET", "/api/v1/workspaces?watch=true", &first.authorization(), b"");
    let mut events = BufReader::new(stream);
    until(&mut events, |line| line == "event: bookmark");
    second.kill();
    // The last chunk of the body, or a keep-alive comment.
    let mut next = || until(&mut events, |line| line == "0" || line == ":").pop().expect("a line");
    assert!((0..3).any(|_| next() == "0"), "the watch stays open");
}

#[test]
fn without_a_quorum_an_invalid_write_is_refused_before_a_valid_one_times_out() {
    let first = Bridge::start();
    first.start_another("bridge-2", json!({})).kill();
    let head = format!("{}Content-Type: application/json\r\n", first.authorization());
    let valid = first.open("PUT", SHOP, &head, workspace("shop", "books").as_bytes());
    let invalid = first.put(SHOP, "", &workspace("shop", "Not a namespace"));
    assert_eq!(invalid.status, 422, "{}", invalid.body);
    valid.set_nonblocking(true).expect("a socket option");
    assert!(valid.peek(&mut [0]).is_err(), "the refusal waited as long as a commit does");
}

#[test]
fn a_node_recovers_alone_and_the_lost_nodes_stop_when_they_return() {
    let first = Bridge::start();
    let second = first.start_another("bridge-2", json!({}));
    let third = first.start_another("bridge-3", json!({ "listen": format!("{ADDRESS}:0") }));
    assert_eq!(first.put(SHOP, "", &workspace("shop", "books")).status, 201);
    let listen = third.grpc.clone();
    let lost = [(first.kill(), "bridge-1"), (second.kill(), "bridge-2")];
    let left = third.kill();

    let config = left.path().join("bridge.yaml");
    let recovered = stdout_of(&["recover", "--config", text(&config)]);
    assert!(recovered.contains("removed nodes: bridge-1, bridge-2\n"), "{recovered}");
    let third = Bridge::run(left, json!({ "id": "bridge-3", "listen": listen }));
    assert_eq!(third.get(SHOP).status, 200);
    assert_eq!(third.put(SHOP, "", &workspace("shop", "more")).status, 200);

    // Together they would form a quorum of the old membership.
    let mut back = lost.map(|(dir, id)| Bridge::run(dir, json!({ "id": id })));
    assert!(back.iter_mut().all(|member| member.ended().code() == Some(4)));
    third.start_another("bridge-1", json!({}));
}

#[test]
fn a_control_plane_is_restored_from_a_backup() {
    let first = Bridge::start();
    first.put(SHOP, "", &workspace("shop", "books"));
    let dir = tempfile::tempdir().expect("a folder");
    let file = dir.path().join("backup");
    first.stdout_of(&["backup", text(&file)]);
    let before = first.stdout_of(&["get", "workspaces", "-o", "yaml"]);
    let token = first.token.clone();
    drop(first);

    assert!(stdout_of(&["restore", text(&file), "--check"]).contains("intact"));
    let config = dir.path().join("bridge.yaml");
    let settings = json!({ "id": "anew", "data": dir.path().join("data") });
    std::fs::write(&config, settings.to_string()).expect("the folder takes a file");
    let restore = ["restore", text(&file), "--config", text(&config)];
    stdout_of(&restore);
    let again = offline(&restore);
    assert!(String::from_utf8_lossy(&again.stderr).contains("is not empty"), "{again:?}");
    std::fs::write(dir.path().join("token"), token).expect("the folder takes a file");
    let anew = Bridge::run(dir, json!({ "id": "anew" }));
    assert_eq!(anew.stdout_of(&["get", "workspaces", "-o", "yaml"]), before);
    assert_eq!(anew.put(SHOP, "", &workspace("shop", "more")).status, 200);
    let _second = anew.start_another("bridge-2", json!({}));

    let cut = folder_with_cut_backup(&anew);
    let refused = offline(&["restore", text(&cut.path().join("backup")), "--check"]);
    assert!(!refused.status.success(), "{refused:?}");
}

#[test]
fn a_backup_is_restored_without_its_original_admin_token() {
    let first = Bridge::start();
    let token = first.stdout_of(&["token", "create", "ci", "--role=viewer", "--scope=federation"]);
    let as_ci = format!("Authorization: Bearer {}\r\n", token.trim());
    assert_eq!(first.raw("GET", "/api/v1/workspaces", &as_ci, b"").status, 200);
    let dir = tempfile::tempdir().expect("a folder");
    let file = dir.path().join("backup");
    let config = dir.path().join("bridge.yaml");
    first.stdout_of(&["backup", text(&file)]);
    let settings =
        json!({ "data": dir.path().join("data"), "adminTokenFile": dir.path().join("token") });
    std::fs::write(&config, settings.to_string()).expect("the folder takes a file");
    let kept = stdout_of(&["restore", text(&file), "--config", text(&config)]);
    assert!(kept.contains("these work again") && kept.contains("  ApiToken ci\n"), "{kept}");
    std::fs::remove_dir_all(dir.path().join("data")).expect("the restore made it");
    let restored = stdout_of(&["restore", text(&file), "--config", text(&config), "--new-token"]);
    let anew = Bridge::run(dir, json!({}));
    assert_eq!(anew.raw("GET", "/api/v1/workspaces", &as_ci, b"").status, 401);
    assert_eq!(restored.split_whitespace().last(), Some(anew.token.as_str()));
    assert_eq!(anew.put(SHOP, "", &workspace("shop", "books")).status, 201);
    assert_eq!(anew.raw("GET", SHOP, &first.authorization(), b"").status, 401);
    assert_eq!(anew.start_another("bridge-2", json!({})).get(SHOP).status, 200);
}

/// Changes one character of the state.
fn folder_with_cut_backup(bridge: &Bridge) -> tempfile::TempDir {
    let dir = tempfile::tempdir().expect("a folder");
    let file = dir.path().join("backup");
    bridge.stdout_of(&["backup", text(&file)]);
    let whole = std::fs::read_to_string(&file).expect("a file");
    let at = whole.find("\"state\":\"").expect("a state") + 400;
    let other = if whole.as_bytes()[at] == b'A' { "B" } else { "A" };
    std::fs::write(&file, format!("{}{other}{}", &whole[..at], &whole[at + 1..])).expect("written");
    dir
}
