//! Periodic cluster diagnostics for `rialto check`. They find problems that no watch shows and that
//! an operator must fix.
//!
//! ```text
//! API server, cluster DNS, a gateway ──▶ ClusterFacts ──evaluate──▶ findings ──▶ control plane
//! ```

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use crate::events::send_if_changed;
use crate::limits;
use futures::FutureExt;
use futures::future::select_all;
use http::Method;
use rialto_types::error::Chain;
use rialto_types::finding::Finding;
use rialto_types::id::{ClusterName, InstanceId};
use rialto_wire::identity;
use rialto_wire::starvation;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::json;
use tokio::net::TcpStream;
use tokio::sync::watch;

use super::api::{BodyKind, Error, KubeClient};
use super::mcs::ImportHealth;
use super::object::ObjectList;
use crate::kubernetes::AgentMode;

mod evaluate;
mod event;
pub(crate) mod hostnames;
pub mod names;
mod source;

use evaluate::{ClusterFacts, RbacRule, Unchecked};
use names::ForwardingStatus;

#[derive(Debug)]
pub struct ClusterDiagnostics {
    pub api: KubeClient,
    /// The namespace of Rialto's components.
    pub namespace: String,
    pub mode: AgentMode,
    /// `HOST:PORT` of a Service in front of the gateways' admin listeners.
    pub probe: Option<String>,
    /// The names of the agent's Secret and Lease.
    pub secret: String,
    pub lease: String,
    /// Running gateways that have no address to advertise.
    pub unaddressed: watch::Receiver<Vec<InstanceId>>,
    /// The status of the ServiceImport controller.
    pub imports: watch::Receiver<ImportHealth>,
    /// The findings of other tasks, about routes and host names.
    pub others: [watch::Receiver<Vec<Finding>>; 3],
    pub findings: watch::Sender<Vec<Finding>>,
}

impl ClusterDiagnostics {
    /// Runs until dropped.
    pub async fn run(mut self) {
        let mut reported = Vec::new();
        loop {
            let facts = self.collect_facts().await;
            let mut found = evaluate::evaluate(&facts);
            found.extend(self.others.iter_mut().flat_map(|it| it.borrow_and_update().clone()));
            match self.emit_events(event::changed_findings(&reported, &found)).await {
                Ok(()) => reported = event::next_baseline(reported, &found),
                Err(error) => {
                    let error = Chain(&error);
                    tracing::debug!(%error, "cannot write an Event; retrying");
                }
            }
            // These get no Event, which the API server may refuse too.
            found.extend(self.api.refused_writes());
            if self.mode == AgentMode::Control {
                found.extend(self.count_agents().await.ok().and_then(evaluate::check_standby));
            }
            send_if_changed(&self.findings, found);
            let names_fail = facts
                .dns_forwarding
                .is_some_and(|it| !matches!(it, Ok(ForwardingStatus::Forwarded)));
            let others = self.others.iter_mut().map(|findings| findings.changed().boxed());
            tokio::select! {
                () = tokio::time::sleep(limits::DIAGNOSE_INTERVAL) => {}
                () = wait_for_dns(), if names_fail => {}
                changed = self.unaddressed.changed() => if changed.is_err() { return },
                // In mode `Observe` there is no import controller.
                Ok(()) = self.imports.changed() => {}
                (Ok(()), ..) = select_all(others) => {}
            }
        }
    }

    async fn emit_events(&self, news: Vec<&Finding>) -> Result<(), Error> {
        let path = format!("/api/v1/namespaces/{}/events", self.namespace);
        for finding in news {
            let event = event::manifest(finding, &self.namespace, &self.lease, identity::now());
            self.api.send::<IgnoredAny>(Method::POST, &path, BodyKind::Object, &event).await?;
        }
        Ok(())
    }

    /// The agent pods of the chart.
    async fn count_agents(&self) -> Result<usize, Error> {
        let labels = "app.kubernetes.io/name=rialto,app.kubernetes.io/component=agent";
        let namespace = &self.namespace;
        let path = format!("/api/v1/namespaces/{namespace}/pods?labelSelector={labels}");
        Ok(self.api.get::<ObjectList<IgnoredAny>>(&path).await?.items.map_or(0, |it| it.len()))
    }

