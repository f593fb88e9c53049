//! Backup and disaster recovery. A single node restarts the control plane from a backup (restore),
//! or from its own disk when the other nodes are permanently lost (recover).
//!
//! Both give the state a new epoch, which gateways and agents prefer to any older one. New members
//! get unused IDs, and an old node that comes back is told that it was removed.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rialto_control::state::command::{Action, Command, Restore};
use rialto_control::state::trust::Member;
use rialto_control::state::{State, codec};
use rialto_rest::secret::TokenSecret;
use rialto_types::api::Precondition;
use rialto_types::api::backup::Backup;
use rialto_types::id::{InstanceId, Revision, Timestamp};
use rialto_types::object::{Key, Kind, Spec};
use rialto_types::resource::cluster::bridge_trust_domain;
use rialto_wire::digest::{hex, sha256};
use rialto_wire::identity::file;

use crate::authority::{CertAuthority, KeyRing, SealKey};
use crate::config::Config;
use crate::limits;
use crate::member_file::{self, MemberFile};
use crate::raft::MemberId;
use crate::raft::bootstrap::init_log;
use crate::raft::disk::RaftDir;
use crate::raft::offline::LogEnd;
use crate::replay::LogReplay;

/// The result of a restore or recovery.
#[derive(Debug)]
pub struct RecoveryResult {
    pub member: Member,
    /// The newest revision that survived.
    pub last_revision: Revision,
    /// The nodes that are no longer members.
    pub removed_members: Vec<InstanceId>,
    /// Where the replaced log was moved.
    pub old_log: Option<PathBuf>,
    /// Whether the previous release can no longer read the state as a result.
    pub finishes_upgrade: bool,
    /// The API tokens and join tokens that were valid in the restored state.
    pub tokens: Vec<Key>,
}

