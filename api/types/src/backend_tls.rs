//! Gateway API's BackendTLSPolicy, and its compiled form in the local table.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::edge::{
    CertificateFiles, MULTICLUSTER_GROUP, ObjectMeta, ObjectName, ObjectRef, parse_field,
};
use crate::id::ServiceName;
use crate::resource::route::is_hostname_pattern;
use crate::resource::validate::{FieldError, invalid};

/// Makes gateways, edges and health checks use TLS towards this cluster's endpoints of a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackendTlsPolicy {
    pub meta: ObjectMeta,
    pub targets: Vec<TlsTarget>,
    /// With an error, calls to the targets fail.
    pub validation: Result<BackendValidation, FieldError>,
}

/// A service, or one of its ports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsTarget {
    pub service: ServiceName,
    pub port_name: Option<String>,
    pub is_import: bool,
}

/// What an endpoint's certificate must satisfy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct BackendValidation {
    /// Empty for the system's CAs.
    pub ca_certificate_refs: Vec<ObjectRef>,
    #[serde(rename = "wellKnownCACertificates")]
    well_known: String,
    pub hostname: String,
    pub subject_alt_names: Vec<SubjectName>,
    /// From the policy's `options`.
    #[serde(skip)]
    pub is_istio: bool,
}

/// A subject alternative name.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(tag = "type", deny_unknown_fields)]
pub enum SubjectName {
    Hostname {
        hostname: String,
    },
    #[serde(rename = "URI")]
    Uri {
        uri: String,
    },
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct TargetRef {
    group: String,
    kind: String,
    name: String,
    section_name: Option<String>,
}

impl BackendTlsPolicy {
    /// Fails if the policy targets no service.
    pub fn parse(meta: ObjectMeta, spec: &Value) -> Result<Self, FieldError> {
        let references: Vec<TargetRef> = parse_field("spec.targetRefs", &spec["targetRefs"])?;
        let target = |TargetRef { group, kind, name, section_name }| {
            let is_import = match (group.as_str(), kind.as_str()) {
                ("", "Service") => false,
                (MULTICLUSTER_GROUP, "ServiceImport") => true,
                _ => return None,
            };
            let service = ServiceName::new(meta.name.namespace.clone(), name.parse().ok()?);
            Some(TlsTarget { service, port_name: section_name, is_import })
        };
        let targets: Vec<TlsTarget> = references.into_iter().filter_map(target).collect();
        if targets.is_empty() {
            let reason =
                format!("must name a Service, or a ServiceImport of group `{MULTICLUSTER_GROUP}`");
            invalid("spec.targetRefs", reason)?;
        }
        let validation = parse_field::<BackendValidation>("spec.validation", &spec["validation"]);
        let validation = validation.and_then(|it| {
            it.check()?;
            Ok(BackendValidation { is_istio: is_istio(&spec["options"])?, ..it })
        });
        Ok(Self { meta, targets, validation })
    }
}

/// Other implementations' options are ignored.
fn is_istio(options: &Value) -> Result<bool, FieldError> {
    const SIDECAR: &str = "rialto.dev/sidecar";
    for (name, value) in options.as_object().into_iter().flatten() {
        if name.starts_with("rialto.dev/") && (name != SIDECAR || value != "istio") {
            invalid(format!("spec.options.{name}"), format!("expected `{SIDECAR}: istio`"))?;
        }
    }
    Ok(options.get(SIDECAR).is_some())
}

impl BackendValidation {
    fn check(&self) -> Result<(), FieldError> {
        if !is_hostname_pattern(&self.hostname) || self.hostname.contains('*') {
            return invalid("spec.validation.hostname", "must be a name such as `db.example.com`");
        }
        if !matches!(
            (self.well_known.as_str(), self.ca_certificate_refs.len()),
            ("System", 0) | ("", 1..)
        ) {
            let reason = "needs either `caCertificateRefs` or `wellKnownCACertificates: System`";
            return invalid("spec.validation", reason);
        }
        Ok(())
    }
}

/// The ports of a cluster's services whose endpoints speak TLS.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct TlsTable {
    pub policies: Vec<Arc<EndpointTls>>,
    pub ports: BTreeMap<ServiceName, BTreeMap<u16, TlsPort>>,
    pub client_certificate: Option<CertificateFiles>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TlsPort {
    /// An index into [`TlsTable::policies`].
    pub policy: usize,
    /// Whether TCP connections are encrypted, and not only HTTP requests.
    pub covers_connections: bool,
}

/// One compiled policy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct EndpointTls {
    pub policy: ObjectName,
    /// A hash of the other fields. Connections are shared only under the same one.
    pub id: u64,
    pub server_name: String,
    /// The certificate must have one of these.
    pub names: Vec<SubjectName>,
    pub trust: Trust,
    /// Whether an Istio sidecar ends the TLS.
    #[serde(default)]
    pub is_istio: bool,
}

/// The CAs of an endpoint's certificate.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Trust {
    System,
    /// In PEM.
    Bundle(Arc<str>),
    /// The policy is invalid, so no connection is made.
    Nothing,
}

impl TlsTable {
    /// The policy for an HTTP request to a port, or else for a TCP connection.
    #[inline]
    pub fn find(
        &self,
        service: &ServiceName,
        port: u16,
        is_http: bool,
    ) -> Option<&Arc<EndpointTls>> {
        let port = self.ports.get(service)?.get(&port)?;
        (is_http || port.covers_connections).then(|| &self.policies[port.policy])
    }
}
