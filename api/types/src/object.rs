//! The common shape of every resource: `apiVersion`, `kind`, `metadata`, `spec`, `status`.
//!
//! REST bodies, files and custom resources all use this document. Unknown fields are always
//! rejected, with the field's path.

use std::collections::BTreeMap;
use std::fmt;

use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::error::Category;

use crate::cluster::{ClusterSpec, JoinTokenSpec};
use crate::format::Format;
use crate::id::{Namespace, ResourceName, Revision, Timestamp};
use crate::limits;
use crate::owner::Owner;
use crate::policy::{AccessPolicySpec, FailoverPolicySpec, TrafficPolicySpec, WorkspaceSpec};
use crate::route::{
    self, BackendRef, GrpcRouteSpec, HttpRouteSpec, MirrorRef, ParentRef, TcpRouteSpec,
    TlsRouteSpec,
};
use crate::service::ServiceExportSpec;
use crate::text;
use crate::validate::FieldError;

mod kind;
mod selectors;

pub use kind::Kind;

/// Identifies a resource by kind, namespace (if the kind has one) and name.
#[derive(
    Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub struct Key {
    pub kind: Kind,
    pub namespace: Option<Namespace>,
    pub name: ResourceName,
}

impl fmt::Display for Key {
    /// `KIND NAME` or `KIND NAMESPACE/NAME`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.namespace {
            Some(namespace) => write!(f, "{} {namespace}/{}", self.kind, self.name),
            None => write!(f, "{} {}", self.kind, self.name),
        }
    }
}

/// A resource's name, labels and server-managed fields.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Metadata {
    pub name: ResourceName,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<Namespace>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
    /// Counts the changes of `spec`, from 1; set by the server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub generation: Option<u64>,
    /// The revision of the last change; the resource's strong ETag; set by the server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resource_version: Option<Revision>,
    /// Set by the server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created_at: Option<Timestamp>,
    /// Who may change the object; set by the server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<Owner>,
}

impl Metadata {
    pub fn new(namespace: Option<Namespace>, name: ResourceName) -> Self {
        Self {
            name,
            namespace,
            labels: BTreeMap::new(),
            annotations: BTreeMap::new(),
            generation: None,
            resource_version: None,
            created_at: None,
            owner: None,
        }
    }
}

/// The desired state of a resource, by kind.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", content = "spec")]
pub enum Spec {
    Cluster(ClusterSpec),
    JoinToken(JoinTokenSpec),
    Workspace(WorkspaceSpec),
    ServiceExport(ServiceExportSpec),
    #[serde(rename = "HTTPRoute")]
    HttpRoute(HttpRouteSpec),
    #[serde(rename = "GRPCRoute")]
    GrpcRoute(GrpcRouteSpec),
    #[serde(rename = "TCPRoute")]
    TcpRoute(TcpRouteSpec),
    #[serde(rename = "TLSRoute")]
    TlsRoute(TlsRouteSpec),
    #[serde(rename = "UDPRoute")]
    UdpRoute(TcpRouteSpec),
    FailoverPolicy(FailoverPolicySpec),
    AccessPolicy(AccessPolicySpec),
    TrafficPolicy(Box<TrafficPolicySpec>),
}

impl Spec {
    pub fn kind(&self) -> Kind {
        match self {
            Spec::Cluster(_) => Kind::Cluster,
            Spec::JoinToken(_) => Kind::JoinToken,
            Spec::Workspace(_) => Kind::Workspace,
            Spec::ServiceExport(_) => Kind::ServiceExport,
            Spec::HttpRoute(_) => Kind::HttpRoute,
            Spec::GrpcRoute(_) => Kind::GrpcRoute,
            Spec::TcpRoute(_) => Kind::TcpRoute,
            Spec::TlsRoute(_) => Kind::TlsRoute,
            Spec::UdpRoute(_) => Kind::UdpRoute,
            Spec::FailoverPolicy(_) => Kind::FailoverPolicy,
            Spec::AccessPolicy(_) => Kind::AccessPolicy,
            Spec::TrafficPolicy(_) => Kind::TrafficPolicy,
        }
    }

