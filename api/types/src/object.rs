//! The common shape of every resource: `apiVersion`, `kind`, `metadata`, `spec`, `status`.
//!
//! REST bodies, files and custom resources all use this document. Unknown fields are always
//! rejected, with the field's path.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::format::Format;
use crate::id::{ClusterName, Namespace, ResourceName, Revision, ServiceName, Timestamp};
use crate::limits;
use crate::resource::owner::Owner;
use crate::resource::route::{HttpRouteSpec, ParentRef};
use crate::resource::spec::{Reference, References, ResourceSpec};
use crate::resource::validate::{FieldError, invalid};
use crate::text;

mod kind;
mod protection;
mod selectors;
pub(crate) mod shape;

pub use kind::{BuiltInRole, Category, Kind, Permission, RoleKind, RoleRule, RoleSpec, Spec};
pub use protection::{DELETION_PROTECTION, UNPROTECT_HINT};
pub use selectors::is_selector;

/// Identifies a resource by kind, namespace (if the kind has one) and name.
#[derive(
    Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub struct Key {
    pub kind: Kind,
    pub namespace: Option<Namespace>,
    pub name: ResourceName,
}

impl Key {
    /// The same as `format!("{verb} {key}")`, in one allocation. Each write needs it on every node.
    pub fn with_verb(&self, verb: &str) -> String {
        let (namespace, slash) = self.namespace.as_ref().map_or(("", ""), |it| (it.as_str(), "/"));
        [verb, " ", self.kind.as_str(), " ", namespace, slash, self.name.as_str()].concat()
    }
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

    /// The cluster whose statement the object is; `None` if it was written through the API.
    pub fn stating_cluster(&self) -> Option<&ClusterName> {
        if let Some(Owner::Agent(cluster)) = &self.owner { Some(cluster) } else { None }
    }

    /// Whether the object comes from a cluster's statement.
    pub fn is_stated(&self) -> bool {
        self.stating_cluster().is_some()
    }
}

