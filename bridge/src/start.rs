//! How a member comes to its identity, its keys and its Raft id: first, joining, or again.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::limits;
use anyhow::{Context as _, bail, ensure};
use rialto_core::state::State;
use rialto_core::state::command::{Action, Bootstrap, Command};
use rialto_core::state::trust::{self, Member};
use rialto_types::cluster::{Joiner, bridge_trust_domain};
use rialto_types::format::Format;
use rialto_types::id::{Revision, Role, SpiffeId, Timestamp};
use rialto_wire::digest::hex;
use rialto_wire::enroll::{self, Contacts, Enrolled, Folder};
use rialto_wire::grpc::MemberSecrets;
use rialto_wire::identity::{Identity, TrustBundle, file, now, token};
use serde::{Deserialize, Serialize};

use crate::authority::{self, Authority, Ring, SealKey, Secret, draw};
use crate::config::Config;
use crate::group::{self, Redeemed};
use crate::raft::{Failure, Start, StartError};
use crate::refound;

/// What a member keeps of its own membership.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Membership {
    pub(crate) raft_id: u64,
    /// The members at the time of joining; empty for the first one.
    pub(crate) told: Vec<Member>,
}

/// A member that is ready to start Raft.
pub(crate) struct Prepared {
    pub(crate) membership: Membership,
    pub(crate) start: Start,
    pub(crate) authority: Arc<Authority>,
    pub(crate) identity: Identity,
    pub(crate) folder: Folder,
    /// The first member's own issuer, until the state holds it.
    pub(crate) issuer: Option<trust::Issuer>,
}

fn membership_path(config: &Config) -> PathBuf {
    config.data.join("member.json")
}

/// Finds out which kind of start this is, and does what comes before Raft.
pub(crate) async fn prepare(config: &Config) -> anyhow::Result<Prepared> {
    std::fs::create_dir_all(&config.data)
        .with_context(|| format!("cannot make the data folder `{}`", config.data.display()))?;
    let path = membership_path(config);
    if path.exists() {
        return resume(config, &path);
    }
    if let Some(file) = &config.join_token_file {
        return joined(config, redeem(config, file).await?);
    }
    if let Some(group) = &config.group
        && let Some(redeemed) = group::join(config, group).await?
    {
        return joined(config, redeemed);
    }
    let Some(file) = &config.restore_from else { return first(config) };
    let token = config.given_token_file.as_deref().map(Secret::read).transpose()?;
    let backup = refound::read(file)?;
    let begun = refound::restore(config, &backup, token.as_ref(), Revision::default(), now())?;
    tracing::info!(file = %file.display(), revision = %begun.kept, "restored from a backup");
    resume(config, &path)
}

fn resume(config: &Config, path: &Path) -> anyhow::Result<Prepared> {
    let membership = load_membership(path).map_err(|error| with_way_out(error, config))?;
    let Some(keys) = Ring::load(&config.data)? else {
        bail!("`{}` is missing; {}", config.data.join("seal.key").display(), way_out(config));
    };
    let folder = Folder::new(config.data.join("identity"));
    let Some(enrolled) = folder.load()? else {
        let folder = config.data.join("identity");
        bail!("the identity in `{}` is missing; {}", folder.display(), way_out(config));
    };
    let start = if membership.raft_id == 1 { Start::Bootstrap } else { Start::Join };
    Ok(Prepared {
        start: if config.data.join("raft").exists() { Start::Resume } else { start },
        membership,
        authority: Arc::new(Authority::new(keys, config.certificate_lifetime)),
        identity: Identity::new(enrolled.svid, enrolled.bundle)
            .with_grace(config.certificate_grace),
        folder,
        issuer: None,
    })
}

/// Whether a member ended because it is none any more, so that starting it again is of no use.
pub fn is_removed(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(Failure::Removed(_)))
        || matches!(error.downcast_ref(), Some(StartError::Removed(_)))
}

fn is_denied(error: &anyhow::Error) -> bool {
    let mut causes = error.chain().filter_map(|cause| cause.downcast_ref::<io::Error>());
    causes.any(|cause| cause.kind() == io::ErrorKind::PermissionDenied)
}

/// Adds what to do about files that the member may not use.
pub(crate) fn with_owner(error: anyhow::Error, config: &Config) -> anyhow::Error {
    if !is_denied(&error) {
        return error;
    }
    let data = config.data.display();
    error.context(format!("give its files to the user that runs it, as by `chown -R USER: {data}`"))
}

/// Adds what to do about files that may be lost.
pub(crate) fn with_way_out(error: anyhow::Error, config: &Config) -> anyhow::Error {
    if is_denied(&error) || is_removed(&error) { error } else { error.context(way_out(config)) }
}

/// What to do with a member whose files are lost or damaged.
fn way_out(config: &Config) -> String {
    format!(
        "if its data is lost, take it out at another member, `rialto members remove {}`, move \
         `{}` away, and let it join again with a new token, `rialto join token --member`; if there \
         is no other member, `rialto restore` begins anew from a backup",
        config.id,
        config.data.display()
    )
}

fn first(config: &Config) -> anyhow::Result<Prepared> {
    let keys = match Ring::load(&config.data)? {
        Some(keys) => keys,
        None => Ring::create(&config.data, SealKey::from_bytes(draw()?))?,
    };
    let authority = Arc::new(Authority::new(keys, config.certificate_lifetime));
    let domain = bridge_trust_domain();
    let issuer = authority.create_issuer(&domain, None, now())?;
    let id = SpiffeId::part(&domain, Role::Member, &config.id);
    let svid = authority.certify_self(&id, &issuer, now())?;
    let mut bundle = TrustBundle::default();
    bundle.insert(&domain, &authority::anchor(&domain, &issuer)?)?;
    let folder = Folder::new(config.data.join("identity"));
    Ok(Prepared {
        membership: Membership { raft_id: 1, told: Vec::new() },
        start: Start::Bootstrap,
        authority,
        identity: Identity::new(svid, bundle).with_grace(config.certificate_grace),
        folder,
        issuer: Some(issuer),
    })
}

