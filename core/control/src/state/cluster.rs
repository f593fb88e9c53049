//! Per-cluster state, and the rules for changing, draining and deleting a cluster.

use std::net::IpAddr;

use rialto_types::format::Format;
use rialto_types::id::{
    ClusterName, Namespace, ResourceName, Revision, ServiceName, Timestamp, VipKey,
};
use rialto_types::map::Map;
use rialto_types::object::{Key, Kind, Resource, Spec};
use rialto_types::report::ReportedService;
use rialto_types::resource::cluster::{ClusterSpec, GatewayAddress};
use rialto_types::resource::spec::Reference;
use serde::{Deserialize, Serialize};

use super::rotation::{CaRotation, DomainCas};
use super::trust::SealedCa;
use super::{ApplyContext, ApplyError, Effect, State, cluster_key, service_key};

/// A cluster's state besides its Cluster object: its CA and its agent's latest report.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct ClusterRecord {
    pub(super) issuer: SealedCa,
    /// The agent's epoch and revision; `None` until it first reported.
    pub(super) position: Option<Revision>,
    /// Sorted and deduplicated. `None` means that every namespace exists in the cluster.
    pub(super) namespaces: Option<Vec<Namespace>>,
    pub(super) gateways: Vec<GatewayAddress>,
    pub(super) services: Map<ServiceName, ServiceRecord>,
    /// `None` if the control plane allocates the virtual IPs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) virtual_ips: Option<Map<VipKey, Vec<IpAddr>>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) rotation: Option<CaRotation>,
    /// The join token of the agent that joined last, if that agent remembers it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) joined_by: Option<ResourceName>,
}

/// A service as one cluster reported it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct ServiceRecord {
    pub(super) service: ReportedService,
    /// When the cluster's own registry began to export it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) exported_since: Option<Timestamp>,
}

/// A read-only view of a cluster.
#[derive(Debug, Clone, Copy)]
pub struct ClusterView<'a> {
    pub name: &'a ClusterName,
    pub spec: &'a ClusterSpec,
    pub issuer: &'a SealedCa,
    pub rotation: Option<&'a CaRotation>,
    /// The join token of the agent that joined last, if that agent remembers it.
    pub joined_by: Option<&'a ResourceName>,
    /// Sorted and deduplicated. `None` means that every namespace exists in the cluster.
    pub namespaces: Option<&'a [Namespace]>,
    pub gateways: &'a [GatewayAddress],
    /// The agent's epoch and revision of the last report; `None` until it first reported.
    pub report_revision: Option<Revision>,
    pub services: usize,
}

impl<'a> ClusterView<'a> {
    pub fn cas(&self) -> DomainCas<'a> {
        DomainCas { issuer: self.issuer, rotation: self.rotation }
    }

    pub fn has_namespace(&self, namespace: &Namespace) -> bool {
        self.namespaces.is_none_or(|namespaces| namespaces.binary_search(namespace).is_ok())
    }
}

impl State {
    /// The oldest format that can represent this state.
    pub fn format(&self) -> Format {
        let members = match () {
            () if !self.statements.is_empty() => Format::EIGHTH,
            () if !self.rollouts.is_empty() => Format::FIFTH,
            () if self.last_gone > 0 => Format::THIRD,
            () => Format::FIRST,
        };
        let clusters = self.clusters.values().flat_map(|record| {
            let services = record.services.values().map(|current| current.service.format());
            record.gateways.iter().map(GatewayAddress::format).chain(services)
        });
        let objects = Kind::ALL.into_iter().flat_map(|kind| self.resources(kind));
        clusters.chain(objects.map(Resource::format)).fold(members.max(self.kinds), Format::max)
    }

