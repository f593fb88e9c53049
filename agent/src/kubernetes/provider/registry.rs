//! Converts Kubernetes Services, EndpointSlices and ServiceExports into the agent's service
//! registry, without I/O. `testdata/kubernetes` has examples with their expected output.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use rialto_types::id::{InstanceId, ServiceName};
use rialto_types::local::{LocalCaller, ZoneTable};
use rialto_types::report::{ReportedExport, VirtualIps};
use rialto_types::resource::import;
use rialto_types::resource::service::AppProtocol;
use rialto_types::text::abbreviate;

use crate::config::AgentMode;
use crate::kubernetes::cluster_local::is_placeholder;
use crate::kubernetes::import::IMPORT_LABEL;
use crate::kubernetes::mcs::{ExportState, ExportValidity, Exports};
use crate::kubernetes::object::{
    EndpointSlice, Namespace, ObjectKey, Pod, Service, ServiceExport, ServicePort,
    SessionAffinityConfig, SliceEndpoint,
};
use crate::limits;
use crate::provider::address::{self, Loopback};
use crate::provider::{Registry, RegistryEndpoint, RegistryError, RegistryPort, RegistryService};

/// The label by which the chart marks the Service of one gateway; its value is the gateway's id.
pub(super) const GATEWAY_LABEL: &str = "rialto.dev/gateway";

/// The host names of load balancers, each with the port of a gateway behind it.
pub(super) type WantedHosts = BTreeMap<Box<str>, u16>;

/// Resolved addresses by host name.
pub(super) type ResolvedHosts = HashMap<Box<str>, IpAddr>;

/// The inputs from which the registry is built.
#[derive(Debug)]
pub(super) struct RegistryInputs<'a> {
    pub(super) context: &'a AgentContext,
    pub(super) namespaces: &'a HashMap<ObjectKey, Namespace>,
    pub(super) services: &'a HashMap<ObjectKey, Service>,
    pub(super) slices: &'a HashMap<ObjectKey, EndpointSlice>,
    pub(super) pods: &'a HashMap<ObjectKey, Pod>,
    pub(super) exports: &'a HashMap<ObjectKey, ServiceExport>,
    /// The resolved host names of load balancers.
    pub(super) hosts: &'a ResolvedHosts,
    /// The addresses of pods that may serve although they are marked not ready.
    pub(super) presumed_ready: &'a BTreeSet<IpAddr>,
}

/// Where and how the agent runs in the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AgentContext {
    /// The namespace of Rialto's components.
    pub namespace: String,
    /// The agent's pod.
    pub pod: String,
    /// Whether the platform's addresses of imported services are used.
    pub mode: AgentMode,
}

impl AgentContext {
    pub(super) fn pod_key(&self) -> ObjectKey {
        (self.namespace.as_str().into(), self.pod.as_str().into())
    }
}

/// Which services must be rebuilt.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Dirty {
    All,
    /// These Services, with their slices and exports.
    Services(BTreeSet<ObjectKey>),
}

impl Default for Dirty {
    fn default() -> Self {
        Self::Services(BTreeSet::new())
    }
}

impl Dirty {
    pub(super) fn insert(&mut self, key: ObjectKey) {
        if let Self::Services(keys) = self {
            keys.insert(key);
        }
    }
}

/// The converted services, cached so that a change rebuilds only the Services that it affects.
#[derive(Debug, Default)]
pub(super) struct ServiceCache(BTreeMap<ServiceName, Arc<RegistryService>>);