    /// The services that a route is for; none for other objects.
    pub fn parents(&self) -> &[ParentRef] {
        match self {
            Spec::HttpRoute(spec) => &spec.parent_refs,
            Spec::GrpcRoute(spec) => &spec.parent_refs,
            Spec::TcpRoute(spec) | Spec::UdpRoute(spec) => &spec.parent_refs,
            Spec::TlsRoute(spec) => &spec.parent_refs,
            Spec::Cluster(_)
            | Spec::JoinToken(_)
            | Spec::Workspace(_)
            | Spec::ServiceExport(_)
            | Spec::FailoverPolicy(_)
            | Spec::AccessPolicy(_)
            | Spec::TrafficPolicy(_) => &[],
        }
    }

    /// The backends of a route, by rule; none of other objects.
    pub fn backends(&self) -> Vec<&[BackendRef]> {
        match self {
            Spec::HttpRoute(spec) => spec.rules.iter().map(|it| &*it.backend_refs).collect(),
            Spec::GrpcRoute(spec) => spec.rules.iter().map(|it| &*it.backend_refs).collect(),
            Spec::TcpRoute(spec) | Spec::UdpRoute(spec) => {
                spec.rules.iter().map(|it| &*it.backend_refs).collect()
            }
            Spec::TlsRoute(spec) => spec.rules.iter().map(|it| &*it.backend_refs).collect(),
            Spec::Cluster(_)
            | Spec::JoinToken(_)
            | Spec::Workspace(_)
            | Spec::ServiceExport(_)
            | Spec::FailoverPolicy(_)
            | Spec::AccessPolicy(_)
            | Spec::TrafficPolicy(_) => Vec::new(),
        }
    }

    /// The services that a route mirrors requests to, each with its field path.
    pub fn mirrors(&self) -> Vec<(String, &MirrorRef)> {
        match self {
            Spec::HttpRoute(spec) => route::mirrors(spec.rules.iter().map(|it| &*it.filters)),
            Spec::GrpcRoute(spec) => route::mirrors(spec.rules.iter().map(|it| &*it.filters)),
            Spec::TcpRoute(_)
            | Spec::TlsRoute(_)
            | Spec::UdpRoute(_)
            | Spec::Cluster(_)
            | Spec::JoinToken(_)
            | Spec::Workspace(_)
            | Spec::ServiceExport(_)
            | Spec::FailoverPolicy(_)
            | Spec::AccessPolicy(_)
            | Spec::TrafficPolicy(_) => Vec::new(),
        }
    }

    /// The spec alone, as it appears in a document.
    pub fn to_value(&self) -> Value {
        let value = match self {
            Spec::Cluster(spec) => serde_json::to_value(spec),
            Spec::JoinToken(spec) => serde_json::to_value(spec),
            Spec::Workspace(spec) => serde_json::to_value(spec),
            Spec::ServiceExport(spec) => serde_json::to_value(spec),
            Spec::HttpRoute(spec) => serde_json::to_value(spec),
            Spec::GrpcRoute(spec) => serde_json::to_value(spec),
            Spec::TcpRoute(spec) | Spec::UdpRoute(spec) => serde_json::to_value(spec),
            Spec::TlsRoute(spec) => serde_json::to_value(spec),
            Spec::FailoverPolicy(spec) => serde_json::to_value(spec),
            Spec::AccessPolicy(spec) => serde_json::to_value(spec),
            Spec::TrafficPolicy(spec) => serde_json::to_value(spec),
        };
        value.expect("a spec has text keys only")
    }
}

/// One resource, parsed and typed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Resource {
    pub metadata: Metadata,
    pub spec: Spec,
}

impl Resource {
    /// The services that a route is for; none for other objects.
    pub fn parents(&self) -> &[ParentRef] {
        self.spec.parents()
    }

    pub fn key(&self) -> Key {
        Key {
            kind: self.spec.kind(),
            namespace: self.metadata.namespace.clone(),
            name: self.metadata.name.clone(),
        }
    }

