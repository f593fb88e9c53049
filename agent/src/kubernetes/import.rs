//! Reconciles the Services through which pods reach other clusters' exports. Each imported service
//! gets one in Rialto's namespace, and its cluster IP is the service's virtual IP. It targets the
//! gateway port that the control plane assigned to the service. A named endpoint with a virtual IP
//! gets a Service in the same way.
//!
//! ```text
//! snapshot ──▶ desired ─┐
//! list     ──▶ current ─┴─▶ plan ─▶ apply (server-side, our own field manager), delete
//! ```
//!
//! The agent recognizes its own Services by a label and never touches others.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::num::NonZeroU16;
use std::sync::Arc;

use futures::StreamExt;
use http::Method;
use rialto_types::api::{ExplainRequest, Explanation};
use rialto_types::error::{Chain, Code, Problem};
use rialto_types::id::{PortName, VipKey};
use rialto_types::local::LocalTable;
use rialto_types::ordered::CollectTree as _;
use rialto_types::report::VirtualIps;
use rialto_types::resource::import::PortProtocol;
use rialto_types::snapshot::{ServiceEntry, Snapshot};
use rialto_wire::digest::{hex, sha256};
use rialto_wire::subscribe::{Backoff, ConfigHandler, HandlerError};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::watch;

use super::api::{BodyKind, Error, KubeClient, allow_missing, concurrently};
use super::mcs::MANAGER;
use super::object::ObjectList;
use super::owner::OwnerRef;
use crate::events::services_changed;
use crate::limits;

/// The label of the Services that the agent manages.
pub const IMPORT_LABEL: &str = "rialto.dev/import";

