//! A support bundle has the expected files and no secret.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::json;

use crate::control_plane::rest::{Bridge, SHOP, workspace};

/// Every file of an archive, by its name inside the top-level directory.
pub(crate) fn unpacked(archive: &Path, into: &Path) -> Vec<(String, String)> {
    let unpacked = Command::new("tar").arg("xzf").arg(archive).arg("-C").arg(into).output();
    assert!(unpacked.as_ref().is_ok_and(|it| it.status.success()), "{unpacked:?}");
    let top = fs::read_dir(into).expect("a folder").next().expect("one folder").expect("readable");
    let mut dirs = vec![top.path()];
    let mut found = Vec::new();
    while let Some(dir) = dirs.pop() {
        for entry in fs::read_dir(dir).expect("a folder") {
            let path: PathBuf = entry.expect("readable").path();
            if path.is_dir() {
                dirs.push(path);
                continue;
            }
            let name = path.strip_prefix(top.path()).expect("below").display().to_string();
            found.push((name, fs::read_to_string(&path).expect("text")));
        }
    }
    found
}

fn text<'a>(files: &'a [(String, String)], name: &str) -> &'a str {
    let names: Vec<&str> = files.iter().map(|(name, _)| name.as_str()).collect();
    let found = files.iter().find(|(found, _)| found.starts_with(name));
    found.map(|(_, text)| text.as_str()).unwrap_or_else(|| panic!("no {name} among {names:?}"))
}

#[test]
fn a_bundle_has_the_requested_files_and_no_secret() {
    let bridge = Bridge::start();
    assert_eq!(bridge.put(SHOP, "", &workspace("shop", "books")).status, 201);
    let cluster = json!({ "apiVersion": "rialto.dev/v1alpha1", "kind": "Cluster",
                          "metadata": { "name": "east" }, "spec": {} });
    let put = bridge.put("/api/v1/clusters/east", "", &cluster.to_string());
    assert_eq!(put.status, 201, "{}", put.body);
    let joined = bridge.stdout_of(&["join", "token", "--cluster", "east"]);
    // A user may put a token where it does not belong.
    let reason = format!("as {} said", bridge.token);
    bridge.stdout_of(&["drain", "east", "--reason", &reason]);

    let dir = tempfile::tempdir().expect("a folder");
    let archive = dir.path().join("case.tar.gz");
    let name = archive.to_str().expect("a plain name");
    let printed = bridge.stdout_of(&["support", name, "--part", &bridge.admin]);
    assert!(printed.contains("look through it"), "{printed}");
    let inside = dir.path().join("inside");
    fs::create_dir(&inside).expect("made");
    let files = unpacked(&archive, &inside);

    assert!(text(&files, "status.json").contains("bridge-1"));
    assert!(text(&files, "check.txt").contains("failed"));
    assert!(text(&files, "objects/workspaces.json").contains("books"));
    assert!(text(&files, "history.json").contains("drained Cluster east"));
    assert!(text(&files, "machine.txt").contains("/proc/meminfo"));
    assert!(text(&files, "missing.txt").starts_with("nothing"), "{}", text(&files, "missing.txt"));
    let metrics = files.iter().find(|(name, _)| name.ends_with("/metrics.txt"));
    assert!(metrics.is_some_and(|(_, text)| text.contains("rialto_raft_leader 1")));

    let tokens = joined.split_whitespace().filter_map(|word| word.split_once("rialto1."));
    let join_token = tokens.map(|(_, rest)| rest.trim_matches('\'')).next().expect("a join token");
    let secret = bridge.token.split_once('.').map_or(bridge.token.as_str(), |(_, secret)| secret);
    for (name, text) in &files {
        for secret in [secret, join_token, "PRIVATE KEY", "sealed"] {
            assert!(!text.contains(secret), "{name} has `{secret}`");
        }
        let hashes = text.matches("\"secretHash\": ").count();
        assert_eq!(hashes, text.matches("\"secretHash\": \"(left out)\"").count(), "{name}");
    }
}

#[test]
fn a_bundle_is_useful_without_a_control_plane() {
    let bridge = Bridge::start();
    let dir = tempfile::tempdir().expect("a folder");
    let archive = dir.path().join("case.tar.gz");
    let name = archive.to_str().expect("a plain name");
    bridge.stop();
    crate::support::program::wait_until("the bridge is gone", || {
        Ok(std::net::TcpStream::connect(&bridge.rest).is_err())
    })
    .expect("it ends");
    bridge.stdout_of(&["support", name, "--part", &bridge.admin]);
    let inside = dir.path().join("inside");
    fs::create_dir(&inside).expect("made");
    let files = unpacked(&archive, &inside);
    assert!(text(&files, "machine.txt").contains("/proc/meminfo"));
    let missing = text(&files, "missing.txt");
    for what in ["status.json: ", "check.txt: ", "the component at "] {
        assert!(missing.contains(what), "{missing}");
    }
}
