//! Replacing a CA or the sealing key. `crate::rotation` decides when a CA may move on.
//!
//! ```text
//! (request) ──▶ Requested ──import──▶ Distributing ──switch──▶ Renewing ──finish──▶ done
//! (start) ───────────────────────────▶ both trusted,           both trusted,
//!                                      the old CA signs        the new CA signs
//! ```

use std::collections::BTreeMap;

use rialto_types::id::{ClusterName, Revision};
use rialto_types::rotation::RotationPhase;
use serde::{Deserialize, Serialize};

use super::trust::Issuer;
use super::{At, Done, Effect, Refused, State, cluster_key};

/// A rotation that is under way.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Rotation {
    pub phase: RotationPhase,
    /// The revision that began this phase.
    pub since: Revision,
    /// The CA that does not sign. While it is only requested, its certificate is empty.
    pub other: Issuer,
}

/// The CAs of one trust domain.
#[derive(Debug, Clone, Copy)]
pub struct Authority<'a> {
    /// The one that signs.
    pub issuer: &'a Issuer,
    pub rotation: Option<&'a Rotation>,
}

impl<'a> Authority<'a> {
    /// The signing CA first.
    pub fn trusted(self) -> impl Iterator<Item = &'a Issuer> {
        let rotation = self.rotation.filter(|it| it.phase != RotationPhase::Requested);
        [self.issuer].into_iter().chain(rotation.map(|it| &it.other))
    }

    /// Every CA that has a key.
    pub fn all(self) -> impl Iterator<Item = &'a Issuer> {
        [self.issuer].into_iter().chain(self.rotation.map(|it| &it.other))
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum Order {
    /// Keeps a key until its certificate is signed.
    Request(Issuer),
    /// Begins to trust a new CA.
    Distribute(Issuer),
    /// Ends the phase that began at this revision.
    Advance(Revision),
    Abort,
}

/// The keys of all CAs, sealed with a new key.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Reseal {
    /// Names the new sealing key.
    pub seal: String,
    /// The Raft ids of the nodes that have stored it.
    pub members: Vec<u64>,
    /// Each key as it is sealed now, and as it is sealed with the new key.
    pub keys: BTreeMap<String, String>,
}

impl std::fmt::Debug for Reseal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Reseal").field("seal", &self.seal).finish_non_exhaustive()
    }
}

/// `the CA of east`, `the control plane's CA`.
pub fn ca_name(cluster: Option<&ClusterName>) -> String {
    cluster.map_or_else(|| "the control plane's CA".into(), |name| format!("the CA of {name}"))
}