/// The desired or current state of a managed Service.
#[derive(Debug, Clone, PartialEq, Eq)]
struct DerivedService {
    /// The service or the endpoint that it leads to.
    service: VipKey,
    selector: BTreeMap<String, String>,
    /// By protocol and number: name and target.
    ports: BTreeMap<(PortProtocol, u16), (Option<String>, u16)>,
    /// Whether callers reach a gateway in their own zone, if it has one.
    prefers_zone: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum ServiceWrite {
    Apply { name: String, derived: DerivedService, addresses: Vec<IpAddr> },
    Delete { name: String },
}

/// Returns the Services that the snapshot requires, by object name.
fn desired_services(
    snapshot: &Snapshot,
    selector: &BTreeMap<String, String>,
) -> BTreeMap<String, DerivedService> {
    let derive = |entry: &ServiceEntry, key: VipKey, gateway_ports: &BTreeMap<u16, u16>| {
        let count = entry.ports.len() + entry.udp_ports.len();
        let port = |(protocol, number, name): (PortProtocol, NonZeroU16, &Option<PortName>)| {
            let number = number.get();
            let target = *gateway_ports.get(&number)?;
            // Two clusters may each have one unnamed port, but a Service with several ports must
            // name them all.
            let suffix = if protocol == PortProtocol::Udp { "-udp" } else { "" };
            let made_up = || (count > 1).then(|| format!("port-{number}{suffix}"));
            let name = name.as_ref().map(ToString::to_string).or_else(made_up);
            Some(((protocol, number), (name, target)))
        };
        let tcp = entry.ports.iter().map(|it| (PortProtocol::Tcp, it.port, &it.name));
        let udp = entry.udp_ports.iter().map(|it| (PortProtocol::Udp, it.port, &it.name));
        let ports: BTreeMap<_, _> = tcp.chain(udp).filter_map(port).collect_tree();
        let prefers_zone = snapshot.asks_for_zones(&entry.name);
        let derived =
            DerivedService { service: key, selector: selector.clone(), ports, prefers_zone };
        (!derived.ports.is_empty()).then(|| (object_name(&derived.service), derived))
    };
    let mut desired = BTreeMap::new();
    for entry in snapshot.services.values() {
        let all = entry.addresses();
        let dialled = all.filter(|(key, ..)| entry.headless.is_none() || key.endpoint.is_some());
        desired.extend(dialled.filter_map(|(key, _, ports)| derive(entry, key, ports)));
    }
    desired
}

/// Returns a readable name. The hash keeps truncated names unique.
fn object_name(key: &VipKey) -> String {
    let hash = hex(&sha256(key.to_string().as_bytes()));
    let name = key.endpoint.as_ref().map_or(&key.service.name, |endpoint| &endpoint.hostname);
    let readable: String = name.as_str().chars().take(40).collect();
    format!("import-{readable}-{}", &hash[..8])
}

/// Plans the writes in three groups, each of which may run concurrently: deletions, which free
/// addresses; then Services that need a specific address; then those that take any. `known` has the
/// previous addresses, which a deleted Service gets back.
fn plan(
    desired: &BTreeMap<String, DerivedService>,
    current: &BTreeMap<String, Option<DerivedService>>,
    known: &VirtualIps,
) -> [Vec<ServiceWrite>; 3] {
    let unwanted = current.keys().filter(|name| !desired.contains_key(*name));
    let deletes = unwanted.map(|name| ServiceWrite::Delete { name: name.clone() });
    let applies = desired.iter().filter_map(|(name, derived)| {
        let current = current.get(name);
        if current.and_then(Option::as_ref) == Some(derived) {
            return None;
        }
        let addresses = match current {
            Some(_) => Vec::new(),
            None => known.get(&derived.service).cloned().unwrap_or_default(),
        };
        Some(ServiceWrite::Apply { name: name.clone(), derived: derived.clone(), addresses })
    });
    let takes_any = |step: &ServiceWrite| {
        matches!(step, ServiceWrite::Apply { name, addresses, .. }
            if addresses.is_empty() && !current.contains_key(name))
    };
    let (any, own) = applies.partition(takes_any);
    [deletes.collect(), own, any]
}

fn manifest(
    name: &str,
    namespace: &str,
    derived: &DerivedService,
    addresses: &[IpAddr],
    owner: &OwnerRef,
) -> Value {
    let ports = derived.ports.iter().map(|((protocol, number), (name, target))| {
        let mut port = json!({"port": number, "targetPort": target, "protocol": protocol});
        if let Some(name) = name {
            port["name"] = json!(name);
        }
        port
    });
    let mut spec = json!({
        "type": "ClusterIP",
        "selector": derived.selector,
        "ports": ports.collect::<Vec<_>>(),
    });
    if derived.prefers_zone {
        // Kubernetes before 1.34 rejects the newer name, `PreferSameZone`.
        spec["trafficDistribution"] = json!("PreferClose");
    }
    if let Some(first) = addresses.first() {
        spec["clusterIP"] = json!(first);
        spec["clusterIPs"] = json!(addresses);
    }
    json!({
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {
            "name": name,
            "namespace": namespace,
            "labels": {IMPORT_LABEL: "", "app.kubernetes.io/managed-by": MANAGER},
            "annotations": {"rialto.dev/service": derived.service.to_string()},
            "ownerReferences": owner.references(),
        },
        "spec": spec,
    })
}

#[derive(Deserialize)]
struct LiveService {
    metadata: LiveServiceMeta,
    spec: LiveServiceSpec,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct LiveServiceMeta {
    name: String,
    #[serde(default)]
    annotations: BTreeMap<String, String>,
    #[serde(default)]
    owner_references: Value,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct LiveServiceSpec {
    #[serde(default)]
    selector: BTreeMap<String, String>,
    #[serde(default)]
    ports: Vec<LiveServicePort>,
    traffic_distribution: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct LiveServicePort {
    name: Option<String>,
    protocol: PortProtocol,
    port: u16,
    /// Always a number in the Services that the agent writes.
    #[serde(default)]
    target_port: Value,
}

impl LiveService {
    /// Returns `None` if the object is not in the form that the agent writes and must be rewritten.
    fn to_derived(&self, owner: &OwnerRef) -> Option<DerivedService> {
        if self.metadata.owner_references[0]["uid"] != owner.uid.as_str() {
            return None;
        }
        let service = self.metadata.annotations.get("rialto.dev/service")?.parse().ok()?;
        let port = |port: &LiveServicePort| {
            let target = port.target_port.as_u64().and_then(|target| target.try_into().ok())?;
            Some(((port.protocol, port.port), (port.name.clone(), target)))
        };
        let ports: Option<BTreeMap<_, _>> = self.spec.ports.iter().map(port).collect();
        Some(DerivedService {
            service,
            selector: self.spec.selector.clone(),
            ports: ports?,
            prefers_zone: self.spec.traffic_distribution.is_some(),
        })
    }
}

/// Forwards snapshots from the control plane to the import controllers.
#[derive(Debug)]
pub struct SnapshotForwarder {
    pub snapshot: watch::Sender<Option<Arc<Snapshot>>>,
}

#[async_trait::async_trait]
impl ConfigHandler for SnapshotForwarder {
    async fn apply(&self, snapshot: Arc<Snapshot>) -> Result<(), HandlerError> {
        self.snapshot.send_replace(Some(snapshot));
        Ok(())
    }

    fn matches_requests(&self) -> bool {
        false
    }

    async fn apply_table(&self, _: Arc<LocalTable>) {}

    async fn explain(&self, _: ExplainRequest) -> Result<Explanation, Problem> {
        Err(Problem::new(Code::NotSupported, "an agent does not route calls; ask a gateway"))
    }
}

#[derive(Debug)]
pub struct ServiceController {
    pub api: KubeClient,
    pub namespace: String,
    pub selector: BTreeMap<String, String>,
    /// The ClusterRole that owns the Services. If unset, the Lease owns them.
    pub cluster_role: Option<String>,
    pub lease: String,
    pub snapshot: watch::Receiver<Option<Arc<Snapshot>>>,
    /// The virtual IPs as the provider sees them. A change may mean that a Service was deleted.
    pub virtual_ips: watch::Receiver<Option<VirtualIps>>,
}

impl ServiceController {
    /// Reconciles until dropped.
    pub async fn run(mut self) {
        let mut backoff = Backoff::default();
        let mut known = VirtualIps::new();
        loop {
            let snapshot = self.snapshot.wait_for(Option::is_some).await.map(|it| it.clone());
            let Ok(Some(snapshot)) = snapshot else { return };
            for (service, addresses) in self.virtual_ips.borrow_and_update().iter().flatten() {
                known.insert(service.clone(), addresses.clone());
            }
            let desired = desired_services(&snapshot, &self.selector);
            let services: BTreeSet<&VipKey> = desired.values().map(|it| &it.service).collect();
            known.retain(|service, _| services.contains(service));
            let wait = match self.reconcile(&desired, &known).await {
                Ok(()) => {
                    backoff.reset();
                    limits::KUBERNETES_RESYNC
                }
                Err(error) => {
                    let text = Chain(&error).to_string();
                    tracing::warn!(error = text, "imports are not written yet; trying again");
                    error.retry_delay(&mut backoff)
                }
            };
            tokio::select! {
                () = tokio::time::sleep(wait) => {}
                changed = services_changed(&mut self.snapshot, Some(&*snapshot)) => {
                    if changed.is_err() {
                        return;
                    }
                }
                changed = self.virtual_ips.changed() => if changed.is_err() { return },
            }
        }
    }

    async fn reconcile(
        &self,
        desired: &BTreeMap<String, DerivedService>,
        known: &VirtualIps,
    ) -> Result<(), Error> {
        let owner = self.fetch_owner().await?;
        let base = format!("/api/v1/namespaces/{}/services", self.namespace);
        let path = format!("{base}?labelSelector={IMPORT_LABEL}");
        let live = self.api.get::<ObjectList<LiveService>>(&path).await?.items.unwrap_or_default();
        let current = live.iter().map(|it| (it.metadata.name.clone(), it.to_derived(&owner)));
        // One failing Service does not block the others.
        let mut failed = None;
        let mut again = Vec::new();
        for mut steps in plan(desired, &current.collect(), known) {
            steps.append(&mut again);
            let steps = steps.into_iter().map(|step| self.execute(&base, step, &owner));
            let mut steps = concurrently(steps);
            while let Some(done) = steps.next().await {
                match done {
                    Err(error) if error.is_object_error() => {
                        failed.get_or_insert(error);
                    }
                    done => again.extend(done?),
                }
            }
        }
        failed.map_or(Ok(()), Err)
    }

    /// Executes a write and returns its follow-up, if any.
    async fn execute(
        &self,
        base: &str,
        step: ServiceWrite,
        owner: &OwnerRef,
    ) -> Result<Option<ServiceWrite>, Error> {
        match step {
            ServiceWrite::Delete { name } => {
                let path = format!("{base}/{name}");
                let body = json!({});
                let delete = self.api.send::<Value>(Method::DELETE, &path, BodyKind::Object, &body);
                allow_missing(delete.await)?;
                tracing::info!(name, "derived Service removed");
            }
            ServiceWrite::Apply { name, derived, addresses } => {
                match self.apply(&name, &derived, &addresses, owner).await {
                    Err(error) if error.is_invalid() && !addresses.is_empty() => {
                        tracing::warn!(%error, name, "its old address is taken; taking another");
                        let addresses = Vec::new();
                        return Ok(Some(ServiceWrite::Apply { name, derived, addresses }));
                    }
                    applied => applied?,
                }
                tracing::info!(service = %derived.service, name, "derived Service written");
            }
        }
        Ok(None)
    }

    /// Applies the Service, retrying if it requests specific addresses that are not free yet.
    async fn apply(
        &self,
        name: &str,
        derived: &DerivedService,
        addresses: &[IpAddr],
        owner: &OwnerRef,
    ) -> Result<(), Error> {
        let path = format!(
            "/api/v1/namespaces/{}/services/{name}?fieldManager={MANAGER}&force=true",
            self.namespace
        );
        let object = manifest(name, &self.namespace, derived, addresses, owner);
        let mut left = if addresses.is_empty() { 1 } else { limits::KUBERNETES_ADDRESS_TRIES };
        loop {
            left -= 1;
            match self.api.send::<Value>(Method::PATCH, &path, BodyKind::Apply, &object).await {
                Err(error) if error.is_invalid() && left > 0 => {
                    tracing::debug!(%error, name, "its old address is not free yet");
                    tokio::time::sleep(limits::KUBERNETES_ADDRESS_DELAY).await;
                }
                applied => return applied.map(drop),
            }
        }
    }

    /// Prefers the release's ClusterRole, because operators routinely delete Leases.
    async fn fetch_owner(&self) -> Result<OwnerRef, Error> {
        match &self.cluster_role {
            Some(name) => OwnerRef::cluster_role(&self.api, name).await,
            None => OwnerRef::lease(&self.api, &self.namespace, &self.lease).await,
        }
    }
}

#[cfg(test)]
mod tests;
