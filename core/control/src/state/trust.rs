//! Trust state: the federation's identity, its CAs, control plane membership and join tokens.
//!
//! CA keys are stored only in sealed (encrypted) form. `core` never opens them, and they appear in
//! no history entry, document or log message.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use rialto_types::format::Format;
use rialto_types::id::{InstanceId, ResourceName, Timestamp};
use rialto_types::object::{Key, Kind, Metadata, Resource, Spec};
use rialto_types::resource::cluster::{JoinRole, JoinTokenSpec};
use rialto_types::snapshot::SessionSecret;
use serde::{Deserialize, Serialize};
use siphasher::sip128::SipHasher24;

use super::rotation::CaRotation;
pub use super::rotation::SealedCa;
use super::{ApplyContext, ApplyError, Effect, State, Success};
use crate::limits;

/// The federation's identity, set by the bootstrap command.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct FederationRecord {
    pub id: String,
    /// The CA of the control plane's own trust domain.
    pub issuer: SealedCa,
    /// SHA-256 of the administrator's token, in hex.
    pub admin_token_hash: String,
    pub created_at: Timestamp,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rotation: Option<CaRotation>,
    /// Stored when `issuer` changes for the first time, so that sessions keep their endpoints.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) session_secret: Option<SessionSecret>,
}

impl FederationRecord {
    /// Derived from the sealed key of the federation's first CA, which is random and the same on
    /// every control plane node.
    pub(crate) fn session_secret(&self) -> SessionSecret {
        self.session_secret.unwrap_or_else(|| {
            let hasher = SipHasher24::new_with_key(b"session tokens 1");
            SessionSecret(hasher.hash(self.issuer.sealed_key.as_bytes()).as_bytes())
        })
    }
}

impl fmt::Debug for FederationRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Federation").field("id", &self.id).finish_non_exhaustive()
    }
}

/// A Raft member: one control plane node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Member {
    pub raft_id: u64,
    pub name: InstanceId,
    /// `HOST:PORT` of its gRPC listener.
    pub address: String,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Bootstrap {
    pub epoch: u64,
    /// The federation's unique id.
    pub federation: String,
    pub issuer: SealedCa,
    /// SHA-256 of the administrator's token, in hex.
    pub admin_token_hash: String,
    /// The first node's format. A new federation has no older release to stay compatible with.
    #[serde(default, skip_serializing_if = "super::is_first")]
    pub format: Format,
}

impl fmt::Debug for Bootstrap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Bootstrap").field("federation", &self.federation).finish_non_exhaustive()
    }
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RedeemToken {
    pub name: ResourceName,
    /// SHA-256 of the presented secret, in hex.
    pub secret_hash: String,
    /// The instance that redeems the token, for the audit log.
    pub instance: InstanceId,
}

impl fmt::Debug for RedeemToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RedeemToken").field("name", &self.name).finish_non_exhaustive()
    }
}

impl State {
    pub fn federation(&self) -> Option<&FederationRecord> {
        self.federation.as_ref()
    }

    pub fn members(&self) -> impl Iterator<Item = &Member> {
        self.members.values()
    }

    pub fn member(&self, raft_id: u64) -> Option<&Member> {
        self.members.get(&raft_id)
    }

    /// The highest Raft id ever assigned.
    pub fn last_raft_id(&self) -> u64 {
        let current = self.members.last_key_value().map_or(0, |(id, _)| *id);
        current.max(self.last_gone)
    }

    /// Whether the Raft id is retired and can no longer be assigned.
    pub fn is_retired(&self, raft_id: u64) -> bool {
        raft_id <= self.last_gone && !self.members.contains_key(&raft_id)
    }

