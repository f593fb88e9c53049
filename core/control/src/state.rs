//! The replicated state machine: configuration, trust, and the services that clusters report.
//!
//! ```text
//!  Command --> apply --+--> rejected: returns the reason; only the audit log grows
//!                      +--> unchanged
//!                      +--> changed: objects, virtual IPs, history, keys for watches
//! ```
//!
//! `apply` is total and deterministic. Each handler validates before it writes, so a rejected
//! command leaves only its audit entry. Derived data (which clusters have a service, which
//! addresses are taken) is kept in indexes that `codec::decode` rebuilds.
//!
//! History summaries and rejection messages are stored in the state. Their wording must not change,
//! or nodes of different releases would diverge.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use rialto_types::api::{self, HistoryEntry, ObjectChange};
use rialto_types::format::Format;
use rialto_types::id::{
    ClusterName, Namespace, ResourceName, Revision, ServiceName, Timestamp, VipKey,
};
use rialto_types::map::Map;
use rialto_types::object::{Document, Key, Kind, Resource};
use rialto_types::resource::owner::Owner;
use rialto_types::snapshot::RolledBack;
use serde::{Deserialize, Serialize};

use crate::limits;
use crate::state::access::oidc;
use crate::state::catalog::export_grants;
use crate::state::catalog::imports;
use crate::state::catalog::stateful;
use crate::state::catalog::vip;
use crate::state::traffic::{rollout, staged};

pub mod access;
pub mod catalog;
pub mod codec;
pub mod command;
pub mod hosts;
pub mod rotation;
pub mod traffic;
pub mod trust;

mod boundaries;
mod budget;
mod cluster;
mod copy_on_write;
mod diff;
pub(crate) mod display;
mod error;
mod history;
mod kinds;
mod object;
mod objects;
mod past;
mod policy;
mod protection;
mod restrict;
mod result;
mod revert;
mod statements;
mod upgrade;

pub use crate::state::access::tenancy::{covers, role_permissions};
pub use crate::state::catalog::report::check_reported_service;
pub use cluster::ClusterView;
pub use command::{Action, Command, Precondition};
pub use error::ApplyError;
pub use result::{ApplyResult, ObjectWrite, Success};

use crate::state::access::sessions::{RevokedByActor, RevokedSessions};
pub(crate) use crate::state::access::tenancy::built_in_permissions;
use copy_on_write::CowArc;
pub(crate) use diff::StateDiff;
use history::HistoryLog;
pub(crate) use kinds::{Affects, KindRules};
use objects::Objects;
pub use restrict::{HIDDEN_NAMESPACES, StateFilter};
pub use rialto_types::resource::spec::Reference;
use trust::{FederationRecord, Member};

/// Everything that the control plane replicates through Raft. Clones are copy-on-write.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct State {
    /// The Raft index of the last command, including rejected ones.
    applied: u64,
    /// The revision of the last change.
    revision: Revision,
    /// The latest timestamp of any command. Never decreases.
    clock: Timestamp,
    federation: CowArc<Option<FederationRecord>>,
    members: CowArc<BTreeMap<u64, Member>>,
    /// The highest Raft id of a removed member. Ids are never reused.
    #[serde(default, skip_serializing_if = "is_zero")]
    last_gone: u64,
    objects: Objects,
    clusters: Map<ClusterName, cluster::ClusterRecord>,
    vips: CowArc<BTreeMap<ClusterName, CowArc<vip::Allocator<VipKey>>>>,
    /// Only for clusters that allocate their own virtual IPs.
    #[serde(default)]
    gateway_ports: CowArc<BTreeMap<ClusterName, CowArc<vip::Allocator<vip::PortKey>>>>,
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    stateful: Map<ServiceName, stateful::StatefulRecord>,
    /// Only for clusters that import on request.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    requested: Map<ClusterName, imports::RequestedImports>,
    history: CowArc<HistoryLog>,
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    rollouts: Map<ServiceName, rollout::RolloutRecord>,
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    staged: Map<u64, staged::StagedRecord>,
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    rollbacks: Map<ServiceName, Vec<RolledBack>>,
    #[serde(default, skip_serializing_if = "is_none_ended")]
    ended: CowArc<RevokedSessions>,
    #[serde(default, skip_serializing_if = "has_no_actor")]
    ended_by_actor: CowArc<RevokedByActor>,
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    oidc_sessions: Map<String, oidc::OidcSession>,
    #[serde(default, skip_serializing_if = "statements::Statements::is_empty")]
    statements: statements::Statements,
    /// The oldest format that knows every kind ever written, because the history refers to them.
    #[serde(default, skip_serializing_if = "is_first")]
    kinds: Format,
    /// The format of the release that bootstrapped the federation, or of the last finished upgrade.
    #[serde(default, skip_serializing_if = "is_first")]
    agreed: Format,
    /// The last revision that a restore or a recovery kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    restored_from: Option<Revision>,
    /// The nodes that a recovery removed, and when.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    dismissed: Vec<(Member, Timestamp)>,
    /// Derived: the clusters that have a service, exported or not.
    #[serde(skip)]
    holders: Map<ServiceName, BTreeSet<ClusterName>>,
    /// Set only in a restricted copy, which may lack the bindings that decide this.
    #[serde(skip)]
    barred: Option<Arc<export_grants::BarredNamespaces>>,
}

