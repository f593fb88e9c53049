use std::io::Write as _;

use clap::Parser;

use super::{ConnectionOptions, reorder_common_options};
use crate::failure::Exit;

#[derive(Debug, Parser)]
struct Line {
    #[command(flatten)]
    connection: ConnectionOptions,
}

fn refusal(arguments: &[&str]) -> (Exit, String) {
    let line = Line::parse_from([&["test"], arguments].concat());
    let failure = line.connection.client().expect_err("it cannot be used");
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
        ("rialto --help", "rialto --help"),
        ("rialto --server http://a:1", "rialto"),
        ("rialto", "rialto"),
    ] {
        let ordered = reorder_common_options(typed.split(' ').map(Into::into));
        let ordered: Vec<_> = ordered.iter().filter_map(|word| word.to_str()).collect();
        assert_eq!(ordered.join(" "), read);
    }
}