    /// Validates a join token at `now` without redeeming it, so that an invalid one is rejected
    /// before a command is proposed.
    pub fn check_join_token(
        &self,
        name: &ResourceName,
        secret_hash: &str,
        now: Timestamp,
    ) -> Result<&JoinTokenSpec, ApplyError> {
        let unknown = || ApplyError::TokenUnknown { name: name.clone() };
        let resource = self.objects.get(&token_key(name)).ok_or_else(unknown)?;
        let Spec::JoinToken(spec) = &resource.spec else { return Err(unknown()) };
        if spec.secret_hash != secret_hash {
            return Err(unknown());
        }
        if let Some(used_at) = spec.used_at {
            return Err(ApplyError::TokenUsed { name: name.clone(), used_at });
        }
        if now >= spec.expires_at {
            let expires_at = spec.expires_at;
            return Err(ApplyError::TokenExpired { name: name.clone(), expires_at });
        }
        Ok(spec)
    }

    pub(super) fn bootstrap(
        &mut self,
        bootstrap: Bootstrap,
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        if self.federation.is_some() {
            return Err(ApplyError::AlreadyBootstrapped);
        }
        let summary = format!("bootstrapped federation {}", bootstrap.federation);
        self.agreed = bootstrap.format;
        *self.federation = Some(FederationRecord {
            id: bootstrap.federation,
            issuer: bootstrap.issuer,
            admin_token_hash: bootstrap.admin_token_hash,
            created_at: at.now,
            rotation: None,
            session_secret: None,
        });
        Ok(Effect::new(Success::Accepted, summary).audited())
    }

    /// This also ends all web UI sessions, whose keys are derived from the token.
    pub(super) fn replace_admin_token(&mut self, admin_token_hash: String) -> Effect {
        // No token exists before bootstrap.
        if let Some(federation) = &mut *self.federation {
            federation.admin_token_hash = admin_token_hash;
        }
        Effect::new(Success::Accepted, "replaced the administrator's token".into()).audited()
    }

    /// Checks that a member may be added or updated. Runs before its join token is consumed, and
    /// again when the command is applied.
    pub fn check_member(&self, member: &Member) -> Result<(), ApplyError> {
        let Member { raft_id, name, .. } = member;
        if let Some(current) = self.members.values().find(|current| current.name == *name)
            && current.raft_id != *raft_id
        {
            let name = name.clone();
            let stated = *raft_id;
            let current = current.raft_id;
            return Err(ApplyError::MemberTaken { name, stated, held: current });
        }
        match self.members.get(raft_id) {
            // Two nodes that join concurrently pick the same id. The second must not take it over.
            Some(current) if current.name != *name => {
                let name = name.clone();
                let current = current.name.clone();
                Err(ApplyError::RaftIdTaken { name, raft_id: *raft_id, held: current })
            }
            Some(_) => Ok(()),
            None if self.is_retired(*raft_id) => {
                Err(ApplyError::RaftIdRetired { name: name.clone(), raft_id: *raft_id })
            }
            None if self.members.len() >= limits::MEMBERS_MAX => {
                Err(ApplyError::TooManyMembers { max: limits::MEMBERS_MAX })
            }
            None => Ok(()),
        }
    }

    pub(super) fn put_member(&mut self, member: Member) -> Result<Effect, ApplyError> {
        self.check_member(&member)?;
        let current = self.members.get(&member.raft_id);
        if current == Some(&member) {
            return Ok(Effect::new(Success::Accepted, String::new()));
        }
        let is_new = current.is_none();
        let verb = if is_new { "added" } else { "moved" };
        let summary = format!("{verb} member {} at {}", member.name, member.address);
        self.members.insert(member.raft_id, member);
        Ok(Effect::new(Success::Accepted, summary).audited())
    }

    pub(super) fn remove_member(&mut self, name: InstanceId) -> Result<Effect, ApplyError> {
        let current = self.members.values().find(|current| current.name == name);
        let raft_id = current.ok_or(ApplyError::MemberUnknown { name: name.clone() })?.raft_id;
        self.members.remove(&raft_id);
        self.last_gone = self.last_gone.max(raft_id);
        Ok(Effect::new(Success::Accepted, format!("removed member {name}")).audited())
    }

