//! `rialto demo enter`: enters a network of the demo, then execs a program.

use std::fs;
use std::net::IpAddr;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, anyhow};
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::Signal;

use super::{enter_network, map_user, unshare_mounts};
use crate::plan::DemoSite;

#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Arguments {
    #[arg(long)]
    folder: PathBuf,
    /// A network of the demo; without it the program stays on this one
    #[arg(long)]
    network: Option<String>,
    /// The site whose resolver the program uses, unless its network has one
    #[arg(long, requires = "network")]
    resolver_of: Option<DemoSite>,
    /// Run the program as `UID:GID` instead of the namespace's root
    #[arg(long, requires = "network")]
    user: Option<HostUser>,
    /// The program and its arguments
    #[arg(last = true, required = true)]
    command: Vec<std::ffi::OsString>,
}

/// An unprivileged user of the host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) struct HostUser {
    pub(crate) user: u32,
    pub(crate) group: u32,
}

impl std::str::FromStr for HostUser {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parsed = text.split_once(':').and_then(|(user, group)| {
            Some(Self { user: user.parse().ok()?, group: group.parse().ok()? })
        });
        parsed.with_context(|| format!("`{text}` is not `UID:GID`"))
    }
}

impl std::fmt::Display for HostUser {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "{}:{}", self.user, self.group)
    }
}

/// Execs the command. Returns only on failure.
pub(crate) fn run(arguments: &Arguments) -> Result<std::convert::Infallible> {
    set_pdeathsig(Signal::SIGKILL).context("could not tie the program to its parent")?;
    crate::signals::unblock()?;
    if let Some(network) = &arguments.network {
        enter_network(&arguments.folder, network)?;
    }
    if let Some(site) = arguments.resolver_of {
        let dir = &arguments.folder;
        let own = arguments.network.as_deref().filter(|name| etc(dir, name).exists());
        use_resolver_of(dir, own.unwrap_or(site.name()))?;
    }
    if let Some(HostUser { user, group }) = arguments.user {
        unshare(CloneFlags::CLONE_NEWUSER).context("could not drop the namespace's root")?;
        map_user(user, 0, group, 0)?;
    }
    let (program, rest) = arguments.command.split_first().expect("the parser wants a command");
    let error = Command::new(program).args(rest).exec();
    Err(anyhow!(error).context(format!("could not run `{}`", program.display())))
}

/// Writes what programs of a site or a machine see as `/etc/resolv.conf` and `/etc/nsswitch.conf`.
pub(super) fn write_resolver_files(dir: &Path, name: &str, address: IpAddr) -> Result<()> {
    let etc = etc(dir, name);
    fs::create_dir_all(&etc).with_context(|| format!("could not make `{}`", etc.display()))?;
    let resolver = format!("# the DNS proxy of `{name}`, by `rialto demo`\nnameserver {address}\n");
    fs::write(etc.join("resolv.conf"), resolver).context("could not write `resolv.conf`")?;
    // A host that asks systemd-resolved or mDNS first would never ask the proxy.
    let sources = fs::read_to_string("/etc/nsswitch.conf").unwrap_or_default();
    let mut text: String = sources
        .lines()
        .filter(|line| !line.starts_with("hosts:"))
        .fold(String::new(), |all, line| all + line + "\n");
    text += "hosts: files dns\n";
    fs::write(etc.join("nsswitch.conf"), text).context("could not write `nsswitch.conf`")
}

fn use_resolver_of(dir: &Path, name: &str) -> Result<()> {
    unshare_mounts()?;
    let etc = etc(dir, name);
    bind_mount(&etc.join("resolv.conf"), "/etc/resolv.conf")
        .context("`/etc/resolv.conf` must exist for the program to get a resolver of its own")?;
    if Path::new("/etc/nsswitch.conf").exists() {
        bind_mount(&etc.join("nsswitch.conf"), "/etc/nsswitch.conf")?;
    }
    for cache in ["/run/nscd", "/var/run/nscd"] {
        if Path::new(cache).is_dir() {
            let empty = dir.join("netns");
            bind_mount(&empty, cache)?;
        }
    }
    Ok(())
}

fn bind_mount(from: &Path, over: &str) -> Result<()> {
    mount(Some(from), over, None::<&str>, MsFlags::MS_BIND, None::<&str>)
        .with_context(|| format!("could not put `{}` over `{over}`", from.display()))
}

fn etc(dir: &Path, name: &str) -> PathBuf {
    dir.join("etc").join(name)
}
