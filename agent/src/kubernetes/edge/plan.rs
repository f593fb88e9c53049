//! Decides what the edge controller writes to Kubernetes. Pure.

use std::collections::{BTreeMap, BTreeSet};

use rialto_routing::edge::{self, CompiledGateway, EdgeCompilation, EdgeInputs};
use rialto_types::edge::{CertificateFiles, ObjectName, Reason};
use rialto_types::edge::{Condition, ConditionKind, EdgeTable, Gateway, GatewayStatus};
use rialto_types::id::{GatewayName, Timestamp};
use rialto_types::ordered::CollectTree as _;
use serde_json::{Value, json};

use super::cache::{EdgeCache, EdgeKind, EdgeObject};
use super::inputs::{is_own_class, not_copied, own_gateways};
use super::manifest::{Manifests, PodContext, mounted_secrets};
use super::status::{Workload, class_status, gateway_status, is_programmed, listener_set_status};

/// For each Gateway, why one of its objects cannot be written.
pub(super) type Failures = BTreeMap<GatewayName, String>;

/// All objects are keyed by their API path. It has no `Debug`, because it may hold private keys.
#[derive(Default, PartialEq)]
pub(super) struct Plan {
    /// Each Gateway's objects, with the Deployment last.
    pub(super) objects: BTreeMap<GatewayName, Vec<(String, Value)>>,
    /// The objects to delete, each with its uid.
    pub(super) obsolete: BTreeMap<String, String>,
    /// Merge patches of the statuses that differ.
    pub(super) statuses: BTreeMap<String, Value>,
}

pub(super) fn build(
    cache: &EdgeCache,
    inputs: &EdgeInputs,
    compilation: &EdgeCompilation,
    context: &PodContext<'_>,
    failures: &Failures,
    now: Timestamp,
) -> Plan {
    let mut plan = Plan::default();
    for class in cache.all(EdgeKind::GatewayClass).filter(|class| is_own_class(class)) {
        plan.add_status(EdgeKind::GatewayClass, class, class_status(class, now));
    }
    let parsed: BTreeMap<&ObjectName, &Gateway> =
        inputs.gateways.iter().map(|gateway| (&gateway.meta.name, gateway)).collect_tree();
    // These keep their objects, and with them their address, until their spec is corrected.
    let mut rejected = BTreeSet::new();
    for object in own_gateways(cache) {
        let Some(key) = object.name() else { continue };
        let (Some(name), Some(gateway), Some(compiled)) =
            (key.as_gateway(), parsed.get(&key), compilation.gateways.get(&key))
        else {
            let status = gateway_status(object, &unusable_name(), &Workload::default(), now);
            plan.add_status(EdgeKind::Gateway, object, status);
            continue;
        };
        let mut failure = failures.get(&name).cloned();
        let service = cache.owned(EdgeKind::Service, &name);
        let may_run = service.is_some() || compiled.status.is_accepted();
        match (&gateway.spec, &compiled.table) {
            (Ok(spec), Some(table)) if may_run && !table.listeners.is_empty() => {
                let manifests = Manifests { name: &name, uid: &object.metadata.uid, spec };
                let secrets = used_secrets(gateway, table, inputs);
                let (objects, uncopied) = objects(cache, &manifests, table, &secrets, context);
                failure = uncopied.map(|secret| not_copied(secret, &key).to_string()).or(failure);
                plan.objects.insert(name.clone(), objects);
            }
            (Ok(_) | Err(_), _) => {
                rejected
                    .insert((object.metadata.namespace.as_str(), object.metadata.name.as_str()));
            }
        }
        let deployment = cache.owned(EdgeKind::Deployment, &name);
        let planned = plan.objects.get(&name).and_then(|objects| objects.last());
        let is_outdated = deployment.zip(planned).is_some_and(|(actual, (_, planned))| {
            // Scaling also changes the generation, so a stale status keeps the last verdict.
            let observed = actual.status["observedGeneration"].as_i64().unwrap_or(0);
            (observed < actual.metadata.generation && !is_programmed(object))
                || mounted_secrets(&actual.spec) != mounted_secrets(&planned["spec"])
        });
        let attached_sets = compiled.listener_sets.values().filter(|it| it.is_accepted()).count();
        let needs_pull_secrets = context.config.pod.contains_key("imagePullSecrets")
            && !copies_pull_secrets(cache, &name);
        let workload = Workload {
            deployment,
            service,
            is_outdated,
            needs_pull_secrets,
            failure,
            attached_sets,
        };
        plan.add_set_statuses(cache, compiled, &workload, now);
        let status = gateway_status(object, &compiled.status, &workload, now);
        plan.add_status(EdgeKind::Gateway, object, status);
    }
    plan.obsolete = obsolete(cache, &plan, &rejected);
    plan
}

impl Plan {
    fn add_set_statuses(
        &mut self,
        cache: &EdgeCache,
        compiled: &CompiledGateway,
        workload: &Workload<'_>,
        now: Timestamp,
    ) {
        let kind = EdgeKind::ListenerSet;
        for (ObjectName { namespace, name }, status) in &compiled.listener_sets {
            let Some(set) = cache.get(kind, namespace.as_str(), name) else { continue };
            self.add_status(kind, set, listener_set_status(set, status, workload, now));
        }
    }