impl State {
    /// The CAs of a cluster, or of the control plane.
    pub fn authority(&self, cluster: Option<&ClusterName>) -> Option<Authority<'_>> {
        match cluster {
            Some(name) => self.cluster(name).map(|view| view.authority()),
            None => self.federation().map(|federation| Authority {
                issuer: &federation.issuer,
                rotation: federation.rotation.as_ref(),
            }),
        }
    }

    /// Those of the control plane, then those of each cluster.
    pub fn authorities(&self) -> impl Iterator<Item = (Option<&ClusterName>, Authority<'_>)> {
        let own = self.authority(None).map(|authority| (None, authority));
        own.into_iter().chain(self.clusters().map(|view| (Some(view.name), view.authority())))
    }

    /// Names the sealing key in use; `None` for the federation's first one.
    pub fn seal(&self) -> Option<&str> {
        self.federation()?.issuer.seal.as_deref()
    }

    pub(super) fn check_seal(&self, issuer: &Issuer) -> Result<(), Refused> {
        if issuer.seal.as_deref() == self.seal() {
            return Ok(());
        }
        let reason = "the sealing key was replaced at the same moment".into();
        Err(Refused::Rotation { reason, hint: "run the command again" })
    }

    pub(super) fn rotate(
        &mut self,
        cluster: Option<&ClusterName>,
        order: Order,
        at: At,
    ) -> Result<Effect, Refused> {
        if let Order::Request(new) | Order::Distribute(new) = &order {
            self.check_seal(new)?;
        }
        let name = ca_name(cluster);
        let held = self.authority(cluster).ok_or_else(|| match cluster {
            Some(cluster) => Refused::ClusterUnknown { cluster: cluster.clone() },
            None => Refused::Rotation { reason: format!("{name} does not exist"), hint: "wait" },
        })?;
        let Step { summary, issuer, other } = step(held, order, &name)?;
        let rotation = other.map(|(phase, other)| Rotation { phase, since: at.revision, other });
        self.set_authority(cluster, issuer, rotation);
        let mut effect = Effect::new(Done::Accepted, summary).audited();
        effect.touched.extend(cluster.map(cluster_key));
        Ok(effect)
    }

    pub(super) fn reseal(&mut self, reseal: Reseal) -> Result<Effect, Refused> {
        let changed = |what: &str| Refused::Rotation {
            reason: format!("{what} changed while the sealing key was being replaced"),
            hint: "run the command again",
        };
        if !self.members().all(|member| reseal.members.contains(&member.raft_id)) {
            return Err(changed("the control plane's nodes"));
        }
        let resealed = |issuer: &Issuer| {
            let sealed_key = reseal.keys.get(&issuer.sealed_key).ok_or_else(|| changed("a CA"))?;
            let seal = Some(reseal.seal.clone());
            Ok(Issuer { sealed_key: sealed_key.clone(), seal, ..issuer.clone() })
        };
        let mut all = Vec::new();
        for (cluster, authority) in self.authorities() {
            let rotation = authority.rotation.map(|rotation| {
                resealed(&rotation.other).map(|other| Rotation { other, ..rotation.clone() })
            });
            all.push((cluster.cloned(), resealed(authority.issuer)?, rotation.transpose()?));
        }
        for (cluster, issuer, rotation) in all {
            self.set_authority(cluster.as_ref(), issuer, rotation);
        }
        Ok(Effect::new(Done::Accepted, "replaced the sealing key".into()).audited())
    }

    fn set_authority(
        &mut self,
        cluster: Option<&ClusterName>,
        issuer: Issuer,
        rotation: Option<Rotation>,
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

/// The CAs of a trust domain after an order.
struct Step {
    summary: String,
    issuer: Issuer,
    other: Option<(RotationPhase, Issuer)>,
}

fn step(held: Authority<'_>, order: Order, name: &str) -> Result<Step, Refused> {
    use RotationPhase::{Distributing, Renewing, Requested};
    let current = held.issuer.clone();
    let stays = |summary: String, other| Ok(Step { summary, issuer: current.clone(), other });
    let refuse =
        |what: &str, hint| Err(Refused::Rotation { reason: format!("{name} {what}"), hint });
    let Some(Rotation { phase, since, other }) = held.rotation.cloned() else {
        return match order {
            Order::Request(new) => {
                stays(format!("requested a successor for {name}"), Some((Requested, new)))
            }
            Order::Distribute(new) => {
                stays(format!("began to rotate {name}"), Some((Distributing, new)))
            }
            Order::Advance(_) | Order::Abort => {
                refuse("is not being rotated", "`rialto rotate` begins a rotation")
            }
        };
    };
    match (phase, order) {
        (Requested, Order::Distribute(new)) if new.sealed_key == other.sealed_key => {
            stays(format!("began to rotate {name}"), Some((Distributing, new)))
        }
        (Requested | Distributing, Order::Abort) => {
            stays(format!("aborted the rotation of {name}"), None)
        }
        (Distributing, Order::Advance(began)) if began == since => {
            let summary = format!("switched {name} to its successor");
            Ok(Step { summary, issuer: other, other: Some((Renewing, current.clone())) })
        }
        (Renewing, Order::Advance(began)) if began == since => {
            stays(format!("finished the rotation of {name}"), None)
        }
        (Requested, Order::Request(_) | Order::Distribute(_) | Order::Advance(_)) => refuse(
            "waits for a signed certificate",
            "pass it as `--certificate FILE`, or discard the request with `--abort`",
        ),
        (Renewing, Order::Abort) => refuse(
            "has been replaced, and the new CA signs already",
            "finish this rotation, then rotate again",
        ),
        (Distributing | Renewing, Order::Request(_) | Order::Distribute(_) | Order::Advance(_)) => {
            refuse("is being rotated already", "`rialto rotate` continues that rotation")
        }
    }
}
