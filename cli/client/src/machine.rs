//! `join machine` and `leave`: install and remove a Rialto node on this machine.

use std::fs::{self, Permissions};
use std::io;
use std::net::IpAddr;
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, ensure};
use nix::unistd::{User, geteuid};
use rialto_types::id::{InstanceId, ZoneName};
use rialto_wire::proxy::HttpProxy;

use crate::confirm::RootConfirmOptions;
use crate::print;
use node_config::NodeAddresses;
use plan::{MachinePlan, MachineState, NODE_CONFIG, PATHS, PlanStep, RESOLV_CONF};

pub(crate) mod admin;
pub mod node_config;
mod plan;
mod unit;
pub mod workloads;

const SECRET_MODE: u32 = 0o600;
const PUBLIC_MODE: u32 = 0o644;
const DIR_MODE: u32 = 0o755;
pub const USER: &str = "rialto";
/// The configuration file of systemd-resolved, and below it the address of its stub resolver.
const RESOLVED_CONF: &str = "/etc/systemd/resolved.conf";
const RESOLVED_STUB: &str = "127.0.0.53";

/// Install Rialto on this machine and join it to its cluster
///
/// Shows the plan and asks for confirmation. `rialto leave` undoes it.
#[derive(Debug, clap::Args)]
pub struct Join {
    /// A file with the token that `rialto join token --cluster NAME` prints, or `-` for stdin
    #[arg(long, value_name = "FILE")]
    token_file: PathBuf,
    /// For a machine that other clusters cannot dial: its gateway opens all connections itself
    #[arg(long)]
    outbound_only: bool,
    /// An HTTP proxy for connections to the control plane and to other clusters' gateways:
    /// `http[s]://[USER:PASSWORD@]HOST:PORT`
    #[arg(long, value_name = "URL", env = "RIALTO_PROXY", hide_env_values = true)]
    proxy: Option<String>,
    /// The machine's name in its fleet [default: its host name]
    #[arg(long, conflicts_with = "at_boot")]
    name: Option<InstanceId>,
    /// The machine's availability zone
    #[arg(long)]
    zone: Option<ZoneName>,
    /// Where the fleet's other machines reach a gateway machine [default: the address from which
    /// it reaches the control plane]
    #[arg(long, value_name = "IP")]
    fleet_address: Option<IpAddr>,
    #[command(flatten)]
    workloads: workloads::WorkloadOptions,
    /// For an image of a host: install now, and let each machine join when it boots
    #[arg(long)]
    at_boot: bool,
    #[command(flatten)]
    consent: RootConfirmOptions,
}

/// Undo `join machine` on this machine
///
/// Shows the plan and asks for confirmation. The cluster stays in the federation until you run
/// `rialto delete cluster NAME`.
#[derive(Debug, clap::Args)]
pub struct Leave {
    #[command(flatten)]
    consent: RootConfirmOptions,
}

pub(crate) async fn join(arguments: &Join) -> anyhow::Result<()> {
    ensure!(
        !Path::new(NODE_CONFIG).exists(),
        "this machine is a node already: {NODE_CONFIG} exists; `rialto leave` removes it"
    );
    unit::ensure_no_separate_units()?;
    let text = read_token_text(&arguments.token_file)?;
    let token = rialto_wire::identity::token::decode(&text)?;
    // A non-root user previewing the plan cannot bind port 53, but the DNS proxy will be able to.
    let can_bind = node_config::can_bind_dns_port() || !geteuid().is_root();
    let mut addresses = match arguments.outbound_only {
        true => NodeAddresses::outbound_only(&token, can_bind),
        false => NodeAddresses::detect(&token, can_bind)?,
    };
    let proxy = arguments.proxy.as_deref().map(str::trim).filter(|url| !url.is_empty());
    let parsed = proxy.map(str::parse::<HttpProxy>).transpose();
    parsed.context("`--proxy` or RIALTO_PROXY is not valid")?;
    let machine = inspect()?;
    arguments.apply_to(&mut addresses, &machine)?;
    let plan = plan::join(&machine, &addresses, &text, proxy);
    if !arguments.consent.ask(&format!("This machine joins its cluster:\n{}", plan::show(&plan)))? {
        return Ok(());
    }
    execute(&plan).context("the installation is incomplete; `rialto leave` undoes it")?;
    if machine.has_resolved && machine.has_global_dns {
        print::note(&format!(
            "systemd-resolved has resolvers of its own (`DNS=`), which were not changed. To \
             resolve names of other clusters, move them to `upstreams` of `dns` in \
             {NODE_CONFIG}, and put `DNS=127.0.0.1:{}` in their place.",
            addresses.dns_port
        ));
    }
    if !machine.has_resolved && addresses.dns_port != 53 {
        print::note(&format!(
            "Port 53 of this machine is taken: make the resolver that uses it forward \
             `clusterset.local` to 127.0.0.1, port {}.",
            addresses.dns_port
        ));
    }
    if machine.has_systemd && !arguments.at_boot {
        let agents = token.fleet.iter().flat_map(|it| &it.agents).map(ToString::to_string);
        unit::wait_until_joined(&Vec::from_iter(agents.chain(token.bridges))).await?;
    }
    let registry = if token.fleet.is_some() { plan::WORKLOADS_FILE } else { PATHS.registry };
    print::note(&format!("Done. List this machine's services in {registry}."));
    if !machine.has_systemd && !arguments.at_boot {
        let with = if proxy.is_some() { ", with RIALTO_PROXY set" } else { "" };
        print::note(&format!("Start it with `rialto node --config {NODE_CONFIG}`{with}."));
    }
    Ok(())
}

