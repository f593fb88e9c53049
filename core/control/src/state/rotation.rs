//! Rotates a CA or the sealing key. `crate::rotation` decides when a CA rotation may advance.
//!
//! ```text
//! (request) ──▶ Requested ──import──▶ Distributing ──switch──▶ Renewing ──finish──▶ done
//! (start) ───────────────────────────▶ both trusted,           both trusted,
//!                                      the old CA signs        the new CA signs
//! ```

use std::collections::BTreeMap;
use std::fmt;

use rialto_types::api::rotation::RotationPhase;
use rialto_types::id::{ClusterName, Revision};
use serde::{Deserialize, Serialize};

use super::{ApplyContext, ApplyError, Effect, State, Success, cluster_key};

/// The CA of a trust domain.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SealedCa {
    /// The private key, encrypted with the nodes' sealing key, in base64.
    pub sealed_key: String,
    /// The CA certificate, which is the domain's trust anchor; DER in base64.
    pub certificate: String,
    /// Which sealing key opens `sealed_key`; `None` for the federation's first one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seal: Option<String>,
}

impl fmt::Debug for SealedCa {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Issuer").finish_non_exhaustive()
    }
}

/// A CA rotation in progress.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CaRotation {
    pub phase: RotationPhase,
    /// The revision that began this phase.
    pub since: Revision,
    /// The CA that is not signing. Its certificate is empty in the `Requested` phase.
    pub other: SealedCa,
}

/// The CAs of one trust domain.
#[derive(Debug, Clone, Copy)]
pub struct DomainCas<'a> {
    /// The signing CA.
    pub issuer: &'a SealedCa,
    pub rotation: Option<&'a CaRotation>,
}

impl<'a> DomainCas<'a> {
    /// The CAs that components trust, signing CA first.
    pub fn trusted(self) -> impl Iterator<Item = &'a SealedCa> {
        let rotation = self.rotation.filter(|it| it.phase != RotationPhase::Requested);
        [self.issuer].into_iter().chain(rotation.map(|it| &it.other))
    }

    /// Every CA that has a key.
    pub fn all(self) -> impl Iterator<Item = &'a SealedCa> {
        [self.issuer].into_iter().chain(self.rotation.map(|it| &it.other))
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum RotationAction {
    /// Stores a new CA's key until its certificate has been signed externally.
    Request(SealedCa),
    /// Begins to trust a new CA.
    Distribute(SealedCa),
    /// Ends the phase that began at this revision.
    Advance(Revision),
    Abort,
}

/// The keys of all CAs, sealed with a new key.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Reseal {
    /// The id of the new sealing key.
    pub seal: String,
    /// The Raft ids of the nodes that have stored it.
    pub members: Vec<u64>,
    /// Maps each key as it is sealed now to the same key sealed with the new sealing key.
    pub keys: BTreeMap<String, String>,
}

impl fmt::Debug for Reseal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reseal").field("seal", &self.seal).finish_non_exhaustive()
    }
}

/// `the CA of east`, `the control plane's CA`.
pub fn ca_name(cluster: Option<&ClusterName>) -> String {
    cluster.map_or_else(|| "the control plane's CA".into(), |name| format!("the CA of {name}"))
}