impl Spec {
    /// The spec of an HTTPRoute, or of a GRPCRoute converted to one. `None` for other kinds.
    pub fn as_http_route(&self) -> Option<Cow<'_, HttpRouteSpec>> {
        if let Spec::GrpcRoute(spec) = self {
            return Some(Cow::Owned(spec.to_http()));
        }
        let Spec::HttpRoute(spec) = self else { return None };
        Some(Cow::Borrowed(spec))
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
        self.spec.kind().format().max(self.spec.format())
    }

    /// Everything that the resource refers to, each with its field path.
    pub fn references(&self) -> Vec<(String, Reference)> {
        self.collect_references(true)
    }

    /// Like [`Self::references`], without the field paths.
    pub fn referenced(&self) -> impl Iterator<Item = Reference> + use<> {
        self.collect_references(false).into_iter().map(|(_, reference)| reference)
    }

    fn collect_references(&self, with_paths: bool) -> Vec<(String, Reference)> {
        let namespace = self.metadata.namespace.as_ref();
        let mut found = References { namespace, with_paths, fields: Vec::new() };
        self.spec.references(&mut found);
        found.fields
    }

    /// The services that the resource refers to, such as parents, backends and targets.
    pub fn services(&self) -> impl Iterator<Item = ServiceName> + use<> {
        self.referenced().filter_map(|reference| {
            if let Reference::Service(service) = reference { Some(service) } else { None }
        })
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
    #[serde(deserialize_with = "shape::only_object")]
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
        // Tracking the path costs an allocation for each field, and only an error needs it.
        if let Ok(document) = serde_json::from_slice(text) {
            return Ok(document);
        }
        let mut deserializer = serde_json::Deserializer::from_slice(text);
        let parsed = serde_path_to_error::deserialize(&mut deserializer);
        let document: Document = parsed.map_err(|error| match error.inner().is_data() {
            true => field_error("document", "", &error),
            false => Error::Syntax(error.inner().to_string()),
        })?;
        deserializer.end().map_err(|error| Error::Syntax(error.to_string()))?;
        Ok(document)
    }

    /// The object's key; `None` if its kind is unknown.
    pub fn key(&self) -> Option<Key> {
        let Metadata { namespace, name, .. } = &self.metadata;
        Some(Key {
            kind: self.kind.parse().ok()?,
            namespace: namespace.clone(),
            name: name.clone(),
        })
    }

    /// Kind and name, for messages.
    pub fn subject(&self) -> String {
        let Metadata { namespace, name, .. } = &self.metadata;
        match namespace {
            Some(namespace) => format!("{} {namespace}/{name}", self.kind),
            None => format!("{} {name}", self.kind),
        }
    }

    /// The resource that the control plane made this document from, with its server-managed fields.
    pub fn to_stored_resource(&self) -> Result<Resource, Error> {
        let spec = self.kind.parse::<Kind>()?.parse_spec(&self.subject(), &self.spec)?;
        Ok(Resource { metadata: self.metadata.clone(), spec })
    }

    /// A warning of a long description. It is no error, because releases have accepted any length.
    pub fn description_warning(&self) -> Option<String> {
        let length = self.spec["description"].as_str()?.chars().count();
        let max = limits::DESCRIPTION_CHARS_MAX;
        (length > max).then(|| {
            format!("field `spec.description` has {length} characters; shorten it to {max}")
        })
    }

    /// Parses and validates the resource, dropping server-managed fields.
    pub fn into_resource(self) -> Result<Resource, Error> {
        let kind: Kind = self.kind.parse()?;
        if !kind.api_versions().contains(&&*self.api_version) {
            let expected = kind.api_version();
            return Err(Error::ApiVersion { kind, found: self.api_version, expected });
        }
        let subject = self.subject();
        let to_error =
            |FieldError { field, reason }| Error::Field { subject: subject.clone(), field, reason };
        check_metadata(kind, &self.metadata).map_err(to_error)?;
        if !kind.is_writable() {
            return Err(Error::ReadOnly(kind));
        }
        let written = if self.spec.is_null() { Value::Object(Map::new()) } else { self.spec };
        let spec = kind.parse_spec(&subject, &written)?;
        shape::check(format_args!("spec"), &written, &spec.to_value()).map_err(to_error)?;
        // The REST API defines an export's empty `clusters` as all of them; only files are checked.
        // An ExternalService's `clusters` selects nothing, and is required.
        if !matches!(kind, Kind::ServiceExport | Kind::ExternalService) {
            selectors::check(format_args!("spec"), &written).map_err(to_error)?;
        }
        spec.check().map_err(to_error)?;
        let metadata = Metadata {
            labels: self.metadata.labels,
            annotations: self.metadata.annotations,
            ..Metadata::new(self.metadata.namespace, self.metadata.name)
        };
        Ok(Resource { metadata, spec })
    }
}

fn check_metadata(kind: Kind, metadata: &Metadata) -> Result<(), FieldError> {
    if kind.is_namespaced() != metadata.namespace.is_some() {
        let reason = match kind.is_namespaced() {
            true => "is required for this kind; add it, or pass `-n` to the command line",
            false => "this kind has no namespace; remove it",
        };
        return invalid("metadata.namespace", reason);
    }
    for (field, map) in
        [("metadata.labels", &metadata.labels), ("metadata.annotations", &metadata.annotations)]
    {
        let bytes: usize = map.iter().map(|(key, value)| key.len() + value.len()).sum();
        if bytes > limits::METADATA_BYTES_MAX {
            let max = limits::METADATA_BYTES_MAX;
            return invalid(field, format!("holds {bytes} bytes, at most {max} are allowed"));
        }
    }
    Ok(())
}

fn parse<T: DeserializeOwned>(subject: &str, spec: &Value) -> Result<T, Error> {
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
