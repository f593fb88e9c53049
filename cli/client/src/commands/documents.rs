//! Reads resources from multi-document YAML or JSON files, and reports errors with their line.

use std::collections::BTreeMap;
use std::fmt;

use rialto_files::edge::EDGE_KINDS;
use rialto_files::{InputError, LineColumn, Located, YamlNode};
use rialto_import::{Content, Node, SourceDocument};
use rialto_types::edge::{GatewayParentRef, RouteKind};
use rialto_types::id::{Namespace, Revision};
use rialto_types::object::{Document, Error, Key, Kind, Resource};
use serde_json::Value;

use crate::failure::{CliError, Exit};

mod files;

pub(crate) use files::{DirectoryOptions, FileArguments, InputFiles, read_text};

const EDGE_PLACE: &str = "stays in its cluster: apply it with kubectl, or in a fleet put it into \
                          the directory that `edge.objects` of the agent's configuration names";

/// A resource, and where it was read.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct LoadedResource {
    pub(crate) resource: Resource,
    /// A Cluster that does not mention `drained`.
    omits_drained: bool,
    pub(crate) version: FileVersion,
    pub(crate) origin: SourceLocation,
}

/// The `resourceVersion` in a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FileVersion {
    /// There is none, or one of Kubernetes.
    Absent,
    At(Revision),
    /// A number, which does not tell revision 1.20 from 1.2.
    Unquoted,
}

impl FileVersion {
    fn of(value: &Value) -> Self {
        match value.as_str().and_then(|text| text.parse().ok()) {
            Some(revision) => Self::At(revision),
            None if value.is_f64() => Self::Unquoted,
            None => Self::Absent,
        }
    }
}

impl LoadedResource {
    /// The document to send to the API.
    pub(crate) fn document(&self) -> Document {
        let mut document = self.resource.to_document(None);
        if let Some(spec) = document.spec.as_object_mut().filter(|_| self.omits_drained) {
            spec.remove("drained");
        }
        document
    }
}

/// A position in a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SourceLocation {
    pub(crate) file: String,
    pub(crate) position: Option<LineColumn>,
}

impl fmt::Display for SourceLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.position {
            Some(LineColumn { line, column }) => write!(f, "{}:{line}:{column}", self.file),
            None => f.write_str(&self.file),
        }
    }
}

/// Reads all resources, or reports all errors. `namespace` is the default namespace.
pub(crate) fn read(
    files: &InputFiles,
    namespace: Option<&Namespace>,
) -> Result<Vec<LoadedResource>, CliError> {
    let mut errors = Vec::new();
    let mut found: Vec<LoadedResource> = Vec::new();
    for path in &files.files {
        match parse(&path.display().to_string(), &read_text(path)?, namespace) {
            Ok(resources) => found.extend(resources),
            Err(more) => errors.extend(more),
        }
    }
    errors.extend(duplicate_errors(&found));
    if !errors.is_empty() {
        return Err(CliError::new(Exit::Failed, errors.join("\n")));
    }
    if found.is_empty() {
        return Err(CliError::usage(format!("no resource in {}", files.given))
            .with_hint("a resource has `apiVersion`, `kind`, `metadata` and `spec`"));
    }
    sort_for_apply(&mut found, |found| found.resource.spec.kind());
    Ok(found)
}

/// Referenced kinds go first, so that the order of files cannot cause a rejection. A service is
/// protected before it is exposed.
pub(super) fn sort_for_apply<T>(objects: &mut [T], kind_of: impl Fn(&T) -> Kind) {
    let exposes_any = objects.iter().any(|object| exposes(kind_of(object)));
    objects.sort_by_cached_key(|object| {
        let kind = kind_of(object);
        let is_early = kind <= Kind::Workspace || (exposes_any && protects(kind));
        let place = if kind == Kind::ServiceSubset { Kind::ServiceExport } else { kind };
        (!matches!(kind, Kind::Tenant | Kind::Role), !is_early, place, kind)
    });
}

