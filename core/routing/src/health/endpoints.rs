//! A gateway's view of its cluster's endpoints, for `rialto get endpoints`.

use std::time::Instant;

use rialto_types::id::ServiceName;
use rialto_types::inventory::{EndpointList, EndpointStatus, EndpointSummary, EndpointsRequest};
use rialto_types::limits::ENDPOINTS_LISTED_MAX;
use rialto_types::local::{EndpointHealth, LocalEndpoint, LocalTable};
use rialto_types::resource::service::Transport;
use rialto_types::snapshot::Snapshot;

use super::Health;

impl Health {
    /// A subset is listed only if the request names it, because it repeats its service's endpoints.
    pub fn list_endpoints(
        &self,
        (snapshot, table): (&Snapshot, &LocalTable),
        request: &EndpointsRequest,
        now: Instant,
    ) -> EndpointList {
        let is_wanted = |service: &ServiceName| {
            request.namespaces.as_ref().is_none_or(|all| all.contains(&service.namespace))
                && match &request.name {
                    Some(name) => *name == service.name,
                    None => !snapshot.subsets.contains_key(service),
                }
        };
        let services = table.services.iter().filter(|(service, _)| is_wanted(service));
        let mut all = services.flat_map(|(service, all)| all.iter().map(move |it| (service, it)));
        let listed = all.by_ref().take(ENDPOINTS_LISTED_MAX);
        let items = listed.map(|(service, endpoint)| EndpointSummary {
            cluster: table.cluster.clone(),
            service: service.clone(),
            address: endpoint.address,
            ports: endpoint
                .targets()
                .map(|(transport, at)| port_text(transport, at.port()))
                .collect(),
            status: self.endpoint_status(service, endpoint, now),
            zone: endpoint.zone.clone(),
            hostname: endpoint.hostname.clone(),
            labels: endpoint.labels.clone(),
        });
        let items = items.collect();
        let warning = all.next().map(|_| {
            format!("{} has more than {ENDPOINTS_LISTED_MAX}; name a service", table.cluster)
        });
        EndpointList { items, warnings: warning.into_iter().collect() }
    }

    fn endpoint_status(
        &self,
        service: &ServiceName,
        endpoint: &LocalEndpoint,
        now: Instant,
    ) -> EndpointStatus {
        let is_ejected = endpoint.targets().any(|(transport, address)| {
            self.outliers(service, transport).ejected_until(address, now).is_some()
        });
        match endpoint.health {
            EndpointHealth::Unhealthy => EndpointStatus::Unhealthy,
            EndpointHealth::Healthy | EndpointHealth::Unknown if is_ejected => {
                EndpointStatus::Ejected
            }
            EndpointHealth::Healthy => EndpointStatus::Healthy,
            EndpointHealth::Unknown => EndpointStatus::Unchecked,
        }
    }
}

fn port_text(transport: Transport, port: u16) -> String {
    match transport {
        Transport::Tcp => port.to_string(),
        Transport::Udp => format!("{port}/UDP"),
    }
}
