//! A node's Raft ID and first identity, which starting and restoring both persist.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use rialto_control::state::trust::{Member, SealedCa};
use rialto_types::id::{Role, SpiffeId};
use rialto_types::resource::cluster::bridge_trust_domain;
use rialto_wire::enroll::{Enrolled, IdentityDir, PeerAddresses};
use rialto_wire::identity::{TrustBundle, file, now};
use serde::{Deserialize, Serialize};

use crate::authority::{self, CertAuthority};
use crate::config::Config;
use crate::limits;

/// A node's persisted membership (`member.json`).
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct MemberFile {
    pub(crate) raft_id: u64,
    /// The members at the time of joining. Empty for the first node.
    pub(crate) told: Vec<Member>,
}

pub(crate) fn membership_path(config: &Config) -> PathBuf {
    config.data.join("member.json")
}

pub(crate) fn load_membership(path: &Path) -> anyhow::Result<MemberFile> {
    let bytes = file::read_private(path, limits::ADDRESS_FILE_BYTES_MAX)?;
    serde_json::from_slice(&bytes).with_context(|| format!("`{}` is damaged", path.display()))
}

pub(crate) fn store_membership(config: &Config, membership: &MemberFile) -> anyhow::Result<()> {
    let bytes = serde_json::to_vec(membership).expect("text keys only");
    Ok(file::write_private(&membership_path(config), &bytes)?)
}

pub(crate) fn identity_dir(config: &Config) -> IdentityDir {
    IdentityDir::new(config.data.join("identity"))
}

/// Issues this node its own identity, using its sealing key to unseal the CA.
pub(crate) fn enroll_self(
    config: &Config,
    authority: &CertAuthority,
    issuer: &SealedCa,
) -> anyhow::Result<Enrolled> {
    let domain = bridge_trust_domain();
    let id = SpiffeId::component(&domain, Role::Member, &config.id);
    let mut bundle = TrustBundle::default();
    bundle.insert(&domain, &authority::trust_anchor(&domain, issuer)?)?;
    let contacts = PeerAddresses { cluster: None, bridges: Vec::new(), agent: None };
    Ok(Enrolled { svid: authority.issue_own_svid(&id, issuer, now())?, bundle, contacts })
}
