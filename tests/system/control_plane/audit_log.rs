//! The audit log of a real control plane node, and `rialto audit verify`.

use std::fs;

use serde_json::{Value, json};

use crate::control_plane::rest::{Bridge, SHOP, workspace};
use crate::support::program::wait_until;

#[test]
fn writes_refusals_and_backups_are_logged_once_and_verified_across_a_crash() {
    let dir = tempfile::tempdir().expect("a directory");
    let (log, anchors) = (dir.path().join("log"), dir.path().join("data/identity/anchors.pem"));
    let settings = json!({ "auditLog": { "file": log } });
    let bridge = Bridge::run(dir, settings.clone());
    let shop = workspace("shop", "books");
    assert_eq!(bridge.put(&format!("{SHOP}?reason=new"), "", &shop).status, 201);
    assert_eq!(bridge.put(SHOP, "If-None-Match: *\r\n", &shop).status, 412);
    assert_eq!(bridge.put(&format!("{SHOP}?dryRun=server"), "", "{").status, 400);
    assert_eq!(bridge.put(SHOP, "", &workspace("shop", "Not A Name")).status, 422);
    let bridge = Bridge::run(bridge.kill(), settings);
    assert_eq!(bridge.raw("POST", "/api/v1/backup", &bridge.authorization(), b"").status, 200);
    let is_logged = || Ok(fs::read_to_string(&log)?.contains("took a backup"));
    wait_until("the backup is logged", is_logged).expect("logged");

    let text = fs::read_to_string(&log).expect("read");
    let lines = text.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let lines: Vec<Value> = lines.filter(|line| line["actor"] == "token:admin").collect();
    let refused: Vec<bool> = lines.iter().map(|line| line["refused"].is_string()).collect();
    assert_eq!(refused, [false, true, true, false], "{text}");
    assert_eq!(lines[0]["reason"], "new");
    assert!(lines[0]["digests"][0]["after"].is_string(), "{text}");
    assert_eq!(lines[2]["summary"], format!("PUT {SHOP}"));

    let verify = |text: &str, more: &[&str]| {
        let [copy, anchors] = [bridge.file("copy", text), anchors.clone()];
        let [copy, anchors] = [&copy, &anchors].map(|path| path.to_str().expect("text"));
        let arguments = [&["audit", "verify", copy, "--ca-file", anchors], more].concat();
        bridge.rialto(&arguments).status.code()
    };
    let through = ["--through", lines[3]["revision"].as_str().expect("a revision")];
    assert_eq!(verify(&text, &through), Some(0));
    assert_eq!(verify(text.split_once('\n').expect("lines").1, &[]), Some(8));
    assert_eq!(verify(&text.replace("\"new\"", "\"old\""), &[]), Some(1));
    let cut = &text[..text.find("took a backup").expect("logged")];
    assert_eq!(verify(cut, &through), Some(1));
}
