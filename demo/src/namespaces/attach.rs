//! `rialto demo exec`: runs a program inside a running demo from another terminal.

use std::ffi::OsString;
use std::fs::{self, File};
use std::os::linux::fs::MetadataExt as _;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, bail};
use nix::sched::{CloneFlags, setns};
use nix::sys::signal::{SigSet, Signal};

use super::enter::HostUser;
use crate::plan::{CONSOLE, DemoSite, Network, NetworkLocation, guests};
use crate::running::RunningDemo;
use crate::signals::wait_for_child;

/// Run a program as a workload of a cluster
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Arguments {
    /// `east`, `west`, `vms`, or `control` for the control plane
    cluster: DemoSite,
    /// The workload whose address the program uses; each cluster has an idle one, `console`, and
    /// `node`, where its gateways run
    #[arg(long = "as", value_name = "WORKLOAD")]
    workload: Option<String>,
    /// Run as the namespace's root, to inspect interfaces and packets
    #[arg(long)]
    root: bool,
    /// The program and its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

/// Runs the command to its end and returns its exit code.
pub(crate) fn run(dir: &Path, arguments: &Arguments) -> Result<u8> {
    let running = RunningDemo::find(dir)?;
    let place = target_location(arguments)?;
    let mut command = Command::new(crate::current_exe()?);
    command.args(["demo", "enter", "--folder"]).arg(dir);
    if running.network == Network::Namespaces {
        join_namespaces(running.process)?;
        command.args(["--network", &place.to_string()]);
        command.args(["--resolver-of", place.site.name()]);
        if let (Some(user), false) = (running.user, arguments.root) {
            command.args(["--user", &user.to_string()]);
        }
    }
    command.arg("--").args(&arguments.command);
    // The program gets the terminal's interrupts itself; this process must outlive it.
    let ends = SigSet::from_iter([Signal::SIGTERM, Signal::SIGHUP, Signal::SIGCHLD]);
    let interrupts = SigSet::from_iter([Signal::SIGINT, Signal::SIGQUIT]);
    let blocked = ends.thread_block().and_then(|()| interrupts.thread_block());
    blocked.context("could not block signals")?;
    let mut child = command.spawn().context("could not start the program")?;
    let status = wait_for_child(&mut child, &ends)?;
    Ok(match (status.code(), status.signal()) {
        (Some(code), _) => u8::try_from(code).unwrap_or(u8::MAX),
        (None, Some(signal)) => 128_u8.saturating_add(signal as u8),
        (None, None) => u8::MAX,
    })
}

fn target_location(arguments: &Arguments) -> Result<NetworkLocation> {
    let site = arguments.cluster;
    let default = if site == DemoSite::Control { NODE } else { CONSOLE };
    let name = arguments.workload.as_deref().unwrap_or(default);
    if name == NODE {
        return Ok(NetworkLocation::node(site));
    }
    if !guests(site).any(|workload| workload.name == name) {
        let names: Vec<_> = guests(site).map(|workload| workload.name).collect();
        bail!("`{site}` has no workload `{name}`; it has {NODE}, {}", names.join(", "));
    }
    Ok(NetworkLocation::workload(site, name))
}

/// The machine that hosts a cluster's gateways, agent and DNS proxy, and routes for its workloads.
const NODE: &str = "node";

/// Joins the namespaces of the demo's inner process; children are in its PID namespace.
fn join_namespaces(process: u32) -> Result<()> {
    let here = std::env::current_dir();
    let mut namespaces = Vec::new();
    let kinds = [
        ("user", CloneFlags::CLONE_NEWUSER),
        ("mnt", CloneFlags::CLONE_NEWNS),
        ("pid", CloneFlags::CLONE_NEWPID),
    ];
    for (kind, flag) in kinds {
        let path = PathBuf::from(format!("/proc/{process}/ns/{kind}"));
        let open = || -> std::io::Result<Option<File>> {
            // Linux refuses to enter the user namespace where one already is.
            let same = fs::metadata(&path)?.st_ino()
                == fs::metadata(format!("/proc/self/ns/{kind}"))?.st_ino();
            if same { Ok(None) } else { File::open(&path).map(Some) }
        };
        let file = open().with_context(|| {
            format!("could not open `{}`; only the user who started the demo can", path.display())
        })?;
        namespaces.extend(file.map(|file| (kind, file, flag)));
    }
    for (kind, file, flag) in namespaces {
        setns(file, flag)
            .with_context(|| format!("could not enter the demo's `{kind}` namespace"))?;
    }
    if let Ok(here) = here {
        // Directories that the host mounted later are missing; the program then starts in `/`.
        let _ = std::env::set_current_dir(here);
    }
    Ok(())
}

/// The user that `demo exec` runs programs as. Returns `None` if root started the demo.
pub(crate) fn unprivileged_user() -> Option<HostUser> {
    let user = nix::unistd::geteuid();
    (!user.is_root())
        .then(|| HostUser { user: user.as_raw(), group: nix::unistd::getegid().as_raw() })
}