    /// The oldest format that can represent this resource.
    pub fn format(&self) -> Format {
        if let Spec::HttpRoute(spec) = &self.spec {
            return spec.format();
        }
        if let Spec::TcpRoute(spec) = &self.spec {
            return spec.format();
        }
        if let Spec::TrafficPolicy(spec) = &self.spec {
            return spec.format();
        }
        self.spec.kind().format()
    }

    /// The document of the resource, with the status that the caller adds.
    pub fn to_document(&self, status: Option<Value>) -> Document {
        Document {
            api_version: self.spec.kind().api_version().into(),
            kind: self.spec.kind().as_str().into(),
            metadata: self.metadata.clone(),
            spec: self.spec.to_value(),
            status,
        }
    }
}

/// A resource as it appears in a file, request or response.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Document {
    pub api_version: String,
    pub kind: String,
    pub metadata: Metadata,
    #[serde(default)]
    pub spec: Value,
    /// The observed state; ignored in requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<Value>,
}

/// Why a document is not a resource.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("`{0}` is not a kind that Rialto knows; see `rialto get --help` for the list")]
    UnknownKind(String),
    #[error("apiVersion `{found}` of a {kind} is not `{expected}`")]
    ApiVersion { kind: Kind, found: String, expected: &'static str },
    #[error("the document is not JSON: {0}")]
    Syntax(String),
    #[error("{subject}: field `{field}`: {reason}")]
    Field { subject: String, field: String, reason: String },
    #[error("a {0} is read-only: it is derived from what the clusters report")]
    ReadOnly(Kind),
}

impl Error {
    /// The path of the field at fault, if one is.
    pub fn field(&self) -> Option<&str> {
        match self {
            Error::Field { field, .. } => Some(field),
            Error::ApiVersion { .. } => Some("apiVersion"),
            Error::UnknownKind(_) => Some("kind"),
            Error::ReadOnly(_) | Error::Syntax(_) => None,
        }
    }
}

impl Document {
    /// Parses JSON; the error names the field.
    pub fn from_json(text: &[u8]) -> Result<Document, Error> {
        let mut deserializer = serde_json::Deserializer::from_slice(text);
        let parsed = serde_path_to_error::deserialize(&mut deserializer);
        let document: Document = parsed.map_err(|error| match error.inner().classify() {
            Category::Data => field_error("document", "", &error),
            Category::Io | Category::Syntax | Category::Eof => {
                Error::Syntax(error.inner().to_string())
            }
        })?;
        deserializer.end().map_err(|error| Error::Syntax(error.to_string()))?;
        Ok(document)
    }

    /// The object's key; `None` if its kind is unknown.
    pub fn key(&self) -> Option<Key> {
        let Metadata { namespace, name, .. } = self.metadata.clone();
        Some(Key { kind: self.kind.parse().ok()?, namespace, name })
    }

    /// Kind and name, for messages.
    pub fn subject(&self) -> String {
        let Metadata { namespace, name, .. } = &self.metadata;
        match namespace {
            Some(namespace) => format!("{} {namespace}/{name}", self.kind),
            None => format!("{} {name}", self.kind),
        }
    }

