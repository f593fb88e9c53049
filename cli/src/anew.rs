//! `restore` and `recover`: a control plane begins anew, on the machine of a member that does not
//! run.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use rialto_bridge::refound::{self, Begun};
use rialto_core::upgrade::WAY_BACK_CLOSES;
use rialto_types::backup::Backup;
use rialto_wire::identity::{file, now};

use crate::failure::Failure;
use crate::print::{self, Format, Printer};
use crate::{limits, serve};

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Verb {
    /// Begin a control plane from a backup
    ///
    /// Fills the empty data folder of a first member; then start it, and let others join. Agents
    /// and gateways go on with it if they reach it at an address that they know.
    Restore {
        /// What `rialto backup` wrote
        backup: PathBuf,
        /// The settings of the member
        #[arg(
            short,
            long,
            value_name = "FILE",
            required_unless_present = "check",
            conflicts_with = "check"
        )]
        config: Option<PathBuf>,
        /// Say what the backup holds and whether it is whole, and write nothing
        #[arg(long)]
        check: bool,
    },
    /// Let one member go on alone when the others are lost for good
    ///
    /// Only for a control plane that will never have a majority again. The member must not run.
    /// Others that come back stop by themselves; let new ones join. What only they had is lost.
    Recover {
        /// The settings of the member that is left
        #[arg(short, long, value_name = "FILE")]
        config: PathBuf,
    },
}

pub(crate) fn run(verb: &Verb) -> ExitCode {
    let done = match verb {
        Verb::Restore { backup, config, check: _ } => restore(backup, config.as_deref()),
        Verb::Recover { config } => recover(config),
    };
    let done = done.map_err(|error| Failure::failed(format!("{error:#}")));
    match done.and_then(|text| Printer::new(Format::Table).data(&text)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => print::failure(&failure).into(),
    }
}

fn restore(path: &Path, config: Option<&Path>) -> anyhow::Result<String> {
    let bytes = file::read_private(path, limits::BACKUP_BYTES_MAX)?;
    let backup: Backup = serde_json::from_slice(&bytes)
        .map_err(|_| anyhow::anyhow!("`{}` is not a backup, or was cut", path.display()))?;
    let Some(config) = config else {
        refound::check(&backup)?;
        let age = print::age(backup.taken_at.age(now()));
        let Backup { federation, revision, .. } = backup;
        return Ok(format!("federation {federation} at revision {revision}, {age} ago: whole\n"));
    };
    Ok(tell(&refound::restore(&serve::read(config)?, &backup, now())?))
}

fn recover(config: &Path) -> anyhow::Result<String> {
    Ok(tell(&refound::recover(&serve::read(config)?, now())?))
}

fn tell(begun: &Begun) -> String {
    let Begun { member, kept, lost, aside, finishes_upgrade } = begun;
    let mut text = format!("{} is the only member, with all up to revision {kept}\n", member.name);
    let lost: Vec<&str> =
        lost.iter().filter(|name| **name != member.name).map(|name| name.as_str()).collect();
    if !lost.is_empty() {
        text += &format!("no members any more: {}\n", lost.join(", "));
    }
    if let Some(aside) = aside {
        text += &format!("its log until now: {}\n", aside.display());
    }
    if *finishes_upgrade {
        text += &format!("{WAY_BACK_CLOSES}\n");
    }
    text + "start it, then let others join: `rialto join token --member`\n"
}
