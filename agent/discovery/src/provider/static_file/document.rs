//! Parses and validates the static registry file.
//!
//! ```yaml
//! namespaces: [books]              # optional; without it every namespace exists here
//! allowLoopback: false             # true on a laptop, where the gateway is on the same machine
//! services:
//! - namespace: books
//!   name: details
//!   export: true                   # offered to the other clusters; default false
//!   headless: false
//!   sessionAffinity: ClientIP      # a caller stays with its endpoint; default None
//!   labels: {tier: backend}
//!   ports:
//!   - {name: http, port: 9080, targetPort: 8080, protocol: http}   # tcp, http2, auto, udp
//!   check: {type: http, path: /healthz, interval: 2s, timeout: 1s}
//!   api: {openapi: /openapi.json}  # or {grpcReflection: true}; for the API catalog
//!   endpoints:
//!   - {address: 10.0.0.5, zone: eu-west-1a, weight: 2}
//!   - {address: 10.0.0.6, hostname: details-1, ports: {9080: 8081}}
//!   - {host: details.example.com}            # each of its addresses
//!   - {srv: _details._tcp.example.com}       # each target, with its port
//! callers:
//! - {address: 10.0.0.7, namespace: books, account: productpage}
//! ```
//!
//! Write changes to a temporary file and rename it into place: a half-written file may be valid
//! too.
//!
//! Gateways dial endpoints on behalf of remote callers, so some addresses are always rejected:
//! link-local (cloud metadata services), multicast, unspecified and reserved (virtual IPs).
//! Loopback is rejected unless `allowLoopback` is set.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::num::NonZeroU16;
use std::sync::Arc;
use std::time::Duration;

use rialto_files::{Booleans, Location, ParseError, Spanned};
use rialto_types::duration;
use rialto_types::id::{AccountName, Namespace, PortName, ResourceName, ServiceName, ZoneName};
use rialto_types::labels::Labels;
use rialto_types::local::LocalCaller;
use rialto_types::resource::api_source::ApiSource;
use rialto_types::resource::service::{AppProtocol, Transport};
use rialto_types::resource::stateful::ExportOptions;
use rialto_types::text;
use serde::Deserialize;

use crate::limits;
use crate::provider::address::{self, Loopback};
use crate::provider::{
    HealthCheckSpec, Lookup, NamedEndpoint, ProbeKind, Registry, RegistryEndpoint, RegistryError,
    RegistryPort, RegistryService,
};
use crate::resolver::is_dns_name;

pub fn parse(place: &str, text: &str) -> Result<Registry, Vec<RegistryError>> {
    let document: RegistryFile =
        rialto_files::deserialize(text, Booleans::Strict).map_err(|it| vec![reword(place, it)])?;
    let loopback = if document.allow_loopback { Loopback::Allowed } else { Loopback::Refused };
    let mut validator =
        RegistryValidator { place, loopback, errors: Vec::new(), named: Vec::new() };
    let registry = validator.convert_registry(document);
    if validator.errors.is_empty() {
        return Ok(registry);
    }
    validator.errors.truncate(limits::STATIC_FILE_ERRORS_MAX);
    Err(validator.errors)
}

