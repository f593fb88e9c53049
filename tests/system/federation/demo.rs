//! `rialto demo` with real namespaces, and the helpers of all tests that start a demo.

use std::fs;
use std::io::Read as _;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant, UNIX_EPOCH};

use anyhow::{Context as _, ensure};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

/// The binary under test. `make` names another than Cargo's if it is given `RIALTO=PATH`.
pub(crate) const PROGRAM: &str = match option_env!("RIALTO_UNDER_TEST") {
    Some(given) => given,
    None => env!("CARGO_BIN_EXE_rialto"),
};
const SERVER: &str = "10.88.2.11:9081";

/// `wait_until` pauses for a quarter of the time that it has waited, within these limits. Each
/// attempt starts processes, which take the CPU from those under test.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(50);
const POLL_INTERVAL_MAX: Duration = Duration::from_secs(1);
/// Only a hang reaches this timeout, even on a slow machine.
const WAIT_TIMEOUT: Duration = Duration::from_secs(180);

/// Allows one demo at a time while the guard lives: each has some 25 processes.
/// nextest gives each test its own process, so `.config/nextest.toml` lists the callers as well.
pub(crate) fn lock_demo() -> MutexGuard<'static, ()> {
    static DEMO: Mutex<()> = Mutex::new(());
    // A test that panicked with the lock reports its own failure.
    DEMO.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}

#[test]
fn a_server_is_reachable_across_the_link_and_the_demo_cleans_up() -> anyhow::Result<()> {
    need_namespaces()?;
    let _lock = lock_demo();
    let parent = tempfile::tempdir()?;
    let dir = parent.path().join("demo");
    let mut outermost = ChildGuard(demo(&dir, &["networks", "--rest", "127.0.0.1:0"]).spawn()?);
    wait_until("the links answer", || Ok(demo_output(&dir, &["link"])?.status.success()))?;

    let mut serving = demo(&dir, &["exec", "west", "--as", "node", "--", PROGRAM, "demo", "app"]);
    serving.args(["details", "--listen", SERVER, "--cluster", "west", "--instance", "test"]);
    let _server = ChildGuard(serving.spawn()?);
    let url = format!("http://{SERVER}/");
    wait_until("the server answers", || Ok(load(&dir, "node", &url, 1)?["good"] == 1))?;

    let near = load(&dir, "node", &url, 5)?;
    ensure!(near["good"] == 5, "{near}");
    ensure!(near["latency"]["p50_ms"].as_f64() >= Some(20.0), "two ways of 10 ms each: {near}");

    let changed = demo_output(&dir, &["link", "east", "west", "--delay", "40ms"])?;
    ensure!(changed.status.success(), "{changed:?}");
    let far = load(&dir, "node", &url, 5)?;
    ensure!(far["latency"]["p50_ms"].as_f64() >= Some(80.0), "two ways of 40 ms each: {far}");

    let from_workload = load(&dir, "console", &url, 1)?;
    ensure!(
        from_workload["good"] == 0,
        "a workload has no way to another cluster: {from_workload}"
    );

    // Not even the death of the outermost process leaves anything behind.
    outermost.0.kill()?;
    outermost.0.wait()?;
    wait_until("the folder is gone", || Ok(!dir.exists()))
}

#[test]
fn asking_for_the_links_writes_nothing_where_no_demo_runs() -> anyhow::Result<()> {
    let dir = tempfile::tempdir()?;
    fs::File::open(dir.path())?.set_modified(UNIX_EPOCH)?;
    let output = demo_output(dir.path(), &["link"])?;
    let error = String::from_utf8_lossy(&output.stderr);
    ensure!(error.contains("could not reach the link"), "{error}");
    ensure!(fs::metadata(dir.path())?.modified()? == UNIX_EPOCH, "a file was created");
    Ok(())
}

/// The whole federation, in the networks that this machine allows.
#[test]
fn the_demo_scenario_runs_to_completion() -> anyhow::Result<()> {
    run_story(&["--without-throughput"])
}

#[test]
#[ignore = "needs idle cores: run `make test-throughput`"]
fn throughput_steps_of_the_scenario_succeed() -> anyhow::Result<()> {
    run_story(&[])
}