/// The revision and the time at which a command is applied.
#[derive(Debug, Clone, Copy)]
struct ApplyContext {
    revision: Revision,
    /// The state's monotonic clock, used for object ages and address quarantine.
    now: Timestamp,
    /// The proposer's clock, used for displayed times and token expiry. Unlike `now`, it recovers
    /// after one node's clock was far in the future.
    proposed_at: Timestamp,
}

/// What a command handler changed, for `commit` to record.
#[derive(Debug)]
struct Effect {
    success: Success,
    /// One line for the history.
    summary: String,
    changes: Vec<ObjectChange>,
    touched: BTreeSet<Key>,
    /// Services whose definition or export changed. Their virtual IPs are reconciled.
    services: BTreeSet<ServiceName>,
    /// Records an audit entry even if no object changed.
    audited: bool,
    /// The entry counts against its actor's share of the history.
    is_event: bool,
    /// Makes a revision even if no object changed, so that agents learn a new status.
    makes_revision: bool,
    warnings: Vec<String>,
}

impl Effect {
    fn new(success: Success, summary: String) -> Self {
        Self {
            success,
            summary,
            changes: Vec::new(),
            touched: BTreeSet::new(),
            services: BTreeSet::new(),
            audited: false,
            is_event: false,
            makes_revision: false,
            warnings: Vec::new(),
        }
    }

    fn audited(mut self) -> Self {
        self.audited = true;
        self
    }

    fn is_change(&self) -> bool {
        self.audited || self.makes_revision || !self.touched.is_empty() || !self.services.is_empty()
    }
}

impl State {
    /// Applies the command at `revision_index` of the Raft log. Indices must increase.
    pub fn apply(&mut self, revision_index: u64, command: Command) -> ApplyResult {
        assert!(revision_index > self.applied, "a command is applied once, in the log's order");
        self.applied = revision_index;
        self.advance_clock(command.now);
        let mut epoch = self.revision.epoch;
        match (&command.action, &*self.federation) {
            (Action::Bootstrap(bootstrap), None) => epoch = bootstrap.epoch,
            (Action::Refound(restore), Some(_)) => epoch = restore.epoch.max(epoch + 1),
            _ => {}
        }
        let revision = Revision::new(epoch, revision_index);
        let at = ApplyContext { revision, now: self.clock, proposed_at: command.now };
        let entry = HistoryEntry {
            revision: at.revision,
            time: at.proposed_at,
            actor: command.actor,
            reason: command.reason,
            summary: command.action.summary(),
            changes: Vec::new(),
            refused: None,
        };
        let checked = check_reason(entry.reason.as_deref());
        if let Action::Audit { refused, .. } = command.action {
            // Like a rejected write, this makes no revision, so nothing is compiled or pushed.
            let reason = entry.reason.filter(|_| checked.is_ok());
            self.record_event(HistoryEntry { refused, reason, ..entry });
            let outcome = Ok(Success::Accepted);
            return ApplyResult {
                revision: self.revision,
                outcome,
                changed: vec![],
                warnings: vec![],
            };
        }
        let is_rollback = self.agreed >= Format::NINTH && command.action.is_rollback();
        let before_rollback = is_rollback.then(|| self.clone());
        let dispatched = checked.and_then(|()| self.dispatch(command.action, &entry.actor, at));
        if let Some(before) = before_rollback {
            self.record_rollback(&before, revision);
        }
        let (outcome, warnings) = match dispatched {
            Ok(effect) if effect.is_change() => return self.commit(effect, entry, at),
            Ok(effect) => (Ok(effect.success), effect.warnings),
            Err(refused) => {
                // An agent recovers from a gap by itself, so that needs no audit entry.
                if !refused.needs_full_report() {
                    let refused = Some(refused.to_string());
                    let reason = entry.reason.filter(|reason| check_reason(Some(reason)).is_ok());
                    self.record_event(HistoryEntry { refused, reason, ..entry });
                }
                (Err(refused), Vec::new())
            }
        };
        ApplyResult { revision: self.revision, outcome, changed: Vec::new(), warnings }
    }

