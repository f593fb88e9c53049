//! `join machine` and `leave`: this machine becomes a node of its cluster, and is none again.

use std::fs::{self, Permissions};
use std::io::{self, IsTerminal as _, Write as _};
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, bail, ensure};
use nix::unistd::{User, geteuid};

use crate::print;
use plan::{Machine, PLACES, Plan, RESOLV_CONF, SETTINGS, Step};
use settings::Reached;

pub(crate) mod admin;
mod plan;
pub(crate) mod settings;
mod unit;

const SECRET: u32 = 0o600;
const PUBLIC: u32 = 0o644;
const FOLDER: u32 = 0o755;
pub(crate) const USER: &str = "rialto";
/// Where programs ask systemd-resolved, if they do.
const RESOLVED_SETTINGS: &str = "/etc/systemd/resolved.conf";
const RESOLVED_STUB: &str = "127.0.0.53";

/// Make this machine a node of its cluster, for good
///
/// Shows what it will do, and does it once you agree. `rialto leave` takes it back.
#[derive(Debug, clap::Args)]
pub(crate) struct Join {
    /// A file with the token that `rialto join token --cluster NAME` prints
    #[arg(long, value_name = "FILE")]
    token_file: PathBuf,
    #[command(flatten)]
    agreement: Agreement,
}

/// Take back what `join machine` did here
///
/// Shows what it will do, and does it once you agree. The cluster stays in the federation until
/// `rialto delete cluster NAME`.
#[derive(Debug, clap::Args)]
pub(crate) struct Leave {
    #[command(flatten)]
    agreement: Agreement,
}

#[derive(Debug, clap::Args)]
struct Agreement {
    /// Do it without asking
    #[arg(short, long)]
    yes: bool,
}

pub(crate) async fn join(arguments: &Join) -> anyhow::Result<()> {
    ensure!(
        !Path::new(SETTINGS).exists(),
        "this machine is a node already: {SETTINGS} is there; `rialto leave` takes that back"
    );
    unit::ensure_none_apart()?;
    let token = settings::read_token(&arguments.token_file)?;
    // Who only looks may not take the port; the parts will.
    let takes_port = settings::takes_port() || !geteuid().is_root();
    let reached = Reached::from(&token, takes_port)?;
    let machine = look()?;
    let text = fs::read_to_string(&arguments.token_file).context("it was read before")?;
    let plan = plan::join(&machine, &reached, &text);
    if !arguments.agreement.given("This machine joins its cluster:", &plan)? {
        return Ok(());
    }
    carry_out(&plan).context("not all was done; `rialto leave` takes back what was")?;
    if machine.has_resolved && machine.has_global_dns {
        print::note(&format!(
            "systemd-resolved has resolvers of its own (`DNS=`), which were left. For names of \
             other clusters move them to `upstreams` of `dns` in {SETTINGS}, and put \
             `DNS=127.0.0.1:{}` in their place.",
            reached.dns_port
        ));
    }
    if !machine.has_resolved && reached.dns_port != 53 {
        print::note(&format!(
            "Port 53 of this machine is taken: let who has it ask 127.0.0.1, port {}, for \
             `clusterset.local`.",
            reached.dns_port
        ));
    }
    if machine.has_systemd {
        unit::until_joined(&token.bridges).await?;
    }
    let registry = PLACES.registry;
    print::note(&format!("Done. Write into {registry} what it has for other clusters."));
    if !machine.has_systemd {
        print::note(&format!("Start it by `rialto node --config {SETTINGS}`."));
    }
    Ok(())
}

pub(crate) fn leave(arguments: &Leave) -> anyhow::Result<()> {
    unit::ensure_none_apart()?;
    let plan = plan::leave(&look()?);
    if arguments.agreement.given("This machine leaves its cluster:", &plan)? {
        carry_out(&plan)?;
        print::note("Done. `rialto delete cluster NAME` takes the cluster out of the federation.");
    }
    Ok(())
}

impl Agreement {
    fn given(&self, heading: &str, plan: &Plan) -> anyhow::Result<bool> {
        print::note(&format!("{heading}\n{}", plan::show(plan)));
        if !self.yes && !io::stdin().is_terminal() {
            bail!("nothing was done: say `--yes` where nobody can be asked");
        }
        if !geteuid().is_root() {
            bail!("this takes root: run it by `sudo`");
        }
        if self.yes {
            return Ok(true);
        }
        write!(io::stderr(), "Go on? [y/N] ")?;
        let mut answer = String::new();
        io::stdin().read_line(&mut answer)?;
        Ok(matches!(answer.trim(), "y" | "Y" | "yes"))
    }
}

fn look() -> anyhow::Result<Machine> {
    let has_systemd = Path::new("/run/systemd/system").exists();
    let resolv_conf = fs::read_to_string(RESOLV_CONF).unwrap_or_default();
    let units = ["/usr/lib/systemd/system", "/lib/systemd/system"].map(Path::new);
    Ok(Machine {
        program: std::env::current_exe()?.display().to_string(),
        has_systemd,
        has_resolved: has_systemd && resolv_conf.contains(RESOLVED_STUB),
        has_global_dns: has_global_dns(),
        has_package: units.iter().any(|folder| folder.join("rialto-node.service").exists()),
        has_user: User::from_name(USER)?.is_some(),
        resolv_conf,
        registry: fs::read_to_string(PLACES.registry).ok(),
    })
}

/// Whether somebody told systemd-resolved whom to ask.
fn has_global_dns() -> bool {
    let folder = fs::read_dir(format!("{RESOLVED_SETTINGS}.d")).into_iter().flatten().flatten();
    let more = folder.map(|file| file.path()).filter(|path| !path.ends_with("rialto.conf"));
    let files = more.chain([PathBuf::from(RESOLVED_SETTINGS)]);
    let mut texts = files.filter_map(|path| fs::read_to_string(path).ok());
    texts.any(|text| plan::names_resolvers(&text))
}

fn carry_out(plan: &Plan) -> anyhow::Result<()> {
    for (step, _) in plan {
        match step {
            Step::Run(command) => ensure!(run(command)?, "`{command}` failed"),
            // Its program may be missing, too.
            Step::Try(command) => drop(run(command)),
            Step::Write { path, text, is_secret } => {
                write(Path::new(path), text, *is_secret)
                    .with_context(|| format!("cannot write {path}"))?;
            }
            Step::Remove(path) => match fs::remove_file(path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    return Err(error).with_context(|| format!("cannot remove {path}"));
                }
                _ => {}
            },
        }
    }
    Ok(())
}

/// Whether it ended well.
fn run(command: &str) -> anyhow::Result<bool> {
    let mut words = command.split(' ');
    let program = words.next().unwrap_or_default();
    let status = Command::new(program).args(words).status();
    Ok(status.with_context(|| format!("cannot run `{command}`"))?.success())
}

fn write(path: &Path, text: &str, is_secret: bool) -> anyhow::Result<()> {
    // The parts read them as another user than root, whose own files may be for root alone.
    if let Some(folder) = path.parent().filter(|folder| !folder.exists()) {
        fs::create_dir_all(folder)?;
        fs::set_permissions(folder, Permissions::from_mode(FOLDER))?;
    }
    fs::write(path, "")?;
    let mode = if is_secret { SECRET } else { PUBLIC };
    fs::set_permissions(path, Permissions::from_mode(mode))?;
    if is_secret {
        let user = User::from_name(USER)?.context("there is no user `rialto`")?;
        chown(path, Some(user.uid.as_raw()), Some(user.gid.as_raw()))?;
    }
    Ok(fs::write(path, text)?)
}