impl ServiceCache {
    pub(super) fn refresh(&mut self, sources: &RegistryInputs<'_>, dirty: &Dirty) {
        let slices = slices_by_service(sources, dirty);
        let convert = |key: &ObjectKey| {
            let object = sources.services.get(key)?;
            let is_known = sources.namespaces.contains_key(&(Box::default(), key.0.clone()));
            if !is_known || targets_gateways(sources, object) {
                return None;
            }
            let slices = slices.get(&(&*key.0, &*key.1)).map(Vec::as_slice).unwrap_or_default();
            let mut service =
                convert_service(object, slices, sources.exports.get(key), sources.presumed_ready)?;
            super::labels::add(&mut service.endpoints, slices, sources.pods);
            Some(Arc::new(service))
        };
        if *dirty == Dirty::All {
            self.0.clear();
        }
        let replace = |key: &ObjectKey| {
            let Some(name) = service_name(key) else { return };
            match convert(key) {
                Some(service) => self.0.insert(name, service),
                None => self.0.remove(&name),
            };
        };
        match dirty {
            Dirty::All => sources.services.keys().for_each(replace),
            Dirty::Services(keys) => keys.iter().for_each(replace),
        }
    }
}

/// Builds the registry, or returns the exceeded limits. Unsupported parts of an object are skipped,
/// so that they never affect the rest of the cluster.
pub(super) fn build(
    sources: &RegistryInputs<'_>,
    services: &ServiceCache,
    callers: Arc<BTreeMap<IpAddr, LocalCaller>>,
) -> Result<Registry, Vec<RegistryError>> {
    let namespaces = sources.namespaces.values().filter_map(|it| it.metadata.name.parse().ok());
    let registry = Registry {
        namespaces: Some(namespaces.collect()),
        services: services.0.clone(),
        zones: zone_table(sources),
        callers,
        gateways: sources.services.values().filter_map(|it| gateway_address(sources, it)).collect(),
        virtual_ips: (sources.context.mode == AgentMode::Control).then(|| virtual_ips(sources)),
        ..Registry::default()
    };
    let endpoints = registry.services.values().map(|service| service.endpoints.len()).sum();
    let counts = [
        ("Services", registry.services.len(), limits::SERVICES_PER_CLUSTER_MAX),
        ("endpoints", endpoints, limits::ENDPOINTS_PER_CLUSTER_MAX),
        ("Pods", registry.callers.len(), limits::CALLERS_PER_CLUSTER_MAX),
    ];
    let exceeded = counts.into_iter().filter(|(_, count, max)| count > max);
    let too_many = |(what, count, max)| {
        let message = format!("{count} are too many, at most {max}; split the cluster");
        RegistryError::new(format!("Kubernetes {what}"), message)
    };
    let errors: Vec<RegistryError> = exceeded.map(too_many).collect();
    if errors.is_empty() { Ok(registry) } else { Err(errors) }
}

pub(super) fn invalid_api_annotations(sources: &RegistryInputs<'_>) -> Vec<String> {
    let invalid = sources.exports.iter().filter_map(|(key, export)| {
        let error = export.metadata.annotations.api().err()?;
        Some(format!("the API of ServiceExport {}: {error}", service_name(key)?))
    });
    let mut texts: Vec<String> = invalid.collect();
    texts.sort();
    texts
}

/// The zones of gateways and edges come from their slices, so the agent needs no access to Nodes.
fn zone_table(sources: &RegistryInputs<'_>) -> ZoneTable {
    let mut table = ZoneTable::default();
    for slice in sources.slices.values() {
        let ready =
            slice.endpoints.iter().flatten().filter(|it| it.conditions.ready != Some(false));
        let mut pods = ready
            .filter_map(|it| {
                let zone = it.zone.as_ref()?.parse().ok()?;
                Some((it.pod.as_ref()?.name.parse().ok()?, zone))
            })
            .peekable();
        if slice.metadata.labels.is_edge {
            if let Some(service) = service_of(slice).and_then(|key| service_name(&key))
                && pods.peek().is_some()
            {
                table.edges.entry(service).or_default().extend(pods);
            }
        } else if *slice.metadata.namespace == *sources.context.namespace {
            table.gateways.extend(pods);
        }
    }
    let asking = sources.services.iter().filter(|(_, it)| {
        import::prefers_same_zone(it.spec.traffic_distribution.as_deref())
            && !is_import(sources, it)
    });
    table.same_zone.extend(asking.filter_map(|(key, _)| service_name(key)));
    table
}

