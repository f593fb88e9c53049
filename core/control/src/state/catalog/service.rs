//! Services across clusters: where they exist, who exports them, their merged definitions and their
//! virtual IPs.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use rialto_types::format::Format;
use rialto_types::id::{ClusterName, ServiceName, Timestamp, VipKey};
use rialto_types::map::Map;
use rialto_types::object::{Document, Key, Kind, Metadata, Resource, Spec};
use rialto_types::ordered::CollectTree as _;
use rialto_types::resource::api_source::ApiSource;
use rialto_types::resource::cluster::ClusterSpec;
use rialto_types::resource::direct_access::DirectAccessStatus;
use rialto_types::resource::naming::EXTERNAL_HOST_LABEL;
use rialto_types::resource::owner::Owner;
use rialto_types::resource::service::{
    ServiceExportSpec, ServiceInCluster, ServiceOrigin, ServiceSpec, ServiceStatus, dns_name,
};

use super::merge::{ClusterExport, Definition, merge};
use super::vip;
use crate::state::{ApplyError, Effect, State, service_key};

impl State {
    /// A service's status, merged from all clusters, without endpoint health.
    pub fn service_status(&self, service: &ServiceName) -> Option<ServiceStatus> {
        let mut status = self.status_without_addresses(service)?;
        if !status.headless && status.clusters.values().any(|it| it.exported) {
            let addresses = self.vips.keys().map(|it| (it.clone(), self.virtual_ips(service, it)));
            status.virtual_ips = addresses.filter(|(_, it)| !it.is_empty()).collect_tree();
        }
        Some(status)
    }

    /// Leaves out the virtual IPs, which cost a lookup for each cluster.
    pub fn status_without_addresses(&self, service: &ServiceName) -> Option<ServiceStatus> {
        if !self.holders.contains_key(service) {
            return None;
        }
        let (holders, definition) = self.clusters_and_definition(service);
        let boundaries = self.boundaries(service);
        let clusters = holders.into_iter().map(|(cluster, exported_by)| {
            let exported = exported_by.is_some();
            let origin = self.service_origin(service, cluster).cloned();
            let denial = definition.deny_direct.get(cluster);
            let inside = ServiceInCluster {
                exported,
                exported_by,
                excluded: !self.is_within(&boundaries, (cluster, cluster)),
                endpoints: Vec::new(),
                origin,
                direct_access: denial.map(|_| self.untested_direct_access(cluster)),
                direct_access_exceptions: denial.cloned().unwrap_or_default().exceptions,
            };
            (cluster.clone(), inside)
        });
        let clusters = clusters.collect_tree();
        let mut conflicts = definition.conflict_texts();
        let crowded = self.vips.iter().filter(|(_, table)| table.waiting().next().is_some());
        let crowded = crowded.filter(|(cluster, _)| self.is_waiting_for_vip(service, cluster));
        conflicts.extend(crowded.map(|(cluster, _)| vip::exhausted_message(cluster)));
        let crowded = self.gateway_ports.iter().filter(|(_, table)| table.lacks_port(service));
        conflicts.extend(crowded.map(|(cluster, _)| vip::ports_exhausted_message(cluster)));
        Some(ServiceStatus {
            dns_name: dns_name(service),
            aliases: self.aliases(service),
            external_host: self.external_spec(service).map(|spec| spec.host.clone()),
            not_carried: definition.unsupported_ports(),
            headless: definition.headless,
            client_affinity: definition.client_affinity(),
            ports: definition.all_ports(),
            clusters,
            virtual_ips: BTreeMap::new(),
            conflicts,
            refused_exports: self.refused_exports(service),
            guardrails: self.guardrail_names(&service.namespace),
            boundaries: boundaries.iter().map(ToString::to_string).collect(),
            stateful: self.stateful_status(service, &definition),
        })
    }

    fn untested_direct_access(&self, cluster: &ClusterName) -> DirectAccessStatus {
        if self.has_own_virtual_ips(cluster) {
            return DirectAccessStatus::unknown("its agent has reported no recent probe");
        }
        DirectAccessStatus::open("only a Kubernetes agent in mode `Control` can close them")
    }