/// Reads the objects of another system, with the line of each field.
pub(super) fn read_foreign(files: &InputFiles) -> Result<Vec<SourceDocument>, CliError> {
    let mut documents = Vec::new();
    for path in &files.files {
        let file = path.display().to_string();
        // A conversion has no error after which the reader would try plain spaces.
        let text = rialto_files::with_plain_spaces(&read_text(path)?);
        let roots = rialto_files::read_objects(&text, |tree| Ok(to_node(tree, tree.position)));
        let roots = roots.map_err(|errors| CliError::failed(errors[0].in_file(&file)))?;
        documents.extend(roots.into_iter().map(|root| SourceDocument { file: file.clone(), root }));
    }
    if documents.is_empty() {
        return Err(CliError::usage(format!("no object in {}", files.given)));
    }
    Ok(documents)
}

/// The tree for a conversion. A field's value has the line of its key.
fn to_node(tree: &Located, position: LineColumn) -> Node {
    let content = match &tree.node {
        YamlNode::Scalar(value) => Content::Scalar(value.clone()),
        YamlNode::List(items) => {
            Content::List(items.iter().map(|item| to_node(item, item.position)).collect())
        }
        YamlNode::Fields(fields) => {
            let entries =
                fields.iter().map(|it| (it.name.clone(), to_node(&it.value, it.position)));
            Content::Map(entries.collect())
        }
    };
    Node::new(Some(position.line), content)
}

pub(super) fn exposes(kind: Kind) -> bool {
    matches!(kind, Kind::ServiceExport | Kind::ExternalService)
}

pub(super) fn protects(kind: Kind) -> bool {
    matches!(kind, Kind::AccessPolicy | Kind::Guardrail)
}

/// Parses the resources in a text. Errors have the form `FILE:LINE:COLUMN: …`.
fn parse(
    file: &str,
    text: &str,
    namespace: Option<&Namespace>,
) -> Result<Vec<LoadedResource>, Vec<String>> {
    let loaded = rialto_files::read_objects(text, |tree| {
        let (resource, json) = (parse_resource(tree, namespace)?, tree.to_json());
        let omits_drained =
            resource.spec.kind() == Kind::Cluster && json["spec"].get("drained").is_none();
        let version = FileVersion::of(&json["metadata"]["resourceVersion"]);
        let origin = SourceLocation { file: file.to_string(), position: Some(tree.position) };
        Ok(LoadedResource { resource, omits_drained, version, origin })
    });
    loaded.map_err(|errors| errors.iter().map(|error| error.in_file(file)).collect())
}

/// Metadata that Kubernetes sets and `kubectl get` prints.
const KUBERNETES_METADATA: [&str; 9] = [
    "creationTimestamp",
    "deletionTimestamp",
    "finalizers",
    "generation",
    "managedFields",
    "ownerReferences",
    "resourceVersion",
    "selfLink",
    "uid",
];