fn service_name((namespace, name): &ObjectKey) -> Option<ServiceName> {
    Some(ServiceName::new(namespace.parse().ok()?, name.parse().ok()?))
}

/// Groups slices by their service name label. Slices of imports lack that label and are skipped, as
/// are those that lead to the gateways.
fn slices_by_service<'a>(
    sources: &RegistryInputs<'a>,
    dirty: &'a Dirty,
) -> HashMap<(&'a str, &'a str), Vec<&'a EndpointSlice>> {
    let mut slices: HashMap<(&str, &str), Vec<&EndpointSlice>> = HashMap::new();
    if let Dirty::Services(keys) = dirty {
        slices.extend(keys.iter().map(|(namespace, name)| ((&**namespace, &**name), Vec::new())));
    }
    for slice in sources.slices.values().filter(|it| !it.metadata.labels.is_cluster_local) {
        let Some(name) = &slice.metadata.labels.service else { continue };
        let key = (&*slice.metadata.namespace, &**name);
        if *dirty == Dirty::All || slices.contains_key(&key) {
            slices.entry(key).or_default().push(slice);
        }
    }
    slices
}

pub(super) fn service_of(slice: &EndpointSlice) -> Option<ObjectKey> {
    Some((slice.metadata.namespace.clone(), slice.metadata.labels.service.clone()?))
}

/// Returns each ServiceExport's validity and current conditions, for updating its status.
pub(super) fn export_states(
    services: &HashMap<ObjectKey, Service>,
    exports: &HashMap<ObjectKey, ServiceExport>,
) -> Exports {
    let state = |(key, export): (&ObjectKey, &ServiceExport)| {
        let options = export.metadata.annotations.options();
        let validity = match (&options, services.get(key).filter(|it| !is_placeholder(it))) {
            (Err(error), _) => ExportValidity::InvalidAnnotation(error.clone()),
            (_, None) => ExportValidity::NoService,
            (_, Some(service)) if is_external_name(service) => ExportValidity::InvalidServiceType,
            (_, Some(service)) => {
                excess_ports(service).map_or(ExportValidity::Valid, ExportValidity::ExcessPorts)
            }
        };
        let deny_direct = options.unwrap_or_default().deny_direct;
        let generation = export.metadata.generation;
        let conditions = export.status.conditions.clone();
        Some((service_name(key)?, ExportState { validity, generation, conditions, deny_direct }))
    };
    exports.iter().filter_map(state).collect()
}

/// For each exported Service with too many ports, those that are left out.
pub(super) fn excess_port_reasons(sources: &RegistryInputs<'_>) -> BTreeSet<String> {
    let reasons = sources.services.iter().filter_map(|(key, service)| {
        let ports = excess_ports(service).filter(|_| sources.exports.contains_key(key))?;
        Some(format!("of Service {}/{}, {ports}", key.0, key.1))
    });
    reasons.collect()
}

fn excess_ports(object: &Service) -> Option<String> {
    let max = limits::PORTS_PER_SERVICE_MAX;
    object.spec.ports.get(max)?;
    let excess: Vec<u16> = supported_ports(object).skip(max).map(|port| port.port).collect();
    let names = abbreviate(&excess, limits::FINDING_ITEMS_MAX);
    (!excess.is_empty()).then(|| format!("the ports beyond the limit of {max}: {names}"))
}

fn supported_ports(object: &Service) -> impl Iterator<Item = &ServicePort> {
    let of = |wanted: &'static str| {
        object.spec.ports.iter().filter(move |port| protocol(&port.protocol) == wanted)
    };
    of("TCP").chain(of("UDP"))
}

