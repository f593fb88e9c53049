//! Runs this program's CLI commands as a user would: as a subprocess with arguments.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Output, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use serde::de::DeserializeOwned;
use tokio::process::Command;
use tokio::time::{Instant, sleep, timeout};

use super::limits;

/// The executable, server and token that commands use.
#[derive(Clone, Debug)]
pub(crate) struct CliRunner {
    pub(crate) exe: PathBuf,
    pub(crate) server: SocketAddr,
    pub(crate) token: PathBuf,
}

impl CliRunner {
    async fn run(&self, arguments: &[&str]) -> Result<Output> {
        let mut command = Command::new(&self.exe);
        command
            .args(arguments)
            .env("RIALTO_SERVER", format!("http://{}", self.server))
            .env("RIALTO_TOKEN_FILE", &self.token);
        let shown = format!("rialto {}", arguments.join(" "));
        run_with_timeout(&mut command, &shown, limits::CLI_TIMEOUT).await
    }

    /// Runs a command that must succeed, and returns its stdout.
    pub(crate) async fn run_ok(&self, arguments: &[&str]) -> Result<String> {
        let Output { status, stdout, stderr } = self.run(arguments).await?;
        let output = String::from_utf8_lossy(&stdout);
        if !status.success() {
            let shown = arguments.join(" ");
            let code = status.code();
            let errors = String::from_utf8_lossy(&stderr);
            bail!("`rialto {shown}` ended with {code:?}: {} {}", errors.trim(), output.trim());
        }
        Ok(output.into_owned())
    }

    /// Returns the output of `explain`, whether or not the call would be allowed.
    pub(crate) async fn explain(&self, caller: &str, service: &str) -> Result<String> {
        let output = self.run(&["explain", "--from", caller, "--to", service]).await?;
        let errors = String::from_utf8_lossy(&output.stderr);
        ensure!(!output.stdout.is_empty(), "`rialto explain` said: {}", errors.trim());
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    pub(crate) async fn run_json<T: DeserializeOwned>(&self, arguments: &[&str]) -> Result<T> {
        let mut arguments = arguments.to_vec();
        arguments.extend(["-o", "json"]);
        let output = self.run_ok(&arguments).await?;
        serde_json::from_str(&output)
            .with_context(|| format!("the output of `rialto {}` is not JSON", arguments.join(" ")))
    }

    /// Retries a command until it succeeds, and returns how long that took.
    pub(crate) async fn retry(&self, arguments: &[&str], limit: Duration) -> Result<Duration> {
        let begun = Instant::now();
        loop {
            match self.run_ok(arguments).await {
                Ok(_) => return Ok(begun.elapsed()),
                Err(error) if begun.elapsed() >= limit => return Err(error),
                Err(_) => sleep(limits::RETRY_DELAY).await,
            }
        }
    }
}

/// Runs a program without stdin, and kills it after `limit`. Errors name it as `shown`.
pub(crate) async fn run_with_timeout(
    command: &mut Command,
    shown: &str,
    limit: Duration,
) -> Result<Output> {
    timeout(limit, command.stdin(Stdio::null()).kill_on_drop(true).output())
        .await
        .with_context(|| format!("`{shown}` did not end"))?
        .with_context(|| format!("could not run `{shown}`"))
}
