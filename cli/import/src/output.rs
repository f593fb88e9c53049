//! Collects the converted objects, each checked by the parser that will read it.

use std::collections::BTreeSet;

use rialto_types::edge::{
    ClientRules, EdgeRoute, GATEWAY_GROUP, Gateway, ListenerSet, MULTICLUSTER_GROUP, ObjectMeta,
    ObjectName, ReferenceGrant, RouteKind,
};
use rialto_types::id::Timestamp;
use rialto_types::object::{self, Document, Kind};
use rialto_types::resource::validate::FieldError;
use serde_json::{Value, json};

use crate::input::{Labels, Object};
use crate::limits;
use crate::report::Report;

/// The result of a conversion.
#[derive(Debug, Default)]
pub struct Conversion {
    pub objects: Vec<ConvertedObject>,
    pub report: Report,
}

#[derive(Debug)]
pub struct ConvertedObject {
    pub destination: Destination,
    pub document: Value,
}

/// Where an object is applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Destination {
    /// The control plane.
    Federation,
    /// The cluster of an edge gateway.
    Edge,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum InvalidObject {
    #[error("Rialto would reject the result: {0}")]
    Resource(object::Error),
    #[error("Rialto would reject the result: field `{}`: {}", .0.field, .0.reason)]
    Edge(FieldError),
}

/// An object that has not been checked yet.
#[derive(Debug, Clone)]
pub(crate) struct Draft {
    pub(crate) destination: Destination,
    pub(crate) kind: &'static str,
    /// Empty for a kind without a namespace.
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) annotations: Labels,
    pub(crate) spec: Value,
}

impl Draft {
    pub(crate) fn new(kind: &'static str, namespace: &str, name: &str, spec: Value) -> Self {
        let (namespace, name) = (namespace.to_owned(), name.to_owned());
        let destination = Destination::Federation;
        Self { destination, kind, namespace, name, annotations: Labels::new(), spec: pruned(spec) }
    }

    pub(crate) fn edge(kind: &'static str, namespace: &str, name: &str, spec: Value) -> Self {
        Self { destination: Destination::Edge, ..Self::new(kind, namespace, name, spec) }
    }

    pub(crate) fn check(&self) -> Result<(), InvalidObject> {
        if self.destination == Destination::Edge {
            return self.check_edge().map_err(InvalidObject::Edge);
        }
        let json = self.document(&stem(&self.name)).to_string();
        let parsed = Document::from_json(json.as_bytes()).and_then(Document::into_resource);
        parsed.map(drop).map_err(InvalidObject::Resource)
    }

    fn check_edge(&self) -> Result<(), FieldError> {
        let namespace = self.namespace.parse().map_err(|_| FieldError {
            field: "metadata.namespace".into(),
            reason: format!("`{}` is not a namespace", self.namespace),
        })?;
        let meta = ObjectMeta {
            name: ObjectName { namespace, name: stem(&self.name) },
            created_at: Timestamp::from_unix_ms(0),
            annotations: self.annotations.clone(),
        };
        match RouteKind::from_name(self.kind) {
            Some(kind) => {
                ClientRules::from_annotations(&meta)?;
                let route = EdgeRoute::parse(kind, meta, &self.spec);
                let fault = route.faults().next().cloned();
                fault.map_or(route.rules.map(drop), Err)?;
                check_paths(&self.spec)
            }
            None if self.kind == "Gateway" => Gateway::parse(meta, &self.spec).spec.map(drop),
            None if self.kind == ListenerSet::KIND => {
                ListenerSet::parse(meta, &self.spec)?.listeners.map(drop)
            }
            None => ReferenceGrant::parse(meta.name.namespace, &self.spec).map(drop),
        }
    }

    fn document(&self, name: &str) -> Value {
        let version = match self.kind.parse::<Kind>() {
            Ok(kind) => kind.api_version().to_owned(),
            Err(_) if self.kind == "ReferenceGrant" => format!("{GATEWAY_GROUP}/v1beta1"),
            Err(_) => format!("{GATEWAY_GROUP}/v1"),
        };
        let metadata = json!({
            "name": name,
            "namespace": (!self.namespace.is_empty()).then_some(&self.namespace),
            "annotations": (!self.annotations.is_empty()).then_some(&self.annotations),
        });
        let metadata = pruned(metadata);
        json!({ "apiVersion": version, "kind": self.kind, "metadata": metadata, "spec": self.spec })
    }
}

/// Gateway API's CRD allows fewer characters in a path than an edge does.
fn check_paths(spec: &Value) -> Result<(), FieldError> {
    let rules = spec["rules"].as_array().into_iter().flatten();
    let matches = rules.filter_map(|rule| rule["matches"].as_array()).flatten();
    let plain = matches.map(|it| &it["path"]).filter(|it| it["type"] != "RegularExpression");
    let is_allowed = |it: char| it.is_ascii_alphanumeric() || "-/._~!$&'()*+,;=:@%".contains(it);
    let is_invalid = |path: &&str| !path.chars().all(is_allowed) || path.contains("//");
    plain.filter_map(|it| it["value"].as_str()).find(is_invalid).map_or(Ok(()), |path| {
        let reason = format!("Gateway API does not allow the path `{path}`");
        Err(FieldError { field: "spec.rules".into(), reason })
    })
}

