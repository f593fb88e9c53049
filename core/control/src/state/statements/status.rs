//! What became of each statement, for its cluster's agent and for `rialto check`.

use std::collections::BTreeSet;

use rialto_types::id::{ClusterName, Revision, ServiceName};
use rialto_types::object::{Category, Key, Kind, Resource, Spec};
use rialto_types::ordered::CollectTree as _;
use rialto_types::resource::statement::{StatementStatus, StatementVerdict};
use serde_json::Value;

use super::apply::field_error;
use super::resolve::VersionOrigin;
use super::{Claim, StatedObject, resource_of};
use crate::state::{Reference, State};

impl State {
    /// The status of a cluster's statement, and the revision that gateways must have acknowledged
    /// before it counts as served. `None` if no such statement is stored.
    pub fn statement_status(
        &self,
        cluster: &ClusterName,
        key: &Key,
    ) -> Option<(StatementStatus, Revision)> {
        let record = self.statements.objects.get(key)?;
        let claim = record.claims.get(cluster)?;
        let usable = claim.spec().filter(|_| claim.is_granted && claim.error.is_none());
        let unresolved = usable.map(|spec| self.warnings(&resource_of(key, spec)));
        let object = self.objects.get(key).filter(|it| claim.is_granted && it.metadata.is_stated());
        let status = StatementStatus {
            key: key.clone(),
            source: claim.statement.source.clone(),
            verdict: self.verdict(record, cluster, claim),
            unresolved: unresolved.unwrap_or_default(),
            is_served: false,
            overridden: object.and_then(|object| self.describe_overrides(object)),
        };
        Some((status, record.changed))
    }

    /// The verdict on every statement, ordered by key and cluster.
    pub fn statement_verdicts(&self) -> Vec<(&Key, &ClusterName, StatementVerdict)> {
        let mut verdicts = Vec::new();
        for (key, record) in &self.statements.objects {
            for (cluster, claim) in &record.claims {
                verdicts.push((key, cluster, self.verdict(record, cluster, claim)));
            }
        }
        verdicts
    }

    /// The orphaned AccessPolicies, each with the cluster that stated it.
    pub fn orphans(&self) -> impl Iterator<Item = (&Key, &ClusterName)> {
        let records = self.statements.objects.iter();
        records.flat_map(|(key, record)| record.orphans.keys().map(move |cluster| (key, cluster)))
    }

    /// Whether the cluster's statement denies calls although another version is in force.
    pub fn is_restricting(&self, cluster: &ClusterName, key: &Key) -> bool {
        let spec = self.statements.claim(cluster, key).and_then(Claim::spec);
        spec.is_some_and(|spec| self.restrictions(key).contains(spec))
    }

    fn verdict(
        &self,
        record: &StatedObject,
        cluster: &ClusterName,
        claim: &Claim,
    ) -> StatementVerdict {
        let key = &record.key;
        if !claim.is_granted {
            let kind = key.kind;
            let scope = key.namespace.as_ref().map(|it| format!("namespace {it}"));
            let scope = scope.as_deref().unwrap_or("the whole federation");
            let message = format!("no RoleBinding lets agent:{cluster} write {kind} in {scope}");
            return StatementVerdict::Forbidden { message };
        }
        if let Some(error) = &claim.error {
            let message = format!("{error}; {}", self.describe_substitute(record, claim));
            if claim.is_reverted && claim.statement.staged.is_some() {
                return StatementVerdict::Reverted { message };
            }
            return StatementVerdict::Invalid { message };
        }
        if self.is_user_written(key) {
            return StatementVerdict::Shadowed;
        }
        // With nothing in force, another cluster's older version may be the one that waits.
        let others = record.claims.values().filter(|it| it.is_granted && record.in_force.is_none());
        let mut specs = [claim].into_iter().chain(others).filter_map(Claim::spec);
        if let Some(error) =
            specs.find_map(|spec| self.check_names(key, spec).err()).map(field_error)
        {
            let instead = match record.in_force {
                Some(_) => "the earlier spec stays in force",
                None => "the object has no effect",
            };
            let message = format!("field `{}`: {}; {instead}", error.field, error.reason);
            return StatementVerdict::Invalid { message };
        }
        let Some((in_force, own)) = record.in_force.as_ref().zip(claim.spec()) else {
            let message = format!("the federation has too many objects of kind {}", key.kind);
            return StatementVerdict::Invalid { message };
        };
        if in_force == own {
            return self.verdict_in_force(claim);
        }
        let versions = record.versions(&self.statements.silent);
        let holders = versions.iter().filter(|it| it.spec == in_force);
        let holder = holders.min_by_key(|it| it.origin != VersionOrigin::Connected);
        let field = first_difference("spec", &in_force.to_value(), &own.to_value());
        StatementVerdict::Waiting {
            cluster: holder.map_or(cluster, |it| it.cluster).clone(),
            field,
        }
    }

