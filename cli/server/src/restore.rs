//! `restore` and `recover`: rebuild the control plane on the machine of a stopped node.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use nix::unistd::{User, geteuid, setgid, setgroups, setuid};
use rialto_bridge::Config;
use rialto_bridge::recovery::{self, Credentials, RecoveryResult};
use rialto_client::confirm::ConfirmOptions;
use rialto_client::failure::CliError;
use rialto_client::{machine, print};
use rialto_operations::upgrade::NO_DOWNGRADE_WARNING;
use rialto_rest::secret::TokenSecret;
use rialto_types::api::backup::Backup;
use rialto_types::id::Revision;
use rialto_wire::identity::now;

use crate::serve;

#[derive(Debug, clap::Subcommand)]
pub enum RestoreCommand {
    /// Restore the control plane from a backup
    ///
    /// Fills the empty data directory of a first node. Start that node, then let others join.
    /// Agents and gateways reconnect if it has an address that they know. If it has a new address,
    /// give each cluster's agent a new join token.
    Restore {
        /// A file written by `rialto backup`
        backup: PathBuf,
        /// The node's configuration file
        #[arg(
            short,
            long,
            value_name = "FILE",
            required_unless_present = "check",
            conflicts_with = "check"
        )]
        config: Option<PathBuf>,
        /// Verify the backup and describe it, without writing anything
        #[arg(long)]
        check: bool,
        /// Revoke the backup's tokens and sessions; print a new admin token and write it to
        /// `adminTokenFile`
        #[arg(long, conflicts_with = "check")]
        new_token: bool,
        #[command(flatten)]
        after: AfterRevision,
    },
    /// Recover from a permanent loss of quorum, using one surviving node
    ///
    /// Use this only if the control plane will never have a quorum again. Stop the node first. Old
    /// nodes that come back stop by themselves; let new ones join. Changes that only the other
    /// nodes had are lost.
    Recover {
        /// The surviving node's configuration file
        #[arg(short, long, value_name = "FILE")]
        config: PathBuf,
        #[command(flatten)]
        after: AfterRevision,
        #[command(flatten)]
        consent: ConfirmOptions,
    },
}

#[derive(Debug, Clone, Copy, clap::Args)]
pub struct AfterRevision {
    /// Number new revisions after this one, if gateways have it from an earlier restore
    #[arg(long, value_name = "REVISION")]
    after: Option<Revision>,
}

pub(crate) fn run(command: &RestoreCommand) -> Result<(), CliError> {
    let summary = match command {
        RestoreCommand::Restore { backup, config, check: _, new_token, after } => {
            restore(backup, config.as_deref(), *new_token, after.after.unwrap_or_default())
        }
        RestoreCommand::Recover { config, after, consent } => {
            recover(config, after.after.unwrap_or_default(), *consent)
        }
    };
    print::text(&summary?)
}

fn restore(
    path: &Path,
    config: Option<&Path>,
    new_token: bool,
    after: Revision,
) -> anyhow::Result<String> {
    let backup = recovery::read_backup(path)?;
    let Some(config) = config else {
        recovery::verify_backup(&backup)?;
        let age = print::format_age(backup.taken_at.age(now()));
        let Backup { federation, revision, .. } = backup;
        return Ok(format!("federation {federation} at revision {revision}, {age} ago: intact\n"));
    };
    let token = new_token.then(|| TokenSecret::admin_token(rand::random()));
    let credentials = token.as_ref().map_or(Credentials::Keep(None), Credentials::Replace);
    let config = load_as_node_user(config)?;
    let restored = recovery::restore(&config, &backup, credentials, after, now())?;
    let mut list = "  the backup's admin token, and the sessions of that time\n".to_owned();
    list.extend(restored.tokens.iter().map(|key| format!("  {key}\n")));
    let credentials = match &token {
        Some(token) => format!("revoked:\n{list}the admin token, shown once: {}", token.reveal()),
        None => format!(
            "these work again, even if they were revoked after the backup:\n{list}to revoke them \
             all, empty `data` and restore with `--new-token`"
        ),
    };
    let grants = "clusters and role bindings that were deleted after the backup are back";
    Ok(format!("{}{grants}\n{credentials}\n", summary(&restored)))
}

fn recover(config: &Path, after: Revision, consent: ConfirmOptions) -> anyhow::Result<String> {
    let config = load_as_node_user(config)?;
    let plan = format!(
        "{} becomes the only control plane node, with the state in `{}`. Changes that only the \
         others have are lost.",
        config.id,
        config.data.display()
    );
    consent.ask(&plan).map_err(|failure| anyhow::anyhow!(failure.text))?;
    Ok(summary(&recovery::recover(&config, after, now())?))
}

/// Loads the node's configuration. As root, it then switches to the user that runs the node, who
/// could not read files written by root. That is the owner of the Raft log, or the systemd units'
/// user if it owns the enclosing directory.
fn load_as_node_user(config_path: &Path) -> anyhow::Result<Config> {
    let config: Config = serve::read(config_path)?;
    if !geteuid().is_root() {
        return Ok(config);
    }
    let of_units = User::from_name(machine::USER)?.map(|user| user.uid.as_raw());
    let above = config.data.ancestors().find_map(|dir| dir.metadata().ok());
    let above = above.filter(|dir| Some(dir.uid()) == of_units);
    let owned = config.data.join("raft").metadata().ok().or(above);
    if let Some(owned) = owned.filter(|owned| owned.uid() != 0) {
        setgroups(&[])
            .and_then(|()| setgid(owned.gid().into()))
            .and_then(|()| setuid(owned.uid().into()))
            .with_context(|| format!("cannot act as the owner of `{}`", config.data.display()))?;
    }
    Ok(config)
}

fn summary(restored: &RecoveryResult) -> String {
    let RecoveryResult {
        member, last_revision, removed_members, old_log, finishes_upgrade, ..
    } = restored;
    let mut text = format!(
        "{} is the only control plane node, with all changes up to revision {last_revision}\n",
        member.name
    );
    let others = removed_members.iter().filter(|name| **name != member.name);
    let lost: Vec<&str> = others.map(|name| name.as_str()).collect();
    if !lost.is_empty() {
        text += &format!("removed nodes: {}\n", lost.join(", "));
    }
    if let Some(old_log) = old_log {
        text += &format!("previous Raft log: {}\n", old_log.display());
    }
    if *finishes_upgrade {
        text += &format!("{NO_DOWNGRADE_WARNING}\n");
    }
    text + "start it, then let others join: `rialto join token --member`\n"
}
