//! Who is trusted: the federation's root, issuers, members, join tokens.
//!
//! Issuer keys are here only sealed; `core` neither opens nor shows them, and no history, document
//! or log holds one.

use std::collections::BTreeMap;
use std::fmt;

use crate::limits;
use rialto_types::cluster::{JoinTokenSpec, Joiner};
use rialto_types::format::Format;
use rialto_types::id::{InstanceId, ResourceName, Timestamp};
use rialto_types::object::{Key, Kind, Metadata, Resource, Spec};
use rialto_types::snapshot::SessionSecret;
use serde::{Deserialize, Serialize};
use siphasher::sip128::SipHasher24;

use super::command::{Bootstrap, RedeemToken};
use super::rotation::Rotation;
use super::{At, Done, Effect, Refused, State};

/// The issuer of a trust domain.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Issuer {
    /// The private key, sealed by the members' key file; base64.
    pub sealed_key: String,
    /// The certificate, the anchor of the trust domain; DER in base64.
    pub certificate: String,
    /// Which sealing key opens `sealed_key`; `None` for the federation's first one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seal: Option<String>,
}

impl fmt::Debug for Issuer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Issuer").finish_non_exhaustive()
    }
}

/// What the first command of a federation fixes.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Federation {
    pub id: String,
    /// The issuer of the control plane's own trust domain.
    pub issuer: Issuer,
    /// SHA-256 of the administrator's token, in hex.
    pub admin_token_hash: String,
    pub created_at: Timestamp,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rotation: Option<Rotation>,
    /// Stored when `issuer` changes for the first time, so that sessions keep their endpoints.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) session_secret: Option<SessionSecret>,
}

impl Federation {
    /// Derived from the sealed key of the federation's first CA, which is random and the same on
    /// every control plane node.
    pub(crate) fn session_secret(&self) -> SessionSecret {
        self.session_secret.unwrap_or_else(|| {
            let hasher = SipHasher24::new_with_key(b"session tokens 1");
            SessionSecret(hasher.hash(self.issuer.sealed_key.as_bytes()).as_bytes())
        })
    }
}

impl fmt::Debug for Federation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Federation").field("id", &self.id).finish_non_exhaustive()
    }
}

/// A member of the control plane.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Member {
    pub raft_id: u64,
    pub name: InstanceId,
    /// `HOST:PORT` of its gRPC listener.
    pub address: String,
}

impl State {
    pub fn federation(&self) -> Option<&Federation> {
        self.federation.as_ref()
    }

    pub fn members(&self) -> impl Iterator<Item = &Member> {
        self.members.values()
    }

    pub fn member(&self, raft_id: u64) -> Option<&Member> {
        self.members.get(&raft_id)
    }

    /// The highest Raft id that a member has or had.
    pub fn last_raft_id(&self) -> u64 {
        let held = self.members.last_key_value().map_or(0, |(id, _)| *id);
        held.max(self.last_gone)
    }

    /// Whether the Raft id was a member's, and is nobody's any more.
    pub fn is_gone(&self, raft_id: u64) -> bool {
        raft_id <= self.last_gone && !self.members.contains_key(&raft_id)
    }

    /// A join token as redeeming it would find it at `now`, without redeeming it: what fails here
    /// need not be proposed.
    pub fn check_token(
        &self,
        name: &ResourceName,
        secret_hash: &str,
        now: Timestamp,
    ) -> Result<&JoinTokenSpec, Refused> {
        let unknown = || Refused::TokenUnknown { name: name.clone() };
        let resource = self.objects.get(&token_key(name)).ok_or_else(unknown)?;
        let Spec::JoinToken(spec) = &resource.spec else { return Err(unknown()) };
        if spec.secret_hash != secret_hash {
            return Err(unknown());
        }
        if let Some(used_at) = spec.used_at {
            return Err(Refused::TokenUsed { name: name.clone(), used_at });
        }
        if now >= spec.expires_at {
            let expires_at = spec.expires_at;
            return Err(Refused::TokenExpired { name: name.clone(), expires_at });
        }
        Ok(spec)
    }

    pub(super) fn bootstrap(&mut self, bootstrap: Bootstrap, at: At) -> Result<Effect, Refused> {
        if self.federation.is_some() {
            return Err(Refused::BootstrappedBefore);
        }
        let summary = format!("bootstrapped federation {}", bootstrap.federation);
        self.agreed = bootstrap.format;
        self.federation = Some(Federation {
            id: bootstrap.federation,
            issuer: bootstrap.issuer,
            admin_token_hash: bootstrap.admin_token_hash,
            created_at: at.now,
            rotation: None,
            session_secret: None,
        });
        Ok(Effect::new(Done::Accepted, summary).audited())
    }

    /// Sessions of the page end with the token: their keys are made of it.
    pub(super) fn replace_token(&mut self, admin_token_hash: String) -> Effect {
        // Nobody has a token before there is a federation.
        if let Some(federation) = &mut self.federation {
            federation.admin_token_hash = admin_token_hash;
        }
        Effect::new(Done::Accepted, "replaced the administrator's token".into()).audited()
    }

