//! `rialto demo --script`: runs an unattended scenario and prints a measurement for each step.
//!
//! Every measurement comes from an external client: the load generator, `dig`, or a CLI command.

use std::io::Write as _;
use std::process::ExitCode;

use anyhow::{Context as _, Result, anyhow};
use tokio::time::{Instant, timeout};

use super::Program;
use super::federation::DemoFederation;
use super::limits::STEP_TIMEOUT;

mod control;
mod machines;
mod policy;
mod traffic;
mod transport;

/// Counts the steps and prints each as it ends.
struct StepReporter {
    total: u32,
    failed: u32,
}

/// Runs the whole scenario. The exit code is a failure if any step failed.
pub(crate) async fn run(federation: &mut DemoFederation, program: Program) -> Result<ExitCode> {
    let begun = Instant::now();
    let mut reporter = StepReporter { total: 0, failed: 0 };
    let started = timeout(STEP_TIMEOUT, federation.start()).await;
    let started = started.unwrap_or_else(|_| Err(anyhow!("not ready in time")));
    reporter.write("the federation starts", begun, started.map(|()| "ready".to_owned()))?;
    if reporter.failed == 0 {
        run_steps(federation, program, &mut reporter).await?;
    }
    let StepReporter { total, failed } = reporter;
    let seconds = begun.elapsed().as_secs_f64();
    print(&format!("\n{} of {total} steps ok in {seconds:.0} s\n", total - failed))?;
    Ok(if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

async fn run_steps(
    federation: &mut DemoFederation,
    program: Program,
    reporter: &mut StepReporter,
) -> Result<()> {
    /// The scenario continues after a failed step.
    macro_rules! step {
        ($name:literal, $step:path $(, $argument:expr)?) => {
            let begun = Instant::now();
            let ended = timeout(STEP_TIMEOUT, $step(federation $(, $argument)?)).await;
            let ended = ended.unwrap_or_else(|_| Err(anyhow!("no end within {STEP_TIMEOUT:?}")));
            reporter.write($name, begun, ended)?;
        };
    }
    step!("three nodes, three clusters, single-use tokens", control::verify_joined);
    step!("names of other clusters resolve", traffic::resolve_names);
    step!("1,000 requests and 1,000 connections across clusters", traffic::cross_cluster_calls);
    step!("gRPC calls on one connection", traffic::grpc_calls);
    step!("messages over WebSocket and UDP", traffic::messages);
    step!("a firewall between east and west drops UDP", transport::udp_blocked);
    if program == Program::Script {
        step!("a download of 256 MiB across clusters", traffic::download);
        step!("a download over a link that loses packets", transport::lossy_download);
    }
    step!("the last endpoint of details in east dies", traffic::kill_last_endpoint);
    step!("a gateway of west is killed", traffic::gateway_killed);
    step!("vms loses the gateway machine with its active agent", machines::lose_gateway_machine);
    step!("the leader is killed, then all nodes", control::kill_nodes);
    step!("the control plane is stopped", control::control_plane_down);
    let calls = if program == Program::Script { 10_000 } else { 1_000 };
    step!("reviews shifts from v1 to v3", policy::shift, calls);
    step!("productpage may call reviews, other callers may not", policy::access);
    step!("west is drained and comes back", policy::drain);
    step!("history and revert", policy::revert);
    Ok(())
}

impl StepReporter {
    fn write(&mut self, name: &str, begun: Instant, ended: Result<String>) -> Result<()> {
        self.total += 1;
        let seconds = begun.elapsed().as_secs_f64();
        match ended {
            Ok(result) => print(&format!("ok      {seconds:5.1} s  {name}: {result}\n")),
            Err(error) => {
                self.failed += 1;
                print(&format!("FAILED  {seconds:5.1} s  {name}: {error:#}\n"))
            }
        }
    }
}

fn print(text: &str) -> Result<()> {
    write!(std::io::stdout(), "{text}").context("could not print")
}
