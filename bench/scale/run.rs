//! Three real control plane nodes with a large federation, on loopback.
//!
//! Two clusters are real: one exports services, and the other looks them up and calls them all the
//! time. All other agents and gateways are stand-ins in this process. They speak the real protocol
//! over mutual TLS, and report endpoints and traffic that do not exist.

mod caller;
mod control_plane;
mod measure;
mod plan;
mod process;
mod real_clusters;
mod stand_in;

use std::io::Write as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use clap::Parser;
use rialto_types::duration;
use rialto_wire::identity::crypto;
use tokio::task::JoinSet;

use caller::Caller;
use control_plane::ControlPlane;
use measure::Federation;
use plan::{Plan, Size};
use real_clusters::RealClusters;
use stand_in::{Observations, StandInCluster};

/// Measure a control plane with many clusters.
#[derive(Debug, Parser)]
struct Arguments {
    #[command(flatten)]
    size: Size,
    /// Changes to time
    #[arg(long, default_value_t = 100)]
    changes: usize,
    /// How long to run before memory and CPU are measured; the nodes keep 5 minutes of traffic
    #[arg(long, value_parser = duration::parse, default_value = "5m")]
    steady: Duration,
    /// The binary to measure
    #[arg(long, default_value = env!("CARGO_BIN_EXE_rialto"))]
    rialto: PathBuf,
    /// The flag that cargo passes to every benchmark
    #[arg(long, hide = true)]
    bench: bool,
}

/// The real calls and their origin have this thread to themselves. Behind a thousand stand-ins that
/// reconnect, they would wait for seconds.
#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let arguments = Arguments::parse();
    // This fails if one is already installed, which is fine.
    let _ = crypto::provider().as_ref().clone().install_default();
    let plan = Arc::new(Plan::new(arguments.size)?);
    let directory = tempfile::tempdir()?;
    let mut stand_ins = JoinSet::new();
    let federation = start(&arguments, plan, directory.path().into(), &mut stand_ins).await?;
    tokio::select! {
        measured = federation.measure(arguments.steady, arguments.changes) => measured,
        Some(ended) = stand_ins.join_next() => ended?.context("a stand-in has failed"),
    }
}

async fn start(
    arguments: &Arguments,
    plan: Arc<Plan>,
    directory: PathBuf,
    stand_ins: &mut JoinSet<anyhow::Result<()>>,
) -> anyhow::Result<Federation> {
    let began = Instant::now();
    let launcher = process::Launcher { binary: arguments.rialto.clone(), directory };
    let control_plane = ControlPlane::start(launcher.clone()).await?;
    caller::start_origin().await?;
    let real = RealClusters::start(&launcher, &control_plane, &plan).await?;
    let observations = Arc::new(Observations::default());
    for cluster in plan.stand_in_clusters() {
        let joined = StandInCluster::join(&control_plane, &plan, cluster, &observations).await?;
        stand_ins.spawn(joined.start().await?);
    }
    observations.wait_until_connected(plan.stand_in_streams()).await?;
    observations.request_imports(plan.stand_in_clusters().len()).await?;
    say(&format!("{plan}\nset up in {:.0} s", began.elapsed().as_secs_f64()))?;
    let caller = Caller::start(&plan).await?;
    Ok(Federation { caller, plan, control_plane, real, observations })
}

fn say(line: &str) -> anyhow::Result<()> {
    let mut out = std::io::stdout().lock();
    writeln!(out, "{line}").and_then(|()| out.flush()).context("cannot write to stdout")
}
