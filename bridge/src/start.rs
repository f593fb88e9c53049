//! Obtains a node's identity, keys and Raft ID at startup: by bootstrapping, joining or restarting.

use std::io;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, bail, ensure};
use rialto_control::state::command::{Action, Bootstrap, Command};
use rialto_control::state::trust::{self, Member};
use rialto_rest::secret::TokenSecret;
use rialto_types::format::Format;
use rialto_types::id::{Revision, Timestamp};
use rialto_types::resource::cluster::{JoinRole, bridge_trust_domain};
use rialto_wire::digest::hex;
use rialto_wire::enroll::{self, Enrolled};
use rialto_wire::grpc::MemberSecrets;
use rialto_wire::identity::{Identity, now, token};
use rustix::io::Errno;

use crate::authority::{CertAuthority, KeyRing, SealKey, random_bytes};
use crate::config::Config;
use crate::group::{self, Redeemed};
use crate::member_file::{
    MemberFile, enroll_self, identity_dir, load_membership, membership_path, store_membership,
};
use crate::raft::{FatalError, RaftStartError, StartMode};
use crate::recovery;

/// A node that is ready to start Raft.
pub(crate) struct PreparedNode {
    pub(crate) membership: MemberFile,
    pub(crate) start: StartMode,
    pub(crate) authority: Arc<CertAuthority>,
    pub(crate) identity: Identity,
    /// The CA that the first node created, until the state stores it.
    pub(crate) issuer: Option<trust::SealedCa>,
}

impl PreparedNode {
    fn new(
        config: &Config,
        membership: MemberFile,
        start: StartMode,
        authority: CertAuthority,
        enrolled: Enrolled,
    ) -> Self {
        let identity =
            Identity::new(enrolled.svid, enrolled.bundle).with_grace(config.certificate_grace);
        Self { membership, start, authority: Arc::new(authority), identity, issuer: None }
    }
}

/// Determines the kind of start, and does the work that precedes Raft.
pub(crate) async fn prepare(config: &Config) -> anyhow::Result<PreparedNode> {
    std::fs::create_dir_all(&config.data)
        .with_context(|| format!("cannot create the data directory `{}`", config.data.display()))?;
    let path = membership_path(config);
    if path.exists() {
        return resume(config, &path);
    }
    if let Some(file) = &config.join_token_file {
        return prepare_joined(config, redeem_join_token(config, file).await?);
    }
    if let Some(group) = &config.group
        && let Some(redeemed) = group::join(config, group).await?
    {
        return prepare_joined(config, redeemed);
    }
    let Some(file) = &config.restore_from else { return prepare_bootstrap(config) };
    let token = config.given_token_file.as_deref().map(TokenSecret::read).transpose()?;
    let backup = recovery::read_backup(file)?;
    let credentials = recovery::Credentials::Keep(token.as_ref());
    let restored = recovery::restore(config, &backup, credentials, Revision::default(), now())?;
    let revision = restored.last_revision;
    tracing::info!(file = %file.display(), %revision, "restored from a backup");
    for token in &restored.tokens {
        tracing::warn!(%token, "this token works again, even if it was revoked after the backup");
    }
    resume(config, &path)
}

fn resume(config: &Config, path: &Path) -> anyhow::Result<PreparedNode> {
    let membership = load_membership(path).map_err(|error| with_recovery_hint(error, config))?;
    let Some(keys) = KeyRing::load(&config.data)? else {
        bail!("`{}` is missing; {}", config.data.join("seal.key").display(), recovery_hint(config));
    };
    let Some(enrolled) = identity_dir(config).load()? else {
        let dir = config.data.join("identity");
        bail!("the identity in `{}` is missing; {}", dir.display(), recovery_hint(config));
    };
    let start = if membership.raft_id == 1 { StartMode::Bootstrap } else { StartMode::Join };
    let start = if config.data.join("raft").exists() { StartMode::Resume } else { start };
    let authority = CertAuthority::new(keys, config.certificate_lifetime);
    Ok(PreparedNode::new(config, membership, start, authority, enrolled))
}

/// Whether the node exited because it was removed, so that restarting it is pointless.
pub fn is_removed(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(FatalError::Removed(_)))
        || matches!(error.downcast_ref(), Some(RaftStartError::Removed(_)))
}

fn is_permission_denied(error: &anyhow::Error) -> bool {
    let mut causes = error.chain().filter_map(|cause| cause.downcast_ref::<io::Error>());
    causes.any(|cause| cause.kind() == io::ErrorKind::PermissionDenied)
}

/// A limit on threads, memory, open files or disk space says nothing about the node's data.
fn is_out_of_resources(error: &anyhow::Error) -> bool {
    let limits =
        [Errno::AGAIN, Errno::NOMEM, Errno::MFILE, Errno::NFILE, Errno::NOSPC, Errno::DQUOT];
    let causes = error.chain().filter_map(|cause| cause.downcast_ref::<io::Error>());
    causes.filter_map(Errno::from_io_error).any(|errno| limits.contains(&errno))
}