fn is_external_name(object: &Service) -> bool {
    &*object.spec.kind == "ExternalName"
}

/// Converts a Service. Returns `None` for an ExternalName, and for an unexported Service without
/// TCP or UDP ports. An exported one stays, because imports list all ports.
fn convert_service(
    object: &Service,
    slices: &[&EndpointSlice],
    export: Option<&ServiceExport>,
    presumed_ready: &BTreeSet<IpAddr>,
) -> Option<RegistryService> {
    if is_external_name(object) {
        return None;
    }
    // An export with a misspelled `disable-failover` must not take calls meant for other data.
    let options = export.and_then(|export| export.metadata.annotations.options().ok());
    let export = export.filter(|_| options.is_some());
    let carried = supported_ports(object);
    let carried: Vec<&ServicePort> = carried.take(limits::PORTS_PER_SERVICE_MAX).collect();
    let ports: Vec<RegistryPort> =
        carried.iter().filter_map(|port| self::convert_port(port)).collect();
    if ports.is_empty() && export.is_none() {
        return None;
    }
    let headless = &*object.spec.cluster_ip == "None";
    let mut endpoints = usable_endpoints(&carried, slices, headless, presumed_ready);
    if headless {
        endpoints.truncate(limits::HEADLESS_ENDPOINTS_MAX);
    }
    Some(RegistryService {
        origin: None,
        ports,
        labels: object.metadata.labels.clone(),
        exported: export.is_some(),
        export: export.map(|export| reported_export(object, export)),
        options: options.unwrap_or_default(),
        headless,
        client_affinity_s: client_affinity_s(object),
        endpoints,
        // Kubernetes' readiness replaces the health check.
        check: None,
    })
}

/// Collects the properties of an export and its Service that imports need.
fn reported_export(object: &Service, export: &ServiceExport) -> ReportedExport {
    let Service { spec, .. } = object;
    let ports = spec.ports.iter().filter_map(import_port).take(limits::PORTS_PER_SERVICE_MAX);
    let text = |text: &Option<Box<str>>| text.as_deref().map(str::to_owned);
    ReportedExport {
        since: export.metadata.creation_timestamp.parse().unwrap_or_default(),
        traits: import::ImportProperties {
            ports: ports.collect(),
            ip_families: spec.ip_families.clone(),
            client_affinity_s: client_affinity_s(object),
            internal_traffic_policy: text(&spec.internal_traffic_policy),
            traffic_distribution: text(&spec.traffic_distribution),
            labels: export.spec.exported_labels.clone(),
            annotations: export.spec.exported_annotations.clone(),
        },
    }
}

fn client_affinity_s(object: &Service) -> Option<u32> {
    let config = object.spec.session_affinity_config.as_ref();
    let timeout = |config: &SessionAffinityConfig| config.client_ip.as_ref()?.timeout_seconds;
    let timeout_s = config.and_then(timeout).unwrap_or(limits::KUBERNETES_AFFINITY_S_DEFAULT);
    (&*object.spec.session_affinity == "ClientIP").then_some(timeout_s)
}

fn import_port(port: &ServicePort) -> Option<import::ImportPort> {
    let protocol = match &*port.protocol {
        "TCP" | "" => import::PortProtocol::Tcp,
        "UDP" => import::PortProtocol::Udp,
        "SCTP" => import::PortProtocol::Sctp,
        _ => return None,
    };
    let name = (!port.name.is_empty()).then(|| port.name.parse().ok()).flatten();
    let app_protocol = (!port.app_protocol.is_empty()).then(|| port.app_protocol.to_string());
    Some(import::ImportPort { name, protocol, port: port.port.try_into().ok()?, app_protocol })
}

