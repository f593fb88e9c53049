//! Gateway files: the Gateway API objects of a fleet, which its agent reads from a directory.

use std::collections::BTreeMap;
use std::sync::Arc;

use rialto_routing::edge::{self, EdgeInputs, SecretError};
use rialto_types::backend_tls::BackendTlsPolicy;
use rialto_types::edge::{
    CertificateFiles, EdgeRoute, Gateway, ListenerSet, ObjectMeta, ObjectName, ReferenceGrant,
    RouteKind,
};
use rialto_types::id::{Namespace, Timestamp};
use rialto_types::resource::validate::FieldError;
use rialto_wire::identity::foreign::clean_bundle;
use serde_json::Value;

use crate::located::{InputError, Located};
use crate::yaml::read_objects;

/// The kinds that only an edge's cluster has. Routes are also Rialto's resources.
pub const EDGE_KINDS: [&str; 7] = [
    "Gateway",
    "GatewayClass",
    "ListenerSet",
    "ReferenceGrant",
    "BackendTLSPolicy",
    "Namespace",
    "ConfigMap",
];

/// The objects by kind and name, as in `HTTPRoute shop/web`.
pub type FileObjects = BTreeMap<String, FileObject>;

#[derive(Debug, Clone)]
pub enum FileObject {
    Gateway(Arc<Gateway>),
    ListenerSet(Arc<ListenerSet>),
    Route(Arc<EdgeRoute>),
    Grant(ReferenceGrant),
    TlsPolicy(Arc<BackendTlsPolicy>),
    /// With its labels, for listeners that select namespaces.
    Namespace(Namespace, BTreeMap<String, String>),
    /// With its data, for a Gateway's `parametersRef`.
    ConfigMap(ObjectName, BTreeMap<String, String>),
    /// Ignored, so that the same directory can be applied to a Kubernetes cluster.
    GatewayClass,
}

impl FileObject {
    /// The CA certificates of a ConfigMap.
    pub fn bundle(&self) -> Option<(ObjectName, Arc<str>)> {
        let Self::ConfigMap(name, data) = self else { return None };
        Some((name.clone(), clean_bundle(data.get("ca.crt")?)?))
    }
}

/// The inputs of compilation, without services. `files_of` says where an edge finds a Secret.
pub fn to_inputs<'a>(
    objects: impl IntoIterator<Item = &'a FileObject>,
    files_of: impl Fn(&ObjectName) -> Result<CertificateFiles, SecretError>,
) -> EdgeInputs {
    let (mut inputs, mut bundles) = (EdgeInputs::default(), BTreeMap::new());
    for object in objects {
        bundles.extend(object.bundle());
        match object.clone() {
            FileObject::Gateway(gateway) => inputs.gateways.push(Arc::unwrap_or_clone(gateway)),
            FileObject::ListenerSet(set) => inputs.listener_sets.push(Arc::unwrap_or_clone(set)),
            FileObject::Route(route) => inputs.routes.push(route),
            FileObject::Grant(grant) => inputs.grants.push(grant),
            FileObject::Namespace(name, labels) => drop(inputs.namespaces.insert(name, labels)),
            FileObject::ConfigMap(name, data) => drop(inputs.config_maps.insert(name, data)),
            FileObject::TlsPolicy(_) | FileObject::GatewayClass => {}
        }
    }
    let own = inputs.gateways.iter().flat_map(|it| edge::permitted_secrets(it, &inputs.grants));
    let of_sets = inputs.gateways.iter().flat_map(|it| edge::listener_set_secrets(it, &inputs));
    let secrets = own.chain(of_sets).map(|name| (name.clone(), files_of(&name))).collect();
    EdgeInputs { secrets, bundles: Arc::new(bundles), ..inputs }
}

/// Parses a file. One invalid object rejects all of them.
pub fn parse(text: &str) -> Result<FileObjects, Vec<InputError>> {
    let all = read_objects(text, |tree| Ok((tree.position, parse_object(tree)?)))?;
    // An editor that truncates the file before it writes must not withdraw its routes.
    if all.is_empty() {
        let message = "the file is empty; delete it to remove its objects".into();
        return Err(vec![InputError { position: None, message }]);
    }
    let mut objects = FileObjects::new();
    for (position, (title, object)) in all {
        if !matches!(object, FileObject::GatewayClass)
            && objects.insert(title.clone(), object).is_some()
        {
            let message = format!("{title} is defined twice; remove one");
            return Err(vec![InputError::at(position, message)]);
        }
    }
    Ok(objects)
}

