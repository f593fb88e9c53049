//! Writes the NetworkPolicies of exports that deny direct calls, and probes their pods. The
//! decisions are in [`rialto_operations::network_policy`].
//!
//! Each round reads its objects from the API server, so no stale cache can report a closed service.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use futures::StreamExt;
use http::Method;
use rialto_operations::network_policy::{
    self, AdmittedProxies, Labels, MANAGED_LABEL, NetworkPolicy, ProbeOutcomes, SelectingService,
    Surroundings, managed_service,
};
use rialto_types::error::Chain;
use rialto_types::id::ServiceName;
use rialto_types::ordered::CollectTree as _;
use rialto_types::resource::direct_access::{
    DirectAccessDenial, DirectAccessResult, DirectAccessResults, DirectAccessStatus,
};
use rialto_types::snapshot::Snapshot;
use rialto_wire::identity;
use rialto_wire::probe::{self, GatewayProbes};
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use super::api::{BodyKind, Error, KubeClient, allow_missing, concurrently};
use super::mcs::{ExportValidity, Exports};
use super::object::ObjectList;
use super::owner::OwnerRef;
use crate::edge::EdgeTables;
use crate::events::send_if_changed;
use crate::limits;

const GROUP: &str = "/apis/networking.k8s.io/v1";

pub(crate) struct NetworkPolicyController {
    pub(crate) api: KubeClient,
    /// The agent's namespace, which is also that of the gateways.
    pub(crate) namespace: String,
    pub(crate) pod: String,
    pub(crate) gateway_labels: Labels,
    /// The ClusterRole that owns the policies, so that they are deleted with the gateways.
    pub(crate) owner: Option<String>,
    pub(crate) snapshot: watch::Receiver<Option<Arc<Snapshot>>>,
    pub(crate) exports: watch::Receiver<Arc<Exports>>,
    pub(crate) edges: watch::Receiver<Option<EdgeTables>>,
    pub(crate) probes: GatewayProbes,
    pub(crate) results: watch::Sender<DirectAccessResults>,
}

#[derive(PartialEq)]
struct WantedPolicies {
    denials: BTreeMap<ServiceName, DirectAccessDenial>,
    /// Exports with an invalid annotation keep their policy, so that a typo opens nothing.
    kept: BTreeSet<ServiceName>,
    /// Without a snapshot only the annotations are known, and nothing is deleted.
    is_complete: bool,
    proxies: AdmittedProxies,
}

/// The addresses to probe, or the status of a service that needs no probe.
type Targets = Result<Vec<SocketAddr>, DirectAccessStatus>;

impl NetworkPolicyController {
    /// Reconciles until dropped.
    pub(crate) async fn run(mut self) {
        loop {
            let wanted = self.wanted();
            let found = self.read_surroundings(&wanted).await;
            let is_clean = match &found {
                Ok(found) => self.delete_unwanted(&found.policies, &wanted).await,
                Err(error) => error.is_not_permitted(),
            };
            send_if_changed(&self.results, self.close_all(&wanted, &found).await);
            let pause = match is_clean && wanted.denials.is_empty() {
                true => limits::NETWORK_POLICY_IDLE_INTERVAL,
                false => limits::NETWORK_POLICY_INTERVAL,
            };
            let due = Instant::now() + pause;
            while self.wanted() == wanted {
                tokio::select! {
                    () = sleep_until(due) => break,
                    Ok(()) = self.snapshot.changed() => {}
                    Ok(()) = self.exports.changed() => {}
                    Ok(()) = self.edges.changed() => {}
                }
            }
        }
    }

    fn wanted(&self) -> WantedPolicies {
        let snapshot = self.snapshot.borrow().clone().unwrap_or_default();
        let cluster = snapshot.names.as_ref().map(|names| &names.cluster);
        let imports = snapshot.imports.values();
        let mut denials: BTreeMap<_, _> = imports
            .filter_map(|it| Some((it.service.clone(), it.deny_direct.get(cluster?)?.clone())))
            .collect_tree();
        let mut kept = BTreeSet::new();
        for (name, export) in self.exports.borrow().iter() {
            denials.extend(export.deny_direct.clone().map(|denial| (name.clone(), denial)));
            if matches!(export.validity, ExportValidity::InvalidAnnotation(_)) {
                kept.insert(name.clone());
            }
        }
        let is_complete = cluster.is_some();
        let tables = self.edges.borrow().clone().filter(|_| is_complete && !denials.is_empty());
        let proxies = AdmittedProxies {
            namespace: self.namespace.clone(),
            labels: self.gateway_labels.clone(),
            edges: tables.map(|tables| network_policy::edge_reach(&tables, &snapshot)),
        };
        WantedPolicies { denials, kept, is_complete, proxies }
    }

    async fn read_surroundings(&self, wanted: &WantedPolicies) -> Result<Surroundings, Error> {
        if wanted.denials.is_empty() {
            let query = format!("{GROUP}/networkpolicies?labelSelector={MANAGED_LABEL}&");
            return Ok(Surroundings { policies: self.list(&query).await?, agent: None });
        }
        let policies = self.list(&format!("{GROUP}/networkpolicies?")).await?;
        let Self { namespace, pod, .. } = self;
        let own = format!("/api/v1/namespaces/{namespace}/pods?fieldSelector=metadata.name={pod}&");
        Ok(Surroundings { policies, agent: self.list(&own).await?.pop() })
    }

