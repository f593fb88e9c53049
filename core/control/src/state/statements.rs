//! What clusters state, and the objects that follow from it. `docs/reference/statements.md` has the
//! rules.
//!
//! ```text
//!  statements ──▶ claims ── grants, silence ──▶ winner ── overrides ──▶ an ordinary object
//!                                          └──▶ restrictions: a policy's other versions
//! ```

mod apply;
mod budget;
mod grants;
mod names;
mod ownership;
mod resolve;
mod staged;
mod status;

use std::collections::{BTreeMap, BTreeSet};

use rialto_types::id::{ClusterName, Namespace, Revision, ServiceName};
use rialto_types::map::{Difference, Map};
use rialto_types::object::{Key, Kind, Metadata, Resource, Spec};
use rialto_types::resource::statement::{Statement, StatementContent, StatementSource};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::State;

/// The statements of all clusters.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Statements {
    #[serde(serialize_with = "serialize_list", deserialize_with = "deserialize_list")]
    objects: Map<Key, StatedObject>,
    /// The clusters whose agents are unreachable.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    silent: BTreeSet<ClusterName>,
    /// Derived: what each cluster states.
    #[serde(skip)]
    by_cluster: Map<ClusterName, ClusterClaims>,
    /// Derived: the policies that have a restriction with this target.
    #[serde(skip)]
    restricting: Map<ServiceName, BTreeSet<Key>>,
    /// Derived: the claims that wait for room in their workspace's budget.
    #[serde(skip)]
    over_budget: Map<Namespace, Map<(Key, ClusterName), ()>>,
    /// Derived: the ServiceAliases and ExternalServices with a granted spec that is not in force.
    #[serde(skip)]
    waiting_names: Map<Key, ()>,
}

/// Everything that is stated under one key.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct StatedObject {
    key: Key,
    claims: Map<ClusterName, Claim>,
    /// The versions of a policy that were in effect when their cluster, grant or CRD was
    /// removed.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    orphans: BTreeMap<ClusterName, Spec>,
    /// The stated spec in force. The stored object differs from it while it is overridden.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    in_force: Option<Spec>,
    /// The other versions of a policy whose denials hold too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    restrictions: Vec<Spec>,
    /// The version of a policy that was withdrawn last, and its `since`. If the object is
    /// created again, it keeps that age.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    withdrawn: Option<(Spec, Revision)>,
    /// When `in_force` or `restrictions` last changed.
    changed: Revision,
}

/// One cluster's statement, with what the control plane found out about it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Claim {
    statement: Statement,
    /// Why the statement is invalid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    /// What counts in place of an invalid statement: the last valid spec, or a denial.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    substitute: Option<Spec>,
    /// Whether only its workspace's budget makes it invalid.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_over_budget: bool,
    /// Whether only the revert of its staged change makes it invalid.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_reverted: bool,
    was_valid: bool,
    is_granted: bool,
    /// When the cluster began to state this spec. A cluster's own timestamps are not trusted.
    since: Revision,
    /// What the claim takes of its cluster's `STATEMENT_BYTES_PER_CLUSTER_MAX`.
    bytes: usize,
}

#[derive(Debug, Clone, Default, PartialEq)]
struct ClusterClaims {
    keys: Map<Key, ()>,
    bytes: usize,
    /// Their number and bytes in each namespace.
    by_namespace: Map<Namespace, (usize, usize)>,
}