    /// The virtual IPs at which a cluster's workloads reach a service, IPv4 first.
    pub fn virtual_ips(&self, service: &ServiceName, cluster: &ClusterName) -> Vec<IpAddr> {
        self.virtual_ips_of(&VipKey::service(service), cluster)
    }

    pub(crate) fn virtual_ips_of(&self, key: &VipKey, cluster: &ClusterName) -> Vec<IpAddr> {
        if let Some(reported) = self.reported_vips(cluster) {
            return reported.get(key).cloned().unwrap_or_default();
        }
        let number = self.vips.get(cluster).and_then(|table| table.number(key));
        let addresses = |number| Some(vip::addresses(number, self.cluster_spec(cluster)?));
        number.and_then(addresses).unwrap_or_default()
    }

    /// Maps each service port to the port on which a cluster's gateways listen for it. Empty if
    /// they listen on the service's virtual IPs.
    pub fn gateway_ports(
        &self,
        service: &ServiceName,
        cluster: &ClusterName,
    ) -> BTreeMap<u16, u16> {
        self.gateway_ports_of(&VipKey::service(service), cluster)
    }

    pub(crate) fn gateway_ports_of(
        &self,
        key: &VipKey,
        cluster: &ClusterName,
    ) -> BTreeMap<u16, u16> {
        let table = self.gateway_ports.get(cluster);
        table.map(|table| table.gateway_ports(key)).unwrap_or_default()
    }

    /// Whether the cluster's platform allocates the virtual IPs, in which case its agent writes
    /// imports.
    pub fn has_own_virtual_ips(&self, cluster: &ClusterName) -> bool {
        self.reported_vips(cluster).is_some()
    }

    /// The virtual IPs that the cluster's platform allocated, if it allocates them.
    pub(crate) fn reported_vips(&self, cluster: &ClusterName) -> Option<&Map<VipKey, Vec<IpAddr>>> {
        self.clusters.get(cluster)?.virtual_ips.as_ref()
    }

    pub fn service_origin(
        &self,
        name: &ServiceName,
        cluster: &ClusterName,
    ) -> Option<&ServiceOrigin> {
        self.clusters.get(cluster)?.services.get(name)?.service.origin.as_deref()
    }

    /// The origin of each export that comes from another source than a registry file.
    pub fn export_origins(&self, service: &ServiceName) -> Vec<(&ClusterName, &ServiceOrigin)> {
        let exports = self.exports(service).into_iter();
        exports.filter_map(|it| Some((it.cluster, it.service.origin.as_deref()?))).collect()
    }

    /// Whether a cluster exports the service, or the one of which it is a subset.
    pub fn is_exported(&self, service: &ServiceName) -> bool {
        self.has_export(service)
            || self
                .subset(service)
                .is_some_and(|it| !self.subset_definition(&it).clusters.is_empty())
    }

    pub(crate) fn has_export(&self, service: &ServiceName) -> bool {
        self.holders_of(service).any(|cluster| self.is_exported_by(service, cluster))
    }

    pub(crate) fn is_exported_by(&self, service: &ServiceName, cluster: &ClusterName) -> bool {
        self.requested_exports(service, [cluster]).next().is_some()
            && self.may_export(cluster, &service.namespace)
    }

    /// How many services a cluster exports.
    pub fn export_count(&self, cluster: &ClusterName) -> usize {
        let Some(record) = self.clusters.get(cluster) else { return 0 };
        record.services.keys().filter(|service| self.is_exported_by(service, cluster)).count()
    }

    pub(crate) fn service_document(&self, service: &ServiceName) -> Option<Document> {
        Some(document(service, &self.service_status(service)?))
    }

    /// All services that exist in any cluster.
    pub fn services(&self) -> impl Iterator<Item = &ServiceName> {
        self.holders.keys()
    }

