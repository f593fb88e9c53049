//! Watches BackendTLSPolicies and the CA certificates in ConfigMaps, and writes the policies'
//! statuses. Gateways need the policies too, so this runs without edges as well.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use rialto_routing::edge::{CaBundles, TlsPolicies};
use rialto_types::backend_tls::BackendTlsPolicy;
use rialto_types::edge::{Condition, GATEWAY_GROUP, MULTICLUSTER_GROUP, ObjectName};
use rialto_types::finding::{Finding, FindingLevel};
use rialto_wire::identity::{self, foreign};
use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use super::cache::{EdgeKind, EdgeObject, Source};
use super::plan::Plan;
use super::{status, writer};
use crate::edge::EdgeTables;
use crate::edge::backend_tls::TlsUpdate;
use crate::events::send_if_changed;
use crate::kubernetes::api::KubeClient;
use crate::kubernetes::object::ObjectKey;
use crate::kubernetes::reflector::{self, Collection, Delta, WatchUpdate};
use crate::kubernetes::statements::{CONTROLLER, items, replace_entries};
use crate::limits;

pub(crate) struct TlsController {
    pub(crate) api: KubeClient,
    pub(crate) writes_statuses: bool,
    pub(crate) tables: watch::Receiver<Option<EdgeTables>>,
    pub(crate) bundles: watch::Sender<Option<CaBundles>>,
    pub(crate) updates: watch::Sender<TlsUpdate>,
}

/// Any ConfigMap may be named, so all are watched, and nothing else of them is kept.
#[derive(Default, Deserialize)]
#[serde(default)]
struct CaConfigMap {
    metadata: CaMetadata,
    data: CaData,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct CaMetadata {
    namespace: Box<str>,
    name: Box<str>,
    resource_version: String,
}

#[derive(Default, Deserialize)]
struct CaData {
    #[serde(rename = "ca.crt", default, deserialize_with = "read_bundle")]
    bundle: Option<Arc<str>>,
}

fn read_bundle<'de, D: Deserializer<'de>>(text: D) -> Result<Option<Arc<str>>, D::Error> {
    Ok(foreign::clean_bundle(&String::deserialize(text)?))
}

/// The useful objects of one kind; `None` until they were listed. They outlast the kind's CRD and
/// the agent's permission.
struct Watched<T> {
    objects: Option<HashMap<ObjectKey, T>>,
    failure: Option<String>,
    is_useful: fn(&T) -> bool,
}

impl<T> Watched<T> {
    fn new(is_useful: fn(&T) -> bool) -> Self {
        Self { objects: None, failure: None, is_useful }
    }

    /// Returns whether anything may have changed.
    fn handle(&mut self, update: WatchUpdate<T>) -> bool {
        match update {
            WatchUpdate::Changed(Delta::All(all)) => {
                self.objects.insert(all).retain(|_, it| (self.is_useful)(it))
            }
            WatchUpdate::Changed(Delta::Put(key, object)) if (self.is_useful)(&object) => {
                self.objects.get_or_insert_default().insert(key, object);
            }
            WatchUpdate::Changed(Delta::Put(key, _) | Delta::Deleted(key)) => {
                return self.objects.get_or_insert_default().remove(&key).is_some();
            }
            WatchUpdate::Missing => {
                self.objects.get_or_insert_default();
            }
            WatchUpdate::Watching => return self.failure.take().is_some(),
            WatchUpdate::Failed(failure) => self.failure = Some(failure),
            WatchUpdate::Unreadable(_) => return false,
        }
        true
    }
}

impl TlsController {
    /// Runs until dropped.
    pub(crate) async fn run(mut self) {
        let (policy_sender, mut policy_updates) = mpsc::channel(limits::KUBERNETES_UPDATES_MAX);
        let (map_sender, mut map_updates) = mpsc::channel(limits::KUBERNETES_UPDATES_MAX);
        let (plans, planned) = watch::channel(Arc::<Plan>::default());
        let source = Source { kind: EdgeKind::BackendTlsPolicy, namespace: Box::default() };
        let mut tasks = JoinSet::new();
        tasks.spawn(reflector::run(self.api.clone(), source.collection(), policy_sender, |it| it));
        tasks.spawn(reflector::run(self.api.clone(), config_maps(), map_sender, |it| it));
        tasks.spawn(writer::write_statuses(self.api.clone(), planned));
        let mut policies = Watched::new(|_| true);
        let mut maps = Watched::new(|it: &CaConfigMap| it.data.bundle.is_some());
        loop {
            let mut is_changed = tokio::select! {
                Some(update) = policy_updates.recv() => policies.handle(update),
                Some(update) = map_updates.recv() => maps.handle(update),
                Ok(()) = self.tables.changed() => policies.objects.iter().any(|it| !it.is_empty()),
                _ = tasks.join_next() => return,
            };
            while let Ok(update) = policy_updates.try_recv() {
                is_changed |= policies.handle(update);
            }
            while let Ok(update) = map_updates.try_recv() {
                is_changed |= maps.handle(update);
            }
            if is_changed {
                send_if_changed(&plans, Arc::new(self.publish(&policies, &maps)));
                tokio::time::sleep(limits::KUBERNETES_DEBOUNCE).await;
            }
        }
    }

