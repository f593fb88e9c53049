//! Parses one YAML file of Gateway API objects. Pure.

use std::collections::BTreeMap;
use std::sync::Arc;

use rialto_types::backend_tls::BackendTlsPolicy;
use rialto_types::edge::{
    EdgeRoute, Gateway, ListenerSet, ObjectMeta, ObjectName, ReferenceGrant, RouteKind,
};
use rialto_types::id::{self, Namespace, Timestamp};
use rialto_types::resource::validate::FieldError;
use rialto_types::text;
use rialto_wire::identity::foreign::clean_bundle;
use serde::Deserialize;
use serde_json::Value;

use crate::limits;

/// The objects by kind and name, as in `HTTPRoute shop/web`.
pub(super) type FileObjects = BTreeMap<String, FileObject>;

#[derive(Debug, Clone)]
pub(super) enum FileObject {
    Gateway(Arc<Gateway>),
    ListenerSet(Arc<ListenerSet>),
    Route(Arc<EdgeRoute>),
    Grant(ReferenceGrant),
    TlsPolicy(Arc<BackendTlsPolicy>),
    /// With its labels, for listeners that select namespaces.
    Namespace(Namespace, BTreeMap<String, String>),
    /// With its data, for a Gateway's `parametersRef`.
    ConfigMap(ObjectName, BTreeMap<String, String>),
}

#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error("{0}")]
    Syntax(String),
    #[error("the file is empty; delete it to remove its objects")]
    Empty,
    #[error("{0}")]
    Object(String, #[source] ObjectError),
    #[error("{0} is defined twice; remove one")]
    Duplicate(String),
}

#[derive(Debug, thiserror::Error)]
pub(super) enum ObjectError {
    #[error(
        "`kind`: expected Gateway, HTTPRoute, GRPCRoute, TLSRoute, TCPRoute, UDPRoute, \
         ListenerSet, ReferenceGrant, BackendTLSPolicy, Namespace or ConfigMap"
    )]
    Kind,
    #[error("{}", ObjectName::UNUSABLE_FOR_GATEWAY)]
    GatewayName,
    #[error("`data`: `ca.crt` must hold certificates in PEM, at most 64 KiB")]
    Bundle,
    #[error(transparent)]
    NamespaceName(#[from] id::Error),
    #[error(transparent)]
    Spec(#[from] FieldError),
}

/// Other fields, such as the `status` of an object that kubectl printed, are ignored.
#[derive(Deserialize)]
struct Document {
    kind: String,
    metadata: Metadata,
    #[serde(default)]
    spec: Value,
    #[serde(default)]
    data: BTreeMap<String, String>,
}

#[derive(Deserialize)]
struct Metadata {
    name: String,
    namespace: Option<Namespace>,
    #[serde(default)]
    labels: BTreeMap<String, String>,
    #[serde(default)]
    annotations: BTreeMap<String, String>,
}

/// One invalid object rejects the whole file.
pub(super) fn parse(text: &str) -> Result<FileObjects, Error> {
    let options = serde_saphyr::options! {
        budget: serde_saphyr::budget! {
            max_depth: limits::EDGE_FILE_DEPTH_MAX,
            // The most that a file of this size can contain.
            max_documents: text.len() + 1,
            max_nodes: text.len() + 1,
            max_events: 2 * text.len() + 8,
            max_aliases: 0,
        },
        with_snippet: false,
        strict_booleans: true,
    };
    let documents = serde_saphyr::from_multiple_with_options::<Document>(text, options);
    let documents = documents.map_err(|error| {
        let at = error.location().map(|at| format!("line {}: ", at.line())).unwrap_or_default();
        let message = error.render_with_formatter(&serde_saphyr::UserMessageFormatter);
        let message = message.split(" at line ").next().unwrap_or_default().trim();
        Error::Syntax(format!("{at}{}", text::humanize_error(message)))
    })?;
    // An editor that truncates the file before it writes must not withdraw its routes.
    if documents.is_empty() {
        return Err(Error::Empty);
    }
    let mut objects = FileObjects::new();
    for document in documents {
        let Document { kind, metadata, spec, data } = document;
        let Metadata { name, namespace, labels, annotations } = metadata;
        let namespace = namespace.unwrap_or_else(|| "default".parse().expect("a label"));
        let name = ObjectName { namespace, name };
        let title = format!("{kind} {name}");
        let meta = ObjectMeta { name, created_at: Timestamp::default(), annotations };
        let object = match kind.as_str() {
            // The same directory may be applied to a Kubernetes cluster.
            "GatewayClass" => continue,
            "ConfigMap" if data.get("ca.crt").is_some_and(|it| clean_bundle(it).is_none()) => {
                Err(ObjectError::Bundle)
            }
            "ConfigMap" => Ok(FileObject::ConfigMap(meta.name, data)),
            "Namespace" => match meta.name.name.parse::<Namespace>() {
                Ok(name) => Ok(FileObject::Namespace(name, labels)),
                Err(error) => Err(error.into()),
            },
            kind => parse_spec(kind, meta, &spec),
        };
        let object = object.map_err(|error| Error::Object(title.clone(), error))?;
        if objects.insert(title.clone(), object).is_some() {
            return Err(Error::Duplicate(title));
        }
    }
    Ok(objects)
}

/// An invalid policy does not replace a valid one. A new one fails its targets' calls.
pub(super) fn replace(before: &FileObjects, after: FileObjects) -> Result<FileObjects, Error> {
    for (title, object) in &after {
        if let (Some(FileObject::TlsPolicy(old)), FileObject::TlsPolicy(new)) =
            (before.get(title), object)
            && let (Ok(_), Err(error)) = (&old.validation, &new.validation)
        {
            return Err(Error::Object(title.clone(), error.clone().into()));
        }
    }
    Ok(after)
}

fn parse_spec(kind: &str, meta: ObjectMeta, spec: &Value) -> Result<FileObject, ObjectError> {
    if kind == "ReferenceGrant" {
        let grant = ReferenceGrant::parse(meta.name.namespace, spec);
        return Ok(FileObject::Grant(grant?));
    }
    if kind == "BackendTLSPolicy" {
        let policy = BackendTlsPolicy::parse(meta, spec)?;

        return Ok(FileObject::TlsPolicy(Arc::new(policy)));
    }
    if kind == ListenerSet::KIND {
        let set = ListenerSet::parse(meta, spec)?;
        set.listeners.as_ref().map_err(Clone::clone)?;
        return Ok(FileObject::ListenerSet(Arc::new(set)));
    }
    if kind == "Gateway" {
        meta.name.as_gateway().ok_or(ObjectError::GatewayName)?;
        let gateway = Gateway::parse(meta, spec);
        gateway.spec.as_ref().map_err(Clone::clone)?;
        return Ok(FileObject::Gateway(Arc::new(gateway)));
    }
    let kind = RouteKind::from_name(kind).ok_or(ObjectError::Kind)?;
    let route = EdgeRoute::parse(kind, meta, spec);
    if let Some(error) = route.rules.as_ref().err().or(route.faults().next()) {
        return Err(error.clone().into());
    }
    Ok(FileObject::Route(Arc::new(route)))
}
