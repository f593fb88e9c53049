//! Runs the README's quick start as a new user pastes it.

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context as _, ensure};

use crate::support::program::PROGRAM;

/// Runs in its own network namespace, where its ports are free, with a binary that `make build`
/// considers up to date. A program that consumes the rest of the pasted text from stdin also fails
/// here.
#[test]
fn the_quick_start_works_when_pasted_as_a_whole() -> anyhow::Result<()> {
    let checkout = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let readme = fs::read_to_string(checkout.join("README.md"))?;
    let (_, look) = readme.split_once("## A first look without the demo").context("a heading")?;
    let (_, block) = look.split_once("```sh\n").context("a block")?;
    let (block, _) = block.split_once("```").context("the end of the block")?;

    let dir = tempfile::tempdir()?;
    let built = dir.path().join("target/release");
    fs::create_dir_all(&built)?;
    symlink(PROGRAM, built.join("rialto"))?;
    symlink(checkout.join("deploy").canonicalize()?, dir.path().join("deploy"))?;
    fs::write(dir.path().join("Makefile"), "build:\n")?;

    // When the first process of a PID namespace exits, the others are killed.
    let alone = ["--net", "--pid", "--fork", "--kill-child"];
    let user: &[&str] = if nix::unistd::geteuid().is_root() { &[] } else { &["--map-root-user"] };
    let mut shell = Command::new("unshare")
        .args(alone)
        .args(user)
        .arg("bash")
        .current_dir(dir.path())
        .env_remove("RIALTO_SERVER")
        .env_remove("RIALTO_TOKEN_FILE")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .context("could not start `unshare`")?;
    let mut pasted = shell.stdin.take().context("it is piped")?;
    write!(pasted, "ip link set lo up\n{block}")?;
    drop(pasted);
    let output = shell.wait_with_output()?;
    let printed = String::from_utf8(output.stdout)?;
    let errors = String::from_utf8(output.stderr)?;
    ensure!(output.status.success(), "{printed}{errors}");
    ensure!(
        printed.contains("bridge-1") && printed.contains("east"),
        "no status: {printed}{errors}"
    );
    let token = fs::read_to_string(dir.path().join("east.token"))?;
    ensure!(token.starts_with("rialto1."), "no token: {token}{errors}");
    Ok(())
}