pub(super) fn parse_resource(
    tree: &Located,
    namespace: Option<&Namespace>,
) -> Result<Resource, InputError> {
    let mut json = tree.to_json();
    if !json.is_object() {
        let wanted = "expected a resource, with `apiVersion`, `kind`, `metadata` and `spec`";
        return Err(InputError::at(tree.position, wanted));
    }
    if let Some(kind) = json["kind"].as_str().filter(|kind| EDGE_KINDS.contains(kind)) {
        return Err(InputError::at(tree.position_of("kind"), format!("a {kind} {EDGE_PLACE}")));
    }
    let kind = json["kind"].as_str().and_then(|kind| kind.parse::<Kind>().ok());
    if let Some(metadata) = json.get_mut("metadata").and_then(Value::as_object_mut) {
        KUBERNETES_METADATA.iter().for_each(|name| drop(metadata.remove(*name)));
        if let Some(namespace) = namespace.filter(|_| kind.is_some_and(Kind::is_namespaced)) {
            metadata.entry("namespace").or_insert(namespace.as_str().into());
        }
    }
    let limits = json.pointer_mut("/spec/limits").and_then(Value::as_array_mut);
    for size in limits.into_iter().flatten().filter_map(|limit| limit.get_mut("bytes")) {
        if let Some(bytes) = size.as_str().and_then(parse_size) {
            *size = bytes.into();
        }
    }
    if let Some(field) = find_null_section("spec", &json["spec"]) {
        let reason = "has no value, which would leave it off; write `{}` for its defaults, or \
                      remove the field";
        return Err(InputError::at(tree.position_of(&field), format!("field `{field}`: {reason}")));
    }
    let clusters = json["spec"]["clusters"].as_array();
    if json["kind"] == "ServiceExport" && clusters.is_some_and(Vec::is_empty) {
        let reason = "field `spec.clusters`: is an empty list; to export from no cluster, delete \
                      the ServiceExport; to export from every cluster, leave `clusters` out";
        return Err(InputError::at(tree.position_of("spec.clusters"), reason));
    }
    let parents = json["spec"]["parentRefs"].as_array().into_iter().flatten();
    let mut parent_kinds = parents.filter_map(|parent| parent["kind"].as_str());
    let route = json["kind"].as_str().filter(|kind| RouteKind::from_name(kind).is_some());
    if route.is_some() && parent_kinds.any(GatewayParentRef::supports) {
        let reason = format!("a route whose parent is a Gateway {EDGE_PLACE}");
        return Err(InputError::at(tree.position_of("spec.parentRefs"), reason));
    }
    let json = json.to_string();
    let parsed = Document::from_json(json.as_bytes()).and_then(Document::into_resource);
    parsed.map_err(|error| {
        let reason = if let Error::Field { reason, .. } = &error { reason.as_str() } else { "" };
        let place = tree.position_of_error(error.field().unwrap_or_default(), reason);
        InputError::at(place, error_message(error))
    })
}

/// A size with a unit, such as `10MB` or `512Ki`.
fn parse_size(text: &str) -> Option<u64> {
    let (number, unit) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
    let factor: u64 = match unit.trim_start().trim_end_matches('B') {
        "" => 1,
        "k" | "K" => 1_000,
        "M" => 1_000_000,
        "G" => 1_000_000_000,
        "Ki" => 1 << 10,
        "Mi" => 1 << 20,
        "Gi" => 1 << 30,
        _ => return None,
    };
    number.parse::<u64>().ok()?.checked_mul(factor)
}

/// The path of a section that `{}` turns on and that has a key but no value, such as `adaptive:`.
/// Its author may have meant the defaults. The REST API reads `null` as absent, as JSON clients
/// expect, so only files are checked.
fn find_null_section(path: &str, value: &Value) -> Option<String> {
    const SECTIONS: [&str; 5] = ["adaptive", "isolation", "jwt", "retry", "sessionPersistence"];
    match value {
        Value::Array(items) => {
            let mut items = items.iter().enumerate();
            items.find_map(|(index, item)| find_null_section(&format!("{path}[{index}]"), item))
        }
        Value::Object(fields) => fields.iter().find_map(|(name, value)| {
            let path = format!("{path}.{name}");
            let is_bare = value.is_null() && SECTIONS.contains(&name.as_str());
            if is_bare { Some(path) } else { find_null_section(&path, value) }
        }),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
    }
}

/// Formats an error, suggesting the kind that was meant. An error in the whole document has no
/// field.
fn error_message(error: Error) -> String {
    match error {
        Error::Field { subject, field, reason } if field == "." => format!("{subject}: {reason}"),
        Error::UnknownKind(text) => match super::target::parse_kind(&text) {
            Err(reason) => format!("kind `{text}`: {reason}"),
            Ok(_) => Error::UnknownKind(text).to_string(),
        },
        error @ (Error::Field { .. }
        | Error::ApiVersion { .. }
        | Error::ReadOnly(_)
        | Error::Syntax(_)) => error.to_string(),
    }
}

fn duplicate_errors(found: &[LoadedResource]) -> Vec<String> {
    let mut first: BTreeMap<Key, &SourceLocation> = BTreeMap::new();
    let mut errors = Vec::new();
    for LoadedResource { resource, origin, .. } in found {
        let key = resource.key();
        match first.get(&key) {
            Some(before) => {
                errors.push(format!("{origin}: {key} is there already, at {before}; keep one"));
            }
            None => {
                first.insert(key, origin);
            }
        }
    }
    errors
}

#[cfg(test)]
mod tests;
