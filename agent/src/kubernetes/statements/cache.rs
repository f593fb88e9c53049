//! Keeps the cluster's statements current from watch updates. Pure.

use std::collections::{BTreeMap, BTreeSet};

use rialto_control::statement_sync::status_without_agent;
use rialto_types::finding::{Finding, FindingLevel, FindingOwner};
use rialto_types::map::Map;
use rialto_types::object::Kind;
use rialto_types::resource::statement::ClusterStatements;
use rialto_types::text::abbreviate;
use serde_json::Value;

use super::convert::{LiveObject, Observed, key_of};
use crate::kubernetes::object::ObjectKey;
use crate::kubernetes::reflector::{Delta, WatchUpdate};
use crate::limits;

pub(crate) type ObjectId = (Kind, ObjectKey);
pub(crate) type ObservedObjects = Map<ObjectId, Observed>;

#[derive(Debug, Default)]
pub(super) struct StatementCache {
    pub(super) statements: ClusterStatements,
    /// Policies, routes with a ServiceImport parent, and routes that still have the agent's status.
    pub(super) objects: ObservedObjects,
    /// An AccessPolicy may have disappeared. Deleting a CRD deletes its objects, which must not
    /// open their services, so the kind counts as not listed until the CRD is found intact.
    pub(super) needs_crd_check: bool,
    service_routes: BTreeSet<ObjectId>,
    /// Whether `objects` also has the routes with a Gateway parent.
    keeps_gateway_routes: bool,
}

impl StatementCache {
    pub(super) fn new(keeps_gateway_routes: bool) -> Self {
        Self { keeps_gateway_routes, ..Self::default() }
    }

    pub(super) fn handle(&mut self, kind: Kind, update: WatchUpdate<LiveObject>) {
        // A FailoverPolicy's withdrawal needs the CRD's age too, but does not wait for it.
        if matches!(kind, Kind::AccessPolicy | Kind::FailoverPolicy) {
            if matches!(update, WatchUpdate::Changed(Delta::All(_) | Delta::Deleted(_))) {
                self.needs_crd_check = true;
            } else if kind == Kind::AccessPolicy && matches!(update, WatchUpdate::Missing) {
                self.needs_crd_check = false;
            }
        }
        match update {
            WatchUpdate::Changed(Delta::All(objects)) => {
                self.remove_kind(kind);
                for (name, object) in objects {
                    self.insert((kind, name), object);
                }
                self.statements.listed.insert(kind);
            }
            WatchUpdate::Changed(Delta::Put(name, object)) => {
                let id = (kind, name);
                self.remove(&id);
                self.insert(id, object);
            }
            WatchUpdate::Changed(Delta::Deleted(name)) => self.remove(&(kind, name)),
            WatchUpdate::Missing => {
                self.statements.listed.remove(&kind);
                self.remove_kind(kind);
            }
            // The last complete list stays in use. Any object with metadata is readable.
            WatchUpdate::Watching | WatchUpdate::Failed(_) | WatchUpdate::Unreadable(_) => {}
        }
    }

    /// Takes the CRD of AccessPolicy, read after the last update. Its age tells the control plane
    /// which missing policies went with an earlier CRD, also if this agent never saw them.
    pub(super) fn handle_crd(&mut self, crd: Option<&Value>) {
        let metadata = crd.map(|crd| &crd["metadata"]);
        let intact = metadata.filter(|it| it["deletionTimestamp"].is_null());
        let created_at = intact.and_then(|it| it["creationTimestamp"].as_str()?.parse().ok());
        self.statements.policy_crd_created_at = created_at;
        self.needs_crd_check = created_at.is_none();
    }

    pub(super) fn to_report(&self) -> ClusterStatements {
        let mut report = self.statements.clone();
        if self.needs_crd_check {
            report.listed.remove(&Kind::AccessPolicy);
        }
        report
    }

    fn insert(&mut self, id: ObjectId, object: LiveObject) {
        let kind = id.0;
        if object.is_unclaimed_service_route() {
            self.service_routes.insert(id.clone());
        }
        let is_for_edge = self.keeps_gateway_routes && object.has_gateway_parent();
        let (observed, statement) = object.convert(kind);
        let has_status = statement.is_some()
            || is_for_edge
            || !observed.parents.is_empty()
            || status_without_agent(kind, &observed.status).is_some();
        if let Some(statement) = statement {
            self.statements.statements.insert(statement.key.clone(), statement);
        }
        if has_status {
            self.objects.insert(id, observed);
        }
    }

    fn remove(&mut self, id: &ObjectId) {
        self.service_routes.remove(id);
        self.objects.remove(id);
        let (kind, (namespace, name)) = id;
        if let Ok(key) = key_of(*kind, namespace, name) {
            self.statements.statements.remove(&key);
        }
    }

    fn remove_kind(&mut self, kind: Kind) {
        let known = self.objects.keys().chain(&self.service_routes);
        let ids: Vec<ObjectId> = known.filter(|id| id.0 == kind).cloned().collect();
        for id in &ids {
            self.remove(id);
        }
    }

    pub(super) fn findings(&self) -> Vec<Finding> {
        let mut by_namespace: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for (kind, (namespace, name)) in &self.service_routes {
            by_namespace.entry(namespace).or_default().push(format!("{kind} {namespace}/{name}"));
        }
        let fix = "to route calls through the federation, give the parent \
                   `group: multicluster.x-k8s.io` and `kind: ServiceImport`";
        let findings = by_namespace.into_iter().map(|(namespace, names)| {
            let names = abbreviate(&names, limits::FINDING_ITEMS_MAX);
            let text = format!("Rialto ignores routes whose parent is a Service: {names}");
            let finding = Finding::new("route parents", FindingLevel::Warning, text).with_fix(fix);
            Finding { owner: namespace.parse().ok().map(FindingOwner::Namespace), ..finding }
        });
        findings.take(limits::FAILING_SERVICES_SHOWN_MAX).collect()
    }
}