    /// Whether a member may be entered so, or changed to that: asked before a token is used up for
    /// it, and when it is written.
    pub fn check_member(&self, member: &Member) -> Result<(), Refused> {
        let Member { raft_id, name, .. } = member;
        if let Some(held) = self.members.values().find(|held| held.name == *name)
            && held.raft_id != *raft_id
        {
            let (name, stated, held) = (name.clone(), *raft_id, held.raft_id);
            return Err(Refused::MemberTaken { name, stated, held });
        }
        match self.members.get(raft_id) {
            // Two that join in one moment want the same id; the second one must not take it over.
            Some(held) if held.name != *name => {
                let (name, held) = (name.clone(), held.name.clone());
                Err(Refused::RaftIdTaken { name, raft_id: *raft_id, held })
            }
            Some(_) => Ok(()),
            None if self.is_gone(*raft_id) => {
                Err(Refused::RaftIdGone { name: name.clone(), raft_id: *raft_id })
            }
            None if self.members.len() >= limits::MEMBERS_MAX => {
                Err(Refused::MembersMax { max: limits::MEMBERS_MAX })
            }
            None => Ok(()),
        }
    }

    pub(super) fn put_member(&mut self, member: Member) -> Result<Effect, Refused> {
        self.check_member(&member)?;
        let held = self.members.get(&member.raft_id);
        if held == Some(&member) {
            return Ok(Effect::new(Done::Accepted, String::new()));
        }
        let is_new = held.is_none();
        let verb = if is_new { "added" } else { "moved" };
        let summary = format!("{verb} member {} at {}", member.name, member.address);
        self.members.insert(member.raft_id, member);
        Ok(Effect::new(Done::Accepted, summary).audited())
    }

    pub(super) fn remove_member(&mut self, name: InstanceId) -> Result<Effect, Refused> {
        let held = self.members.values().find(|held| held.name == name);
        let raft_id = held.ok_or(Refused::MemberUnknown { name: name.clone() })?.raft_id;
        self.members.remove(&raft_id);
        self.last_gone = self.last_gone.max(raft_id);
        Ok(Effect::new(Done::Accepted, format!("removed member {name}")).audited())
    }

    pub(super) fn refound(&mut self, member: Member) -> Effect {
        // Older releases do not know who is gone. No log has this command, so that no other
        // release applies it with a format of its own.
        if self.stored_format() < Format::THIRD {
            self.agreed = Format::OWN;
        }
        let others = self.members.keys().filter(|raft_id| **raft_id != member.raft_id);
        self.last_gone = others.fold(self.last_gone, |last, raft_id| last.max(*raft_id));
        self.forget_agents();
        let summary = format!("began anew with member {} alone", member.name);
        self.members = BTreeMap::from([(member.raft_id, member)]);
        Effect::new(Done::Accepted, summary).audited()
    }

    pub(super) fn create_token(
        &mut self,
        name: ResourceName,
        spec: JoinTokenSpec,
        at: At,
    ) -> Result<Effect, Refused> {
        let key = token_key(&name);
        let field = |field: &str, reason: &str| {
            let (field, reason) = (field.into(), reason.into());
            Err(Refused::Field { key: key.clone(), field, reason })
        };
        match (&spec.cluster, spec.role) {
            (Some(_), Joiner::Member) => {
                return field("spec.cluster", "a member of the control plane has no cluster");
            }
            (None, Joiner::Agent) => {
                return field("spec.cluster", "is required for this role");
            }
            (Some(cluster), Joiner::Agent) if !self.clusters.contains_key(cluster) => {
                return Err(Refused::ClusterUnknown { cluster: cluster.clone() });
            }
            (Some(_), Joiner::Agent) | (None, Joiner::Member) => {}
        }
        let (ttl_max, reason) = match self.agreed >= Format::EIGHTH {
            true => (limits::JOIN_TOKEN_TTL_LONG_MAX, "is more than 90 days away"),
            false => (limits::JOIN_TOKEN_TTL_MAX, "is more than a day away"),
        };
        if spec.expires_at > at.stated.plus(ttl_max) {
            return field("spec.expiresAt", reason);
        }
        if self.objects.get(&key).is_some() {
            return Err(Refused::AlreadyExists { key });
        }
        let forgotten = self.forget_tokens(at.stated);
        self.check_quota(Kind::JoinToken)?;
        let whom = match &spec.cluster {
            Some(cluster) => format!("{} of {cluster}", spec.role),
            None => spec.role.to_string(),
        };
        let resource = Resource {
            metadata: Metadata::new(None, name.clone()),
            spec: Spec::JoinToken(JoinTokenSpec { used_at: None, ..spec }),
        };
        let mut effect = self.write(resource, at);
        effect.summary = format!("created JoinToken {name} for {whom}");
        effect.touched.extend(forgotten);
        Ok(effect)
    }

    pub(super) fn redeem_token(&mut self, redeem: RedeemToken, at: At) -> Result<Effect, Refused> {
        let mut spec = self.check_token(&redeem.name, &redeem.secret_hash, at.stated)?.clone();
        spec.used_at = Some(at.stated);
        let metadata = Metadata::new(None, redeem.name.clone());
        let mut effect = self.write(Resource { metadata, spec: Spec::JoinToken(spec.clone()) }, at);
        effect.summary = format!("redeemed JoinToken {} for {}", redeem.name, redeem.instance);
        effect.done = Done::Redeemed(spec);
        Ok(effect)
    }

    /// Drops tokens that ended long ago. Until then they are kept, so that a late client learns
    /// whether its token was used or has expired.
    fn forget_tokens(&mut self, now: Timestamp) -> Vec<Key> {
        let tokens = self.objects.expiring();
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
