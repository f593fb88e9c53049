//! The control plane's CA and the sealing key are rotated on several nodes.

use std::process::Command;

use serde_json::{Value, json};

use crate::control_plane::rest::Bridge;
use crate::support::program::PROGRAM;

#[test]
fn an_external_ca_signs_the_control_plane_ca_and_backups_have_the_new_keys() {
    let first = Bridge::start();
    let second = first.start_another("bridge-2", json!({}));
    let path = |name: &str| first.file(name, "").display().to_string();
    let [root, key, request, signed, backup] = ["root", "key", "csr", "signed", "backup"].map(path);
    let openssl = |arguments: String| {
        let output = Command::new("openssl").args(arguments.split(' ')).output().expect("openssl");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).expect("text")
    };
    openssl(format!("req -x509 -newkey rsa:2048 -nodes -subj /CN=root -keyout {key} -out {root}"));
    first.stdout_of(&["rotate", "control-plane-ca", "--request", &request]);

    let wrong = first.rialto(&["rotate", "control-plane-ca", "--certificate", &root]);
    assert!(String::from_utf8_lossy(&wrong.stderr).contains("sign the request"), "{wrong:?}");
    let sign = format!(
        "x509 -req -in {request} -CA {root} -CAkey {key} -copy_extensions copy -out {signed}"
    );
    openssl(format!("{sign} -days -1"));
    let expired = first.rialto(&["rotate", "control-plane-ca", "--certificate", &signed]);
    assert!(String::from_utf8_lossy(&expired.stderr).contains("is valid from"), "{expired:?}");
    openssl(format!("{sign} -days 365"));
    let done =
        first.stdout_of(&["rotate", "control-plane-ca", "--certificate", &signed, "-o", "json"]);
    let done: Value = serde_json::from_str(&done).expect("JSON");
    let anchors = first.file("anchors", done["anchors"].as_str().expect("PEM"));
    assert!(openssl(format!("x509 -noout -issuer -in {}", anchors.display())).contains("root"));

    first.stdout_of(&["rotate", "sealing-key"]);
    second.start_another("bridge-3", json!({})).stdout_of(&["backup", &backup]);
    let checked = Command::new(PROGRAM).args(["restore", &backup, "--check"]).output();
    assert!(checked.expect("it starts").status.success());
}

#[test]
fn a_rotation_waits_for_an_offline_node_and_can_be_aborted() {
    let first = Bridge::start();
    let _second = first.start_another("bridge-2", json!({}));
    let _third = first.start_another("bridge-3", json!({}));
    drop(first.start_another("bridge-4", json!({})));
    let paused = first.rialto(&["rotate", "control-plane-ca", "--wait", "1s"]);
    assert_eq!(paused.status.code(), Some(6), "{paused:?}");
    assert!(
        String::from_utf8_lossy(&paused.stderr).contains("bridge-4 is unreachable"),
        "{paused:?}"
    );
    let checked = || String::from_utf8(first.rialto(&["check"]).stdout).expect("text");
    assert!(checked().contains("is not finished"), "{}", checked());
    first.stdout_of(&["rotate", "control-plane-ca", "--abort"]);
    assert!(!checked().contains("the rotation"), "{}", checked());
}
