//! Renders an object change as a unified diff of YAML, for the command line and the web UI.

use rialto_types::api::ObjectChange;
use rialto_types::object::{Document, Metadata};

/// Why a diff cannot be made.
#[derive(Debug, thiserror::Error)]
#[error("cannot write `{name}` as YAML")]
pub struct Error {
    name: String,
    source: serde_saphyr::ser::Error,
}

/// Returns the diff of two versions of an object; empty if the desired state is the same.
pub fn unified(
    name: &str,
    before: Option<&Document>,
    after: Option<&Document>,
) -> Result<String, Error> {
    let text = |document: Option<&Document>| match document {
        Some(document) => serde_saphyr::to_string(&desired_state(document))
            .map_err(|source| Error { name: name.to_string(), source }),
        None => Ok(String::new()),
    };
    let before = text(before)?;
    let after = text(after)?;
    if before == after {
        return Ok(String::new());
    }
    let header = |text: &str, word: &str| match text {
        "" => "/dev/null".to_string(),
        _ => format!("{name} ({word})"),
    };
    let diff = similar::TextDiff::from_lines(&before, &after)
        .unified_diff()
        .context_radius(3)
        .header(&header(&before, "before"), &header(&after, "after"))
        .to_string();
    Ok(diff.lines().map(|line| line.to_string() + "\n").collect())
}

/// Like [`unified`], but returns the error's text on failure.
pub fn unified_or_error(name: &str, before: Option<&Document>, after: Option<&Document>) -> String {
    unified(name, before, after).unwrap_or_else(|error| format!("{error}\n"))
}

/// The diff of one change in the history.
pub fn of_change(change: &ObjectChange) -> String {
    unified_or_error(&change.key.to_string(), change.before.as_deref(), change.after.as_deref())
}

/// Strips the server-set fields, which would differ every time.
fn desired_state(document: &Document) -> Document {
    let metadata = &document.metadata;
    Document {
        metadata: Metadata {
            labels: metadata.labels.clone(),
            annotations: metadata.annotations.clone(),
            ..Metadata::new(metadata.namespace.clone(), metadata.name.clone())
        },
        status: None,
        ..document.clone()
    }
}