    /// Returns the statuses to write.
    fn publish(&self, policies: &Watched<EdgeObject>, maps: &Watched<CaConfigMap>) -> Plan {
        let bundle = |((namespace, name), it): (&ObjectKey, &CaConfigMap)| {
            let name = ObjectName { namespace: namespace.parse().ok()?, name: name.to_string() };
            Some((name, it.data.bundle.clone()?))
        };
        let bundles = maps
            .objects
            .as_ref()
            .map(|all| Arc::new(BTreeMap::from_iter(all.iter().filter_map(bundle))));
        send_if_changed(&self.bundles, bundles.clone());
        let objects = policies.objects.iter().flat_map(HashMap::values);
        let parsed = Vec::from_iter(
            objects
                .filter_map(|it| Some((it, BackendTlsPolicy::parse(it.meta()?, &it.spec).ok()?))),
        );
        let is_known = policies.objects.is_some() && (parsed.is_empty() || bundles.is_some());
        let all = parsed.iter().map(|(_, policy)| policy).collect();
        let compiled = Arc::new(TlsPolicies::compile(all, &bundles.unwrap_or_default()));
        let mut plan = Plan::default();
        for (object, policy) in parsed.iter().filter(|_| is_known && self.writes_statuses) {
            let status = self.status(object, policy, &compiled.conditions[&policy.meta.name]);
            plan.add_status(EdgeKind::BackendTlsPolicy, object, status);
        }
        let failure = policies.failure.as_ref().or(maps.failure.as_ref()).filter(|_| !is_known);
        let findings = Vec::from_iter(
            failure.map(|it| Finding::new("BackendTLSPolicies", FindingLevel::Failed, it.clone())),
        );
        send_if_changed(
            &self.updates,
            TlsUpdate { policies: is_known.then_some(compiled), findings },
        );
        plan
    }

    /// A policy's ancestors are the ServiceImports that it names, and the Gateways that lead to its
    /// Services. `None` if its status says so already.
    fn status(
        &self,
        object: &EdgeObject,
        policy: &BackendTlsPolicy,
        conditions: &[Condition],
    ) -> Option<Value> {
        let tables = self.tables.borrow().clone().unwrap_or_default();
        let using = tables.values().flatten().filter(|table| {
            policy.targets.iter().any(|it| table.services.contains_key(&it.service))
        });
        let gateways = using
            .map(|it| (GATEWAY_GROUP, "Gateway", &it.gateway.namespace, it.gateway.name.as_str()));
        let imports = policy.targets.iter().filter(|it| it.is_import).map(|it| &it.service);
        let imports = imports
            .map(|it| (MULTICLUSTER_GROUP, "ServiceImport", &it.namespace, it.name.as_str()));
        let entries = items(&object.status["ancestors"]);
        let is_own: fn(&Value) -> bool = |entry| entry["controllerName"] == CONTROLLER;
        let own = gateways.chain(imports).map(|(group, kind, namespace, name)| {
            let ancestor =
                json!({"group": group, "kind": kind, "namespace": namespace, "name": name});
            let before = entries.iter().find(|it| is_own(it) && it["ancestorRef"] == ancestor);
            let conditions =
                status::conditions(conditions, before, object.metadata.generation, identity::now());
            json!({"ancestorRef": ancestor, "controllerName": CONTROLLER, "conditions": conditions})
        });
        let mut merged = replace_entries(entries, is_own, own);
        merged.truncate(limits::POLICY_ANCESTORS_MAX);
        (merged != entries).then(|| json!({"ancestors": merged}))
    }
}

fn config_maps() -> Collection<CaConfigMap> {
    Collection {
        name: "ConfigMap",
        paths: vec!["/api/v1/configmaps".into()],
        filter: "",
        may_be_missing: true,
        may_be_forbidden: true,
        identify: |CaConfigMap { metadata, .. }| {
            ((metadata.namespace.clone(), metadata.name.clone()), metadata.resource_version.clone())
        },
    }
}
