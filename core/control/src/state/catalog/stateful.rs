//! What the state remembers of stateful services beyond their current exports: the clusters to
//! which callers are pinned, and the named endpoints that keep virtual IPs while they restart.

use std::collections::{BTreeMap, BTreeSet};

use rialto_types::id::{ClusterName, EndpointName, ServiceName, Timestamp, VipKey};
use rialto_types::object::Spec;
use rialto_types::ordered::CollectTree as _;
use rialto_types::resource::stateful::{ClusterPinning, NamedEndpointStatus, StatefulStatus};
use rialto_types::snapshot::HeadlessEndpoint;
use serde::{Deserialize, Serialize};

use super::merge::Definition;
use crate::limits;
use crate::state::{Effect, Reference, State, service_key};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct StatefulRecord {
    /// The oldest exporter at the time when failover was disabled, and every other cluster that
    /// has exported the service since. A withdrawn export stays, so its callers fail and do not
    /// move to other data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pinning: Option<ClusterPinning>,
    /// Each endpoint with the time since which it has not been ready.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    endpoints: NamedEndpoints,
}

type NamedEndpoints = BTreeMap<EndpointName, Option<Timestamp>>;

impl State {
    /// Updates the records of the changed services, and of those with an expired endpoint.
    pub(in crate::state) fn reconcile_stateful(&mut self, effect: &mut Effect, now: Timestamp) {
        let expired = self.stateful.iter().filter(|(_, record)| {
            record.endpoints.values().any(|absent_since| is_expired(*absent_since, now))
        });
        effect.services.extend(expired.map(|(service, _)| service.clone()));
        for service in &effect.services {
            let before = self.stateful.get(service).cloned().unwrap_or_default();
            let definition = self.own_definition(service);
            let after = StatefulRecord {
                pinning: self.next_pinning(before.pinning.as_ref(), &definition),
                endpoints: self.next_endpoints(&before.endpoints, &definition, now),
            };
            if after == before {
                continue;
            }
            if self.holders.contains_key(service) {
                effect.touched.insert(service_key(service.clone()));
            }
            match after == StatefulRecord::default() {
                true => self.stateful.remove(service),
                false => self.stateful.insert(service.clone(), after),
            };
        }
    }

    fn next_pinning(
        &self,
        before: Option<&ClusterPinning>,
        definition: &Definition,
    ) -> Option<ClusterPinning> {
        let oldest = definition.oldest.as_ref()?;
        let is_withdrawn = |cluster: &ClusterName| {
            self.clusters.contains_key(cluster) && !definition.exporters.contains_key(cluster)
        };
        // The option may have gone only because the export that had it was withdrawn.
        let has_withdrawn =
            before.is_some_and(|it| is_withdrawn(&it.cluster) || it.local.iter().any(is_withdrawn));
        if !definition.disables_failover && !has_withdrawn {
            return None;
        }
        let cluster = before.map_or(oldest, |it| &it.cluster).clone();
        let all = before.into_iter().flat_map(|it| &it.local).chain(definition.exporters.keys());
        let local = all.filter(|it| **it != cluster && self.clusters.contains_key(*it));
        Some(ClusterPinning { local: local.cloned().collect(), cluster })
    }

    fn next_endpoints(
        &self,
        before: &NamedEndpoints,
        definition: &Definition,
        now: Timestamp,
    ) -> NamedEndpoints {
        if !definition.headless {
            return NamedEndpoints::new();
        }
        let ready = ready_endpoints(definition);
        let has_opted_out = |cluster: &ClusterName| {
            definition.exporters.contains_key(cluster)
                && !definition.endpoint_ip_clusters.contains(cluster)
        };
        let mut endpoints = before.clone();
        endpoints.retain(|name, absent_since| {
            *absent_since = absent_since.or(Some(now)).filter(|_| !ready.contains(name));
            self.clusters.contains_key(&name.cluster)
                && !has_opted_out(&name.cluster)
                && !is_expired(*absent_since, now)
        });
        let max = endpoints_max(definition);
        // The service has gained ports.
        while endpoints.len() > max {
            let last = || endpoints.keys().next_back().cloned();
            let Some(dropped) = longest_absent(&endpoints).or_else(last) else { break };
            endpoints.remove(&dropped);
        }
        for name in ready.into_iter().filter(|name| !before.contains_key(name)) {
            if endpoints.len() >= max {
                let Some(longest) = longest_absent(&endpoints) else { break };
                endpoints.remove(&longest);
            }
            endpoints.insert(name, None);
        }
        endpoints
    }