    /// What is in force in place of an invalid statement.
    fn describe_substitute(&self, record: &StatedObject, claim: &Claim) -> &'static str {
        let is_in_effect = claim.spec().is_some_and(|spec| record.is_in_effect(spec));
        if self.is_user_written(&record.key) {
            "the object that was written through the REST API is in force"
        } else if is_in_effect && claim.was_valid {
            "the last valid spec stays in force"
        } else if is_in_effect {
            "all calls to its targets are denied until it is valid"
        } else if record.in_force.is_some() {
            "another cluster's spec is in force"
        } else {
            "the object has no effect"
        }
    }

    /// The shifts, rollouts, faults and drains because of which traffic does not follow the object.
    fn describe_overrides(&self, object: &Resource) -> Option<String> {
        let kind = object.spec.kind();
        if kind == Kind::AccessPolicy || kind.category() == Category::Naming {
            return None;
        }
        let mut found = Vec::new();
        if self.is_overridden(object) {
            found.push(self.describe_own_override(object));
        }
        let services: BTreeSet<ServiceName> = object.services().collect();
        for service in &services {
            if kind == Kind::FailoverPolicy {
                found.extend(self.describe_cluster_split(service));
            } else {
                found.extend(self.describe_faults(service));
            }
        }
        for cluster in self.clusters().filter(|cluster| cluster.spec.drained) {
            if services.iter().any(|service| self.is_exported_by(service, cluster.name)) {
                found.push(format!("cluster {} is drained", cluster.name));
            }
        }
        (!found.is_empty()).then(|| found.join("; "))
    }

    fn is_overridden(&self, object: &Resource) -> bool {
        self.stated_spec(&object.key()).is_some_and(|stated| *stated != object.spec)
    }

    fn describe_own_override(&self, object: &Resource) -> String {
        let is_route = object.spec.kind().category() == Category::Route;
        let parents = object.metadata.namespace.iter().flat_map(|namespace| {
            object.parents().iter().map(move |parent| parent.service(namespace))
        });
        let parents: Vec<ServiceName> = parents.collect();
        let Some(first) = parents.first().filter(|_| is_route) else {
            return "`rialto fault` replaced or stopped the stated faults".into();
        };
        let rolling = parents.iter().find_map(|parent| {
            let rollout = self.rollout(parent).filter(|it| it.phase.is_active())?;
            Some(format!("a rollout of {parent} to {} sets the weights", rollout.to.shift_name()))
        });
        rolling
            .unwrap_or_else(|| format!("a shift sets the weights until `rialto unshift {first}`"))
    }

    /// Faults that no cluster states. The text has their end, because expiry changes no state.
    fn describe_faults(&self, service: &ServiceName) -> Option<String> {
        let policies = self.referrers(&Reference::Service(service.clone()));
        let ends = policies.filter_map(|policy| {
            let Spec::TrafficPolicy(spec) = &policy.spec else { return None };
            let is_injected = spec.target_refs.iter().any(|target| target.name == service.name)
                && (!policy.metadata.is_stated() || self.is_overridden(policy));
            spec.faults.iter().map(|fault| fault.until).max().filter(|_| is_injected)
        });
        let until = ends.max().filter(|until| self.clock < *until)?;
        Some(format!("faults are injected into {service} until {until}"))
    }

    /// A shift between clusters takes precedence over a FailoverPolicy.
    fn describe_cluster_split(&self, service: &ServiceName) -> Option<String> {
        let is_split = |route: &&Resource| {
            (!route.metadata.is_stated() || self.is_overridden(route))
                && route.spec.backends().into_iter().flatten().any(|it| it.cluster.is_some())
        };
        let route = self.routes_of(service).into_iter().find(is_split)?;
        Some(format!("{} splits {service} between clusters", route.key()))
    }
}

/// The path of the first field below `field` in which two unequal values differ.
fn first_difference(field: &str, one: &Value, other: &Value) -> String {
    let inner = match (one, other) {
        (Value::Object(left), Value::Object(right)) => {
            let names: BTreeSet<&String> = left.keys().chain(right.keys()).collect_tree();
            let mut names = names.into_iter().map(String::as_str);
            let name = names.find(|name| one[*name] != other[*name]);
            name.map(|name| first_difference(&format!("{field}.{name}"), &one[name], &other[name]))
        }
        (Value::Array(left), Value::Array(right)) => {
            let at = (0..left.len().max(right.len())).find(|at| one[*at] != other[*at]);
            at.map(|at| first_difference(&format!("{field}[{at}]"), &one[at], &other[at]))
        }
        (_, _) => None,
    };
    inner.unwrap_or_else(|| field.to_owned())
}