#[derive(Debug, Default)]
pub(crate) struct Output {
    objects: Vec<ConvertedObject>,
    names: BTreeSet<(&'static str, String, String)>,
    pub(crate) report: Report,
}

impl Output {
    /// Adds an object, and returns its name, which gets a number if it is taken.
    pub(crate) fn add(&mut self, draft: &Draft) -> Result<String, InvalidObject> {
        draft.check()?;
        let (stem, room) = (stem(&draft.name), limits::NAME_STEM_BYTES_MAX);
        let numbered = (2..).map(|number: usize| format!("{stem:.room$}-{number}"));
        let mut names = std::iter::once(stem.clone()).chain(numbered);
        let name = names.find(|name| !self.has(draft.kind, &draft.namespace, name));
        let name = name.expect("there are more numbers than objects");
        self.names.insert((draft.kind, draft.namespace.clone(), name.clone()));
        let document = draft.document(&name);
        self.objects.push(ConvertedObject { destination: draft.destination, document });
        Ok(name)
    }

    /// Adds an object without which the result would be unsafe.
    pub(crate) fn add_or_fail(&mut self, draft: &Draft) {
        if let Err(error) = self.add(draft) {
            self.report.errors.push(error.to_string());
        }
    }

    pub(crate) fn has(&self, kind: &'static str, namespace: &str, name: &str) -> bool {
        self.names.contains(&(kind, namespace.to_owned(), name.to_owned()))
    }

    /// Lets objects of the kind and namespace `from` refer to the group, kind and name `to`.
    pub(crate) fn grant(&mut self, from: (&str, &str), namespace: &str, to: (&str, &str, &str)) {
        let spec = json!({
            "from": [{ "group": GATEWAY_GROUP, "kind": from.0, "namespace": from.1 }],
            "to": [{ "group": to.0, "kind": to.1, "name": to.2 }],
        });
        let is_same = |it: &ConvertedObject| {
            it.document["spec"] == spec && it.document["metadata"]["namespace"] == namespace
        };
        if from.1 != namespace && !self.objects.iter().any(is_same) {
            let name = format!("{}-from-{}", to.2, from.1);
            self.add_or_fail(&Draft::edge("ReferenceGrant", namespace, &name, spec));
        }
    }

    pub(crate) fn note(&mut self, note: impl Into<String>) {
        let note = note.into();
        if !self.report.notes.contains(&note) {
            self.report.notes.push(note);
        }
    }

    pub(crate) fn finish(mut self, inputs: &[Object<'_>]) -> Conversion {
        inputs.iter().for_each(|object| self.report.add_object(object));
        if !self.report.errors.is_empty() {
            self.objects.clear();
            self.report.renames.clear();
            self.report.notes.clear();
        }
        // kubectl applies in order: a service is protected before anything leads to it.
        self.objects.sort_by_key(|it| (it.destination, it.document["kind"] != "AccessPolicy"));
        Conversion { objects: self.objects, report: self.report }
    }
}

/// A DNS label like the name, which may have dots and be longer.
pub(crate) fn stem(name: &str) -> String {
    let plain = |it: char| if it.is_ascii_alphanumeric() { it.to_ascii_lowercase() } else { '-' };
    let label: String = name.chars().map(plain).skip_while(|it| *it == '-').take(63).collect();
    let label = label.trim_end_matches('-');
    if label.is_empty() { "imported".into() } else { label.into() }
}

/// A reference to a ServiceImport.
pub(crate) fn import_ref(name: &str) -> Value {
    json!({ "group": MULTICLUSTER_GROUP, "kind": "ServiceImport", "name": name })
}

/// `None` for an empty list, so that the field is left out.
pub(crate) fn non_empty<T>(items: Vec<T>) -> Option<Vec<T>> {
    (!items.is_empty()).then_some(items)
}

/// A list of a CORS filter, where Gateway API allows nothing beside `*`.
pub(crate) fn cors_list(items: Vec<String>) -> Option<Vec<String>> {
    non_empty(if items.iter().any(|it| it == "*") { vec!["*".into()] } else { items })
}

/// A value without the fields that are `null`.
pub(crate) fn pruned(mut value: Value) -> Value {
    if let Some(map) = value.as_object_mut() {
        map.retain(|_, field| !field.is_null());
        map.values_mut().for_each(|field| *field = pruned(field.take()));
    } else if let Some(items) = value.as_array_mut() {
        items.iter_mut().for_each(|item| *item = pruned(item.take()));
    }
    value
}