/// The file may be a pipe, which can be read only once.
fn read_token_text(file: &Path) -> anyhow::Result<String> {
    let text = match file == Path::new("-") {
        true => io::read_to_string(io::stdin()),
        false => rialto_wire::text_file::read(file),
    };
    text.with_context(|| format!("cannot read the join token in `{}`", file.display()))
}

impl Join {
    fn apply_to(&self, node: &mut NodeAddresses, machine: &MachineState) -> anyhow::Result<()> {
        let membership = &mut node.membership;
        if let Some(text) = &mut membership.workloads {
            ensure!(
                !self.outbound_only && self.fleet_address.is_none(),
                "`--outbound-only` and `--fleet-address` are not for hosts"
            );
            *text = self.workloads.render();
            let path = plan::WORKLOADS_FILE;
            let is_same = fs::read_to_string(path).is_ok_and(|it| it == *text);
            ensure!(
                self.workloads.is_empty() || !machine.has_workloads || is_same,
                "{path} exists; edit or remove it, or omit `--caller` and `--export`"
            );
        } else {
            ensure!(
                self.workloads.is_empty() && !self.at_boot,
                "`--caller`, `--export` and `--at-boot` need a token from `join token --hosts`"
            );
        }
        membership.is_image = self.at_boot;
        membership.zone.clone_from(&self.zone);
        membership.address = self.fleet_address;
        node.name = self.name.clone().unwrap_or_else(|| node.name.clone());
        Ok(())
    }
}

pub(crate) fn leave(arguments: &Leave) -> anyhow::Result<()> {
    unit::ensure_no_separate_units()?;
    let machine = inspect()?;
    let has_others = machine.is_host || Path::new(PATHS.data).join("agent/machines.json").exists();
    let plan = plan::leave(&machine);
    if arguments.consent.ask(&format!("This machine leaves its cluster:\n{}", plan::show(&plan)))? {
        execute(&plan)?;
        print::note(match has_others {
            true => "Done. `rialto delete host NAME` takes this machine out of its fleet.",
            false => "Done. `rialto delete cluster NAME` takes the cluster out of the federation.",
        });
    }
    Ok(())
}

fn inspect() -> anyhow::Result<MachineState> {
    let has_systemd = Path::new("/run/systemd/system").exists();
    let resolv_conf = fs::read_to_string(RESOLV_CONF).unwrap_or_default();
    let units = ["/usr/lib/systemd/system", "/lib/systemd/system"].map(Path::new);
    Ok(MachineState {
        program: std::env::current_exe()?.display().to_string(),
        has_systemd,
        has_resolved: has_systemd && resolv_conf.contains(RESOLVED_STUB),
        has_global_dns: has_global_dns(),
        has_workloads: Path::new(plan::WORKLOADS_FILE).exists(),
        is_host: Path::new(PATHS.data).join("host").exists(),
        has_package: units.iter().any(|dir| dir.join("rialto-node.service").exists()),
        has_user: User::from_name(USER)?.is_some(),
        has_environment_file: Path::new(plan::ENVIRONMENT_FILE).exists(),
        resolv_conf,
        registry: fs::read_to_string(PATHS.registry).ok(),
    })
}

/// Whether systemd-resolved has global resolvers configured (`DNS=`).
fn has_global_dns() -> bool {
    let dir = fs::read_dir(format!("{RESOLVED_CONF}.d")).into_iter().flatten().flatten();
    let more = dir.map(|file| file.path()).filter(|path| !path.ends_with("rialto.conf"));
    let files = more.chain([PathBuf::from(RESOLVED_CONF)]);
    let mut texts = files.filter_map(|path| fs::read_to_string(path).ok());
    texts.any(|text| plan::has_dns_servers(&text))
}

fn execute(plan: &MachinePlan) -> anyhow::Result<()> {
    for (step, _) in plan {
        match step {
            PlanStep::Run(command) => ensure!(run(command)?, "`{command}` failed"),
            // Its program may be missing, too.
            PlanStep::Try(command) => drop(run(command)),
            PlanStep::Write { path, text, is_secret } => {
                write(Path::new(path), text, *is_secret)
                    .with_context(|| format!("cannot write {path}"))?;
            }
            PlanStep::Remove(path) => match fs::remove_file(path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    return Err(error).with_context(|| format!("cannot remove {path}"));
                }
                _ => {}
            },
        }
    }
    Ok(())
}

/// Runs a command and returns whether it succeeded.
fn run(command: &str) -> anyhow::Result<bool> {
    let mut words = command.split(' ');
    let program = words.next().unwrap_or_default();
    let status = Command::new(program).args(words).status();
    Ok(status.with_context(|| format!("cannot run `{command}`"))?.success())
}

fn write(path: &Path, text: &str, is_secret: bool) -> anyhow::Result<()> {
    // The components run as a non-root user, and root's umask may deny it access.
    if let Some(dir) = path.parent().filter(|dir| !dir.exists()) {
        fs::create_dir_all(dir)?;
        fs::set_permissions(dir, Permissions::from_mode(DIR_MODE))?;
    }
    fs::write(path, "")?;
    let mode = if is_secret { SECRET_MODE } else { PUBLIC_MODE };
    fs::set_permissions(path, Permissions::from_mode(mode))?;
    if is_secret {
        let user = User::from_name(USER)?.context("there is no user `rialto`")?;
        chown(path, Some(user.uid.as_raw()), Some(user.gid.as_raw()))?;
    }
    Ok(fs::write(path, text)?)
}
