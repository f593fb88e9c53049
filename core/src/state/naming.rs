//! The host names that ServiceAliases and ExternalServices claim. Each name has one owner.

use rialto_types::id::{ClusterName, Hostname, ServiceName};
use rialto_types::naming::{ExternalServiceSpec, HostEntry};
use rialto_types::object::{Key, Resource, Spec};
use rialto_types::spec::Reference;

use super::{ApplyError, State, service_key};

impl State {
    /// What a name resolves to. A revert can restore a second claim; the older object then wins.
    pub(crate) fn host_entry(&self, hostname: &Hostname) -> Option<HostEntry> {
        let claims = self.referrers(&Reference::Hostname(hostname.clone()));
        let owner = claims.min_by_key(|resource| resource.metadata.created_at)?;
        host_entries(&owner.spec).into_iter().find(|entry| entry.hostname == *hostname)
    }

    /// The names that ServiceAliases give a service.
    pub(super) fn aliases(&self, service: &ServiceName) -> Vec<Hostname> {
        let referrers = self.referrers(&Reference::Service(service.clone()));
        referrers.flat_map(|it| host_entries(&it.spec)).map(|entry| entry.hostname).collect()
    }

    pub(super) fn external_host(&self, service: &ServiceName) -> Option<Hostname> {
        let mut referrers = self.referrers(&Reference::External(service.clone()));
        referrers.find_map(|resource| Some(as_external(resource)?.host.clone()))
    }

    /// The external services to which a cluster's gateways connect.
    pub fn external_services(&self, cluster: &ClusterName) -> Vec<ExternalServiceSpec> {
        let referrers = self.referrers(&Reference::Cluster(cluster.clone()));
        referrers.filter_map(as_external).cloned().collect()
    }

    /// Rejects a claim to a host name, or to an external service's name, that another object has.
    pub(super) fn check_claims(&self, resource: &Resource) -> Result<(), ApplyError> {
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
        Ok(())
    }

    /// The service whose status lists this object's names, for watches.
    pub(super) fn named_service_key(&self, spec: &Spec) -> Option<Key> {
        named_service(spec).filter(|service| self.has_service(service)).cloned().map(service_key)
    }
}

/// The service to which an object gives names, if it is of such a kind.
pub(crate) fn named_service(spec: &Spec) -> Option<&ServiceName> {
    if let Spec::ServiceAlias(alias) = spec {
        return Some(&alias.service);
    }
    let Spec::ExternalService(external) = spec else { return None };
    Some(&external.service)
}

pub(super) fn host_entries(spec: &Spec) -> Vec<HostEntry> {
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
