//! Golden files for the public interfaces: the OpenAPI description and the help texts.
//! `UPDATE_EXPECT=1` rewrites them; review the diff.

use std::process::Command;

use expect_test::expect_file;

fn stdout(arguments: &[&str]) -> String {
    let output = Command::new(crate::support::program::PROGRAM)
        .args(arguments)
        .env_remove("COLUMNS")
        .output()
        .expect("the program starts");
    assert!(output.status.success(), "rialto {arguments:?}: {output:?}");
    String::from_utf8(output.stdout).expect("text")
}

/// A test of `rialto-rest` writes this file.
#[test]
fn openapi() {
    assert!(stdout(&["generate", "openapi"]) == include_str!("../../api/openapi.json"));
}

#[test]
fn help() {
    let verbs: &[&[&str]] = &[
        &[],
        &["get"],
        &["describe"],
        &["apply"],
        &["delete"],
        &["status"],
        &["top"],
        &["check"],
        &["explain"],
        &["edge"],
        &["join"],
        &["join", "token"],
        &["join", "kubernetes"],
        &["rotate", "cluster-ca"],
        &["backup"],
        &["history"],
        &["revert"],
        &["shift"],
        &["unshift"],
        &["upgrade"],
        &["upgrade", "finish"],
        &["fault"],
        &["drain"],
        &["undrain"],
        &["ui"],
        &["bridge"],
        &["gateway"],
        &["agent"],
        &["dns"],
        &["node"],
        &["register"],
        &["deregister"],
        &["explain-code"],
        &["completion"],
        &["generate"],
        &["version"],
        &["demo"],
        &["demo", "exec"],
        &["demo", "link"],
    ];
    let mut text = String::new();
    for subcommand in verbs.iter().copied() {
        let name = [&["rialto"], subcommand].concat().join(" ");
        let help = stdout(&[subcommand, &["--help"]].concat());
        // Every command that calls the control plane has data to print.
        if help.contains("--server <URL>") {
            assert!(help.contains("--output <OUTPUT>"), "{name} has no --output");
        }
        text.push_str(&format!("$ {name} --help\n{help}\n"));
    }
    expect_file!["golden/help.txt"].assert_eq(&text);
}

#[test]
fn codes() {
    expect_file!["golden/codes.txt"].assert_eq(&stdout(&["explain-code"]));
}