pub(crate) fn with_permission_hint(error: anyhow::Error, config: &Config) -> anyhow::Error {
    if !is_permission_denied(&error) {
        return error;
    }
    let data = config.data.display();
    error.context(format!(
        "give its files to the user that runs it, for example with `chown -R USER: {data}`"
    ))
}

/// Adds a hint to an error that may mean lost data.
pub(crate) fn with_recovery_hint(error: anyhow::Error, config: &Config) -> anyhow::Error {
    if is_permission_denied(&error) || is_out_of_resources(&error) || is_removed(&error) {
        error
    } else {
        error.context(recovery_hint(config))
    }
}

/// Explains how to replace a node whose files are lost or damaged.
fn recovery_hint(config: &Config) -> String {
    format!(
        "if its data is lost, run `rialto members remove {}` against another node, move `{}` \
         away, and join it again with a new token from `rialto join token --member`; if there is \
         no other node, restore a backup with `rialto restore`",
        config.id,
        config.data.display()
    )
}

fn prepare_bootstrap(config: &Config) -> anyhow::Result<PreparedNode> {
    let keys = match KeyRing::load(&config.data)? {
        Some(keys) => keys,
        None => KeyRing::create(&config.data, SealKey::from_bytes(random_bytes()?))?,
    };
    let authority = CertAuthority::new(keys, config.certificate_lifetime);
    let issuer = authority.create_issuer(&bridge_trust_domain(), None, now())?;
    let enrolled = enroll_self(config, &authority, &issuer)?;
    let membership = MemberFile { raft_id: 1, told: Vec::new() };
    let prepared = PreparedNode::new(config, membership, StartMode::Bootstrap, authority, enrolled);
    Ok(PreparedNode { issuer: Some(issuer), ..prepared })
}

async fn redeem_join_token(config: &Config, token_file: &Path) -> anyhow::Result<Redeemed> {
    let file = token_file.display();
    let text = rialto_wire::text_file::read(token_file)
        .with_context(|| format!("cannot read the join token in `{file}`"))?;
    let token = token::decode(&text)
        .with_context(|| format!("the join token in `{file}` cannot be used"))?;
    // Redeeming another component's token would only waste it.
    ensure!(
        token.role == JoinRole::Member,
        "the join token in `{file}` is for the role `{}`, not for a control plane node; create \
         one with `rialto join token --member`",
        token.role
    );
    Ok(enroll::redeem(&token, &config.id, &config.member_address()).await?)
}

fn prepare_joined(config: &Config, (enrolled, secrets): Redeemed) -> anyhow::Result<PreparedNode> {
    let secrets = secrets.context("the control plane sent no node secrets")?;
    let membership = parse_membership(&secrets)?;
    let seal_key: [u8; 32] =
        secrets.seal_key[..].try_into().context("the seal key has the wrong length")?;
    let keys = KeyRing::create(&config.data, SealKey::from_bytes(seal_key))?;
    identity_dir(config).store(&enrolled)?;
    store_membership(config, &membership)?;
    let authority = CertAuthority::new(keys, config.certificate_lifetime);
    Ok(PreparedNode::new(config, membership, StartMode::Join, authority, enrolled))
}

fn parse_membership(secrets: &MemberSecrets) -> anyhow::Result<MemberFile> {
    let known = |member: &rialto_wire::grpc::MemberAddress| {
        anyhow::Ok(Member {
            raft_id: member.member_id,
            name: member.name.parse()?,
            address: member.address.clone(),
        })
    };
    let told = secrets.members.iter().map(known).collect::<anyhow::Result<_>>()?;
    Ok(MemberFile { raft_id: secrets.member_id, told })
}

/// Persists the first node's membership once the federation exists, with an identity signed by the
/// CA in the state.
pub(crate) fn persist_bootstrap(
    config: &Config,
    prepared: &PreparedNode,
    issuer: &trust::SealedCa,
) -> anyhow::Result<()> {
    let enrolled = enroll_self(config, &prepared.authority, issuer)?;
    identity_dir(config).store(&enrolled)?;
    prepared.identity.set_bundle(enrolled.bundle);
    prepared.identity.set_svid(enrolled.svid);
    store_membership(config, &prepared.membership)
}

/// Returns the first command of a federation, and the admin token.
pub(crate) fn bootstrap_command(
    config: &Config,
    issuer: trust::SealedCa,
    now: Timestamp,
) -> anyhow::Result<(Command, TokenSecret)> {
    let admin = match &config.given_token_file {
        Some(path) => TokenSecret::read(path)?,
        None => TokenSecret::admin_token(random_bytes()?),
    };
    let bootstrap = Bootstrap {
        epoch: 1,
        federation: hex(&random_bytes::<8>()?),
        issuer,
        admin_token_hash: admin.hash(),
        format: Format::CURRENT,
    };
    let actor = format!("member:{}", config.id);
    let command = Command { now, actor, reason: None, action: Action::Bootstrap(bootstrap) };
    Ok((command, admin))
}

#[cfg(test)]
mod tests;
