//! Command line behaviour that involves a shell or Git.

use std::process::Command;

use serde_json::Value;

use crate::support::program::PROGRAM;

/// The output of a program, if it succeeds.
fn printed(command: &mut Command) -> Option<String> {
    let output = command.output().expect("the program starts");
    let text = String::from_utf8(output.stdout).expect("text");
    output.status.success().then(|| text.trim().to_owned())
}

#[test]
fn bash_completes_commands_kinds_and_options() {
    let completed = |words: &str, word: &str| {
        let script = format!(
            "source <({PROGRAM} completion bash); COMP_WORDS=({words} {word}); \
             COMP_CWORD=$((${{#COMP_WORDS[@]}} - 1)); _rialto rialto '{word}' ''; \
             echo \"${{COMPREPLY[@]}}\""
        );
        printed(Command::new("bash").args(["-c", &script])).expect("bash reads the script")
    };
    assert_eq!(completed("rialto", "desc"), "describe");
    assert_eq!(
        completed("rialto get", "serv"),
        "services serviceexports servicealiases servicesubsets"
    );
    assert_eq!(completed("rialto apply", "--dry"), "--dry-run");
}

#[test]
fn the_version_includes_the_build_commit() {
    let told = printed(Command::new(PROGRAM).args(["version", "-o", "json"])).expect("a version");
    let told: Value = serde_json::from_str(&told).expect("JSON");
    let git = |arguments: &[&str]| {
        let dir = env!("CARGO_MANIFEST_DIR");
        Command::new("git").arg("-C").arg(dir).args(arguments).output().ok()
    };
    let is_checkout = git(&["ls-files", "--error-unmatch", "Cargo.toml"]);
    if !is_checkout.is_some_and(|output| output.status.success()) {
        assert_eq!(told["commit"], Value::Null, "an archive has no commit");
        return;
    }
    let commit = told["commit"].as_str().expect("a commit");
    let kind = git(&["cat-file", "-t", commit]).expect("git runs").stdout;
    assert_eq!(kind, b"commit\n", "{commit}");
    let shown = printed(Command::new(PROGRAM).arg("--version")).expect("a version");
    assert!(shown.ends_with(&format!("({commit})")), "{shown}");
}
