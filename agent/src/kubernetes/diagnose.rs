//! What an agent looks at in its own cluster every now and then, for `rialto check`: what no watch
//! tells, and what a person has to put right.
//!
//! ```text
//! API server, cluster's DNS, a gateway ──▶ Facts ──judge──▶ findings ──▶ bridge
//! ```

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use crate::limits;
use http::Method;
use rialto_types::error::Chain;
use rialto_types::finding::Finding;
use rialto_types::id::{ClusterName, InstanceId};
use rialto_wire::identity;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::json;
use tokio::net::TcpStream;
use tokio::sync::watch;

use super::api::{BodyKind, Error, KubeClient};
use super::mcs::ImportHealth;
use crate::config::AgentMode;

mod evaluate;
mod event;
pub mod names;
mod source;

use evaluate::{ClusterFacts, RbacRule};

/// What is needed to look.
#[derive(Debug)]
pub struct ClusterDiagnostics {
    pub api: KubeClient,
    /// Where our own parts run.
    pub namespace: String,
    pub mode: AgentMode,
    /// `HOST:PORT` of a Service that leads to our gateways' admin listeners.
    pub probe: Option<String>,
    /// The Secret and the Lease that are ours by name.
    pub secret: String,
    pub lease: String,
    /// Gateways that run and whose address other clusters cannot be told.
    pub unaddressed: watch::Receiver<Vec<InstanceId>>,
    /// How the imports stand.
    pub imports: watch::Receiver<ImportHealth>,
    pub findings: watch::Sender<Vec<Finding>>,
}

impl ClusterDiagnostics {
    /// Looks until dropped.
    pub async fn run(mut self) {
        let mut reported = Vec::new();
        loop {
            let facts = self.collect_facts().await;
            let found = evaluate::evaluate(&facts);
            match self.emit_events(event::changed(&reported, &found)).await {
                Ok(()) => reported = event::baseline(reported, &found),
                Err(error) => {
                    let error = Chain(&error);
                    tracing::debug!(%error, "an event was not written; it is tried again");
                }
            }
            self.findings.send_if_modified(|current| {
                let differs = *current != found;
                *current = found;
                differs
            });
            let names_fail =
                facts.names.is_some_and(|it| it != Ok(names::ForwardingStatus::Forwarded));
            tokio::select! {
                () = tokio::time::sleep(limits::DIAGNOSE_INTERVAL) => {}
                () = names_resolve(), if names_fail => {}
                changed = self.unaddressed.changed() => if changed.is_err() { return },
                // Who only observes has nobody who makes imports.
                Ok(()) = self.imports.changed() => {}
            }
        }
    }

    async fn emit_events(&self, news: Vec<&Finding>) -> Result<(), Error> {
        if news.is_empty() {
            return Ok(());
        }
        let path = format!("/api/v1/namespaces/{}/events", self.namespace);
        for finding in news {
            let event = event::manifest(finding, &self.namespace, &self.lease, identity::now());
            self.api.send::<IgnoredAny>(Method::POST, &path, BodyKind::Object, &event).await?;
        }
        Ok(())
    }

    async fn collect_facts(&mut self) -> ClusterFacts {
        let result = async {
            let rules = rules(&self.api, &self.namespace).await?;
            Ok((rules, exports(&self.api).await?))
        };
        let result = result.await.map_err(|error: Error| Chain(&error).to_string());
        let controls = self.mode == AgentMode::Control;
        let names = match controls {
            true => Some(names::query(Path::new(names::RESOLVER_FILE)).await),
            false => None,
        };
        let seen = match self.probe.as_deref().filter(|_| controls) {
            Some(probe) => Some(source::probe(probe).await),
            None => None,
        };
        let imports = self.imports.borrow_and_update().clone();
        let unreached = unreached(&imports.pods).await;
        let (rules, exports) = match result {
            Ok((rules, exports)) => (Ok(rules), Ok(exports)),
            Err(text) => (Err(text.clone()), Err(text)),
        };
        ClusterFacts {
            mode: self.mode,
            secret: self.secret.clone(),
            lease: self.lease.clone(),
            rules,
            exports,
            names,
            sources: seen,
            unaddressed: self.unaddressed.borrow_and_update().clone(),
            imports: controls.then_some(imports),
            unreached,
        }
    }
}

async fn names_resolve() {
    loop {
        tokio::time::sleep(limits::DIAGNOSE_DNS_RETRY).await;
        if names::query(Path::new(names::RESOLVER_FILE)).await
            == Ok(names::ForwardingStatus::Forwarded)
        {
            return;
        }
    }
}

/// One connection to a gateway: from where we called, and from where the gateway saw it come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SourceAddresses {
    pub(crate) own: IpAddr,
    pub(crate) observed: IpAddr,
}

/// The clusters whose pods do not answer ours. One that refuses is reached.
async fn unreached(pods: &BTreeMap<ClusterName, SocketAddr>) -> Vec<(ClusterName, SocketAddr)> {
    let probes = pods.iter().map(async |(cluster, address)| {
        let within = limits::POD_PROBE_TIMEOUT;
        let result = tokio::time::timeout(within, TcpStream::connect(address)).await;
        let is_reached = match result {
            Ok(Ok(_)) => true,
            Ok(Err(error)) => error.kind() == std::io::ErrorKind::ConnectionRefused,
            Err(_) => false,
        };
        (!is_reached).then(|| (cluster.clone(), *address))
    });
    futures::future::join_all(probes).await.into_iter().flatten().collect()
}

/// What our service account may do, as the API server says it.
async fn rules(api: &KubeClient, namespace: &str) -> Result<Vec<RbacRule>, Error> {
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

/// The versions in which the cluster has the kinds of the MCS API; none where it lacks them.
async fn exports(api: &KubeClient) -> Result<Vec<String>, Error> {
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
