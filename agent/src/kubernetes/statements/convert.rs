//! Converts one Kubernetes object to a statement. Pure.

use std::collections::BTreeMap;

use rialto_types::edge::{
    ANNOTATION_PREFIX, EdgeRoute, GatewayParentRef, ObjectMeta, ObjectName, RouteKind,
};
use rialto_types::id::{self, Namespace, ServiceName};
use rialto_types::object::{self, Category, Document, Key, Kind, Metadata, Spec};
use rialto_types::resource::route::{HttpMatch, HttpRule};
use rialto_types::resource::staged::{StagedPlan, is_stageable};
use rialto_types::resource::statement::{
    InvalidSpec, Statement, StatementContent, StatementSource,
};
use rialto_types::resource::validate::FieldError;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

use crate::kubernetes::object::ObjectKey;
use crate::limits;

const IMPORT_GROUP: &str = "multicluster.x-k8s.io";

/// A route or policy. Spec and status stay JSON, so that every object can be read.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct LiveObject {
    api_version: String,
    metadata: LiveMetadata,
    spec: Value,
    status: Value,
    /// `kind`, and what a policy's CRD keeps beside the spec, such as a misplaced `jwt`.
    #[serde(flatten)]
    other_fields: BTreeMap<String, IgnoredAny>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct LiveMetadata {
    name: Box<str>,
    namespace: Box<str>,
    uid: String,
    generation: u64,
    resource_version: String,
    creation_timestamp: Option<String>,
    managed_fields: Vec<Value>,
    annotations: LiveAnnotations,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct LiveAnnotations {
    #[serde(rename = "kubectl.kubernetes.io/last-applied-configuration")]
    last_applied: String,
    #[serde(flatten)]
    others: BTreeMap<String, String>,
}

/// What the status writer needs of an object.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Observed {
    pub(super) api_version: String,
    pub(super) uid: String,
    pub(super) generation: u64,
    pub(super) resource_version: String,
    /// The statement's key, or why the object's name cannot be one.
    pub(super) key: Result<Key, id::Error>,
    /// A route's ServiceImport parents, as written.
    pub(super) parents: Vec<Value>,
    pub(super) status: Value,
}

impl LiveObject {
    pub(super) fn identify(&self) -> (ObjectKey, String) {
        let LiveMetadata { namespace, name, resource_version, .. } = &self.metadata;
        ((namespace.clone(), name.clone()), resource_version.clone())
    }

    /// Whether this is a route for a Service that has no effect at all: it has no ServiceImport
    /// parent, and no other controller, such as a service mesh, has written its status.
    pub(super) fn is_unclaimed_service_route(&self) -> bool {
        let parents = items(&self.spec["parentRefs"]);
        parents.iter().any(|parent| parent["kind"] == "Service")
            && !parents.iter().any(is_import)
            && items(&self.status["parents"]).is_empty()
    }

    pub(super) fn has_gateway_parent(&self) -> bool {
        items(&self.spec["parentRefs"]).iter().any(is_gateway)
    }

    /// The route as edges see it, with its uid and generation; `None` without a Gateway parent.
    pub(super) fn to_edge_route(&self, kind: RouteKind) -> Option<(EdgeRoute, String, u64)> {
        if !self.has_gateway_parent() {
            return None;
        }
        let namespace = self.metadata.namespace.parse().ok()?;
        let name = ObjectName { namespace, name: self.metadata.name.to_string() };
        let StatementSource { uid, generation, created_at, .. } = self.metadata.source();
        let mut annotations = self.metadata.annotations.others.clone();
        annotations.retain(|key, _| key.starts_with(ANNOTATION_PREFIX));
        let meta = ObjectMeta { name, created_at, annotations };
        Some((EdgeRoute::parse(kind, meta, &self.spec), uid, generation))
    }