async fn redeem(config: &Config, token_file: &Path) -> anyhow::Result<Redeemed> {
    let file = token_file.display();
    let text = std::fs::read_to_string(token_file)
        .with_context(|| format!("cannot read the join token in `{file}`"))?;
    let token = token::decode(&text)
        .with_context(|| format!("the join token in `{file}` cannot be used"))?;
    // Redeeming another part's token would only use it up.
    ensure!(
        token.role == Joiner::Member,
        "the join token in `{file}` is for a part `{}`, not for a member; make one with \
         `rialto join token --member`",
        token.role
    );
    Ok(enroll::redeem(&token, &config.id, &config.member_address()).await?)
}

fn joined(config: &Config, (enrolled, secrets): Redeemed) -> anyhow::Result<Prepared> {
    let secrets = secrets.context("the control plane sent no secrets of a member")?;
    let membership = membership(&secrets)?;
    let seal_key: [u8; 32] = secrets.seal_key[..].try_into().context("the seal key is cut")?;
    let keys = Ring::create(&config.data, SealKey::from_bytes(seal_key))?;
    let folder = Folder::new(config.data.join("identity"));
    folder.store(&enrolled)?;
    store_membership(config, &membership)?;
    Ok(Prepared {
        membership,
        start: Start::Join,
        authority: Arc::new(Authority::new(keys, config.certificate_lifetime)),
        identity: Identity::new(enrolled.svid, enrolled.bundle)
            .with_grace(config.certificate_grace),
        folder,
        issuer: None,
    })
}

fn membership(secrets: &MemberSecrets) -> anyhow::Result<Membership> {
    let known = |member: &rialto_wire::grpc::MemberAddress| {
        anyhow::Ok(Member {
            raft_id: member.member_id,
            name: member.name.parse()?,
            address: member.address.clone(),
        })
    };
    let told = secrets.members.iter().map(known).collect::<anyhow::Result<_>>()?;
    Ok(Membership { raft_id: secrets.member_id, told })
}

/// What `resume` needs of a member that was restored from a backup; its log is there.
pub(crate) fn keep_restored(
    config: &Config,
    seal_key: &SealKey,
    raft_id: u64,
    state: &State,
) -> anyhow::Result<()> {
    let keys = Ring::create(&config.data, seal_key.clone())?;
    let federation = state.federation().context("the backup has no federation")?;
    let authority = Authority::new(keys, config.certificate_lifetime);
    let enrolled = enrol_self(config, &authority, &federation.issuer)?;
    Folder::new(config.data.join("identity")).store(&enrolled)?;
    store_membership(config, &Membership { raft_id, told: Vec::new() })
}

/// Which member of Raft the data folder is of.
pub(crate) fn raft_id(config: &Config) -> anyhow::Result<u64> {
    Ok(load_membership(&membership_path(config))?.raft_id)
}

fn load_membership(path: &Path) -> anyhow::Result<Membership> {
    let bytes = file::read_private(path, limits::CONTACTS_FILE_BYTES_MAX)?;
    serde_json::from_slice(&bytes).with_context(|| format!("`{}` is damaged", path.display()))
}

fn store_membership(config: &Config, membership: &Membership) -> anyhow::Result<()> {
    let bytes = serde_json::to_vec(membership).expect("text keys only");
    Ok(file::write_private(&membership_path(config), &bytes)?)
}

/// Keeps that the first member is one, once the federation exists, with an identity of the issuer
/// that the state holds.
pub(crate) fn keep_first(
    config: &Config,
    prepared: &Prepared,
    issuer: &trust::Issuer,
) -> anyhow::Result<()> {
    let enrolled = enrol_self(config, &prepared.authority, issuer)?;
    prepared.folder.store(&enrolled)?;
    prepared.identity.set_bundle(enrolled.bundle);
    prepared.identity.rotate(enrolled.svid);
    store_membership(config, &prepared.membership)
}

/// An identity that the member gives itself: it has the key that opens the issuer.
fn enrol_self(
    config: &Config,
    authority: &Authority,
    issuer: &trust::Issuer,
) -> anyhow::Result<Enrolled> {
    let domain = bridge_trust_domain();
    let id = SpiffeId::part(&domain, Role::Member, &config.id);
    let mut bundle = TrustBundle::default();
    bundle.insert(&domain, &authority::anchor(&domain, issuer)?)?;
    let contacts = Contacts { cluster: None, bridges: Vec::new(), agent: None };
    Ok(Enrolled { svid: authority.certify_self(&id, issuer, now())?, bundle, contacts })
}

/// The first command of a federation, and the administrator's token to show.
pub(crate) fn bootstrap(
    config: &Config,
    issuer: trust::Issuer,
    now: Timestamp,
) -> anyhow::Result<(Command, Secret)> {
    let admin = match &config.given_token_file {
        Some(path) => Secret::read(path)?,
        None => Secret::of_administrator(draw()?),
    };
    let bootstrap = Bootstrap {
        epoch: 1,
        federation: hex(&draw::<8>()?),
        issuer,
        admin_token_hash: admin.hash(),
        format: Format::OWN,
    };
    let command = Command {
        now,
        actor: format!("member:{}", config.id),
        reason: None,
        action: Action::Bootstrap(bootstrap),
    };
    Ok((command, admin))
}

#[cfg(test)]
mod tests;