    pub(super) fn add_status(
        &mut self,
        kind: EdgeKind,
        object: &EdgeObject,
        status: Option<Value>,
    ) {
        let Some(status) = status else { return };
        let metadata = &object.metadata;
        let patch = json!({
            "metadata": {"resourceVersion": metadata.resource_version},
            "status": status,
        });
        self.statuses.insert(kind.path(&metadata.namespace, &metadata.name), patch);
    }
}

fn unusable_name() -> GatewayStatus {
    let kinds = [ConditionKind::Accepted, ConditionKind::Programmed];
    let conditions =
        kinds.map(|kind| Condition::unmet(kind, Reason::Invalid, ObjectName::UNUSABLE_FOR_GATEWAY));
    GatewayStatus { conditions: conditions.into(), listeners: Vec::new() }
}

/// The Secrets whose files the table names.
fn used_secrets(gateway: &Gateway, table: &EdgeTable, inputs: &EdgeInputs) -> Vec<ObjectName> {
    let used: BTreeSet<&CertificateFiles> = table
        .listeners
        .iter()
        .flat_map(|it| &it.certificates)
        .chain(&table.client_certificate)
        .collect();
    let is_used = |secret: &ObjectName| {
        let files = inputs.secrets.get(secret).and_then(|files| files.as_ref().ok());
        files.is_some_and(|files| used.contains(files))
    };
    let mut secrets = edge::permitted_secrets(gateway, &inputs.grants);
    secrets.extend(edge::listener_set_secrets(gateway, inputs));
    secrets.into_iter().filter(is_used).collect()
}

/// A Gateway's objects, and a Secret that the agent may not copy for it.
fn objects<'a>(
    cache: &EdgeCache,
    manifests: &Manifests<'_>,
    table: &EdgeTable,
    secrets: &'a [ObjectName],
    context: &PodContext<'_>,
) -> (Vec<(String, Value)>, Option<&'a ObjectName>) {
    let namespace = &manifests.name.namespace;
    let mut objects = Vec::new();
    let mut uncopied = None;
    for secret in secrets.iter().filter(|secret| secret.namespace != *namespace) {
        let source = cache.get(EdgeKind::Secret, secret.namespace.as_str(), &secret.name);
        match source.filter(|_| cache.reads_secrets_of(namespace)) {
            Some(source) => objects.push((EdgeKind::Secret, manifests.secret_copy(secret, source))),
            None => uncopied = Some(secret),
        }
    }
    objects.push((EdgeKind::ServiceAccount, manifests.service_account()));
    objects.push((EdgeKind::Service, manifests.service(table, context.config)));
    if context.config.disruption_budget {
        objects.push((EdgeKind::PodDisruptionBudget, manifests.disruption_budget()));
    }
    let mut deployment = manifests.deployment(secrets, context);
    if copies_pull_secrets(cache, manifests.name) {
        let mut names = Vec::new();
        for (index, credentials) in cache.pull_secrets.iter().enumerate() {
            let copy = manifests.pull_secret(index, credentials);
            names.push(json!({"name": copy["metadata"]["name"]}));
            objects.push((EdgeKind::PullSecret, copy));
        }
        deployment["spec"]["template"]["spec"]["imagePullSecrets"] = names.into();
    }
    objects.push((EdgeKind::Deployment, deployment));
    let with_path = |(kind, object): (EdgeKind, Value)| {
        let name = object["metadata"]["name"].as_str().unwrap_or_default();
        let path = kind.path(namespace.as_str(), name);
        (path, object)
    };
    (objects.into_iter().map(with_path).collect(), uncopied)
}

fn copies_pull_secrets(cache: &EdgeCache, gateway: &GatewayName) -> bool {
    !cache.pull_secrets.is_empty() && cache.reads_secrets_of(&gateway.namespace)
}

/// Copies that are no longer granted or used, and the objects of a Gateway that moved to another
/// class. Kubernetes itself deletes those of a deleted Gateway.
fn obsolete(
    cache: &EdgeCache,
    plan: &Plan,
    rejected: &BTreeSet<(&str, &str)>,
) -> BTreeMap<String, String> {
    let wanted: BTreeSet<&String> = plan.objects.values().flatten().map(|(path, _)| path).collect();
    let mut obsolete = BTreeMap::new();
    for kind in EdgeKind::OWNED {
        for object in cache.all(kind) {
            let Some(owner) = object.owner() else { continue };
            let namespace = object.metadata.namespace.as_str();
            let path = kind.path(namespace, &object.metadata.name);
            if !wanted.contains(&path)
                && !rejected.contains(&(namespace, owner))
                && object.metadata.deletion_timestamp.is_none()
                && cache.get(EdgeKind::Gateway, namespace, owner).is_some()
            {
                obsolete.insert(path, object.metadata.uid.clone());
            }
        }
    }
    obsolete
}