    /// Returns whether every deletion succeeded.
    async fn delete_unwanted(&self, policies: &[NetworkPolicy], wanted: &WantedPolicies) -> bool {
        let mut is_clean = true;
        for policy in policies {
            let Some(service) = managed_service(policy).filter(|_| wanted.is_complete) else {
                continue;
            };
            if wanted.denials.contains_key(&service) || wanted.kept.contains(&service) {
                continue;
            }
            let version = &policy.metadata.resource_version;
            let options = json!({"preconditions": {"resourceVersion": version}});
            is_clean &= allow_missing(self.write(Method::DELETE, &service, &options).await).is_ok();
        }
        is_clean
    }

    async fn close_all(
        &self,
        wanted: &WantedPolicies,
        found: &Result<Surroundings, Error>,
    ) -> DirectAccessResults {
        let at = identity::now();
        let names: Vec<ServiceName> = wanted.denials.keys().cloned().collect();
        let closing = names.into_iter().map(|name| async move {
            let targets = match found {
                Ok(found) => self.close(&name, wanted, found).await,
                Err(error) if error.is_not_permitted() => Err(DirectAccessStatus::unknown(
                    "the agent needs permission; set the chart's `rbac.networkPolicies` to true",
                )),
                Err(error) => Err(DirectAccessStatus::unknown(error.to_string())),
            };
            (name, targets)
        });
        let targets: BTreeMap<ServiceName, Targets> = concurrently(closing).collect().await;
        let all: Vec<SocketAddr> = targets.values().flatten().flatten().copied().collect();
        let (own, gateway_reached) =
            tokio::join!(probe::connect_all(all.clone()), self.probes.reached(&all));
        let outcomes = ProbeOutcomes {
            agent_reached: own.reached,
            agent_blocked: own.blocked,
            gateway_reached,
        };
        let results = targets.into_iter().map(|(name, targets)| {
            let status = targets.map_or_else(|status| status, |it| outcomes.verdict(&it));
            let exceptions = wanted.denials[&name].exceptions.clone();
            (name, DirectAccessResult { status, exceptions, at })
        });
        results.collect()
    }

    async fn close(
        &self,
        name: &ServiceName,
        wanted: &WantedPolicies,
        found: &Surroundings,
    ) -> Targets {
        let failed = |error: Error| DirectAccessStatus::unknown(error.to_string());
        let base = format!("/api/v1/namespaces/{}", name.namespace);
        let query = format!("{base}/services?fieldSelector=metadata.name={}&", name.name);
        let service: Option<SelectingService> = self.list(&query).await.map_err(failed)?.pop();
        let service = service.ok_or_else(|| DirectAccessStatus::open("it has no Service"))?;
        let current = found.policies.iter().find(|it| managed_service(it).as_ref() == Some(name));
        let spec = wanted.proxies.desired((name, &service), &wanted.denials[name], current)?;
        if current.is_none_or(|current| current.spec != spec) {
            let mut object = network_policy::manifest(name, &spec, current);
            if let Some(role) = &self.owner {
                let owner = OwnerRef::cluster_role(&self.api, role).await.map_err(failed)?;
                object["metadata"]["ownerReferences"] = owner.references();
            }
            // Creating fails if somebody else's policy has the name.
            let method = if current.is_some() { Method::PUT } else { Method::POST };
            self.write(method, name, &object).await.map_err(failed)?;
            return Err(DirectAccessStatus::unknown("its new NetworkPolicy is not probed yet"));
        }
        let query = format!("{base}/pods?labelSelector={}&", service.label_selector());
        found.probe_targets(&spec, &service, &self.list(&query).await.map_err(failed)?)
    }

    async fn write(
        &self,
        method: Method,
        service: &ServiceName,
        body: &Value,
    ) -> Result<IgnoredAny, Error> {
        let mut path = format!("{GROUP}/namespaces/{}/networkpolicies", service.namespace);
        if method != Method::POST {
            path = format!("{path}/{}", network_policy::policy_name(service));
        }
        tracing::info!(%method, %service, "writing a NetworkPolicy");
        let result = self.api.send(method, &path, BodyKind::Object, body).await;
        result.inspect_err(|it| tracing::warn!(error = %Chain(it), "cannot write a NetworkPolicy"))
    }

    async fn list<T: DeserializeOwned>(&self, query: &str) -> Result<Vec<T>, Error> {
        let (mut all, mut next) = (Vec::new(), String::new());
        let (mut limit, max) =
            (limits::KUBERNETES_PAGE_OBJECTS, limits::NETWORK_POLICY_OBJECTS_MAX);
        while all.len() <= max {
            let page: ObjectList<T> = self.api.list_page(query, &mut limit, &next).await?;
            all.extend(page.items.unwrap_or_default());
            next = page.metadata.continue_token;
            if next.is_empty() {
                return Ok(all);
            }
        }
        Err(Error::TooMany { path: query.into(), max })
    }
}