    /// A route without a ServiceImport parent states nothing, and neither does an object whose name
    /// Rialto cannot use.
    pub(super) fn convert(self, kind: Kind) -> (Observed, Option<Statement>) {
        let Self { api_version, metadata, spec, status, other_fields } = self;
        let unknown_field = other_fields.into_keys().find(|name| name != "kind");
        let spec = metadata.spec_as_written(kind, spec);
        let key = key_of(kind, &metadata.namespace, &metadata.name);
        let parents: Vec<Value> =
            items(&spec["parentRefs"]).iter().filter(|it| is_import(it)).cloned().collect();
        let is_ours = kind.category() != Category::Route || !parents.is_empty();
        let statement = key.as_ref().ok().filter(|_| is_ours).map(|key| {
            let plan = match is_stageable(kind) {
                true => StagedPlan::from_annotations(&metadata.annotations.others),
                false => Ok(None),
            };
            let content = content(key, spec, unknown_field, plan.as_ref().err());
            let is_valid = matches!(content, StatementContent::Valid(_));
            let staged = plan.ok().flatten().filter(|_| is_valid).map(Box::new);
            Statement { key: key.clone(), source: metadata.source(), content, staged }
        });
        let LiveMetadata { uid, generation, resource_version, .. } = metadata;
        let observed =
            Observed { api_version, uid, generation, resource_version, key, parents, status };
        (observed, statement)
    }
}

impl LiveMetadata {
    /// A client-side `kubectl apply` drops null fields, which turns an AccessPolicy's `from:` with
    /// nothing below it into "any caller". Its annotation keeps them for validation.
    fn spec_as_written(&self, kind: Kind, mut spec: Value) -> Value {
        let text = &self.annotations.last_applied;
        if !matches!(kind, Kind::AccessPolicy | Kind::FailoverPolicy | Kind::ServiceAlias)
            || !text.contains("null")
        {
            return spec;
        }
        let applied: Value = serde_json::from_str(text).unwrap_or_default();
        for field in ["rules", "jwt", "clusters", "only", "sameRegion"] {
            // Somebody may have edited the field since.
            if let Some(written) = applied["spec"].get(field)
                && without_nulls(written) == spec[field]
                && let Some(spec) = spec.as_object_mut()
            {
                spec.insert(field.to_owned(), written.clone());
            }
        }
        spec
    }

    fn source(&self) -> StatementSource {
        let writers = self.managed_fields.iter().filter(|it| it["fieldsV1"]["f:spec"].is_object());
        // The times are in UTC and of one length, so they sort as text.
        let last = writers.max_by(|a, b| a["time"].as_str().cmp(&b["time"].as_str()));
        let created_at = self.creation_timestamp.as_deref().and_then(|time| time.parse().ok());
        StatementSource {
            uid: self.uid.clone(),
            generation: self.generation,
            created_at: created_at.unwrap_or_default(),
            manager: last.and_then(|it| it["manager"].as_str()).map(str::to_owned),
        }
    }
}

