//! The trait that the spec type of every resource kind implements.

use std::fmt::Display;

use crate::format::Format;
use crate::id::{
    ClusterName, Hostname, Namespace, NamespacePattern, ResourceName, ServiceName, Timestamp,
};
use crate::rbac::{Scope, Subject};
use crate::resource::validate::FieldError;

/// What the control plane must know about a spec. No method has a default: a spec that forgot one
/// would be stored unchecked, break older nodes, or keep referring to deleted objects.
pub trait ResourceSpec {
    /// Validates what the types cannot express, and returns the first error.
    fn check(&self) -> Result<(), FieldError>;

    /// The oldest format that can represent the values. The kind's own format applies besides.
    fn format(&self) -> Format;

    /// Adds everything that the spec refers to, in the order in which warnings should list it.
    fn references(&self, found: &mut References<'_>);
}

/// Something that a spec refers to. The control plane indexes objects by their references.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reference {
    /// When a join token expires.
    Expiry(Timestamp),
    /// Namespaces that a workspace owns.
    Namespace(NamespacePattern),
    Cluster(ClusterName),
    Workspace(ResourceName),
    /// A parent, a backend or a target.
    Service(ServiceName),
    Tenant(ResourceName),
    Role(ResourceName),
    /// Somebody whom a RoleBinding names.
    Subject(Subject),
    /// Where a Guardrail applies.
    Guarded(Scope),
    /// A name that a ServiceAlias or an ExternalService claims.
    Hostname(Hostname),
    /// The service that an ExternalService creates.
    External(ServiceName),
}

/// Collects the references of one object, each with its field path.
#[derive(Debug)]
pub struct References<'a> {
    /// The object's own namespace.
    pub(crate) namespace: Option<&'a Namespace>,
    /// Without this, the paths stay empty, which saves formatting them.
    pub(crate) with_paths: bool,
    pub(crate) fields: Vec<(String, Reference)>,
}

impl References<'_> {
    pub fn add(&mut self, field: impl Display, reference: Reference) {
        let path = if self.with_paths { field.to_string() } else { String::new() };
        self.fields.push((path, reference));
    }

    /// Adds each name of a list, as in `found.add_all("spec.order", &self.order,
    /// Reference::Cluster)`.
    pub fn add_all<T: Clone>(&mut self, field: &str, names: &[T], reference: fn(T) -> Reference) {
        for (at, name) in names.iter().enumerate() {
            self.add(format_args!("{field}[{at}]"), reference(name.clone()));
        }
    }

    /// Adds the tenant, workspace or cluster that a scope names.
    pub fn add_scope(&mut self, field: &str, scope: &Scope) {
        match scope.clone() {
            Scope::Federation => {}
            Scope::Tenant(name) => self.add(field, Reference::Tenant(name)),
            Scope::Workspace(name) => self.add(field, Reference::Workspace(name)),
            Scope::Cluster(name) => self.add(field, Reference::Cluster(name)),
        }
    }

    /// Adds a service, which is in the object's own namespace unless another is given.
    pub fn add_service(
        &mut self,
        field: String,
        namespace: Option<&Namespace>,
        name: &ResourceName,
    ) {
        if let Some(namespace) = namespace.or(self.namespace) {
            let service = ServiceName::new(namespace.clone(), name.clone());
            self.add(field, Reference::Service(service));
        }
    }
}
