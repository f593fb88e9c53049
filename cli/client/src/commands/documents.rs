//! Reads resources from multi-document YAML or JSON files, and reports errors with their line.

use std::collections::BTreeMap;
use std::fmt;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use crate::limits;
use rialto_import::SourceDocument;
use rialto_types::id::Namespace;
use rialto_types::object::{Document, Error, Key, Kind, Resource};
use rialto_types::text;
use serde_json::Value;

use crate::failure::{CliError, Exit};
use crate::print;

mod located;

use located::{InputError, LineColumn, Located};

/// A resource, and where it was read.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct LoadedResource {
    pub(crate) resource: Resource,
    /// A Cluster that does not mention `drained`.
    omits_drained: bool,
    pub(crate) origin: SourceLocation,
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
    paths: &[PathBuf],
    namespace: Option<&Namespace>,
) -> Result<Vec<LoadedResource>, CliError> {
    let mut errors = Vec::new();
    let mut found: Vec<LoadedResource> = Vec::new();
    for path in expand_paths(paths)? {
        match parse(&path.display().to_string(), &read_text(&path)?, namespace) {
            Ok(resources) => found.extend(resources),
            Err(more) => errors.extend(more),
        }
    }
    errors.extend(duplicate_errors(&found));
    if !errors.is_empty() {
        return Err(CliError::new(Exit::Failed, errors.join("\n")));
    }
    if found.is_empty() {
        let given: Vec<String> = paths.iter().map(|path| path.display().to_string()).collect();
        return Err(CliError::usage(format!("no resource in {}", given.join(", ")))
            .with_hint("a resource has `apiVersion`, `kind`, `metadata` and `spec`"));
    }
    // Referenced kinds go first, so that the order of files cannot cause a rejection. A service is
    // protected before it is exposed.
    let exposes_any = found.iter().any(|found| exposes(found.resource.spec.kind()));
    found.sort_by_key(|found| {
        let kind = found.resource.spec.kind();
        let is_early = kind <= Kind::Workspace || (exposes_any && protects(kind));
        let place = if kind == Kind::ServiceSubset { Kind::ServiceExport } else { kind };
        (!matches!(kind, Kind::Tenant | Kind::Role), !is_early, place, kind)
    });
    Ok(found)
}

/// Reads the objects of another system, with the line of each field.
pub(super) fn read_foreign(paths: &[PathBuf]) -> Result<Vec<SourceDocument>, CliError> {
    let mut documents = Vec::new();
    for path in expand_paths(paths)? {
        let (file, text) = (path.display().to_string(), read_text(&path)?);
        let parsed = located::parse(&with_plain_spaces(&text)).map_err(|error| {
            let location = SourceLocation { file: file.clone(), position: error.position };
            CliError::failed(format!("{location}: {error}"))
        })?;
        for tree in parsed.iter().flat_map(Located::items) {
            let root = tree.to_node(tree.position);
            documents.push(SourceDocument { file: file.clone(), root });
        }
    }
    if documents.is_empty() {
        let given: Vec<String> = paths.iter().map(|path| path.display().to_string()).collect();
        return Err(CliError::usage(format!("no object in {}", given.join(", "))));
    }
    Ok(documents)
}

pub(super) fn exposes(kind: Kind) -> bool {
    matches!(kind, Kind::ServiceExport | Kind::ExternalService)
}

pub(super) fn protects(kind: Kind) -> bool {
    matches!(kind, Kind::AccessPolicy | Kind::Guardrail)
}

/// Expands directories to their YAML and JSON files, sorted by name; `-` is stdin.
fn expand_paths(paths: &[PathBuf]) -> Result<Vec<PathBuf>, CliError> {
    let mut files = Vec::new();
    for path in paths {
        if !path.is_dir() {
            files.push(path.clone());
            continue;
        }
        let unreadable = |error: std::io::Error| {
            CliError::usage(format!("cannot read the directory `{}`: {error}", path.display()))
        };
        let mut inside = Vec::new();
        for entry in std::fs::read_dir(path).map_err(unreadable)? {
            let file = entry.map_err(unreadable)?.path();
            let extension = file.extension().and_then(|extension| extension.to_str());
            let extension = extension.map(str::to_ascii_lowercase);
            if file.is_file() && matches!(extension.as_deref(), Some("yaml" | "yml" | "json")) {
                inside.push(file);
            } else if file.is_dir() && !is_hidden(&file) && !paths.contains(&file) {
                let text =
                    format!("`{}` is a directory, and is skipped; name it too", file.display());
                print::warnings([text]);
            }
        }
        inside.sort();
        files.extend(inside);
    }
    Ok(files)
}