    /// Parses and validates the resource, dropping server-managed fields.
    pub fn into_resource(self) -> Result<Resource, Error> {
        let kind: Kind = self.kind.parse()?;
        if !kind.api_versions().contains(&&*self.api_version) {
            return Err(Error::ApiVersion {
                kind,
                found: self.api_version,
                expected: kind.api_version(),
            });
        }
        let subject = self.subject();
        check_metadata(kind, &self.metadata, &subject)?;
        let spec = if self.spec.is_null() { Value::Object(Default::default()) } else { self.spec };
        // The REST API defines an export's empty `clusters` as all of them; only files are checked.
        let is_export = kind == Kind::ServiceExport;
        let selectors = if is_export { Ok(()) } else { selectors::check("spec", &spec) };
        let spec = match kind {
            Kind::Cluster => Spec::Cluster(parse(&subject, spec)?),
            Kind::Workspace => Spec::Workspace(parse(&subject, spec)?),
            Kind::ServiceExport => Spec::ServiceExport(parse(&subject, spec)?),
            Kind::HttpRoute => Spec::HttpRoute(parse(&subject, spec)?),
            Kind::GrpcRoute => Spec::GrpcRoute(parse(&subject, spec)?),
            Kind::TcpRoute => Spec::TcpRoute(parse(&subject, spec)?),
            Kind::TlsRoute => Spec::TlsRoute(parse(&subject, spec)?),
            Kind::UdpRoute => Spec::UdpRoute(parse(&subject, spec)?),
            Kind::FailoverPolicy => Spec::FailoverPolicy(parse(&subject, spec)?),
            Kind::AccessPolicy => Spec::AccessPolicy(parse(&subject, spec)?),
            Kind::TrafficPolicy => Spec::TrafficPolicy(parse(&subject, spec)?),
            Kind::Service | Kind::JoinToken => return Err(Error::ReadOnly(kind)),
        };
        let checked = selectors.and_then(|()| check_spec(&spec));
        checked.map_err(|FieldError { field, reason }| Error::Field { subject, field, reason })?;
        let metadata = Metadata {
            labels: self.metadata.labels,
            annotations: self.metadata.annotations,
            ..Metadata::new(self.metadata.namespace, self.metadata.name)
        };
        Ok(Resource { metadata, spec })
    }
}

fn check_metadata(kind: Kind, metadata: &Metadata, subject: &str) -> Result<(), Error> {
    let refuse = |field: &str, reason: String| {
        Err(Error::Field { subject: subject.into(), field: field.into(), reason })
    };
    match (kind.is_namespaced(), &metadata.namespace) {
        (true, None) => {
            return refuse(
                "metadata.namespace",
                "is required for this kind; add it, or pass `-n` to the command line".into(),
            );
        }
        (false, Some(_)) => {
            return refuse("metadata.namespace", "this kind has no namespace; remove it".into());
        }
        (true, Some(_)) | (false, None) => {}
    }
    for (field, map) in
        [("metadata.labels", &metadata.labels), ("metadata.annotations", &metadata.annotations)]
    {
        let bytes: usize = map.iter().map(|(key, value)| key.len() + value.len()).sum();
        if bytes > limits::METADATA_BYTES_MAX {
            let max = limits::METADATA_BYTES_MAX;
            return refuse(field, format!("holds {bytes} bytes, at most {max} are allowed"));
        }
    }
    Ok(())
}

/// Validates what the types cannot express. Returns the field and reason of the first error.
fn check_spec(spec: &Spec) -> Result<(), FieldError> {
    match spec {
        Spec::Cluster(spec) => spec.check(),
        Spec::Workspace(spec) => spec.check(),
        Spec::HttpRoute(spec) => spec.check(),
        Spec::GrpcRoute(spec) => spec.check(),
        Spec::TcpRoute(spec) | Spec::UdpRoute(spec) => spec.check(),
        Spec::TlsRoute(spec) => spec.check(),
        Spec::FailoverPolicy(spec) => spec.check(),
        Spec::AccessPolicy(spec) => spec.check(),
        Spec::TrafficPolicy(spec) => spec.check(),
        Spec::ServiceExport(_) | Spec::JoinToken(_) => Ok(()),
    }
}

fn parse<T: DeserializeOwned>(subject: &str, spec: Value) -> Result<T, Error> {
    serde_path_to_error::deserialize(spec).map_err(|error| field_error(subject, "spec", &error))
}

fn field_error(
    subject: &str,
    prefix: &str,
    error: &serde_path_to_error::Error<serde_json::Error>,
) -> Error {
    let path = error.path().to_string();
    let path = if path == "?" { ".".to_string() } else { path };
    let field = match (prefix, path.as_str()) {
        ("", _) => path,
        (_, ".") => prefix.to_string(),
        _ => format!("{prefix}.{path}"),
    };
    // Drop the position: it may refer to generated JSON, and the field path locates the error.
    let message = error.inner().to_string();
    let message = message.rsplit_once(" at line ").map_or(&*message, |(message, _)| message);
    Error::Field { subject: subject.into(), field, reason: text::humanize_error(message) }
}

#[cfg(test)]
mod tests;
