//! Runs this program's CLI commands as a user would: as a subprocess with arguments.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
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

#[derive(Clone, Debug)]
pub(crate) struct CliOutput {
    pub(crate) code: Option<i32>,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl CliRunner {
    pub(crate) async fn run(&self, arguments: &[&str]) -> anyhow::Result<CliOutput> {
        let shown = || format!("`rialto {}`", arguments.join(" "));
        let running = Command::new(&self.exe)
            .args(arguments)
            .env("RIALTO_SERVER", format!("http://{}", self.server))
            .env("RIALTO_TOKEN_FILE", &self.token)
            .stdin(Stdio::null())
            .kill_on_drop(true)
            .output();
        let output = timeout(limits::CLI_TIMEOUT, running)
            .await
            .with_context(|| format!("{} did not end", shown()))?
            .with_context(|| format!("could not run {}", shown()))?;
        Ok(CliOutput {
            code: output.status.code(),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        })
    }

    /// Runs a command that must succeed, and returns its stdout.
    pub(crate) async fn run_ok(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let CliOutput { code, stdout: output, stderr: errors } = self.run(arguments).await?;
        if code != Some(0) {
            let shown = arguments.join(" ");
            bail!("`rialto {shown}` ended with {code:?}: {} {}", errors.trim(), output.trim());
        }
        Ok(output)
    }

    /// Returns the output of `explain`, whether or not the call would be allowed.
    pub(crate) async fn explain(&self, caller: &str, service: &str) -> anyhow::Result<String> {
        let result = self.run(&["explain", "--from", caller, "--to", service]).await?;
        ensure!(!result.stdout.is_empty(), "`rialto explain` said: {}", result.stderr.trim());
        Ok(result.stdout)
    }

    pub(crate) async fn run_json<T: DeserializeOwned>(
        &self,
        arguments: &[&str],
    ) -> anyhow::Result<T> {
        let mut arguments = arguments.to_vec();
        arguments.extend(["-o", "json"]);
        let output = self.run_ok(&arguments).await?;
        serde_json::from_str(&output)
            .with_context(|| format!("the output of `rialto {}` is not JSON", arguments.join(" ")))
    }

    /// Retries a command until it succeeds, and returns how long that took.
    pub(crate) async fn retry(
        &self,
        arguments: &[&str],
        limit: Duration,
    ) -> anyhow::Result<Duration> {
        let begun = Instant::now();
        loop {
            let result = self.run_ok(arguments).await;
            match result {
                Ok(_) => return Ok(begun.elapsed()),
                Err(error) if begun.elapsed() >= limit => return Err(error),
                Err(_) => sleep(limits::RETRY_DELAY).await,
            }
        }
    }
}