fn is_hidden(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."))
}

fn read_text(path: &Path) -> Result<String, CliError> {
    let max = limits::STATIC_FILE_BYTES_MAX;
    let mut bytes = Vec::new();
    let outcome = if path == Path::new("-") {
        std::io::stdin().lock().take(max + 1).read_to_end(&mut bytes)
    } else {
        std::fs::File::open(path).and_then(|file| file.take(max + 1).read_to_end(&mut bytes))
    };
    let unreadable =
        |error: String| CliError::usage(format!("cannot read `{}`: {error}", path.display()));
    let read = outcome.map_err(|error| unreadable(error.to_string()))?;
    if read as u64 > max {
        let text = format!("`{}` is larger than {max} bytes", path.display());
        return Err(CliError::failed(text).with_hint("divide it into several files"));
    }
    text::decode(bytes).map_err(|error| unreadable(error.to_string()))
}

/// Parses the resources in a text. Errors have the form `FILE:LINE:COLUMN: …`.
fn parse(
    file: &str,
    text: &str,
    namespace: Option<&Namespace>,
) -> Result<Vec<LoadedResource>, Vec<String>> {
    parse_resources(file, text, namespace).or_else(|errors| match text.contains(NO_BREAK_SPACE) {
        true => parse_resources(file, &with_plain_spaces(text), namespace),
        false => Err(errors),
    })
}

const NO_BREAK_SPACE: char = '\u{a0}';

/// Replaces no-break spaces, as copied from web pages, where YAML needs spaces. Those within a
/// value are kept.
fn with_plain_spaces(text: &str) -> String {
    let mut before = '\n';
    let mut letters = text.chars().peekable();
    let mut plain = String::with_capacity(text.len());
    while let Some(letter) = letters.next() {
        let after = letters.peek().copied().unwrap_or('\n');
        let separates =
            " \n:-,[{".contains(before) || after.is_whitespace() || "#]}".contains(after);
        before = if letter == NO_BREAK_SPACE && separates { ' ' } else { letter };
        plain.push(before);
    }
    plain
}

fn parse_resources(
    file: &str,
    text: &str,
    namespace: Option<&Namespace>,
) -> Result<Vec<LoadedResource>, Vec<String>> {
    let location = |place| SourceLocation { file: file.to_string(), position: place };
    let describe = |error: InputError| format!("{}: {error}", location(error.position));
    let trees = located::parse(text).map_err(|error| vec![describe(error)])?;
    let mut found = Vec::new();
    let mut errors = Vec::new();
    for tree in trees.iter().flat_map(Located::items) {
        match parse_resource(tree, namespace) {
            Ok(resource) => {
                let origin = location(Some(tree.position));
                let keeps_drain = resource.spec.kind() == Kind::Cluster
                    && tree.to_json()["spec"].get("drained").is_none();
                found.push(LoadedResource { resource, omits_drained: keeps_drain, origin });
            }
            Err(error) => errors.push(describe(error)),
        }
    }
    if errors.is_empty() { Ok(found) } else { Err(errors) }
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

fn parse_resource(tree: &Located, namespace: Option<&Namespace>) -> Result<Resource, InputError> {
    let mut json = tree.to_json();
    if !json.is_object() {
        let wanted = "expected a resource, with `apiVersion`, `kind`, `metadata` and `spec`";
        return Err(InputError::at(tree.position, wanted));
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
    let json = json.to_string();
    let parsed = Document::from_json(json.as_bytes()).and_then(Document::into_resource);
    parsed.map_err(|error| {
        let field = error.field().unwrap_or_default().to_string();
        let place = match unknown_field(&error) {
            Some(name) => {
                let parent = field.strip_suffix(&name).unwrap_or(&field);
                tree.position_of_key(parent, &name)
            }
            None => tree.position_of(&field),
        };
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

/// The name in serde's "unknown field `NAME`".
fn unknown_field(error: &Error) -> Option<String> {
    let Error::Field { reason, .. } = error else { return None };
    let rest = reason.strip_prefix("unknown field `")?;
    rest.split_once('`').map(|(name, _)| name.to_string())
}

/// Formats an error, suggesting the kind that was meant. An error in the whole document has no
/// field.
fn error_message(error: Error) -> String {
    match error {
        Error::Field { subject, field, reason } if field == "." => format!("{subject}: {reason}"),
        Error::UnknownKind(kind)
            if matches!(
                &*kind,
                "Gateway" | "ListenerSet" | "BackendTLSPolicy" | "ReferenceGrant"
            ) =>
        {
            format!("a {kind} stays in its cluster; use kubectl, or the directory of its agent")
        }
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