fn without_nulls(value: &Value) -> Value {
    match value {
        Value::Array(items) => items.iter().map(without_nulls).collect(),
        Value::Object(fields) => {
            let present = fields.iter().filter(|(_, value)| !value.is_null());
            present.map(|(name, value)| (name.clone(), without_nulls(value))).collect()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.clone(),
    }
}

pub(super) fn key_of(kind: Kind, namespace: &str, name: &str) -> Result<Key, id::Error> {
    let namespace = kind.is_namespaced().then(|| namespace.parse::<Namespace>()).transpose()?;
    Ok(Key { kind, namespace, name: name.parse()? })
}

/// The items of a list; none of anything else.
pub(crate) fn items(list: &Value) -> &[Value] {
    list.as_array().map(Vec::as_slice).unwrap_or_default()
}

/// Gateway API's CRDs fill in the kind of every parent.
pub(super) fn is_gateway(parent: &Value) -> bool {
    parent["kind"].as_str().is_some_and(GatewayParentRef::supports)
}

fn is_import(reference: &Value) -> bool {
    reference["group"] == IMPORT_GROUP && reference["kind"] == "ServiceImport"
}

fn content(
    key: &Key,
    spec: Value,
    unknown_field: Option<String>,
    bad_plan: Option<&FieldError>,
) -> StatementContent {
    let targets = if key.kind == Kind::AccessPolicy { targets(key, &spec) } else { Vec::new() };
    let may_restrict = matches!(key.kind, Kind::AccessPolicy | Kind::FailoverPolicy);
    let parsed = match (unknown_field.filter(|_| may_restrict), bad_plan) {
        (Some(field), _) => {
            Err((field, "is unknown; move it into `spec`, or remove it".to_owned()))
        }
        (None, Some(FieldError { field, reason })) => Err((field.clone(), reason.clone())),
        (None, None) => parse(key, spec),
    };
    match parsed {
        Ok(spec) => StatementContent::Valid(Box::new(spec)),
        Err((field, reason)) => {
            let clip = |text: String| text.chars().take(limits::FINDING_TEXT_CHARS_MAX).collect();
            let invalid = InvalidSpec { field: clip(field), reason: clip(reason), targets };
            StatementContent::Invalid(invalid)
        }
    }
}

fn targets(key: &Key, spec: &Value) -> Vec<ServiceName> {
    // Even a valid policy in audit mode denies nothing.
    if spec["mode"] == "Audit" {
        return Vec::new();
    }
    let service = |target: &Value| {
        Some(ServiceName::new(key.namespace.clone()?, target["name"].as_str()?.parse().ok()?))
    };
    items(&spec["targetRefs"]).iter().filter_map(service).take(limits::POLICY_TARGETS_MAX).collect()
}

/// Validates the spec as the REST API does. The error is a field and a reason.
fn parse(key: &Key, mut spec: Value) -> Result<Spec, (String, String)> {
    if key.kind.category() == Category::Route {
        check_backend_kinds(&spec)?;
        drop_gateway_fields(key.kind, &mut spec);
    }
    let document = Document {
        api_version: key.kind.api_version().to_owned(),
        kind: key.kind.as_str().to_owned(),
        metadata: Metadata::new(key.namespace.clone(), key.name.clone()),
        spec,
        status: None,
    };
    let mut spec = match document.into_resource() {
        Ok(resource) => resource.spec,
        Err(object::Error::Field { field, reason, .. }) => return Err((field, reason)),
        Err(error) => return Err(("spec".to_owned(), error.to_string())),
    };
    if let Spec::HttpRoute(route) = &mut spec {
        route.rules.iter_mut().for_each(drop_default_matches);
    }
    Ok(spec)
}

/// Gateway API's CRDs make a backend without `kind` a Service, so the generic error would name a
/// value that the user never wrote.
fn check_backend_kinds(spec: &Value) -> Result<(), (String, String)> {
    for (number, rule) in items(&spec["rules"]).iter().enumerate() {
        if let Some(at) = items(&rule["backendRefs"]).iter().position(|it| !is_import(it)) {
            let reason = format!(
                "is not a ServiceImport; set `group: {IMPORT_GROUP}` and `kind: ServiceImport`"
            );
            return Err((format!("spec.rules[{number}].backendRefs[{at}]"), reason));
        }
    }
    Ok(())
}

/// Removes what concerns only the route's other parents.
fn drop_gateway_fields(kind: Kind, spec: &mut Value) {
    let Some(fields) = spec.as_object_mut() else { return };
    if let Some(Value::Array(parents)) = fields.get_mut("parentRefs") {
        parents.retain(is_import);
    }
    fields.remove("useDefaultGateways");
    // GEP-1294: a mesh infers nothing from `hostnames`. A TLSRoute matches on them.
    if kind != Kind::TlsRoute {
        fields.remove("hostnames");
    }
}

/// Gateway API's CRDs add `PathPrefix /` to every rule and match without a path.
fn drop_default_matches(rule: &mut HttpRule) {
    rule.matches = rule.matches.iter().map(HttpMatch::normalized).collect();
    if rule.matches == [HttpMatch::default()] {
        rule.matches.clear();
    }
}