    /// After a proposer's clock was far ahead, the state's clock stays ahead. It still advances
    /// with each command, so that the older of two objects is the one that was written first.
    fn advance_clock(&mut self, now: Timestamp) {
        let is_ahead =
            self.agreed >= Format::EIGHTH && now.age(self.clock) > limits::CLOCK_SKEW_MAX;
        let next = if is_ahead { self.clock.plus(Duration::from_millis(1)) } else { now };
        self.clock = self.clock.max(next);
    }

    /// Dry run: returns the resulting state and the command's result, without changing `self`.
    pub fn dry_run(&self, command: Command) -> (Self, ApplyResult) {
        let mut copy = self.clone();
        let applied = copy.apply(self.applied + 1, command);
        (copy, applied)
    }

    fn dispatch(
        &mut self,
        action: Action,
        actor: &str,
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        match action {
            Action::Bootstrap(bootstrap) => self.bootstrap(bootstrap, at),
            Action::Put(put) => self.put(*put, at),
            Action::Delete { key, precondition } => self.delete(&key, precondition, at),
            Action::TakeOver(put) => self.put_as(*put, OWNER, at),
            Action::Override(put) | Action::Undo(put) => {
                let owner = self.owner_of(&put.resource.key());
                self.put_as(*put, owner, at)
            }
            Action::Release { key, precondition } => self.release(&key, precondition, at),
            Action::ApplyStatements { cluster, change } => {
                self.apply_statements(&cluster, *change, at)
            }
            Action::SetSilent { cluster, is_silent } => {
                Ok(self.set_silent(&cluster, is_silent, at))
            }
            Action::RequestImports { cluster, services } => {
                Ok(self.request_imports(&cluster, services, at.now))
            }
            Action::ExpireImports { cluster } => Ok(self.expire_imports(&cluster, at.now)),
            Action::CreateToken { name, spec } => self.create_token(name, spec, at),
            Action::RedeemToken(redeem) => self.redeem_token(redeem, at),
            Action::ApplyReport(report) => self.apply_report(*report, at),
            Action::PutHost { name, spec } => self.put_host(&name, *spec, at),
            Action::ForgetHosts { cluster, names } => Ok(self.forget_hosts(&cluster, &names)),
            Action::PutMember(member) => self.put_member(member),
            Action::ReplaceToken { admin_token_hash } => {
                Ok(self.replace_admin_token(admin_token_hash))
            }
            Action::RemoveMember { name } => self.remove_member(name),
            Action::Refound(restore) => Ok(self.reset_membership(restore.member)),
            Action::FinishUpgrade { format } => Ok(self.finish_upgrade(format)),
            Action::Revert { to } => self.checked_revert(|state| state.revert(to, at)),
            Action::RevertObjects { to, objects } => {
                self.checked_revert(|state| state.revert_objects(to, &objects, at))
            }
            Action::UndoObjects { revision, objects } => self.undo_objects(revision, &objects, at),
            Action::Shift { parent, weights } => self.shift_single_rule(&parent, &weights, at),
            Action::ShiftClusters { parent, weights } => self.shift_clusters(&parent, &weights, at),
            Action::ShiftService { parent, backends } => self.shift_service(&parent, &backends, at),
            Action::BeginRollout { parent, to, plan } => self.begin_rollout(&parent, to, plan, at),
            Action::BeginServiceRollout { parent, to, plan, deadline } => {
                self.begin_service_rollout(&parent, to, plan, deadline, at)
            }
            Action::SteerRollout { parent, began, order } => {
                self.transition_rollout(&parent, began, order, at)
            }
            Action::BeginStaged { puts, plan } => self.begin_staged(puts, *plan, at),
            Action::SteerStaged { id, began, order } => {
                self.transition_staged(id, began, order, at)
            }
            Action::SetDrained { cluster, drained } => self.set_drained(&cluster, drained, at),
            Action::AdmitAgent { cluster, token } => self.admit_agent(&cluster, token, at),
            Action::AdoptAddresses { cluster, addresses } => {
                self.adopt_addresses(&cluster, &addresses, at)
            }
            Action::Rotate { cluster, order } => self.rotate_ca(cluster.as_ref(), order, at),
            Action::Reseal(reseal) => self.reseal_ca_keys(reseal),
            Action::OidcSession { id, change } => Ok(self.change_oidc_session(id, *change, at)),
            Action::EndSession { id, expires } => {
                Ok(self.revoke_session(actor, id, expires, at.proposed_at))
            }
            Action::CreateApiToken { name, spec } => self.create_api_token(name, spec, at),
            Action::Audit { .. } => Ok(Effect::new(Success::Accepted, String::new())),
        }
    }