fn convert_port(port: &ServicePort) -> Option<RegistryPort> {
    let name = (!port.name.is_empty()).then(|| port.name.parse().ok()).flatten();
    let protocol = match (protocol(&port.protocol), &*port.app_protocol) {
        ("UDP", _) => AppProtocol::Udp,
        (_, "") => AppProtocol::from_port_name(&port.name),
        (_, stated) => AppProtocol::from_kubernetes(stated),
    };
    (port.port > 0).then_some(RegistryPort { name, number: port.port, target: port.port, protocol })
}

/// An empty protocol means TCP.
fn protocol(stated: &str) -> &str {
    if stated.is_empty() { "TCP" } else { stated }
}

/// Returns the ready endpoints. Falls back to terminating endpoints that still serve (like
/// kube-proxy), and then to those presumed ready. A headless service gets both the ready and the
/// presumed ready ones.
fn usable_endpoints(
    ports: &[&ServicePort],
    slices: &[&EndpointSlice],
    headless: bool,
    presumed_ready: &BTreeSet<IpAddr>,
) -> Vec<RegistryEndpoint> {
    let ready = |endpoint: &SliceEndpoint| endpoint.conditions.ready.unwrap_or(true);
    let serving = |endpoint: &SliceEndpoint| {
        let conditions = endpoint.conditions;
        conditions.terminating == Some(true) && conditions.serving == Some(true)
    };
    let is_presumed = |endpoint: &SliceEndpoint| {
        let address = endpoint.addresses.first().and_then(|text| text.parse().ok());
        let is_ending = endpoint.conditions.terminating == Some(true);
        address.is_some_and(|address| presumed_ready.contains(&address)) && !is_ending
    };
    if headless {
        return collect_endpoints(ports, slices, headless, |it| ready(it) || is_presumed(it));
    }
    let mut found = collect_endpoints(ports, slices, headless, ready);
    if found.is_empty() {
        found = collect_endpoints(ports, slices, headless, serving);
    }
    if found.is_empty() {
        found = collect_endpoints(ports, slices, headless, is_presumed);
    }
    found
}

fn collect_endpoints(
    ports: &[&ServicePort],
    slices: &[&EndpointSlice],
    headless: bool,
    is_usable: impl Fn(&SliceEndpoint) -> bool,
) -> Vec<RegistryEndpoint> {
    // An endpoint may appear in several slices, each with some of its ports.
    let mut found: BTreeMap<(IpAddr, Option<&str>), RegistryEndpoint> = BTreeMap::new();
    for slice in slices {
        let udp_targets = target_ports(ports, slice, "UDP");
        let targets = target_ports(ports, slice, "TCP");
        let endpoints = slice.endpoints.iter().flatten().filter(|endpoint| is_usable(endpoint));
        for endpoint in endpoints {
            // Kubernetes defines an endpoint's addresses as interchangeable; use the first.
            let address = endpoint.addresses.first().and_then(|text| text.parse().ok());
            let usable = address.filter(|it| address::check(*it, Loopback::Refused).is_ok());
            // Pods of a headless service are dialled directly and need no supported port.
            let is_reached = headless || !targets.is_empty() || !udp_targets.is_empty();
            let (Some(address), true) = (usable, is_reached) else { continue };
            let hostname = endpoint.hostname.as_deref();
            let endpoint = found.entry((address, hostname)).or_insert_with(|| RegistryEndpoint {
                is_down: false,
                address,
                hostname: hostname.and_then(|hostname| hostname.parse().ok()),
                ports: BTreeMap::new(),
                udp_ports: BTreeMap::new(),
                zone: endpoint.zone.as_deref().and_then(|zone| zone.parse().ok()),
                weight: None,
                labels: Default::default(),
            });
            endpoint.ports.extend(&targets);
            endpoint.udp_ports.extend(&udp_targets);
        }
    }
    found.into_values().collect()
}