    pub fn cluster(&self, name: &ClusterName) -> Option<ClusterView<'_>> {
        let (name, record) = self.clusters.get_key_value(name)?;
        Some(ClusterView {
            name,
            spec: self.cluster_spec(name)?,
            issuer: &record.issuer,
            rotation: record.rotation.as_ref(),
            joined_by: record.joined_by.as_ref(),
            namespaces: record.namespaces.as_deref(),
            gateways: &record.gateways,
            report_revision: record.position,
            services: record.services.len(),
        })
    }

    pub fn clusters(&self) -> impl Iterator<Item = ClusterView<'_>> {
        self.clusters.keys().filter_map(|name| self.cluster(name))
    }

    pub fn cluster_count(&self) -> usize {
        self.clusters.len()
    }

    pub fn cluster_spec(&self, name: &ClusterName) -> Option<&ClusterSpec> {
        let Spec::Cluster(spec) = &self.objects.get(&cluster_key(name))?.spec else { return None };
        Some(spec)
    }

    /// The effect of draining a cluster: the services that move to other clusters, and those that
    /// it keeps serving because no other cluster can.
    pub fn drain_effect(&self, cluster: &ClusterName) -> (Vec<ServiceName>, Vec<ServiceName>) {
        let Some(record) = self.clusters.get(cluster) else { return Default::default() };
        let exported = record.services.keys().filter_map(|service| {
            let definition = self.own_definition(service);
            definition.clusters.contains_key(cluster).then_some((service, definition))
        });
        let mut moved = Vec::new();
        let mut kept = Vec::new();
        for (service, definition) in exported {
            let boundaries = self.boundaries(service);
            if !self.is_within(&boundaries, (cluster, cluster)) {
                continue;
            }
            let takes_over = |other: &ClusterName| {
                other != cluster
                    && self.cluster_spec(other).is_some_and(|spec| !spec.drained)
                    && self.is_within(&boundaries, (cluster, other))
            };
            let elsewhere =
                self.pinning(service).is_none() && definition.clusters.keys().any(takes_over);
            if elsewhere { &mut moved } else { &mut kept }.push(service.clone());
        }
        (moved, kept)
    }

    pub(super) fn set_drained(
        &mut self,
        cluster: &ClusterName,
        drained: bool,
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        let key = cluster_key(cluster);
        let unknown = || ApplyError::ClusterUnknown { cluster: cluster.clone() };
        let current = self.objects.get(&key).ok_or_else(unknown)?;
        let Spec::Cluster(spec) = &current.spec else { return Err(unknown()) };
        if spec.drained == drained {
            return Ok(self.no_op_effect(&key));
        }
        let spec = Spec::Cluster(ClusterSpec { drained, ..spec.clone() });
        let metadata = current.metadata.clone();
        let mut effect = self.write_object(Resource { metadata, spec }, at);
        effect.summary = format!("{} {key}", if drained { "drained" } else { "undrained" });
        Ok(effect)
    }

    pub(super) fn admit_agent(
        &mut self,
        cluster: &ClusterName,
        token: Option<ResourceName>,
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        let unknown = || ApplyError::ClusterUnknown { cluster: cluster.clone() };
        let replaced = self.remove_replaced_machine(cluster);
        self.clusters.get_mut(cluster).ok_or_else(unknown)?.joined_by = token;
        let mut effect = self.orphan_policies_of(cluster, at);
        effect.touched.extend(replaced);
        Ok(effect)
    }

    /// Clears `joined_by`, because a backup does not know the agents that joined after it.
    pub(super) fn clear_joined_by(&mut self) {
        for name in self.clusters.keys().cloned().collect::<Vec<_>>() {
            // A deleted gateway machine must stay out.
            if self.gateway_machines(&name).next().is_none() {
                self.clusters.get_mut(&name).expect("just listed").joined_by = None;
            }
        }
    }

    /// Rejects a change to a virtual IP range that is in use: a service keeps its address for life.
    pub(super) fn check_vip_ranges(&self, cluster: &Resource) -> Result<(), ApplyError> {
        let Spec::Cluster(spec) = &cluster.spec else { return Ok(()) };
        let name = super::cluster_name(&cluster.metadata.name);
        let Some(current) = self.cluster_spec(&name) else { return Ok(()) };
        let in_use = self.vips.get(&name).is_some_and(|table| !table.is_empty());
        let changed = if current.vip_range != spec.vip_range {
            "spec.vipRange"
        } else if current.vip_range6 != spec.vip_range6 {
            "spec.vipRange6"
        } else {
            return Ok(());
        };
        if !in_use {
            return Ok(());
        }
        let reason = "services have virtual IPs in this range, and those are for life; make a new \
                      cluster with the new range instead";
        Err(ApplyError::Field { key: cluster.key(), field: changed.into(), reason: reason.into() })
    }

    pub(super) fn put_cluster(
        &mut self,
        resource: Resource,
        fresh_issuer: Option<SealedCa>,
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        let name = super::cluster_name(&resource.metadata.name);
        let is_new = !self.clusters.contains_key(&name);
        if is_new {
            let missing = ApplyError::IssuerMissing { cluster: name.clone() };
            let issuer = fresh_issuer.ok_or(missing)?;
            self.check_sealing_key(&issuer)?;
            let record = ClusterRecord {
                issuer,
                rotation: None,
                joined_by: None,
                position: None,
                namespaces: None,
                gateways: Vec::new(),
                services: Map::default(),
                virtual_ips: None,
            };
            self.clusters.insert(name.clone(), record);
            self.vips.insert(name.clone(), Default::default());
        }
        let mut effect = self.write_object(resource, at);
        if is_new {
            // The new cluster needs an address for every service of the others.
            effect.services.extend(self.addressed_services(&name));
        }
        Ok(effect)
    }

    pub(super) fn check_cluster_unused(&self, key: &Key) -> Result<(), ApplyError> {
        let name = &super::cluster_name(&key.name);
        let referrers = self.referrers(&Reference::Cluster(name.clone())).map(Resource::key);
        // Tokens and hosts are deleted with their cluster, and so is most of what only it states.
        let referrers = referrers.filter(|key| {
            !matches!(key.kind, Kind::JoinToken | Kind::Host) && !self.goes_with_cluster(key, name)
        });
        let referrers: Vec<Key> = referrers.collect();
        let by: Vec<String> = referrers.iter().map(Key::to_string).collect();
        if !by.is_empty() {
            let hint = if referrers.iter().any(|key| self.owning_cluster(key).is_some()) {
                "remove the cluster's name from these objects first; for one that a lost cluster \
                 states, use `rialto apply --take-over`"
            } else {
                "remove the cluster's name from these objects first"
            };
            return Err(ApplyError::InUse { key: key.clone(), by, hint });
        }
        self.check_unused_by_staged(key, &Reference::Cluster(name.clone()))?;
        // A dead cluster cannot withdraw its exports, so draining it is accepted instead.
        let drained = self.cluster_spec(name).is_some_and(|spec| spec.drained);
        let Some(record) = self.clusters.get(name) else { return Ok(()) };
        let exported = record.services.keys().filter(|service| self.is_exported_by(service, name));
        let by: Vec<String> = exported.map(|s| service_key(s.clone()).to_string()).collect();
        if drained || by.is_empty() {
            return Ok(());
        }
        let hint = "the cluster still exports these; drain it first (`rialto drain CLUSTER`)";
        Err(ApplyError::InUse { key: key.clone(), by, hint })
    }

    pub(super) fn remove_cluster(&mut self, name: &ClusterName, effect: &mut Effect) {
        self.vips.remove(name);
        self.gateway_ports.remove(name);
        self.requested.remove(name);
        let Some(removed) = self.clusters.remove(name) else { return };
        for service in removed.1.services.keys() {
            self.unindex_service(service, name);
            effect.touched.insert(service_key(service.clone()));
            effect.services.insert(service.clone());
        }
        let naming = self.objects.referrers(&Reference::Cluster(name.clone())).map(Resource::key);
        let tokens: Vec<Key> =
            naming.filter(|key| matches!(key.kind, Kind::JoinToken | Kind::Host)).collect();
        for token in tokens {
            self.objects.remove(&token);
            effect.touched.insert(token);
        }
    }
}