impl State {
    /// A cluster's statements in the order of their keys, whatever became of them.
    pub fn statements_of<'a>(
        &'a self,
        cluster: &ClusterName,
    ) -> impl Iterator<Item = &'a Statement> + use<'a> {
        let own = self.statements.by_cluster.get_key_value(cluster);
        own.into_iter().flat_map(move |(cluster, own)| {
            let claims = own.keys.keys().filter_map(move |key| self.statements.claim(cluster, key));
            claims.map(|claim| &claim.statement)
        })
    }

    pub(crate) fn is_stated_by(&self, cluster: &ClusterName, key: &Key) -> bool {
        self.statements.claim(cluster, key).is_some()
    }

    /// Whether the cluster's agent is recorded as unreachable.
    pub fn is_silent(&self, cluster: &ClusterName) -> bool {
        self.statements.silent.contains(cluster)
    }

    /// The clusters that state an object and are granted to, whether or not their specs agree.
    pub fn stating_clusters(&self, key: &Key) -> Vec<ClusterName> {
        let claims = self.statements.objects.get(key).into_iter().flat_map(|it| it.claims.iter());
        claims.filter(|(_, claim)| claim.is_granted).map(|(cluster, _)| cluster.clone()).collect()
    }

    /// The spec of a stated object without its overrides.
    pub(super) fn stated_spec(&self, key: &Key) -> Option<&Spec> {
        self.statements.objects.get(key)?.in_force.as_ref()
    }

    /// The versions of a policy whose denials hold beside those of the object.
    pub fn restrictions(&self, key: &Key) -> &[Spec] {
        self.statements.objects.get(key).map(|it| it.restrictions.as_slice()).unwrap_or_default()
    }

    /// The policies that have a restriction which targets the service.
    pub(crate) fn restricting_policies(&self, service: &ServiceName) -> BTreeSet<Key> {
        self.statements.restricting.get(service).cloned().unwrap_or_default()
    }

    /// The services whose restrictions differ from those in `before`.
    pub(super) fn changed_restrictions(&self, before: &Self) -> BTreeSet<ServiceName> {
        let mut services = BTreeSet::new();
        for changed in self.statements.objects.diff_since(&before.statements.objects) {
            if self.restrictions(changed.key) != before.restrictions(changed.key) {
                let versions = changed.before.into_iter().chain(changed.after);
                services.extend(versions.flat_map(StatedObject::restricted_services));
                let object = self.resource(changed.key).into_iter();
                services.extend(object.flat_map(Resource::services));
            }
        }
        services
    }
}

impl Statements {
    pub(super) fn is_empty(&self) -> bool {
        self.objects.is_empty() && self.silent.is_empty()
    }

    pub(super) fn restricted_services(&self) -> impl Iterator<Item = &ServiceName> {
        self.restricting.keys()
    }

    /// Keeps the keys that `keep` accepts. The indexes stay, because readers skip what is gone.
    pub(super) fn filtered(&self, keep: impl Fn(&Key) -> bool) -> Self {
        Self { objects: self.objects.filtered(|key, _| keep(key)), ..self.clone() }
    }

    pub(super) fn rebuild_indexes(&mut self) {
        for record in self.objects.clone().values() {
            self.reindex(&StatedObject::new(record.key.clone()), record);
        }
    }

    fn claim(&self, cluster: &ClusterName, key: &Key) -> Option<&Claim> {
        self.objects.get(key)?.claims.get(cluster)
    }

    fn keys_of(&self, cluster: &ClusterName) -> Vec<Key> {
        let own = self.by_cluster.get(cluster).into_iter();
        own.flat_map(|own| own.keys.keys().cloned()).collect()
    }

    /// A copy of a key's record, to change and `put` back.
    fn record(&self, key: &Key) -> StatedObject {
        self.objects.get(key).cloned().unwrap_or_else(|| StatedObject::new(key.clone()))
    }

    fn put(&mut self, record: StatedObject) {
        let old = self.record(&record.key);
        if old == record {
            return;
        }
        self.reindex(&old, &record);
        if record.claims.is_empty() && record.orphans.is_empty() {
            self.objects.remove(&record.key);
        } else {
            self.objects.insert(record.key.clone(), record);
        }
    }