/// A slice's ports belong to the Service's ports of the same name.
fn target_ports(ports: &[&ServicePort], slice: &EndpointSlice, of: &str) -> BTreeMap<u16, u16> {
    let mut targets = BTreeMap::new();
    for port in slice.ports.iter().flatten() {
        let name = port.name.as_deref().unwrap_or_default();
        let is_of = protocol(port.protocol.as_deref().unwrap_or_default()) == of;
        let of_service = ports.iter().find(|it| &*it.name == name && protocol(&it.protocol) == of);
        if let (Some(of_service), Some(target), true) = (of_service, port.port, is_of) {
            targets.insert(of_service.port, target);
        }
    }
    targets
}

/// Whether the Service points at Rialto's gateways and so must not be exported.
fn targets_gateways(sources: &RegistryInputs<'_>, object: &Service) -> bool {
    let is_gateway = *object.metadata.namespace == *sources.context.namespace
        && object.metadata.labels.contains_key(GATEWAY_LABEL);
    is_gateway || is_import(sources, object) || is_placeholder(object)
}

/// Whether the agent created the Service for an import.
fn is_import(sources: &RegistryInputs<'_>, object: &Service) -> bool {
    *object.metadata.namespace == *sources.context.namespace
        && object.metadata.labels.contains_key(IMPORT_LABEL)
}

/// The cluster IPs of the Services that we made for imports.
fn virtual_ips(sources: &RegistryInputs<'_>) -> VirtualIps {
    let mut virtual_ips = VirtualIps::new();
    for object in sources.services.values().filter(|object| is_import(sources, object)) {
        let service = object.metadata.annotations.service.as_ref();
        let service = service.and_then(|service| service.parse().ok());
        let addresses = object.spec.cluster_ips.iter().filter_map(|ip| ip.parse().ok());
        let addresses: Vec<IpAddr> = addresses.collect();
        if let (Some(service), false) = (service, addresses.is_empty()) {
            virtual_ips.insert(service, addresses);
        }
    }
    virtual_ips
}

/// Returns a gateway's external address, from its Service's annotation or load balancer.
fn gateway_address(
    sources: &RegistryInputs<'_>,
    object: &Service,
) -> Option<(InstanceId, SocketAddr)> {
    if *object.metadata.namespace != *sources.context.namespace {
        return None;
    }
    let id = object.metadata.labels.get(GATEWAY_LABEL)?.parse().ok()?;
    let (host, port) = external_address(object)?;
    let ip = match host {
        Host::Address(ip) => ip,
        Host::Name(name) => *sources.hosts.get(name)?,
    };
    Some((id, SocketAddr::new(ip, port)))
}

pub(super) fn gateway_hostnames(
    namespace: &str,
    services: &HashMap<ObjectKey, Service>,
) -> WantedHosts {
    let own = services.values().filter(|object| {
        let metadata = &object.metadata;
        *metadata.namespace == *namespace && metadata.labels.contains_key(GATEWAY_LABEL)
    });
    let named = own.filter_map(|object| match external_address(object)? {
        (Host::Address(_), _) => None,
        (Host::Name(name), port) => Some((name.into(), port)),
    });
    named.collect()
}

enum Host<'a> {
    Address(IpAddr),
    Name(&'a str),
}

fn external_address(object: &Service) -> Option<(Host<'_>, u16)> {
    if let Some(stated) = &object.metadata.annotations.advertise {
        if let Ok(address) = stated.parse::<SocketAddr>() {
            return Some((Host::Address(address.ip()), address.port()));
        }
        let (name, port) = stated.rsplit_once(':')?;
        return Some((Host::Name(name), port.parse().ok()?));
    }
    let port = object.spec.ports.first()?.port;
    let ingress = &object.status.load_balancer.ingress;
    if let Some(ip) = ingress.iter().find_map(|ingress| ingress.ip) {
        return Some((Host::Address(ip), port));
    }
    let name = ingress.iter().find_map(|ingress| ingress.hostname.as_deref())?;
    Some((Host::Name(name), port))
}

#[cfg(test)]
mod tests;