    fn commit(&mut self, mut effect: Effect, entry: HistoryEntry, at: ApplyContext) -> ApplyResult {
        self.revision = at.revision;
        self.settle_statements(&mut effect, at);
        self.settle_staged(&mut effect, at);
        self.reconcile_stateful(&mut effect, at.now);
        effect.touched.extend(self.reconcile_vips(&effect.services, at.now).map(service_key));
        let changed: Vec<Key> = effect.touched.into_iter().collect();
        self.kinds = changed.iter().map(|key| key.kind.format()).fold(self.kinds, Format::max);
        self.history.record_keys(at.revision, changed.clone());
        let is_revertible = effect.changes.iter().any(|change| change.key.kind.is_writable());
        let is_audited = effect.audited || !effect.changes.is_empty();
        let entry = HistoryEntry { summary: effect.summary, changes: effect.changes, ..entry };
        if is_revertible {
            self.record_change(entry);
        } else if effect.is_event {
            self.record_event(entry);
        } else if is_audited {
            self.history.record_audit(entry);
        }
        ApplyResult {
            revision: at.revision,
            outcome: Ok(effect.success),
            changed,
            warnings: effect.warnings,
        }
    }

    fn record_change(&mut self, entry: HistoryEntry) {
        let (objects, has_reserves) = (&self.objects, self.has_budgets());
        let owner = |namespace: &Namespace| Some(objects.owner_key(namespace)?.name.clone());
        self.history.record_change(entry, has_reserves.then_some(&owner));
    }

    fn record_event(&mut self, entry: HistoryEntry) {
        if self.agreed >= Format::EIGHTH {
            self.history.record_event(entry);
        } else {
            self.history.record_audit(entry);
        }
    }

    /// The revision of the last change. Compiled snapshots carry this revision.
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// The log index of the last command.
    pub fn applied_index(&self) -> u64 {
        self.applied
    }

    /// The latest timestamp of any command.
    pub fn clock(&self) -> Timestamp {
        self.clock
    }