    pub(crate) fn has_service(&self, service: &ServiceName) -> bool {
        self.holders.contains_key(service)
    }

    /// The clusters that have a service, each with the owner of its export there, and the merged
    /// definition. If no cluster exports the service, its unexported definitions are merged.
    pub fn clusters_and_definition(
        &self,
        service: &ServiceName,
    ) -> (BTreeMap<&ClusterName, Option<Owner>>, Definition) {
        let exports = self.exports(service);
        let holders = self.holders_of(service);
        let mut owners: BTreeMap<&ClusterName, Option<Owner>> =
            holders.map(|cluster| (cluster, None)).collect_tree();
        for export in &exports {
            owners.insert(export.cluster, Some(export.owner.clone()));
        }
        let is_exported = !exports.is_empty();
        (owners, merge(if is_exported { exports } else { self.implied_exports(service) }))
    }

    pub fn definition(&self, service: &ServiceName) -> Definition {
        let subset = self.subset(service);
        subset.map_or_else(|| self.own_definition(service), |it| self.subset_definition(&it))
    }

    /// The merged exports of this very name; empty for a subset.
    pub(crate) fn own_definition(&self, service: &ServiceName) -> Definition {
        merge(self.exports(service))
    }

    pub(crate) fn is_waiting_for_vip(&self, service: &ServiceName, cluster: &ClusterName) -> bool {
        self.is_key_waiting(&VipKey::service(service), cluster)
    }

    pub(crate) fn is_key_waiting(&self, key: &VipKey, cluster: &ClusterName) -> bool {
        let is_ours = self.reported_vips(cluster).is_none();
        is_ours && self.vips.get(cluster).is_some_and(|table| table.is_waiting(key))
    }