/// Returns the object with its title. Other fields, such as the `status` that kubectl prints, are
/// ignored.
pub fn parse_object(tree: &Located) -> Result<(String, FileObject), InputError> {
    let mut json = tree.to_json();
    if let Some(fields) = json.as_object_mut() {
        fields.extend(["metadata", "data"].map(|name| (name.to_owned(), tree.texts_in(name))));
    }
    let Some(kind) = json["kind"].as_str() else {
        let wanted = "expected an object with `kind`, `metadata` and `spec`";
        return Err(InputError::at(tree.position, wanted));
    };
    let meta = parse_metadata(&json["metadata"]).map_err(|error| tree.error_in(kind, &error))?;
    let title = format!("{kind} {}", meta.name);
    let object = parse_body(kind, meta, &json).map_err(|error| tree.error_in(&title, &error))?;
    Ok((title, object))
}

fn parse_metadata(metadata: &Value) -> Result<ObjectMeta, FieldError> {
    let name = text_of(&metadata["name"]).ok_or_else(|| invalid("metadata.name", "is required"))?;
    let namespace = match &metadata["namespace"] {
        Value::Null => "default".into(),
        given @ (Value::Bool(_)
        | Value::Number(_)
        | Value::String(_)
        | Value::Array(_)
        | Value::Object(_)) => text_of(given).unwrap_or_default(),
    };
    let namespace = namespace.parse::<Namespace>();
    let namespace = namespace.map_err(|error| invalid("metadata.namespace", error))?;
    let annotations = texts_of("metadata.annotations", &metadata["annotations"])?;
    let name = ObjectName { namespace, name };
    Ok(ObjectMeta { name, created_at: Timestamp::default(), annotations })
}

fn parse_body(kind: &str, meta: ObjectMeta, json: &Value) -> Result<FileObject, FieldError> {
    let spec = &json["spec"];
    Ok(match kind {
        "GatewayClass" => FileObject::GatewayClass,
        "ConfigMap" => {
            let data = texts_of("data", &json["data"])?;
            if data.get("ca.crt").is_some_and(|it| clean_bundle(it).is_none()) {
                let reason = "`ca.crt` must hold certificates in PEM, at most 64 KiB";
                return Err(invalid("data", reason));
            }
            FileObject::ConfigMap(meta.name, data)
        }
        "Namespace" => {
            let name = meta.name.name.parse::<Namespace>();
            let labels = texts_of("metadata.labels", &json["metadata"]["labels"])?;
            FileObject::Namespace(name.map_err(|error| invalid("metadata.name", error))?, labels)
        }
        "ReferenceGrant" => FileObject::Grant(ReferenceGrant::parse(meta.name.namespace, spec)?),
        "BackendTLSPolicy" => FileObject::TlsPolicy(Arc::new(BackendTlsPolicy::parse(meta, spec)?)),
        ListenerSet::KIND => {
            let set = ListenerSet::parse(meta, spec)?;
            set.listeners.as_ref().map_err(Clone::clone)?;
            FileObject::ListenerSet(Arc::new(set))
        }
        "Gateway" => {
            if meta.name.as_gateway().is_none() {
                let reason = "expected at most 63 lower-case letters, digits or dashes";
                return Err(invalid("metadata.name", reason));
            }
            let gateway = Gateway::parse(meta, spec);
            gateway.spec.as_ref().map_err(Clone::clone)?;
            FileObject::Gateway(Arc::new(gateway))
        }
        _ => {
            let wanted = "expected Gateway, HTTPRoute, GRPCRoute, TLSRoute, TCPRoute, UDPRoute, \
                          ListenerSet, ReferenceGrant, BackendTLSPolicy, Namespace or ConfigMap";
            let kind = RouteKind::from_name(kind).ok_or_else(|| invalid("kind", wanted))?;
            let route = EdgeRoute::parse(kind, meta, spec);
            if let Some(error) = route.rules.as_ref().err().or(route.faults().next()) {
                return Err(error.clone());
            }
            FileObject::Route(Arc::new(route))
        }
    })
}

fn text_of(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned)
}

fn texts_of(field: &str, map: &Value) -> Result<BTreeMap<String, String>, FieldError> {
    if !map.is_null() && !map.is_object() {
        return Err(invalid(field, "expected fields, `name: value`"));
    }
    let entry = |(key, value): (&String, &Value)| match text_of(value) {
        Some(text) => Ok((key.clone(), text)),
        None => Err(invalid(field, format!("the value of `{key}` must be text"))),
    };
    map.as_object().into_iter().flatten().map(entry).collect()
}

fn invalid(field: &str, reason: impl ToString) -> FieldError {
    FieldError { field: field.into(), reason: reason.to_string() }
}