    /// The objects that contain this reference, ordered by key.
    pub fn referrers<'a>(
        &'a self,
        reference: &Reference,
    ) -> impl Iterator<Item = &'a Resource> + use<'a> {
        self.objects.referrers(reference)
    }

    /// The objects of a namespaced kind that name the service. It does not visit the others.
    pub(crate) fn referrers_of_kind<'a>(
        &'a self,
        service: &ServiceName,
        kind: Kind,
    ) -> impl Iterator<Item = &'a Resource> + use<'a> {
        self.objects.referrers_of_kind(service, kind)
    }

    /// One object, as it was written.
    pub fn resource(&self, key: &Key) -> Option<&Resource> {
        self.objects.get(key)
    }

    /// The objects of a kind, in the order of namespace and name.
    pub fn resources(&self, kind: Kind) -> impl Iterator<Item = &Resource> {
        self.objects.of_kind(kind)
    }

    /// One object as a document. A Service has its status except for endpoint health. Other kinds
    /// have none, because their status is not replicated.
    pub fn get(&self, key: &Key) -> Option<Document> {
        if key.kind != Kind::Service {
            return Some(self.objects.get(key)?.to_document(None));
        }
        let namespace = key.namespace.clone()?;
        self.service_document(&ServiceName::new(namespace, key.name.clone()))
    }

    /// The objects of a kind, of one namespace or of all, in the order of namespace and name.
    pub fn list(&self, kind: Kind, namespace: Option<&Namespace>) -> Vec<Document> {
        self.keys(kind, namespace).filter_map(|key| self.get(&key)).collect()
    }

    /// The keys of the objects that `list` returns, for pagination.
    pub fn keys<'a>(
        &'a self,
        kind: Kind,
        namespace: Option<&'a Namespace>,
    ) -> impl Iterator<Item = Key> + 'a {
        let written = self.objects.of_kind(kind).map(Resource::key);
        let services = (kind == Kind::Service).then(|| self.holders.keys().cloned());
        let derived = services.into_iter().flatten().map(service_key);
        written.chain(derived).filter(move |key| {
            namespace.is_none_or(|namespace| key.namespace.as_ref() == Some(namespace))
        })
    }

    /// The keys of objects changed or deleted after `revision`, ordered by last change. `None` if
    /// the journal no longer reaches back that far, or if the revision is later than this state.
    pub fn changed_since(&self, revision: Revision) -> Option<Vec<Key>> {
        self.history.changed_since(revision).filter(|_| revision <= self.revision)
    }

    /// The newest `count` history entries, newest first, including rejected writes.
    pub fn history(&self, count: usize) -> api::History {
        self.history.newest(count.min(limits::HISTORY_RETAINED_MAX))
    }

    /// The history, newest first, including rejected writes.
    pub fn history_entries(&self) -> impl Iterator<Item = &HistoryEntry> {
        self.history.entries()
    }

    /// Whether an entry is a refused write, a sign-in, a sign-out or a backup, and not a change.
    pub fn is_event(&self, entry: &HistoryEntry) -> bool {
        self.history.is_event(entry)
    }

    /// What the signed audit log records, newest first: the history and recently evicted events.
    pub fn entries_to_log(&self) -> impl Iterator<Item = &HistoryEntry> {
        self.history.entries_to_log()
    }

    /// The newest revision in the history. An event has one, but does not advance the state's.
    pub fn newest_revision(&self) -> Revision {
        self.history.newest_revision().unwrap_or_default().max(self.revision)
    }

    /// The revision up to which entries after `last` may be missing from `entries_to_log`; `None`
    /// if it has all of them.
    pub fn history_gap_after(&self, last: Revision) -> Option<Revision> {
        self.history.gap_after(last)
    }

    /// The oldest revision that a revert can restore.
    pub fn oldest_revision(&self) -> Revision {
        self.history.oldest_revision()
    }

    fn rebuild_indexes(&mut self) {
        self.statements.rebuild_indexes();
        self.holders = Map::default();
        for (cluster, record) in &self.clusters {
            for service in record.services.keys() {
                self.holders.get_or_default(service).insert(cluster.clone());
            }
        }
        for table in self.vips.values_mut() {
            table.rebuild_indexes();
        }
        for table in self.gateway_ports.values_mut() {
            table.rebuild_indexes();
        }
    }
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

fn is_first(format: &Format) -> bool {
    *format == Format::FIRST
}

fn is_none_ended(ended: &CowArc<RevokedSessions>) -> bool {
    ended.is_empty()
}

fn has_no_actor(ended: &CowArc<RevokedByActor>) -> bool {
    ended.is_empty()
}

fn check_reason(reason: Option<&str>) -> Result<(), ApplyError> {
    let count = reason.map_or(0, str::len);
    if count <= limits::REASON_BYTES_MAX {
        Ok(())
    } else {
        Err(ApplyError::ReasonTooLong { count })
    }
}

fn service_key(service: ServiceName) -> Key {
    Key { kind: Kind::Service, namespace: Some(service.namespace), name: service.name }
}

fn cluster_key(cluster: &ClusterName) -> Key {
    let name: ResourceName = cluster.as_str().parse().expect("a cluster name is a label");
    Key { kind: Kind::Cluster, namespace: None, name }
}

/// The cluster that a Cluster resource names.
fn cluster_name(name: &ResourceName) -> ClusterName {
    name.as_str().parse().expect("a resource name is a label")
}

/// The owner recorded in objects that are written through the API.
const OWNER: Owner = Owner::Bridge;

#[cfg(test)]
pub(crate) mod tests;
