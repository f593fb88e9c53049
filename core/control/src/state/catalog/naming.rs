//! The host names that ServiceAliases and ExternalServices claim. Each name has one owner.

use rialto_types::id::{ClusterName, Hostname, ServiceName};
use rialto_types::object::{Resource, Spec};
use rialto_types::resource::naming::{EXTERNAL_HOST_LABEL, ExternalServiceSpec, HostEntry};
use rialto_types::resource::spec::Reference;

use crate::state::{ApplyError, Effect, State, service_key};

impl State {
    /// What a name resolves to. A revert can restore a second claim; the older object then wins.
    pub(crate) fn host_entry(&self, hostname: &Hostname) -> Option<HostEntry> {
        let claims = self.referrers(&Reference::Hostname(hostname.clone()));
        let owner = claims.min_by_key(|resource| resource.metadata.created_at)?;
        host_entries(&owner.spec).into_iter().find(|entry| entry.hostname == *hostname)
    }

    /// The names that ServiceAliases give a service.
    pub fn aliases(&self, service: &ServiceName) -> Vec<Hostname> {
        let referrers = self.referrers(&Reference::Service(service.clone()));
        referrers.flat_map(|it| host_entries(&it.spec)).map(|entry| entry.hostname).collect()
    }

    /// All of a service's names outside `clusterset.local`.
    pub fn hostnames(&self, service: &ServiceName) -> Vec<Hostname> {
        let external = self.external_spec(service).map(|spec| spec.host.clone());
        self.aliases(service).into_iter().chain(external).collect()
    }

    /// The ExternalService that creates a service.
    pub(crate) fn external_spec(&self, service: &ServiceName) -> Option<&ExternalServiceSpec> {
        self.referrers(&Reference::External(service.clone())).find_map(as_external)
    }

    /// Rejects an ExternalService that would take over a cluster's own service.
    fn check_service_is_free(&self, resource: &Resource) -> Result<(), ApplyError> {
        let new = as_external(resource).filter(|spec| self.external_spec(&spec.service).is_none());
        let Some(ExternalServiceSpec { service, .. }) = new else { return Ok(()) };
        let has_own = |cluster: &&ClusterName| {
            let reported = self.clusters.get(*cluster).and_then(|it| it.services.get(service));
            reported.is_some_and(|it| !it.service.labels.contains_key(EXTERNAL_HOST_LABEL))
        };
        let mut holders = self.holders.get(service).into_iter().flatten();
        let Some(cluster) = holders.find(has_own) else { return Ok(()) };
        let reason = format!("cluster {cluster} has a service {service}; choose another name");
        Err(ApplyError::Field { key: resource.key(), field: "spec.service".into(), reason })
    }

    /// The external services to which a cluster's gateways connect.
    pub fn external_services(&self, cluster: &ClusterName) -> Vec<ExternalServiceSpec> {
        let referrers = self.referrers(&Reference::Cluster(cluster.clone()));
        referrers.filter_map(as_external).cloned().collect()
    }

    /// Rejects a claim to a host name, or to an external service's name, that another object has.
    pub(crate) fn check_claims(&self, resource: &Resource) -> Result<(), ApplyError> {
        let key = resource.key();
        for (field, reference) in resource.references() {
            let claimed = if let Reference::Hostname(hostname) = &reference {
                hostname.to_string()
            } else if let Reference::External(service) = &reference {
                service.to_string()
            } else {
                continue;
            };
            if let Some(owner) = self.referrers(&reference).map(Resource::key).find(|it| *it != key)
            {
                let reason = format!("`{claimed}` belongs to {owner}; remove it there first");
                return Err(ApplyError::Field { key, field, reason });
            }
        }
        self.check_service_is_free(resource)
    }

    /// Marks the services whose names or exports depend on a changed object.
    pub(in crate::state) fn mark_names_changed(
        &self,
        services: Vec<ServiceName>,
        effect: &mut Effect,
    ) {
        for service in services.into_iter().filter(|service| self.has_service(service)) {
            effect.touched.insert(service_key(service.clone()));
            effect.services.insert(service);
        }
    }
}

/// The service to which an object gives names, if it is of such a kind.
pub fn named_service(spec: &Spec) -> Option<&ServiceName> {
    if let Spec::ServiceAlias(alias) = spec {
        return Some(&alias.service);
    }
    let Spec::ExternalService(external) = spec else { return None };
    Some(&external.service)
}

pub(crate) fn host_entries(spec: &Spec) -> Vec<HostEntry> {
    if let Spec::ServiceAlias(alias) = spec {
        return alias.host_entries();
    }
    let Spec::ExternalService(external) = spec else { return Vec::new() };
    vec![external.host_entry()]
}

fn as_external(resource: &Resource) -> Option<&ExternalServiceSpec> {
    let Spec::ExternalService(spec) = &resource.spec else { return None };
    Some(spec)
}
