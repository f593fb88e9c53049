//! The registered instances and when they expire. Pure.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use rialto_types::duration;
use rialto_types::error::{Code, Problem};
use rialto_types::id::{ResourceName, ServiceName};
use rialto_types::resource::service::{AppProtocol, ServiceOrigin};

use crate::limits;
use crate::registration::config::RegistrationToken;
use crate::registration::request::{InstancePath, Registration, RegistrationOptions};
use crate::state::{SourceEndpoint, SourceService, check_interval};

type Instances = BTreeMap<SocketAddr, (Registration, Instant)>;

#[derive(Debug, Default)]
pub(super) struct Leases {
    /// No service is without instances.
    services: BTreeMap<ServiceName, Instances>,
}

/// Returns the instance's address if `token` may register it from `peer`.
pub(super) fn authorize(
    token: &RegistrationToken,
    path: &InstancePath,
    peer: IpAddr,
) -> Result<SocketAddr, Problem> {
    let namespace = &path.service.namespace;
    if !token.namespaces.contains(namespace) {
        let text = format!("the token does not cover the namespace `{namespace}`");
        let hint = "add it to the token's `namespaces` in the agent's configuration";
        return Err(Problem::new(Code::Forbidden, text).with_hint(hint));
    }
    let address = path.address.unwrap_or(peer);
    if address != peer && !token.any_address {
        let text = format!("the request comes from {peer}, and the token allows no other address");
        let hint = "send it from the instance's address, or give the token `anyAddress: true`";
        return Err(Problem::new(Code::Forbidden, text).with_hint(hint));
    }
    Ok(SocketAddr::new(address, path.port.get()))
}

impl Leases {
    /// Each gets its whole TTL, because no heartbeat could arrive while the agent was stopped.
    pub(super) fn restore(stored: Vec<Registration>, now: Instant) -> Self {
        let mut leases = Self::default();
        for registration in stored {
            leases.insert(registration, now);
        }
        leases
    }

    pub(super) fn registrations(&self) -> impl Iterator<Item = &Registration> {
        self.services.values().flat_map(BTreeMap::values).map(|(registration, _)| registration)
    }

    /// Completes and validates a request. An instance must agree with its service's other ones.
    pub(super) fn admit(
        &self,
        token: &RegistrationToken,
        path: &InstancePath,
        address: SocketAddr,
        options: &RegistrationOptions,
    ) -> Result<Registration, Problem> {
        let ttl = options.ttl.unwrap_or(limits::REGISTRATION_TTL_DEFAULT);
        let (least, most) = (limits::REGISTRATION_TTL_MIN, limits::REGISTRATION_TTL_MAX);
        if !(least..=most).contains(&ttl) {
            let expected = format!("{} to {}", duration::format(least), duration::format(most));
            let problem = Problem::new(Code::Invalid, "the TTL is out of range");
            return Err(problem.with_field("ttl").with_expected(expected).with_hint("change it"));
        }
        let service = path.service.clone();
        let instances = self.services.get(&service);
        if !instances.is_some_and(|instances| instances.contains_key(&address)) {
            self.check_room(token)?;
        }
        let known = || instances.into_iter().flat_map(BTreeMap::values).map(|(known, _)| known);
        let first = known().next();
        let service_port = options.service_port.or(first.map(|it| it.service_port));
        let service_port = service_port.unwrap_or(path.port);
        let protocol = options.protocol.or(first.map(|it| it.protocol)).unwrap_or_default();
        if let Some(other) = known().find(|known| known.address != address)
            && (other.service_port, other.protocol) != (service_port, protocol)
        {
            let (port, protocol) = (other.service_port, other.protocol.as_str());
            let text = format!("the other instances of {service} serve port {port} as {protocol}");
            let hint = "use the same service port and protocol, or leave both out";
            return Err(Problem::new(Code::DefinitionConflict, text).with_hint(hint));
        }
        Ok(Registration { service, address, service_port, protocol, export: options.export, ttl })
    }

    fn check_room(&self, token: &RegistrationToken) -> Result<(), Problem> {
        let all: usize = self.services.values().map(BTreeMap::len).sum();
        let own = self.services.iter().filter(|(it, _)| token.namespaces.contains(&it.namespace));
        let own: usize = own.map(|(_, instances)| instances.len()).sum();
        let text = if all >= limits::REGISTRATIONS_MAX {
            format!("the agent has {all} registered instances")
        } else if own >= token.instances_max {
            format!("the token's namespaces have {own} registered instances")
        } else {
            return Ok(());
        };
        let hint = "deregister some, or raise the token's `instancesMax`";
        Err(Problem::new(Code::QuotaReached, text).with_hint(hint))
    }

    /// Returns whether more than the time of expiry changed.
    pub(super) fn insert(&mut self, registration: Registration, now: Instant) -> bool {
        let instances = self.services.entry(registration.service.clone()).or_default();
        let lease = (registration.clone(), now + registration.ttl);
        instances.insert(registration.address, lease).is_none_or(|(old, _)| old != registration)
    }

    /// Returns whether the instance was registered.
    pub(super) fn remove(&mut self, service: &ServiceName, address: SocketAddr) -> bool {
        let Some(instances) = self.services.get_mut(service) else { return false };
        let was_registered = instances.remove(&address).is_some();
        if instances.is_empty() {
            self.services.remove(service);
        }
        was_registered
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.services.values().flat_map(BTreeMap::values).map(|(_, until)| *until).min()
    }

    /// The agent stood still and read no heartbeats, so that time counts against no instance.
    pub(super) fn handle_pause(&mut self, pause: Duration, now: Instant) {
        for (registration, until) in self.services.values_mut().flat_map(BTreeMap::values_mut) {
            *until = (*until + pause).min(now + registration.ttl);
        }
    }

    /// Removes and returns the instances whose TTL has passed.
    pub(super) fn expire(&mut self, now: Instant) -> Vec<Registration> {
        let leases = self.services.values().flat_map(BTreeMap::values);
        let expired = leases.filter(|(_, until)| *until <= now).map(|(it, _)| it.clone());
        let expired: Vec<Registration> = expired.collect();
        for registration in &expired {
            self.remove(&registration.service, registration.address);
        }
        expired
    }

    pub(super) fn to_services(&self, source: &ResourceName) -> Vec<SourceService> {
        let interval = check_interval(self.registrations().count());
        let services = self.services.iter().filter_map(|(name, instances)| {
            let (first, _) = instances.values().next()?;
            let endpoints = instances.keys().map(|address| SourceEndpoint {
                labels: Default::default(),
                host: address.ip().to_string(),
                port: address.port(),
                is_down: false,
                zone: None,
                weight: None,
            });
            let metadata = BTreeMap::new();
            Some(SourceService {
                name: name.clone(),
                origin: ServiceOrigin {
                    source: source.clone(),
                    name: name.name.to_string(),
                    metadata,
                },
                port: first.service_port.get(),
                protocol: first.protocol,
                is_exported: instances.values().any(|(registration, _)| registration.export),
                check_interval: (first.protocol != AppProtocol::Udp).then_some(interval),
                endpoints: endpoints.collect(),
            })
        });
        services.collect()
    }
}
