use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;

use clap::Parser;
use serde_json::json;

use super::contexts::Contexts;
use super::{ConnectionOptions, read_token, reorder_common_options};
use crate::failure::Exit;

/// Ignores the environment, in which a developer may have `RIALTO_SERVER`.
#[derive(Debug, Parser)]
#[command(mut_args = |it| it.env(None))]
struct Line {
    #[command(flatten)]
    connection: ConnectionOptions,
}

fn refusal(arguments: &[&str]) -> (Exit, String) {
    let line = Line::parse_from([&["test"], arguments].concat());
    let context = line.connection.resolve(|| Ok(Contexts::default())).expect("no context");
    let client = read_token(&context).and_then(|it| line.connection.client_for(&context, it));
    let failure = client.expect_err("it cannot be used");
    (failure.exit, failure.render())
}

#[test]
fn invalid_connection_options_are_a_usage_error_with_a_hint() {
    let cases = [
        (vec!["--server", "bridge:7601"], "expected `http://HOST:PORT`"),
        (vec!["--server", "http://10.0.0.1:7601"], "plain HTTP would show the token"),
        (vec!["--server", "https://10.0.0.1:7601"], "needs `--ca-file`"),
        (vec!["--token-file", "/nowhere/token"], "cannot read `/nowhere/token`"),
        (vec!["--server", "https://a:1", "--ca-file", "/dev/null"], "holds no certificate"),
    ];
    for (arguments, expected) in cases {
        let (exit, text) = refusal(&arguments);
        assert_eq!(exit, Exit::Usage, "{arguments:?}");
        assert!(text.contains(expected), "{arguments:?}: {text}");
    }
}

#[test]
fn a_token_containing_whitespace_is_rejected() -> std::io::Result<()> {
    let mut file = tempfile::NamedTempFile::new()?;
    file.write_all(b"two words\n")?;
    let path = file.path().display().to_string();
    let (exit, text) = refusal(&["--token-file", &path]);
    assert_eq!(exit, Exit::Usage);
    assert!(text.contains("holds no token"), "{text}");
    Ok(())
}

#[test]
fn connection_options_may_precede_the_command() {
    for (typed, read) in [
        ("rialto --server http://a:1 status", "rialto status --server http://a:1"),
        (
            "rialto --server=http://a:1 -o json get clusters",
            "rialto get clusters --server=http://a:1 -o json",
        ),
        ("rialto -ojson -n books get services", "rialto get services -ojson -n books"),
        ("rialto --token-file t join token --member", "rialto join token --member --token-file t"),
        ("rialto -n x demo exec east -- curl -n", "rialto demo exec east -n x -- curl -n"),
        ("rialto get services -o json", "rialto get services -o json"),
        ("rialto --context a join kubernetes b", "rialto join kubernetes b --rialto-context a"),
        ("rialto --context=a status", "rialto status --rialto-context=a"),
        ("rialto --help", "rialto --help"),
        ("rialto --server http://a:1", "rialto"),
        ("rialto", "rialto"),
    ] {
        let ordered = reorder_common_options(typed.split(' ').map(Into::into));
        let ordered: Vec<_> = ordered.iter().filter_map(|word| word.to_str()).collect();
        assert_eq!(ordered.join(" "), read);
    }
}

fn contexts() -> Contexts {
    let expires = "2030-01-01T00:00:00Z";
    let session = |token: &str| json!({ "token": token, "actor": "a", "expiresAt": expires });
    let contexts = json!({ "currentContext": "prod", "contexts": {
        "prod": { "server": "https://prod", "caFile": "/prod.pem", "session": session("of-prod") },
        "lab": { "server": "https://lab", "session": session("of-lab") },
    } });
    serde_json::from_value(contexts).expect("contexts")
}

fn options(line: &str) -> ConnectionOptions {
    Line::parse_from(std::iter::once("test").chain(line.split_whitespace())).connection
}

#[test]
fn options_override_a_context_and_its_credentials_stay_with_its_server() {
    for (line, expected) in [
        ("", "https://prod /prod.pem of-prod"),
        ("--context lab", "https://lab - of-lab"),
        ("--server https://prod/", "https://prod/ /prod.pem of-prod"),
        ("--server https://lab", "https://lab - of-lab"),
        ("--server https://other", "https://other - -"),
        ("--context lab --server https://prod", "https://prod - -"),
        ("--ca-file /own.pem", "https://prod /own.pem of-prod"),
        ("--token-file /own", "http://127.0.0.1:7601 - /own"),
        ("--context lab --token-file /own", "https://lab - /own"),
    ] {
        let context = options(line).resolve(|| Ok(contexts())).expect("resolved");
        let ca = context.ca_file.map_or("-".into(), |path| path.display().to_string());
        let token = context.token_file.map(|path| path.display().to_string());
        let token = token.or(context.session.map(|it| it.token)).unwrap_or("-".into());
        assert_eq!(format!("{} {ca} {token}", context.server), expected, "{line}");
    }
    let unknown = options("--context typo").resolve(|| Ok(contexts())).expect_err("unknown");
    assert_eq!(unknown.exit, Exit::NotFound);
}

#[test]
fn login_reuses_the_context_of_its_server_or_names_a_new_one() {
    for (line, name, server, has_session) in [
        ("", "prod", "https://prod", true),
        ("--server https://lab", "lab", "https://lab", true),
        ("--server https://new:7443/", "new:7443", "https://new:7443/", false),
        ("--context second", "second", "https://prod", false),
        ("--context lab --server https://new", "lab", "https://new", false),
    ] {
        let (found, context) = options(line).session_context(&contexts());
        let found = (found.as_str(), context.server.as_str(), context.session.is_some());
        assert_eq!(found, (name, server, has_session), "{line}");
    }
}

#[test]
fn the_contexts_file_is_private_and_a_new_server_drops_the_credentials() -> std::io::Result<()> {
    let directory = tempfile::tempdir()?;
    let path = directory.path().join("rialto/contexts.yaml");
    let written = Contexts::update_at(&path, |all| {
        *all = contexts();
        all.set_server("lab", "https://elsewhere");
        Ok(all.clone())
    });
    assert_eq!(Contexts::read(&path), written);
    assert_eq!(written.expect("written").contexts["lab"].session, None);
    assert_eq!(path.metadata()?.permissions().mode() & 0o777, 0o600);
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o644))?;
    assert!(Contexts::read(&path).expect_err("public").text.contains("chmod 600"));
    Ok(())
}