/// What a restore does with the backup's credentials, which may have been revoked since.
#[derive(Debug, Clone, Copy)]
pub enum Credentials<'a> {
    /// They work again, except for the admin token if another one is given.
    Keep(Option<&'a TokenSecret>),
    /// Only this admin token works.
    Replace(&'a TokenSecret),
}

/// Creates a backup. Returns `None` before the federation is bootstrapped.
pub(crate) fn create_backup(state: &State, keys: &KeyRing, now: Timestamp) -> Option<Backup> {
    let seal_key = keys.get(state.sealing_key_id()).ok()?;
    let bytes = codec::encode(state);
    Some(Backup {
        federation: state.federation()?.id.clone(),
        taken_at: now,
        revision: state.revision(),
        seal_key: STANDARD.encode(seal_key.as_bytes()),
        digest: hex(&sha256(&bytes)),
        state: STANDARD.encode(bytes),
    })
}

pub fn read_backup(path: &Path) -> anyhow::Result<Backup> {
    let bytes = file::read_private(path, limits::BACKUP_BYTES_MAX)?;
    serde_json::from_slice(&bytes)
        .map_err(|_| anyhow::anyhow!("`{}` is not a backup, or is truncated", path.display()))
}

/// Checks that the backup can be restored: it is intact, and its key unseals the control plane's
/// CA.
pub fn verify_backup(backup: &Backup) -> anyhow::Result<()> {
    decode_backup(backup).map(|_| ())
}

fn decode_backup(backup: &Backup) -> anyhow::Result<(State, SealKey)> {
    let damaged = "the backup is truncated or was modified; take another one";
    let bytes = STANDARD.decode(&backup.state).context(damaged)?;
    ensure!(hex(&sha256(&bytes)) == backup.digest, damaged);
    let state = codec::decode(&bytes)?;
    let decoded = STANDARD.decode(&backup.seal_key).ok();
    let key: [u8; 32] = decoded.and_then(|key| key.try_into().ok()).context(damaged)?;
    let key = SealKey::from_bytes(key);
    let federation = state.federation().context(damaged)?;
    let authority = CertAuthority::new(key.clone(), std::time::Duration::ZERO);
    authority.unseal_issuer(&bridge_trust_domain(), &federation.issuer).context(damaged)?;
    Ok((state, key))
}

/// Restores a backup into the empty data directory of a first node, which then starts normally.
/// New revisions are later than `after`.
pub fn restore(
    config: &Config,
    backup: &Backup,
    credentials: Credentials<'_>,
    after: Revision,
    now: Timestamp,
) -> anyhow::Result<RecoveryResult> {
    config.validate()?;
    let (mut state, seal_key) = decode_backup(backup)?;
    let data = config.data.display();
    ensure!(
        is_empty(&config.data)?,
        "`{data}` is not empty; set `data` to an empty directory, or move this one away"
    );
    let raft_id = state.last_raft_id() + 1;
    let member = Member { raft_id, name: config.id.clone(), address: config.member_address() };
    let mut end = LogEnd { index: state.applied_index(), term: 1 };
    let why = "restored from a backup";
    let result = start_new_epoch(&mut state, member, end, (next_epoch(after, now), now), why);
    if let Credentials::Replace(_) = credentials {
        for key in &result.tokens {
            let action = Action::Delete { key: key.clone(), precondition: Precondition::None };
            end.index += 1;
            let applied = state.apply(end.index + 1, command(&result.member, action, now, why));
            applied.outcome.with_context(|| format!("cannot revoke {key}"))?;
        }
    }
    if let Credentials::Keep(Some(token)) | Credentials::Replace(token) = credentials {
        if let Some(path) = &config.admin_token_file {
            // The token file is often next to the data, in a directory that a new machine lacks.
            std::fs::create_dir_all(&config.data)
                .with_context(|| format!("cannot create `{data}`"))?;
            file::write_private(path, token.reveal().as_bytes())?;
        }
        let action = Action::ReplaceToken { admin_token_hash: token.hash() };
        end.index += 1;
        state.apply(end.index + 1, command(&result.member, action, now, why));
    }
    let id = MemberId::new(raft_id).context("a member id of zero")?;
    init_log(&config.data.join("raft"), id, end, codec::encode(&state))?;
    let keys = KeyRing::create(&config.data, seal_key)?;
    let federation = state.federation().context("the backup has no federation")?;
    let authority = CertAuthority::new(keys, config.certificate_lifetime);
    let enrolled = member_file::enroll_self(config, &authority, &federation.issuer)?;
    member_file::identity_dir(config).store(&enrolled)?;
    member_file::store_membership(config, &MemberFile { raft_id, told: Vec::new() })?;
    Ok(result)
}

/// Makes a stopped node the only member, keeping its state. Entries that may not have been
/// committed are applied too: keeping a write with an unknown outcome is better than losing an
/// acknowledged one.
pub fn recover(config: &Config, after: Revision, now: Timestamp) -> anyhow::Result<RecoveryResult> {
    let dir = config.data.join("raft");
    let fresh = config.data.join("raft.new");
    ensure!(dir.exists(), "`{}` holds no node data; check `data`", config.data.display());
    // Hold the lock until the end, so that the node cannot start.
    let _lock = RaftDir::open(&dir)?;
    let own = member_file::load_membership(&member_file::membership_path(config))?.raft_id;
    let mut replay = LogReplay::open_uncommitted(&config.data)?;
    for step in replay.by_ref() {
        step?;
    }
    let (mut state, end) = replay.into_state_and_end();
    let Some(member) = state.member(own).cloned() else {
        bail!("this node is not a member in its own state; recover another one");
    };
    let lost = state.members().filter(|other| other.raft_id != own).cloned().collect();
    let why = "the other members are lost for good";
    let result = start_new_epoch(&mut state, member, end, (next_epoch(after, now), now), why);
    // A restore does not do this, because testing a backup must not stop the real control plane.
    state.record_lost_nodes(lost, now);
    if fresh.exists() {
        std::fs::remove_dir_all(&fresh)?;
    }
    let id = MemberId::new(own).context("a member id of zero")?;
    init_log(&fresh, id, end, codec::encode(&state))?;
    let old_log = config.data.join(format!("raft.before-{}", state.revision()));
    let moved = std::fs::rename(&dir, &old_log).and_then(|()| std::fs::rename(&fresh, &dir));
    moved.with_context(|| {
        let fresh = fresh.display();
        let dir = dir.display();
        format!("cannot replace `{dir}` with `{fresh}`; do it by hand")
    })?;
    Ok(RecoveryResult { old_log: Some(old_log), ..result })
}

/// Derives the epoch from the clock, so that two restores of one backup differ. The state also
/// raises it above its current epoch.
fn next_epoch(after: Revision, now: Timestamp) -> u64 {
    (now.unix_ms / 1_000).max(after.epoch.saturating_add(1))
}

fn start_new_epoch(
    state: &mut State,
    member: Member,
    end: LogEnd,
    (epoch, now): (u64, Timestamp),
    why: &str,
) -> RecoveryResult {
    let last_revision = state.revision();
    let agreed = state.agreed_format();
    let others = state.members().filter(|other| other.raft_id != member.raft_id);
    let lost = others.map(|other| other.name.clone()).collect();
    let restore = Restore { epoch, member: member.clone() };
    state.apply(end.index + 1, command(&member, Action::Refound(restore), now, why));
    state.reserve_lost_addresses(last_revision);
    RecoveryResult {
        member,
        last_revision,
        removed_members: lost,
        old_log: None,
        finishes_upgrade: state.agreed_format() > agreed,
        tokens: valid_tokens(state, now),
    }
}

fn valid_tokens(state: &State, now: Timestamp) -> Vec<Key> {
    let all = state.resources(Kind::ApiToken).chain(state.resources(Kind::JoinToken));
    let valid = all.filter(|token| {
        matches!(&token.spec, Spec::ApiToken(it) if it.expires_at > now)
            || matches!(&token.spec, Spec::JoinToken(it)
                if it.expires_at > now && it.used_at.is_none())
    });
    valid.map(|token| token.key()).collect()
}

fn command(by: &Member, action: Action, now: Timestamp, why: &str) -> Command {
    Command { now, actor: format!("member:{}", by.name), reason: Some(why.into()), action }
}

fn is_empty(dir: &Path) -> anyhow::Result<bool> {
    match std::fs::read_dir(dir) {
        Ok(mut entries) => Ok(entries.next().is_none()),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(true),
        Err(error) => Err(error).with_context(|| format!("cannot read `{}`", dir.display())),
    }
}
