//! Names of Kubernetes objects, references between them, and ReferenceGrants.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::id::{GatewayName, Namespace, Timestamp};
use crate::object::shape;
use crate::resource::validate::FieldError;
use crate::text;

/// The API group of Gateways and routes.
pub const GATEWAY_GROUP: &str = "gateway.networking.k8s.io";

/// The API group of ServiceImports.
pub const MULTICLUSTER_GROUP: &str = "multicluster.x-k8s.io";

/// A namespaced Kubernetes object. Unlike a resource name, its name may have dots.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ObjectName {
    pub namespace: Namespace,
    pub name: String,
}

impl ObjectName {
    /// Why [`Self::as_gateway`] returns `None`.
    pub const UNUSABLE_FOR_GATEWAY: &str = "`metadata.name`: expected at most 63 lower-case \
                                            letters, digits or dashes; rename the Gateway";

    /// `None` if the name is not one RFC 1123 label, which identities and Kubernetes labels need.
    pub fn as_gateway(&self) -> Option<GatewayName> {
        Some(GatewayName { namespace: self.namespace.clone(), name: self.name.parse().ok()? })
    }
}

impl fmt::Display for ObjectName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

/// The metadata that compilation reads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectMeta {
    pub name: ObjectName,
    /// The older route wins a tie. Where all times are equal, as in files, the name decides.
    pub created_at: Timestamp,
    pub annotations: BTreeMap<String, String>,
}

/// A reference to a backend, a Secret or parameters. The default kind depends on the field.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ObjectRef {
    /// Empty for the core group.
    #[serde(default)]
    pub group: String,
    pub kind: Option<String>,
    pub name: String,
    pub namespace: Option<Namespace>,
    /// Only for backends.
    pub port: Option<u16>,
}

impl ObjectRef {
    /// The referenced object, for a reference from `namespace`.
    pub fn target(&self, namespace: &Namespace) -> ObjectName {
        let namespace = self.namespace.as_ref().unwrap_or(namespace).clone();
        ObjectName { namespace, name: self.name.clone() }
    }
}

/// Lets objects of other namespaces refer to objects of its own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReferenceGrant {
    pub namespace: Namespace,
    pub from: Vec<GrantFrom>,
    pub to: Vec<GrantTo>,
}

/// The objects that may refer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GrantFrom {
    #[serde(default)]
    pub group: String,
    pub kind: String,
    pub namespace: Namespace,
}

/// The objects that may be referred to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GrantTo {
    #[serde(default)]
    pub group: String,
    pub kind: String,
    /// Every object of the kind by default.
    pub name: Option<String>,
}

impl ReferenceGrant {
    /// Parses the `spec` of a grant. One that cannot be parsed grants nothing.
    pub fn parse(namespace: Namespace, spec: &Value) -> Result<Self, FieldError> {
        #[derive(Serialize, Deserialize)]
        #[serde(deny_unknown_fields)]
        struct GrantSpec {
            from: Vec<GrantFrom>,
            to: Vec<GrantTo>,
        }
        let GrantSpec { from, to } = parse_field("spec", spec)?;
        Ok(Self { namespace, from, to })
    }
}

/// Parses the value of `field`; the error has the path of the field at fault.
pub(crate) fn parse_field<T: DeserializeOwned + Serialize>(
    field: &str,
    value: &Value,
) -> Result<T, FieldError> {
    let parsed: T = serde_path_to_error::deserialize(value).map_err(|error| {
        let field = match error.path().to_string().as_str() {
            "." | "?" => field.to_owned(),
            path if path.starts_with('[') => format!("{field}{path}"),
            path => format!("{field}.{path}"),
        };
        FieldError { field, reason: text::humanize_error(&error.inner().to_string()) }
    })?;
    let read = serde_json::to_value(&parsed).expect("it was read from JSON");
    shape::check(format_args!("{field}"), value, &read).map(|()| parsed)
}

/// Unused features stay out of a table, so that an earlier release can read it.
pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
