use std::os::unix::fs::PermissionsExt as _;

use super::*;
use crate::FORKS;

/// A stand-in for this program: skips `demo enter ... -- PROGRAM` and runs the rest with the shell.
const PROGRAM: &str =
    "#!/bin/sh\nwhile [ \"$1\" != -- ]; do shift; done\nshift 2\nexec sh -c \"$1\"\n";

fn supervisor(dir: &Path) -> anyhow::Result<Supervisor> {
    let program = dir.join("program");
    fs::write(&program, PROGRAM)?;
    fs::set_permissions(&program, fs::Permissions::from_mode(0o755))?;
    Supervisor::new(program, dir, None)
}

fn spec(name: &str, script: &str, ready: ReadinessProbe) -> ProcessSpec {
    ProcessSpec::new(name, &NetworkLocation::node(DemoSite::East), &[script], ready)
}

fn ready_line() -> ReadinessProbe {
    ReadinessProbe::Line("ready".to_owned())
}

#[tokio::test]
async fn a_process_is_started_killed_and_started_again() -> anyhow::Result<()> {
    let _alone = FORKS.lock().await;
    let dir = tempfile::tempdir()?;
    let mut supervisor = supervisor(dir.path())?;
    supervisor.start(spec("one", "echo ready; exec sleep 60", ready_line())).await?;
    assert!(supervisor.is_running("one"));
    assert!(!supervisor.kill("one").await?.success());
    assert!(!supervisor.is_running("one"));
    assert!(supervisor.kill("one").await.is_err());
    supervisor.restart("one").await?;
    assert_eq!(supervisor.read_log("one")?, "ready\n", "the log of this run alone");
    supervisor.kill_all().await;
    assert!(!supervisor.is_running("one"));
    Ok(())
}

#[tokio::test]
async fn a_process_that_exits_before_it_is_ready_is_reported_with_its_log() -> anyhow::Result<()> {
    let _alone = FORKS.lock().await;
    let dir = tempfile::tempdir()?;
    let mut supervisor = supervisor(dir.path())?;
    let started = supervisor.start(spec("one", "echo broken; exit 3", ready_line())).await;
    let text = started.err().map(|error| format!("{error:#}")).unwrap_or_default();
    assert!(text.contains("`one` ended") && text.contains("one.log"), "{text}");
    assert!(fs::read_to_string(supervisor.log_path("one"))?.contains("broken"));
    Ok(())
}

#[tokio::test]
async fn sigterm_lets_a_process_exit_gracefully() -> anyhow::Result<()> {
    let _alone = FORKS.lock().await;
    let dir = tempfile::tempdir()?;
    let mut supervisor = supervisor(dir.path())?;
    let script = "trap 'exit 7' TERM; echo ready; while :; do sleep 0.01; done";
    supervisor.start(spec("one", script, ready_line())).await?;
    assert_eq!(supervisor.stop("one").await?.code(), Some(7));
    Ok(())
}

#[tokio::test]
async fn the_error_for_an_unknown_name_lists_the_known_ones() -> anyhow::Result<()> {
    let _alone = FORKS.lock().await;
    let dir = tempfile::tempdir()?;
    let mut supervisor = supervisor(dir.path())?;
    supervisor.start(spec("one", "exec sleep 60", ReadinessProbe::Immediate)).await?;
    let text = supervisor.kill("two").await.err().map(|error| error.to_string());
    assert_eq!(text.as_deref(), Some("the demo has no process `two`; it has one"));
    Ok(())
}