    /// The clusters that have a service, exported or not.
    fn holders_of(&self, service: &ServiceName) -> impl Iterator<Item = &ClusterName> + use<'_> {
        self.holders.get(service).into_iter().flatten()
    }

    fn exports(&self, service: &ServiceName) -> Vec<ClusterExport<'_>> {
        let granted = self.holders_of(service).filter(|it| self.may_export(it, &service.namespace));
        self.requested_exports(service, granted).collect()
    }

    /// The API source that a cluster's export of the service names.
    pub fn api_source(&self, service: &ServiceName, cluster: &ClusterName) -> Option<ApiSource> {
        let api = self.requested_exports(service, [cluster]).next()?.options.api?;
        self.may_export(cluster, &service.namespace).then_some(*api)
    }

    /// The API sources of a cluster's exports, by service.
    pub fn api_sources(&self, cluster: &ClusterName) -> BTreeMap<ServiceName, ApiSource> {
        let services = self.clusters.get(cluster).into_iter().flat_map(|it| it.services.keys());
        services.filter_map(|it| Some((it.clone(), self.api_source(it, cluster)?))).collect_tree()
    }

    /// The clusters that would export a service if a grant covered its namespace.
    pub fn refused_exports(&self, service: &ServiceName) -> Vec<ClusterName> {
        let barred = self.holders_of(service).filter(|it| !self.may_export(it, &service.namespace));
        self.requested_exports(service, barred).map(|export| export.cluster.clone()).collect()
    }

    /// What the clusters' registries and the ServiceExport ask for, whether or not it is granted.
    fn requested_exports<'a>(
        &self,
        service: &ServiceName,
        clusters: impl IntoIterator<Item = &'a ClusterName>,
    ) -> impl Iterator<Item = ClusterExport<'_>> {
        let object = self.objects.get(&export_key(service));
        let object = object.and_then(|resource| {
            let Spec::ServiceExport(spec) = &resource.spec else { return None };
            Some((spec, resource.metadata.created_at.unwrap_or_default()))
        });
        let export = move |cluster: &ClusterName| {
            let (cluster, record) = self.clusters.get_key_value(cluster)?;
            let reported = record.services.get(service)?;
            let object = object
                .filter(|(spec, _)| spec.clusters.is_empty() || spec.clusters.contains(cluster));
            let by_object = object.map(|(_, since)| since);
            let options = object.map(|(spec, _)| spec.options()).unwrap_or_default();
            let options = options.union(&reported.service.options);
            let since = match (reported.exported_since, by_object) {
                (Some(own), Some(object)) => own.min(object),
                (since, None) | (None, since) => since?,
            };
            let owner = match reported.exported_since {
                Some(_) => Owner::Agent(cluster.clone()),
                None => Owner::Bridge,
            };
            Some(ClusterExport { cluster, since, owner, service: &reported.service, options })
        };
        // No other service of that name may take the calls to an external server.
        let external = self.external_spec(service);
        let is_allowed = move |export: &ClusterExport<'_>| {
            let is_marked = export.service.labels.contains_key(EXTERNAL_HOST_LABEL);
            external.is_none_or(|spec| is_marked && spec.clusters.contains(export.cluster))
        };
        clusters.into_iter().filter_map(export).filter(is_allowed)
    }

    /// Treats every cluster's copy of an unexported service as an export, so that they can be
    /// merged.
    fn implied_exports(&self, service: &ServiceName) -> Vec<ClusterExport<'_>> {
        let holders = self.holders_of(service);
        let holding = |cluster: &ClusterName| {
            let (cluster, record) = self.clusters.get_key_value(cluster)?;
            let service = &record.services.get(service)?.service;
            let owner = Owner::Agent(cluster.clone());
            let (since, options) = Default::default();
            Some(ClusterExport { cluster, since, owner, service, options })
        };
        holders.filter(|it| self.may_export(it, &service.namespace)).filter_map(holding).collect()
    }

    pub(crate) fn check_export(&self, export: &Resource) -> Result<(), ApplyError> {
        let Spec::ServiceExport(spec) = &export.spec else { return Ok(()) };
        self.check_agent_exports(&export.key(), &spec.clusters)
    }

    /// Rejects a ServiceExport for a cluster whose own registry already exports the service. An
    /// empty `clusters` means all clusters.
    pub(crate) fn check_agent_exports(
        &self,
        key: &Key,
        clusters: &[ClusterName],
    ) -> Result<(), ApplyError> {
        let (Kind::ServiceExport, Some(namespace)) = (key.kind, &key.namespace) else {
            return Ok(());
        };
        let service = ServiceName::new(namespace.clone(), key.name.clone());
        let spec = ServiceExportSpec { clusters: clusters.to_vec(), ..Default::default() };
        let Some(cluster) = self.exported_twice(&service, &spec).next() else { return Ok(()) };
        let owner = Owner::Agent(cluster.clone());
        Err(ApplyError::NotOwner { key: key.clone(), owner })
    }

    /// The clusters in `spec` whose own registry also exports the service.
    pub(crate) fn exported_twice(
        &self,
        service: &ServiceName,
        spec: &ServiceExportSpec,
    ) -> impl Iterator<Item = &ClusterName> {
        let holders = self.holders_of(service);
        let named = holders.filter(|c| spec.clusters.is_empty() || spec.clusters.contains(c));
        named.filter(|cluster| {
            let reported = self.clusters.get(*cluster).and_then(|r| r.services.get(service));
            reported.is_some_and(|reported| reported.exported_since.is_some())
                && self.may_export(cluster, &service.namespace)
        })
    }

    /// If `key` is a ServiceExport, marks the service of the same name as changed.
    pub(in crate::state) fn mark_export_changed(&self, key: &Key, effect: &mut Effect) {
        let (Kind::ServiceExport, Some(namespace)) = (key.kind, &key.namespace) else { return };
        let service = ServiceName::new(namespace.clone(), key.name.clone());
        if self.holders.contains_key(&service) {
            effect.touched.insert(service_key(service.clone()));
            effect.services.insert(service);
        }
    }

    pub(crate) fn unindex_service(&mut self, service: &ServiceName, cluster: &ClusterName) {
        let Some(holders) = self.holders.get_mut(service) else { return };
        holders.remove(cluster);
        if holders.is_empty() {
            self.holders.remove(service);
        }
    }

    /// Allocates and releases virtual IPs after `services` changed, and returns the services whose
    /// addresses changed. A service gets an address when it is first exported anywhere, and keeps
    /// it while any cluster has the service.
    pub(crate) fn reconcile_vips(
        &mut self,
        services: &BTreeSet<ServiceName>,
        now: Timestamp,
    ) -> impl Iterator<Item = ServiceName> + use<> {
        let waiting = self.vips.values().flat_map(|table| table.waiting()).map(|key| &key.service);
        // Nodes of earlier releases do not retry gateway ports, and all nodes must agree.
        let ports = self.gateway_ports.values().filter(|_| self.agreed >= Format::EIGHTH);
        let waiting =
            waiting.chain(ports.flat_map(|it| it.waiting()).map(|key| &key.owner.service));
        let due: BTreeSet<ServiceName> = services.iter().chain(waiting).cloned().collect();
        if due.is_empty() {
            return BTreeSet::new().into_iter();
        }
        let specs: BTreeMap<ClusterName, ClusterSpec> = {
            let spec = |name: &ClusterName| Some((name.clone(), self.cluster_spec(name)?.clone()));
            self.vips.keys().filter_map(spec).collect_tree()
        };
        let changed = due.into_iter().filter(|it| self.reconcile_addresses(it, &specs, now));
        changed.collect::<BTreeSet<_>>().into_iter()
    }

    /// Returns whether any address of the service changed.
    fn reconcile_addresses(
        &mut self,
        service: &ServiceName,
        specs: &BTreeMap<ClusterName, ClusterSpec>,
        now: Timestamp,
    ) -> bool {
        let definition = self.own_definition(service);
        let needs_one = !definition.clusters.is_empty() && !definition.headless;
        let is_defined = self.holders.contains_key(service);
        let own = VipKey::service(service);
        let endpoints: Vec<VipKey> =
            self.named_endpoints(service).map(|it| VipKey::endpoint(service, it)).collect();
        let ports = definition.port_numbers();
        let demand = self.demand_for(service);
        let imports = |(cluster, spec): (&ClusterName, &ClusterSpec)| {
            spec.imports.request_timeout().is_none() || demand.is_wanted_by(cluster, &spec.imports)
        };
        let is_imported: Vec<bool> = specs.iter().map(imports).collect();
        let mut is_changed = false;
        for ((cluster, spec), is_imported) in specs.iter().zip(is_imported) {
            let Some(table) = self.vips.get_mut(cluster) else { continue };
            if !is_imported && !table.has_service(service) {
                continue;
            }
            // A cluster reaches its own endpoints directly.
            let is_remote =
                |key: &&VipKey| key.endpoint.as_ref().is_some_and(|it| it.cluster != *cluster);
            let remote = endpoints.iter().filter(|_| is_imported).filter(is_remote);
            let mut owners: BTreeSet<VipKey> = remote.cloned().collect();
            let capacity = vip::capacity(spec);
            is_changed |= if needs_one && is_imported {
                table.allocate(&own, capacity, now)
            } else if is_defined && is_imported {
                table.stop_waiting(&own)
            } else {
                table.release(&own, now)
            };
            is_changed |= table.reconcile_endpoints(service, &owners, capacity, now);
            if let Some(table) = self.gateway_ports.get_mut(cluster) {
                owners.extend((needs_one && is_imported).then(|| own.clone()));
                is_changed |= table.reconcile_ports(service, &owners, &ports, now);
            }
        }
        is_changed
    }
}

fn document(service: &ServiceName, status: &ServiceStatus) -> Document {
    let status = serde_json::to_value(status).expect("a status has text keys only");
    let metadata = Metadata::new(Some(service.namespace.clone()), service.name.clone());
    Resource { metadata, spec: Spec::Service(ServiceSpec {}) }.to_document(Some(status))
}

fn export_key(service: &ServiceName) -> Key {
    Key { kind: Kind::ServiceExport, ..service_key(service.clone()) }
}