    fn reindex(&mut self, old: &StatedObject, new: &StatedObject) {
        for Difference { key: cluster, before, after } in new.claims.diff_since(&old.claims) {
            self.index_budget(&new.key, cluster, before, after);
            let own = self.by_cluster.get_or_default(cluster);
            own.bytes += after.map_or(0, |claim| claim.bytes);
            own.bytes -= before.map_or(0, |claim| claim.bytes);
            if after.is_some() {
                own.keys.insert(new.key.clone(), ());
            } else {
                own.keys.remove(&new.key);
            }
            if own.keys.is_empty() {
                self.by_cluster.remove(cluster);
            }
        }
        self.index_names(new);
        for service in old.restricted_services() {
            let keys = self.restricting.get_or_default(&service);
            keys.remove(&new.key);
            if keys.is_empty() {
                self.restricting.remove(&service);
            }
        }
        for service in new.restricted_services() {
            self.restricting.get_or_default(&service).insert(new.key.clone());
        }
    }
}

impl StatedObject {
    fn new(key: Key) -> Self {
        Self {
            key,
            claims: Map::default(),
            orphans: BTreeMap::new(),
            in_force: None,
            restrictions: Vec::new(),
            withdrawn: None,
            changed: Revision::default(),
        }
    }

    fn withdraw(&mut self, cluster: &ClusterName) -> Option<StatementSource> {
        let removed = self.claims.remove(cluster)?;
        let claim = &removed.1;
        let restricts = self.key.kind == Kind::AccessPolicy
            || self.in_force.iter().chain(&self.restrictions).any(is_restrictive);
        if claim.is_granted && claim.was_valid && restricts {
            self.withdrawn = claim.spec().map(|spec| (spec.clone(), claim.since));
        }
        Some(claim.statement.source.clone())
    }

    /// When a granted cluster first stated this spec, if that is still known.
    fn first_stated(&self, spec: &Spec) -> Option<Revision> {
        let equal = self.claims.values().filter(|it| it.is_granted && it.spec() == Some(spec));
        let withdrawn = self.withdrawn.iter().filter(|it| it.0 == *spec).map(|it| it.1);
        equal.map(|claim| claim.since).chain(withdrawn).min()
    }

    fn is_in_effect(&self, spec: &Spec) -> bool {
        self.in_force.as_ref() == Some(spec) || self.restrictions.contains(spec)
    }

    fn restricted_services(&self) -> BTreeSet<ServiceName> {
        self.restrictions.iter().flat_map(|spec| resource_of(&self.key, spec).services()).collect()
    }
}

impl Claim {
    /// The spec that takes part in the merge, if the claim is granted.
    fn spec(&self) -> Option<&Spec> {
        match (&self.statement.content, &self.error) {
            (StatementContent::Valid(spec), None) => Some(spec.as_ref()),
            (_, _) => self.substitute.as_ref(),
        }
    }
}

pub(super) fn resource_of(key: &Key, spec: &Spec) -> Resource {
    let metadata = Metadata::new(key.namespace.clone(), key.name.clone());
    Resource { metadata, spec: spec.clone() }
}

/// Whether losing the spec could open a service, or let its calls cross a boundary.
pub(super) fn is_restrictive(spec: &Spec) -> bool {
    spec.kind() == Kind::AccessPolicy
        || matches!(spec, Spec::FailoverPolicy(it) if it.same_region || !it.only.is_empty())
}

/// The targets of an enforced AccessPolicy; none for any other spec.
fn enforced_targets(key: &Key, spec: &Spec) -> Vec<ServiceName> {
    let is_enforced = matches!(spec, Spec::AccessPolicy(policy) if policy.mode.is_enforced());
    if is_enforced { resource_of(key, spec).services().collect() } else { Vec::new() }
}

/// JSON has only text keys, so the records are stored as a list.
fn serialize_list<S: Serializer>(
    objects: &Map<Key, StatedObject>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(objects.values())
}

fn deserialize_list<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Map<Key, StatedObject>, D::Error> {
    let records = Vec::<StatedObject>::deserialize(deserializer)?;
    Ok(records.into_iter().map(|record| (record.key.clone(), record)).collect())
}

#[cfg(test)]
mod tests;
