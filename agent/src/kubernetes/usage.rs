//! Polls the metrics API for pod CPU and memory use, relative to the pods' limits or requests.
//!
//! Only services with a load-based rate limit are polled, so an agent without such a policy sends
//! no requests.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::StreamExt as _;
use rialto_types::error::Chain;
use rialto_types::id::ServiceName;
use rialto_types::ordered::CollectTree as _;
use rialto_types::snapshot::Snapshot;
use rialto_types::usage::EndpointUsage;
use serde::Deserialize;
use tokio::sync::watch;

use super::api::{Error, KubeClient, concurrently};
use super::object::ObjectList;
use crate::events::send_if_changed;
use crate::limits;

mod quantity;

use quantity::Quantity;

/// Polls every few seconds for as long as the agent runs.
pub(crate) struct MetricsPoller {
    pub(crate) api: KubeClient,
    pub(crate) snapshot: watch::Receiver<Option<Arc<Snapshot>>>,
    pub(crate) usage: watch::Sender<BTreeMap<ServiceName, EndpointUsage>>,
}

#[derive(Debug, Deserialize)]
struct SelectorService {
    #[serde(default)]
    spec: SelectorSpec,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct SelectorSpec {
    selector: BTreeMap<String, String>,
}

/// A pod, reduced to its resource limits and requests.
#[derive(Debug, Deserialize)]
struct PodResources {
    metadata: NameOnly,
    spec: PodContainers,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct PodContainers {
    containers: Vec<Container>,
    /// Includes native sidecars. Other init containers have exited and have no metrics.
    #[serde(default)]
    init_containers: Vec<Container>,
}

#[derive(Debug, Deserialize)]
struct Container {
    name: Box<str>,
    #[serde(default)]
    resources: Resources,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Resources {
    limits: CpuAndMemory,
    requests: CpuAndMemory,
}

/// A pod's usage from `metrics.k8s.io`.
#[derive(Debug, Deserialize)]
struct PodMetrics {
    metadata: NameOnly,
    containers: Vec<ContainerMetrics>,
}

#[derive(Debug, Deserialize)]
struct ContainerMetrics {
    name: Box<str>,
    usage: CpuAndMemory,
}

#[derive(Debug, Deserialize)]
struct NameOnly {
    name: Box<str>,
}

#[derive(Debug, Clone, Copy, Default, Deserialize)]
#[serde(default)]
struct CpuAndMemory {
    cpu: Option<Quantity>,
    memory: Option<Quantity>,
}

impl MetricsPoller {
    pub(crate) async fn run(self) {
        let mut last_error = None;
        loop {
            let wanted =
                self.snapshot.borrow().as_deref().map(services_to_poll).unwrap_or_default();
            let polls = wanted.into_iter().map(|service| async {
                let usage = self.poll(&service).await;
                (service, usage)
            });
            let polls: Vec<_> = concurrently(polls).collect().await;
            let failed = polls.iter().find_map(|(_, usage)| usage.as_ref().err());
            let failed = failed.map(|error| Chain(error).to_string());
            if let Some(error) = failed.as_ref().filter(|_| last_error != failed) {
                tracing::warn!(error, "cannot get pod metrics; is metrics-server installed?");
            }
            last_error = failed;
            let known =
                polls.into_iter().filter_map(|(service, usage)| Some((service, usage.ok()??)));
            send_if_changed(&self.usage, known.collect());
            tokio::time::sleep(limits::USAGE_POLL).await;
        }
    }

    async fn poll(&self, service: &ServiceName) -> Result<Option<EndpointUsage>, Error> {
        let ServiceName { namespace, name } = service;
        let path =
            format!("/api/v1/namespaces/{namespace}/services?fieldSelector=metadata.name={name}");
        let found: ObjectList<SelectorService> = self.api.get(&path).await?;
        let found = found.items.unwrap_or_default();
        let selector = found.first().map(|service| &service.spec.selector);
        let Some(selector) = selector.filter(|it| !it.is_empty()) else { return Ok(None) };
        let labels: Vec<_> = selector.iter().map(|(key, value)| format!("{key}={value}")).collect();
        let query = format!("namespaces/{namespace}/pods?labelSelector={}", labels.join(","));
        let path = format!("/apis/metrics.k8s.io/v1beta1/{query}");
        let measured: ObjectList<PodMetrics> = self.api.get(&path).await?;
        let pods: ObjectList<PodResources> = self.api.get(&format!("/api/v1/{query}")).await?;
        Ok(mean_usage(&pods.items.unwrap_or_default(), &measured.items.unwrap_or_default()))
    }
}

/// Returns the services with a load-based rate limit, up to the maximum.
fn services_to_poll(snapshot: &Snapshot) -> Vec<ServiceName> {
    let limited = snapshot.traffic.values().filter(|entry| {
        let mut limits = entry.limits.iter().flat_map(|limits| &limits.value);
        limits.any(|limit| limit.above.is_some())
    });
    limited.map(|entry| entry.service.clone()).take(limits::USAGE_SERVICES_MAX).collect()
}

fn mean_usage(pods: &[PodResources], measured: &[PodMetrics]) -> Option<EndpointUsage> {
    let by_name: BTreeMap<&str, &PodResources> =
        pods.iter().map(|pod| (&*pod.metadata.name, pod)).collect_tree();
    let each: Vec<EndpointUsage> = measured
        .iter()
        .filter_map(|measured| Some(pod_usage(by_name.get(&*measured.metadata.name)?, measured)))
        .collect();
    EndpointUsage::mean(&each)
}

/// Returns usage relative to each container's limit, or else its request. Skips containers with
/// neither.
fn pod_usage(pod: &PodResources, measured: &PodMetrics) -> EndpointUsage {
    let percent = |part: fn(&CpuAndMemory) -> Option<Quantity>| {
        let mut used = 0.0;
        let mut allowed = 0.0;
        for container in pod.spec.containers.iter().chain(&pod.spec.init_containers) {
            let Resources { limits, requests } = &container.resources;
            let may_use = part(limits).or_else(|| part(requests));
            let uses = measured.containers.iter().find(|it| it.name == container.name);
            if let (Some(may_use), Some(uses)) = (may_use, uses.and_then(|it| part(&it.usage))) {
                used += uses.0;
                allowed += may_use.0;
            }
        }
        quantity::percent(used, allowed)
    };
    EndpointUsage { cpu_percent: percent(|it| it.cpu), memory_percent: percent(|it| it.memory) }
}

#[cfg(test)]
mod tests;