    pub(super) fn reset_membership(&mut self, member: Member) -> Effect {
        // Older releases cannot read retired ids. This command is never in a log, so no other
        // release applies it with a different `Format::CURRENT`.
        if self.stored_format() < Format::THIRD {
            self.agreed = Format::CURRENT;
        }
        let others = self.members.keys().filter(|raft_id| **raft_id != member.raft_id);
        self.last_gone = others.fold(self.last_gone, |last, raft_id| last.max(*raft_id));
        self.clear_joined_by();
        let summary = format!("began anew with member {} alone", member.name);
        *self.members = BTreeMap::from([(member.raft_id, member)]);
        Effect::new(Success::Accepted, summary).audited()
    }

    pub(super) fn create_token(
        &mut self,
        name: ResourceName,
        spec: JoinTokenSpec,
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        let key = token_key(&name);
        let field = |field: &str, reason: &str| {
            let field = field.into();
            let reason = reason.into();
            Err(ApplyError::Field { key: key.clone(), field, reason })
        };
        match (&spec.cluster, spec.role) {
            (Some(_), JoinRole::Member) => {
                return field("spec.cluster", "a member of the control plane has no cluster");
            }
            (None, JoinRole::Agent | JoinRole::Standby | JoinRole::Host) => {
                return field("spec.cluster", "is required for this role");
            }
            (Some(cluster), _) if !self.clusters.contains_key(cluster) => {
                return Err(ApplyError::ClusterUnknown { cluster: cluster.clone() });
            }
            (Some(_), _) | (None, JoinRole::Member) => {}
        }
        self.check_fleet_token(&key, &spec)?;
        let (ttl_max, reason) = match self.agreed >= Format::EIGHTH {
            true => (limits::JOIN_TOKEN_TTL_LONG_MAX, "is more than 90 days away"),
            false => (limits::JOIN_TOKEN_TTL_MAX, "is more than a day away"),
        };
        if spec.expires_at > at.proposed_at.plus(ttl_max) {
            return field("spec.expiresAt", reason);
        }
        if self.objects.get(&key).is_some() {
            return Err(ApplyError::AlreadyExists { key });
        }
        let pruned = self.prune_tokens(at.proposed_at);
        self.check_quota(Kind::JoinToken)?;
        let whom = match &spec.cluster {
            Some(cluster) => format!("{} of {cluster}", spec.role),
            None => spec.role.to_string(),
        };
        let resource = Resource {
            metadata: Metadata::new(None, name.clone()),
            spec: Spec::JoinToken(JoinTokenSpec { used_at: None, ..spec }),
        };
        let mut effect = self.write_object(resource, at);
        effect.summary = format!("created JoinToken {name} for {whom}");
        effect.touched.extend(pruned);
        Ok(effect)
    }

    pub(super) fn redeem_token(
        &mut self,
        redeem: RedeemToken,
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        let mut spec =
            self.check_join_token(&redeem.name, &redeem.secret_hash, at.proposed_at)?.clone();
        let mut admitted = BTreeSet::new();
        if spec.role.grows_fleet() {
            let effect = self.admit_host((&redeem.name, &spec), &redeem.instance, at)?;
            if spec.role == JoinRole::Host {
                return Ok(effect);
            }
            admitted = effect.touched;
        }
        spec.used_at = Some(at.proposed_at);
        let metadata = Metadata::new(None, redeem.name.clone());
        let mut effect =
            self.write_object(Resource { metadata, spec: Spec::JoinToken(spec.clone()) }, at);
        effect.summary = format!("redeemed JoinToken {} for {}", redeem.name, redeem.instance);
        effect.touched.extend(admitted);
        effect.success = Success::Redeemed(spec);
        Ok(effect)
    }

    /// Deletes tokens that expired long ago. They are kept until then so that a late client learns
    /// whether its token was used or has expired.
    fn prune_tokens(&mut self, now: Timestamp) -> Vec<Key> {
        let tokens = self.objects.tokens_by_expiry();
        let ended = tokens.take_while(|(at, _)| at.plus(limits::JOIN_TOKEN_TTL_MAX) <= now);
        let gone: Vec<Key> = ended.map(|(_, key)| key.clone()).collect();
        for key in &gone {
            self.objects.remove(key);
        }
        gone
    }
}

fn token_key(name: &ResourceName) -> Key {
    Key { kind: Kind::JoinToken, namespace: None, name: name.clone() }
}