fn run_story(options: &[&str]) -> anyhow::Result<()> {
    let _lock = lock_demo();
    let parent = tempfile::tempdir()?;
    let dir = parent.path().join("demo");
    let script = ["--script", "--rest", "127.0.0.1:0"];
    let output = demo(&dir, &[]).args(script).args(options).output()?;
    let told = String::from_utf8_lossy(&output.stdout);
    ensure!(output.status.success(), "{told}{}", String::from_utf8_lossy(&output.stderr));
    ensure!(!dir.exists(), "the folder was left");
    Ok(())
}

#[test]
fn the_exit_code_of_a_program_is_passed_on() -> anyhow::Result<()> {
    let _lock = lock_demo();
    let parent = tempfile::tempdir()?;
    let dir = parent.path().join("demo");
    let _demo = ChildGuard(
        demo(&dir, &["networks", "--network", "loopback", "--rest", "127.0.0.1:0"]).spawn()?,
    );
    let exit = |script: &str| -> anyhow::Result<Option<i32>> {
        let output = demo_output(&dir, &["exec", "east", "--", "sh", "-c", script])?;
        Ok(output.status.code())
    };
    wait_until("the demo runs", || Ok(exit("exit 0")? == Some(0)))?;
    ensure!(exit("exit 7")? == Some(7));
    ensure!(exit("kill -9 $$")? == Some(128 + 9));
    Ok(())
}

/// Fails with the reason and a fix if namespaces are unavailable.
pub(crate) fn need_namespaces() -> anyhow::Result<()> {
    let probed = Command::new(PROGRAM).args(["demo", "probe"]).output()?;
    let reason = String::from_utf8_lossy(&probed.stderr);
    ensure!(probed.status.success(), "this machine forbids namespaces: {reason}");
    Ok(())
}

pub(crate) fn demo(dir: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(PROGRAM);
    command.arg("demo").args(arguments.iter().take(1)).arg("--folder").arg(dir);
    command.args(arguments.iter().skip(1)).stdin(Stdio::null());
    command
}

pub(crate) fn demo_output(dir: &Path, arguments: &[&str]) -> anyhow::Result<Output> {
    demo(dir, arguments).output().context("could not run the program")
}

/// The report of a load run from a location in east.
fn load(dir: &Path, place: &str, url: &str, count: u32) -> anyhow::Result<Value> {
    let count = count.to_string();
    let command = ["exec", "east", "--as", place, "--", PROGRAM, "demo", "load", url];
    let output = demo(dir, &command).args(["--count", &count]).output()?;
    serde_json::from_slice(&output.stdout).with_context(|| format!("no report: {output:?}"))
}

/// Adds services to a cluster's registry file, as an operator edits it.
pub(crate) fn register(dir: &Path, site: &str, added: Vec<Value>) -> anyhow::Result<()> {
    let path = dir.join(format!("settings/{site}.registry.yaml"));
    let mut registry: Value = serde_saphyr::from_str(&fs::read_to_string(&path)?)?;
    let services = registry["services"].as_array_mut().context("the registry has services")?;
    services.extend(added);
    let aside = path.with_extension("new");
    fs::write(&aside, serde_saphyr::to_string(&registry)?)?;
    Ok(fs::rename(&aside, &path)?)
}

pub(crate) fn wait_until(
    what: &str,
    mut holds: impl FnMut() -> anyhow::Result<bool>,
) -> anyhow::Result<()> {
    let begun = Instant::now();
    while !holds()? {
        ensure!(begun.elapsed() < WAIT_TIMEOUT, "waited in vain: {what}");
        std::thread::park_timeout(
            (begun.elapsed() / 4).clamp(POLL_INTERVAL_MIN, POLL_INTERVAL_MAX),
        );
    }
    Ok(())
}

/// A child that does not outlive the test.
pub(crate) struct ChildGuard(pub(crate) Child);

impl ChildGuard {
    /// Stops it with SIGTERM, and returns its stdout if that was piped.
    pub(crate) fn stop(mut self) -> anyhow::Result<String> {
        kill(Pid::from_raw(self.0.id().cast_signed()), Signal::SIGTERM)?;
        let mut printed = String::new();
        if let Some(mut stdout) = self.0.stdout.take() {
            stdout.read_to_string(&mut printed)?;
        }
        let status = self.0.wait()?;
        ensure!(status.success(), "it ended with {status}: {printed}");
        Ok(printed)
    }
}

impl Drop for ChildGuard {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