/// Rewords parser errors about registry values, and falls back to the shared wording.
fn reword(place: &str, ParseError { position, field, reason }: ParseError) -> RegistryError {
    let message = match reason.as_str() {
        _ if field.ends_with("].weight") => "expected a weight, 1 to 65535".into(),
        "invalid u16" | "invalid value: integer `0`, expected a nonzero u16" => {
            "expected a port number, 1 to 65535".into()
        }
        "invalid IP address syntax" => {
            "expected an IPv4 or IPv6 address, such as `10.0.0.5`".into()
        }
        "unexpected end of file" => {
            "the file is empty; write `services: []` if there are none".into()
        }
        other => text::humanize_error(other),
    };
    let position = position.map(|at| (at.line, at.column));
    RegistryError { location: place.to_owned(), position, field, message }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct RegistryFile {
    namespaces: Option<BTreeSet<Namespace>>,
    #[serde(default)]
    allow_loopback: bool,
    /// Required, so that a truncated file does not withdraw every service.
    services: Vec<ServiceItem>,
    #[serde(default)]
    callers: Vec<CallerItem>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct ServiceItem {
    namespace: Spanned<Namespace>,
    name: Spanned<ResourceName>,
    #[serde(default)]
    export: bool,
    #[serde(default)]
    headless: bool,
    #[serde(default)]
    endpoint_ips: bool,
    #[serde(default)]
    disable_failover: bool,
    #[serde(default)]
    session_affinity: SessionAffinity,
    #[serde(default)]
    labels: BTreeMap<String, String>,
    ports: Spanned<Vec<PortItem>>,
    check: Option<Spanned<CheckItem>>,
    api: Option<Spanned<ApiSource>>,
    #[serde(default)]
    endpoints: Vec<Spanned<EndpointItem>>,
}

/// As in a Kubernetes Service.
#[derive(Default, Deserialize)]
enum SessionAffinity {
    #[default]
    None,
    #[serde(rename = "ClientIP")]
    ClientIp,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct PortItem {
    name: Option<Spanned<PortName>>,
    port: Spanned<NonZeroU16>,
    target_port: Option<NonZeroU16>,
    #[serde(default)]
    protocol: AppProtocol,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct EndpointItem {
    address: Option<Spanned<IpAddr>>,
    host: Option<Spanned<String>>,
    srv: Option<Spanned<String>>,
    hostname: Option<Spanned<ResourceName>>,
    zone: Option<ZoneName>,
    weight: Option<NonZeroU16>,
    #[serde(default)]
    labels: Labels,
    /// Target port overrides by service port.
    ports: Option<Spanned<BTreeMap<NonZeroU16, NonZeroU16>>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct CheckItem {
    #[serde(rename = "type", default)]
    kind: CheckKind,
    path: Option<String>,
    /// The name that a gRPC check asks about; by default the whole server.
    service: Option<String>,
    /// The service port to check; by default the first.
    port: Option<NonZeroU16>,
    #[serde(default = "interval_default", with = "duration")]
    interval: Duration,
    #[serde(default, with = "duration::option")]
    timeout: Option<Duration>,
    #[serde(default = "unhealthy_after_default")]
    unhealthy_after: u32,
    #[serde(default = "healthy_after_default")]
    healthy_after: u32,
}

/// The default is TCP, because a dead endpoint without a health check would never be detected.
#[derive(Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum CheckKind {
    #[default]
    Tcp,
    Http,
    Grpc,
    None,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct CallerItem {
    address: Spanned<IpAddr>,
    namespace: Namespace,
    /// The workload's identity in its namespace, as a ServiceAccount of Kubernetes.
    account: AccountName,
}

fn interval_default() -> Duration {
    limits::CHECK_INTERVAL_DEFAULT
}

fn unhealthy_after_default() -> u32 {
    limits::CHECK_UNHEALTHY_AFTER_DEFAULT
}

fn healthy_after_default() -> u32 {
    limits::CHECK_HEALTHY_AFTER_DEFAULT
}

/// Converts the parsed file into a registry and collects errors.
struct RegistryValidator<'a> {
    place: &'a str,
    loopback: Loopback,
    errors: Vec<RegistryError>,
    /// The current service's endpoints that are given by name.
    named: Vec<NamedEndpoint>,
}

impl RegistryValidator<'_> {
    fn convert_registry(&mut self, document: RegistryFile) -> Registry {
        let mut registry = Registry { namespaces: document.namespaces, ..Registry::default() };
        registry.allows_loopback = document.allow_loopback;
        let mut endpoints = 0;
        for (at, item) in document.services.into_iter().enumerate() {
            let place = item.name.referenced;
            endpoints += item.endpoints.len();
            let name = ServiceName::new(item.namespace.value.clone(), item.name.value.clone());
            let known = registry.namespaces.as_ref();
            if known.is_some_and(|known| !known.contains(&name.namespace)) {
                let message = format!(
                    "namespace `{}` is not in `namespaces`; add it there, or leave the list out",
                    name.namespace
                );
                let field = format!("services[{at}].namespace");
                self.error_at(item.namespace.referenced, field, message);
            }
            let service = self.convert_service(at, item);
            if !self.named.is_empty() {
                registry.named_endpoints.insert(name.clone(), std::mem::take(&mut self.named));
            }
            if registry.services.contains_key(&name) {
                let message = format!(
                    "service `{name}` is there already; merge the two, a service has one definition"
                );
                self.error_at(place, format!("services[{at}].name"), message);
                continue;
            }
            registry.services.insert(name, Arc::new(service));
        }
        self.add_callers(document.callers, &mut registry);
        let counts = [
            ("services", registry.services.len(), limits::SERVICES_PER_CLUSTER_MAX),
            ("services[].endpoints", endpoints, limits::ENDPOINTS_PER_CLUSTER_MAX),
            ("callers", registry.callers.len(), limits::CALLERS_PER_CLUSTER_MAX),
        ];
        for (field, count, limit) in counts {
            if count > limit {
                let message = format!("{count} are too many, at most {limit}; split the fleet");
                self.file_error(field.into(), message);
            }
        }
        registry
    }

    fn convert_service(&mut self, at: usize, item: ServiceItem) -> RegistryService {
        let ports = self.convert_ports(at, item.ports);
        let check = self.convert_check(at, item.check, &ports);
        let mut endpoints: Vec<RegistryEndpoint> = Vec::with_capacity(item.endpoints.len());
        let mut hostnames = BTreeSet::new();
        let mut listeners = BTreeSet::new();
        for (number, item) in item.endpoints.into_iter().enumerate() {
            let field = format!("services[{at}].endpoints[{number}]");
            let Some((address, place)) = self.address_or_name(&field, &item, &ports) else {
                continue;
            };
            let item = item.value;
            if let Some(hostname) = &item.hostname
                && !hostnames.insert((hostname.value.clone(), address.is_ipv4()))
            {
                let message =
                    format!("hostname `{}` is there already with this IP family", hostname.value);
                self.error_at(hostname.referenced, format!("{field}.hostname"), message);
            }
            let endpoint = self.convert_endpoint(&field, address, &item, &ports);
            let tcp = endpoint.ports.values().map(|target| (Transport::Tcp, *target));
            let udp = endpoint.udp_ports.values().map(|target| (Transport::Udp, *target));
            let unique: BTreeSet<(Transport, u16)> = tcp.chain(udp).collect();
            let count = listeners.len() + unique.len();
            listeners.extend(unique.into_iter().map(|target| (endpoint.address, target)));
            if listeners.len() < count {
                let message = format!(
                    "endpoint `{}` is there already; remove one, or give them different `ports`",
                    endpoint.address
                );
                self.error_at(place, format!("{field}.address"), message);
            }
            endpoints.push(endpoint);
        }
        if item.headless && endpoints.len() > limits::HEADLESS_ENDPOINTS_MAX {
            let limit = limits::HEADLESS_ENDPOINTS_MAX;
            let message = format!("a headless service has at most {limit} endpoints");
            self.file_error(format!("services[{at}].endpoints"), message);
        }
        let client_affinity_s = match item.session_affinity {
            SessionAffinity::None => None,
            SessionAffinity::ClientIp => Some(limits::KUBERNETES_AFFINITY_S_DEFAULT),
        };
        RegistryService {
            origin: None,
            labels: item.labels,
            exported: item.export,
            export: None,
            options: ExportOptions {
                endpoint_ips: item.endpoint_ips,
                disable_failover: item.disable_failover,
                deny_direct: None,
                api: item.api.map(|api| self.convert_api(at, api, &ports)),
            },
            ports,
            headless: item.headless,
            client_affinity_s,
            endpoints,
            check,
        }
    }

    fn convert_api(
        &mut self,
        service: usize,
        item: Spanned<ApiSource>,
        ports: &[RegistryPort],
    ) -> Box<ApiSource> {
        let field = format!("services[{service}].api");
        if let Err(error) = item.value.check(&field) {
            self.error_at(item.referenced, error.field, error.reason);
        }
        let tcp = ports.iter().filter(|it| it.protocol.transport() == Transport::Tcp);
        let named = tcp.filter(|it| item.value.port.is_none_or(|port| port.get() == it.number));
        if named.count() != 1 {
            let message = "expected the number of one of the service's TCP `ports`".into();
            self.error_at(item.referenced, format!("{field}.port"), message);
        }
        Box::new(item.value)
    }

    fn convert_ports(
        &mut self,
        service: usize,
        items: Spanned<Vec<PortItem>>,
    ) -> Vec<RegistryPort> {
        let field = format!("services[{service}].ports");
        let count = items.value.len();
        if count == 0 || count > limits::PORTS_PER_SERVICE_MAX {
            let limit = limits::PORTS_PER_SERVICE_MAX;
            let message = format!("{count} ports: expected 1 to {limit}");
            self.error_at(items.referenced, field.clone(), message);
        }
        let mut numbers = BTreeSet::new();
        let mut names = BTreeSet::new();
        let mut ports = Vec::with_capacity(count);
        for (at, item) in items.value.into_iter().enumerate() {
            let number = item.port.value.get();
            if !numbers.insert((item.protocol.transport(), number)) {
                let message = format!(
                    "port {number} is there already; a port is listed once, or once for TCP and \
                     once for `protocol: udp`"
                );
                self.error_at(item.port.referenced, format!("{field}[{at}].port"), message);
            }
            match &item.name {
                Some(name) if !names.insert(name.value.clone()) => {
                    let message = format!("port name `{}` is there already", name.value);
                    self.error_at(name.referenced, format!("{field}[{at}].name"), message);
                }
                None if count > 1 => {
                    let message = "a name is needed where a service has several ports; add `name`";
                    let field = format!("{field}[{at}].name");
                    self.error_at(item.port.referenced, field, message.into());
                }
                Some(_) | None => {}
            }
            ports.push(RegistryPort {
                name: item.name.map(|name| name.value),
                number,
                target: item.target_port.map_or(number, NonZeroU16::get),
                protocol: item.protocol,
            });
        }
        ports
    }

    /// Returns an endpoint's address and its position, or adds the endpoint to `named`.
    fn address_or_name(
        &mut self,
        field: &str,
        item: &Spanned<EndpointItem>,
        ports: &[RegistryPort],
    ) -> Option<(IpAddr, Location)> {
        let EndpointItem { address, host, srv, hostname, .. } = &item.value;
        let (key, name, lookup): (_, _, fn(String) -> Lookup) = match (address, host, srv) {
            (Some(item), None, None) => {
                let address = item.value.to_canonical();
                if let Err(error) = address::check(address, self.loopback) {
                    self.error_at(item.referenced, format!("{field}.address"), error.to_string());
                }
                return Some((address, item.referenced));
            }
            (None, Some(name), None) => ("host", name, Lookup::Host),
            (None, None, Some(name)) => ("srv", name, Lookup::Srv),
            _ => {
                let message = "expected exactly one of `address`, `host` and `srv`".into();
                self.error_at(item.referenced, field.into(), message);
                return None;
            }
        };
        if !is_dns_name(&name.value) {
            let message = format!("{:?} is not a DNS name; write no scheme or port", name.value);
            self.error_at(name.referenced, format!("{field}.{key}"), message);
        }
        if let (Some(hostname), Some(_)) = (hostname, srv) {
            let message = "`srv` stands for several endpoints; remove `hostname`".into();
            self.error_at(hostname.referenced, format!("{field}.hostname"), message);
        }
        let template =
            self.convert_endpoint(field, Ipv4Addr::UNSPECIFIED.into(), &item.value, ports);
        let lookup = lookup(name.value.to_ascii_lowercase());
        self.named.push(NamedEndpoint { lookup, template });
        None
    }

    fn convert_endpoint(
        &mut self,
        field: &str,
        address: IpAddr,
        item: &EndpointItem,
        ports: &[RegistryPort],
    ) -> RegistryEndpoint {
        let targets = |transport| -> BTreeMap<u16, u16> {
            let of_transport = ports.iter().filter(|it| it.protocol.transport() == transport);
            of_transport.map(|port| (port.number, port.target)).collect()
        };
        let mut tcp = targets(Transport::Tcp);
        let mut udp = targets(Transport::Udp);
        if let Some(overrides) = &item.ports {
            for (number, target) in &overrides.value {
                let of_number = [&mut tcp, &mut udp].into_iter().filter_map(|targets| {
                    let current = targets.get_mut(&number.get())?;
                    *current = target.get();
                    Some(())
                });
                if of_number.count() == 0 {
                    let message = format!(
                        "the service has no port {number}; use a number of its `ports` as the key"
                    );
                    self.error_at(overrides.referenced, format!("{field}.ports"), message);
                }
            }
        }
        let hostname = item.hostname.as_ref().map(|hostname| hostname.value.clone());
        let (zone, weight, labels) = (item.zone.clone(), item.weight, item.labels.clone());
        let (ports, udp_ports, is_down) = (tcp, udp, false);
        RegistryEndpoint { address, hostname, ports, udp_ports, is_down, zone, weight, labels }
    }

    fn convert_check(
        &mut self,
        service: usize,
        item: Option<Spanned<CheckItem>>,
        ports: &[RegistryPort],
    ) -> Option<HealthCheckSpec> {
        let mut checked = ports.iter().filter(|it| it.protocol.transport() == Transport::Tcp);
        let first = checked.clone().next().map(|port| port.number);
        // UDP ports get no default health check, because a missing response proves nothing.
        let Some(item) = item else { return first.map(HealthCheckSpec::tcp) };
        let place = item.referenced;
        let item = item.value;
        let mut reject = |name: &str, message: String| {
            self.error_at(place, format!("services[{service}].check.{name}"), message);
        };
        if item.path.is_some() && !matches!(item.kind, CheckKind::Http) {
            reject("path", "only a check of `type: http` has a path".into());
        }
        if item.service.is_some() && !matches!(item.kind, CheckKind::Grpc) {
            reject("service", "only a check of `type: grpc` has a service".into());
        }
        let probe = match item.kind {
            CheckKind::None => return None,
            CheckKind::Tcp => ProbeKind::Tcp,
            CheckKind::Http => ProbeKind::Http { path: item.path.unwrap_or_else(|| "/".into()) },
            CheckKind::Grpc => ProbeKind::Grpc { service: item.service.unwrap_or_default() },
        };
        if let ProbeKind::Http { path } = &probe
            && (!path.starts_with('/') || path.parse::<http::uri::PathAndQuery>().is_err())
        {
            reject("path", format!("{path:?} is not a path; expected one that starts with `/`"));
        }
        let port = item.port.map(NonZeroU16::get).or(first);
        let Some(port) = port.filter(|port| checked.any(|known| known.number == *port)) else {
            let wanted = port.map_or("to check".into(), |port| format!("{port} of TCP"));
            let message = format!(
                "the service has no port {wanted}; use a number of its `ports`, or `type: none`"
            );
            reject("port", message);
            return None;
        };
        let least = limits::CHECK_INTERVAL_MIN;
        let most = limits::CHECK_INTERVAL_MAX;
        if !(least..=most).contains(&item.interval) {
            let least = duration::format(least);
            let most = duration::format(most);
            reject("interval", format!("expected {least} to {most}"));
        }
        let timeout = item.timeout.unwrap_or(limits::CHECK_TIMEOUT_DEFAULT.min(item.interval));
        if timeout.is_zero() || timeout > item.interval {
            reject("timeout", "expected more than 0 and not more than `interval`".into());
        }
        let thresholds =
            [("unhealthyAfter", item.unhealthy_after), ("healthyAfter", item.healthy_after)];
        for (name, value) in thresholds {
            if !(1..=limits::CHECK_THRESHOLD_MAX).contains(&value) {
                reject(name, format!("{value}: expected 1 to {}", limits::CHECK_THRESHOLD_MAX));
            }
        }
        let CheckItem { interval, unhealthy_after, healthy_after, .. } = item;
        Some(HealthCheckSpec {
            probe,
            port,
            interval,
            timeout,
            unhealthy_after,
            healthy_after,
            tls: None,
        })
    }

    fn add_callers(&mut self, items: Vec<CallerItem>, registry: &mut Registry) {
        for (at, item) in items.into_iter().enumerate() {
            let address = item.address.value.to_canonical();
            let field = format!("callers[{at}].address");
            if let Err(error) = address::check(address, self.loopback) {
                self.error_at(item.address.referenced, field.clone(), error.to_string());
            }
            let caller = LocalCaller { namespace: item.namespace, account: item.account };
            if Arc::make_mut(&mut registry.callers).insert(address, caller).is_some() {
                let message = format!(
                    "caller `{address}` is there already; an address is one workload's identity"
                );
                self.error_at(item.address.referenced, field, message);
            }
        }
    }

    fn error_at(&mut self, at: Location, field: String, message: String) {
        let position = Some((at.line(), at.column()));
        let location = self.place.to_owned();
        self.errors.push(RegistryError { location, position, field, message });
    }

    fn file_error(&mut self, field: String, message: String) {
        self.errors.push(RegistryError { field, ..RegistryError::new(self.place.into(), message) });
    }
}

#[cfg(test)]
mod tests;
