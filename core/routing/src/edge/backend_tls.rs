//! Compiles a cluster's BackendTLSPolicies. The oldest policy of a target wins, and one that names
//! a port goes before one for the whole service. An invalid policy keeps its targets, whose calls
//! then fail.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use rialto_types::backend_tls::{
    BackendTlsPolicy, EndpointTls, SubjectName, TlsPort, TlsTable, Trust,
};
use rialto_types::edge::ConditionKind::{Accepted, ResolvedRefs};
use rialto_types::edge::{Condition, ObjectName, ObjectRef, Reason};
use rialto_types::id::ServiceName;
use rialto_types::limits::BACKEND_TLS_BYTES_MAX;
use rialto_types::ordered::SharedSort as _;
use rialto_types::resource::service::ServicePort;

use super::bundles::{self, BundleError};
use super::inputs::CaBundles;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TlsPolicies {
    policies: Vec<Arc<EndpointTls>>,
    /// By service and port name.
    targets: BTreeMap<(ServiceName, Option<String>), TlsPort>,
    /// `Accepted` and `ResolvedRefs`.
    pub conditions: BTreeMap<ObjectName, [Condition; 2]>,
}

impl TlsPolicies {
    pub fn compile(mut policies: Vec<&BackendTlsPolicy>, bundles: &CaBundles) -> Self {
        policies.shared_sort_by_key(|it| (it.meta.created_at, &it.meta.name));
        let mut compiled = Self::default();
        let mut bytes_left = BACKEND_TLS_BYTES_MAX;
        for (index, policy) in policies.into_iter().enumerate() {
            let (trust, [mut accepted, resolved]) = trust(policy, bundles, &mut bytes_left);
            compiled.policies.push(Arc::new(endpoint_tls(policy, trust)));
            for target in &policy.targets {
                let entry =
                    compiled.targets.entry((target.service.clone(), target.port_name.clone()));
                let port = entry.or_insert(TlsPort { policy: index, covers_connections: false });
                port.covers_connections |= target.is_import;
                if port.policy != index {
                    let older = &compiled.policies[port.policy].policy;
                    let message =
                        format!("the older {older} targets {} too; remove one", target.service);
                    accepted = Condition::unmet(Accepted, Reason::Conflicted, message);
                }
            }
            compiled.conditions.insert(policy.meta.name.clone(), [accepted, resolved]);
        }
        compiled
    }

    /// `ports_of` returns the ports of one of the cluster's services.
    pub fn table(&self, ports_of: impl Fn(&ServiceName) -> Vec<ServicePort>) -> TlsTable {
        let mut ports: BTreeMap<ServiceName, BTreeMap<u16, TlsPort>> = BTreeMap::new();
        // A whole service comes first.
        for ((service, name), target) in &self.targets {
            for port in ports_of(service).iter().filter(|it| is_named(it, name.as_deref())) {
                let port = ports
                    .entry(service.clone())
                    .or_default()
                    .entry(port.port.get())
                    .or_insert(*target);
                port.policy = target.policy;
                port.covers_connections |= target.covers_connections;
            }
        }
        TlsTable { policies: self.policies.clone(), ports, client_certificate: None }
    }

    /// The policies whose service or port does not exist, so that they encrypt nothing there.
    pub fn unmatched(
        &self,
        ports_of: impl Fn(&ServiceName) -> Vec<ServicePort>,
    ) -> impl Iterator<Item = (&ObjectName, &ServiceName, Option<&str>)> {
        let targets = self.targets.iter().map(|((service, name), it)| {
            (&self.policies[it.policy].policy, service, name.as_deref())
        });
        targets.filter(move |(_, service, name)| {
            !ports_of(service).iter().any(|it| is_named(it, *name))
        })
    }
}

fn is_named(port: &ServicePort, name: Option<&str>) -> bool {
    name.is_none() || port.name.as_ref().map(|it| it.as_str()) == name
}

fn trust(
    policy: &BackendTlsPolicy,
    bundles: &CaBundles,
    bytes_left: &mut usize,
) -> (Trust, [Condition; 2]) {
    let mut resolved =
        Condition::met(ResolvedRefs, Reason::ResolvedRefs, "all references are valid");
    let references = policy.validation.as_ref().map_or(&[][..], |it| &it.ca_certificate_refs);
    let mut pem = String::new();
    for reference in references {
        let local = ObjectRef { namespace: None, ..reference.clone() };
        match bundles::find(&local, &policy.meta.name.namespace, bundles) {
            Ok(bundle) => pem.push_str(bundle),
            Err(error) => {
                let reason = match error {
                    BundleError::Kind(_) => Reason::InvalidKind,
                    BundleError::Unusable(_) => Reason::InvalidCACertificateRef,
                };
                resolved = Condition::unmet(ResolvedRefs, reason, error.to_string());
            }
        }
    }
    let (reason, message) = match &policy.validation {
        Err(error) => (Reason::Invalid, error.to_string()),
        Ok(_) if pem.is_empty() && !resolved.is_true => {
            (Reason::NoValidCACertificate, resolved.message.clone())
        }
        Ok(_) if pem.len() > *bytes_left => {
            (Reason::Invalid, "the policies' CA certificates exceed 2 MiB; merge policies".into())
        }
        Ok(_) => {
            *bytes_left -= pem.len();
            let trust =
                if references.is_empty() { Trust::System } else { Trust::Bundle(pem.into()) };
            let accepted = Condition::met(Accepted, Reason::Accepted, "the policy is valid");
            return (trust, [accepted, resolved]);
        }
    };
    (Trust::Nothing, [Condition::unmet(Accepted, reason, message), resolved])
}

fn endpoint_tls(policy: &BackendTlsPolicy, trust: Trust) -> EndpointTls {
    let validation = policy.validation.clone().unwrap_or_default();
    let (server_name, mut names) = (validation.hostname, validation.subject_alt_names);
    if names.is_empty() {
        names.push(SubjectName::Hostname { hostname: server_name.clone() });
    }
    let policy = policy.meta.name.clone();
    let id = BuildHasherDefault::<DefaultHasher>::new().hash_one((
        &policy,
        &server_name,
        &names,
        &trust,
        validation.is_istio,
    ));
    EndpointTls { policy, id, server_name, names, trust, is_istio: validation.is_istio }
}