impl State {
    /// The CAs of a cluster, or of the control plane.
    pub fn cas(&self, cluster: Option<&ClusterName>) -> Option<DomainCas<'_>> {
        match cluster {
            Some(name) => self.cluster(name).map(|view| view.cas()),
            None => self.federation().map(|federation| DomainCas {
                issuer: &federation.issuer,
                rotation: federation.rotation.as_ref(),
            }),
        }
    }

    /// The CAs of the control plane, then those of each cluster.
    pub fn all_cas(&self) -> impl Iterator<Item = (Option<&ClusterName>, DomainCas<'_>)> {
        let own = self.cas(None).map(|authority| (None, authority));
        own.into_iter().chain(self.clusters().map(|view| (Some(view.name), view.cas())))
    }

    /// The id of the current sealing key; `None` for the federation's first one.
    pub fn sealing_key_id(&self) -> Option<&str> {
        self.federation()?.issuer.seal.as_deref()
    }

    pub(super) fn check_sealing_key(&self, issuer: &SealedCa) -> Result<(), ApplyError> {
        if issuer.seal.as_deref() == self.sealing_key_id() {
            return Ok(());
        }
        let reason = "the sealing key was replaced at the same moment".into();
        Err(ApplyError::Rotation { reason, hint: "run the command again" })
    }

    pub(super) fn rotate_ca(
        &mut self,
        cluster: Option<&ClusterName>,
        order: RotationAction,
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        if let RotationAction::Request(new) | RotationAction::Distribute(new) = &order {
            self.check_sealing_key(new)?;
        }
        let name = ca_name(cluster);
        let cas = self.cas(cluster).ok_or_else(|| match cluster {
            Some(cluster) => ApplyError::ClusterUnknown { cluster: cluster.clone() },
            None => ApplyError::Rotation { reason: format!("{name} does not exist"), hint: "wait" },
        })?;
        let RotationResult { summary, issuer, other } = apply_rotation(cas, order, &name)?;
        let rotation = other.map(|(phase, other)| CaRotation { phase, since: at.revision, other });
        self.set_cas(cluster, issuer, rotation);
        let mut effect = Effect::new(Success::Accepted, summary).audited();
        effect.touched.extend(cluster.map(cluster_key));
        Ok(effect)
    }

    pub(super) fn reseal_ca_keys(&mut self, reseal: Reseal) -> Result<Effect, ApplyError> {
        let changed = |what: &str| ApplyError::Rotation {
            reason: format!("{what} changed while the sealing key was being replaced"),
            hint: "run the command again",
        };
        if !self.members().all(|member| reseal.members.contains(&member.raft_id)) {
            return Err(changed("the control plane's nodes"));
        }
        let resealed = |issuer: &SealedCa| {
            let sealed_key = reseal.keys.get(&issuer.sealed_key).ok_or_else(|| changed("a CA"))?;
            let seal = Some(reseal.seal.clone());
            Ok(SealedCa { sealed_key: sealed_key.clone(), seal, ..issuer.clone() })
        };
        let mut all = Vec::new();
        for (cluster, authority) in self.all_cas() {
            let rotation = authority.rotation.map(|rotation| {
                resealed(&rotation.other).map(|other| CaRotation { other, ..rotation.clone() })
            });
            all.push((cluster.cloned(), resealed(authority.issuer)?, rotation.transpose()?));
        }
        for (cluster, issuer, rotation) in all {
            self.set_cas(cluster.as_ref(), issuer, rotation);
        }
        Ok(Effect::new(Success::Accepted, "replaced the sealing key".into()).audited())
    }

    fn set_cas(
        &mut self,
        cluster: Option<&ClusterName>,
        issuer: SealedCa,
        rotation: Option<CaRotation>,
    ) {
        let Some(cluster) = cluster else {
            let federation = self.federation.as_mut().expect("the caller found its CA");
            federation.session_secret = Some(federation.session_secret());
            (federation.issuer, federation.rotation) = (issuer, rotation);
            return;
        };
        let record = self.clusters.get_mut(cluster).expect("the caller found its CA");
        (record.issuer, record.rotation) = (issuer, rotation);
    }
}

/// The CAs of a trust domain after a rotation action.
struct RotationResult {
    summary: String,
    issuer: SealedCa,
    other: Option<(RotationPhase, SealedCa)>,
}

fn apply_rotation(
    cas: DomainCas<'_>,
    order: RotationAction,
    name: &str,
) -> Result<RotationResult, ApplyError> {
    use RotationPhase::{Distributing, Renewing, Requested};
    let current = cas.issuer.clone();
    let keep_signer =
        |summary: String, other| Ok(RotationResult { summary, issuer: current.clone(), other });
    let refuse =
        |what: &str, hint| Err(ApplyError::Rotation { reason: format!("{name} {what}"), hint });
    let Some(CaRotation { phase, since, other }) = cas.rotation.cloned() else {
        return match order {
            RotationAction::Request(new) => {
                keep_signer(format!("requested a successor for {name}"), Some((Requested, new)))
            }
            RotationAction::Distribute(new) => {
                keep_signer(format!("began to rotate {name}"), Some((Distributing, new)))
            }
            RotationAction::Advance(_) | RotationAction::Abort => {
                refuse("is not being rotated", "`rialto rotate` begins a rotation")
            }
        };
    };
    match (phase, order) {
        (Requested, RotationAction::Distribute(new)) if new.sealed_key == other.sealed_key => {
            keep_signer(format!("began to rotate {name}"), Some((Distributing, new)))
        }
        (Requested | Distributing, RotationAction::Abort) => {
            keep_signer(format!("aborted the rotation of {name}"), None)
        }
        (Distributing, RotationAction::Advance(began)) if began == since => {
            let summary = format!("switched {name} to its successor");
            Ok(RotationResult { summary, issuer: other, other: Some((Renewing, current.clone())) })
        }
        (Renewing, RotationAction::Advance(began)) if began == since => {
            keep_signer(format!("finished the rotation of {name}"), None)
        }
        (
            Requested,
            RotationAction::Request(_) | RotationAction::Distribute(_) | RotationAction::Advance(_),
        ) => refuse(
            "waits for a signed certificate",
            "pass it as `--certificate FILE`, or discard the request with `--abort`",
        ),
        (Renewing, RotationAction::Abort) => refuse(
            "has been replaced, and the new CA signs already",
            "finish this rotation, then rotate again",
        ),
        (
            Distributing | Renewing,
            RotationAction::Request(_) | RotationAction::Distribute(_) | RotationAction::Advance(_),
        ) => refuse("is being rotated already", "`rialto rotate` continues that rotation"),
    }
}
