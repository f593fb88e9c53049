//! `get all` and `get --export`: objects in the form that `apply` takes.

use rialto_types::object::{Document, Kind, Metadata};
use rialto_wire::identity::now;
use serde_json::json;

use crate::commands::documents;
use crate::failure::CliError;
use crate::print::{self, OutputFormat, Printer, TextTable};

/// Prints objects of several kinds: a table, or for YAML and JSON their export.
pub(super) fn print_all(objects: Vec<Document>, printer: &Printer) -> Result<(), CliError> {
    if printer.is_structured() {
        return print_export(objects, printer);
    }
    if objects.is_empty() {
        print::note("no objects; `rialto apply -f FILE` makes some");
        return Ok(());
    }
    let mut table = TextTable::new(&["KIND", "NAMESPACE", "NAME", "OWNER", "AGE", "LABELS"]);
    let now = now();
    for Document { kind, metadata, .. } in &objects {
        let labels = metadata.labels.iter().map(|(key, value)| format!("{key}={value}"));
        table.add_row(vec![
            kind.clone(),
            metadata.namespace.as_ref().map(ToString::to_string).unwrap_or_default(),
            metadata.name.to_string(),
            metadata.owner.as_ref().map(ToString::to_string).unwrap_or_default(),
            metadata.created_at.map(|at| print::format_age(at.age(now))).unwrap_or_default(),
            labels.collect::<Vec<_>>().join(","),
        ]);
    }
    printer.print_list(&objects, objects.iter().map(Document::subject), |_| table.render())
}

/// Prints the objects that were written through the API, as JSON or else as YAML.
pub(super) fn print_export(mut objects: Vec<Document>, printer: &Printer) -> Result<(), CliError> {
    let count = objects.len();
    objects.retain(|object| !object.metadata.is_stated());
    if objects.len() < count {
        let left_out = print::pluralize(count - objects.len(), "object", "objects");
        print::note(&format!("left out {left_out} that clusters have in their own registries"));
    }
    documents::sort_for_apply(&mut objects, |object| object.kind.parse().unwrap_or(Kind::Service));
    let objects: Vec<Document> = objects.into_iter().map(desired_state).collect();
    if printer.format == OutputFormat::Json {
        let list = json!({ "apiVersion": "v1", "kind": "List", "items": objects });
        return printer.write(&print::json(&list));
    }
    printer.write(&print::yaml_stream(&objects)?)
}

/// Without what the control plane sets, so that two exports differ only where users wrote.
fn desired_state(mut object: Document) -> Document {
    // Applying `drained: false` later would end a drain.
    if let Some(spec) = object.spec.as_object_mut().filter(|_| object.kind == "Cluster") {
        spec.retain(|field, value| field != "drained" || *value == true);
    }
    let Metadata { namespace, name, labels, annotations, .. } = object.metadata;
    let metadata = Metadata { labels, annotations, ..Metadata::new(namespace, name) };
    Document { metadata, status: None, ..object }
}