    async fn collect_facts(&mut self) -> ClusterFacts {
        let result = async {
            let rules = fetch_rbac_rules(&self.api, &self.namespace).await?;
            Ok((rules, fetch_mcs_versions(&self.api).await?))
        };
        let result = result.await.map_err(|error: Error| Unchecked::new(error));
        let controls = self.mode == AgentMode::Control;
        let names = match controls {
            true => {
                Some(names::query(Path::new(names::RESOLVER_FILE)).await.map_err(Unchecked::new))
            }
            false => None,
        };
        let seen = match self.probe.as_deref().filter(|_| controls) {
            Some(probe) => Some(source::probe(probe).await.map_err(Unchecked::new)),
            None => None,
        };
        let imports = self.imports.borrow_and_update().clone();
        let unreached = probe_remote_pods(&imports.sample_pods).await;
        let (rules, exports) = match result {
            Ok((rules, exports)) => (Ok(rules), Ok(exports)),
            Err(why) => (Err(why.clone()), Err(why)),
        };
        ClusterFacts {
            mode: self.mode,
            secret: self.secret.clone(),
            lease: self.lease.clone(),
            rules,
            mcs_versions: exports,
            dns_forwarding: names,
            sources: seen,
            unaddressed: self.unaddressed.borrow_and_update().clone(),
            imports: controls.then_some(imports),
            unreached,
        }
    }
}

async fn wait_for_dns() {
    loop {
        tokio::time::sleep(limits::DIAGNOSE_DNS_RETRY).await;
        if let Ok(ForwardingStatus::Forwarded) = names::query(Path::new(names::RESOLVER_FILE)).await
        {
            return;
        }
    }
}

/// The source address of one connection to a gateway: the real one, and the one that the gateway
/// saw.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SourceAddresses {
    pub(crate) own: IpAddr,
    pub(crate) observed: IpAddr,
}

/// Returns the clusters whose pods are unreachable from this one. A refused connection counts as
/// reachable.
async fn probe_remote_pods(
    pods: &BTreeMap<ClusterName, SocketAddr>,
) -> Vec<(ClusterName, SocketAddr)> {
    let probes = pods.iter().map(async |(cluster, address)| {
        let within = limits::POD_PROBE_TIMEOUT;
        let result = starvation::timeout(within, TcpStream::connect(address)).await;
        let is_reached = match result {
            Ok(Ok(_)) => true,
            Ok(Err(error)) => error.kind() == std::io::ErrorKind::ConnectionRefused,
            Err(_) => false,
        };
        (!is_reached).then(|| (cluster.clone(), *address))
    });
    futures::future::join_all(probes).await.into_iter().flatten().collect()
}

/// Returns the RBAC rules of the agent's service account.
async fn fetch_rbac_rules(api: &KubeClient, namespace: &str) -> Result<Vec<RbacRule>, Error> {
    #[derive(Deserialize)]
    struct Review {
        status: RulesReviewStatus,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct RulesReviewStatus {
        resource_rules: Vec<RbacRule>,
    }
    const PATH: &str = "/apis/authorization.k8s.io/v1/selfsubjectrulesreviews";
    let request = json!({
        "apiVersion": "authorization.k8s.io/v1",
        "kind": "SelfSubjectRulesReview",
        "spec": {"namespace": namespace},
    });
    let review: Review = api.send(Method::POST, PATH, BodyKind::Object, &request).await?;
    Ok(review.status.resource_rules)
}

/// Returns the MCS API versions that the cluster serves; empty if the CRDs are missing.
async fn fetch_mcs_versions(api: &KubeClient) -> Result<Vec<String>, Error> {
    #[derive(Deserialize)]
    struct ApiGroup {
        versions: Vec<ApiGroupVersion>,
    }
    #[derive(Deserialize)]
    struct ApiGroupVersion {
        version: String,
    }
    match api.get::<ApiGroup>("/apis/multicluster.x-k8s.io").await {
        Ok(group) => Ok(group.versions.into_iter().map(|it| it.version).collect()),
        Err(error) if error.is_not_found() => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests;