    /// The endpoints of a service that have virtual IPs, whether or not they are ready.
    pub fn named_endpoints(
        &self,
        service: &ServiceName,
    ) -> impl Iterator<Item = &EndpointName> + use<'_> {
        self.stateful.get(service).into_iter().flat_map(|record| record.endpoints.keys())
    }

    /// The cluster of each caller, if the service's failover is disabled. The first cluster of a
    /// FailoverPolicy's order replaces the recorded one, also for the other clusters that it names.
    pub fn pinning(&self, service: &ServiceName) -> Option<ClusterPinning> {
        let recorded = self.stateful.get(service)?.pinning.as_ref()?;
        let referrers = self.referrers(&Reference::Service(service.clone()));
        let policies = referrers.filter_map(|resource| {
            let Spec::FailoverPolicy(spec) = &resource.spec else { return None };
            Some(((resource.metadata.created_at, &resource.metadata.name), spec.order.clusters()))
        });
        let order = policies.min().map(|(_, order)| order).unwrap_or_default();
        let Some(first) = order.first() else { return Some(recorded.clone()) };
        let exporters = recorded.local.iter().chain([&recorded.cluster]);
        let local = exporters.filter(|it| !order.contains(it));
        Some(ClusterPinning { cluster: first.clone(), local: local.cloned().collect() })
    }

    pub(crate) fn stateful_status(
        &self,
        service: &ServiceName,
        definition: &Definition,
    ) -> StatefulStatus {
        let ready = ready_endpoints(definition);
        let status = |name: &EndpointName| {
            let key = VipKey::endpoint(service, name);
            let addresses = self.vips.keys().map(|it| (it.clone(), self.virtual_ips_of(&key, it)));
            let virtual_ips =
                addresses.filter(|(_, addresses)| !addresses.is_empty()).collect_tree();
            NamedEndpointStatus { name: name.clone(), ready: ready.contains(name), virtual_ips }
        };
        // A restricted copy of the state lacks the clusters that its reader may not see.
        let is_visible = |cluster: &ClusterName| self.clusters.contains_key(cluster);
        let endpoints = self.named_endpoints(service).filter(|it| is_visible(&it.cluster));
        let endpoints: Vec<NamedEndpointStatus> = endpoints.map(status).collect();
        let mut pinning = self.pinning(service);
        pinning.iter_mut().for_each(|it| it.local.retain(is_visible));
        let warnings = self.endpoint_warnings(service, definition, &endpoints);
        StatefulStatus { pinning, endpoints, warnings }
    }

    fn endpoint_warnings(
        &self,
        service: &ServiceName,
        definition: &Definition,
        endpoints: &[NamedEndpointStatus],
    ) -> Vec<String> {
        if definition.endpoint_ip_clusters.is_empty() {
            return Vec::new();
        }
        if !definition.headless {
            return vec!["`endpointIps` has no effect, because the service is not headless".into()];
        }
        let mut warnings = Vec::new();
        for cluster in &definition.endpoint_ip_clusters {
            let own = definition.endpoints.iter().filter(|it| it.cluster == *cluster);
            let count = own.filter(|it| it.hostname.is_none()).count();
            warnings.extend((count > 0).then(|| {
                format!(
                    "other clusters cannot reach the endpoints in {cluster} that have no host name \
                     ({count}); use a StatefulSet, or set `hostname`"
                )
            }));
        }
        let bound = endpoints.iter().filter(|it| it.ready).count();
        let beyond = ready_endpoints(definition).len().saturating_sub(bound);
        warnings.extend((beyond > 0).then(|| {
            format!(
                "other clusters cannot reach the endpoints beyond the first {} ({beyond}); split \
                 the service",
                endpoints_max(definition)
            )
        }));
        let is_short = |cluster: &&ClusterName| {
            let mut keys = endpoints.iter().map(|it| VipKey::endpoint(service, &it.name));
            keys.any(|key| self.is_key_waiting(&key, cluster))
        };
        warnings.extend(self.vips.keys().filter(is_short).map(super::vip::exhausted_message));
        warnings
    }
}

/// The ready, named endpoints of the clusters that ask for virtual IPs.
fn ready_endpoints(definition: &Definition) -> BTreeSet<EndpointName> {
    let endpoints = definition.endpoints.iter();
    let asked = endpoints.filter(|it| definition.endpoint_ip_clusters.contains(&it.cluster));
    asked.filter_map(HeadlessEndpoint::name).collect_tree()
}

/// One service must not use up the gateway ports that all services of a cluster share.
fn endpoints_max(definition: &Definition) -> usize {
    let ports = definition.port_numbers().len().max(1);
    limits::ENDPOINT_IPS_MAX.min(limits::ENDPOINT_PORTS_MAX / ports)
}

fn longest_absent(endpoints: &NamedEndpoints) -> Option<EndpointName> {
    let absent = endpoints.iter().filter_map(|(name, since)| Some(((*since)?, name)));
    absent.min().map(|(_, name)| name.clone())
}

fn is_expired(absent_since: Option<Timestamp>, now: Timestamp) -> bool {
    absent_since.is_some_and(|since| since.plus(limits::ENDPOINT_IP_RETENTION) <= now)
}
