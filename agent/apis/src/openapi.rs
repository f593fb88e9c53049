//! Lists the operations of an OpenAPI 2 or 3 document. No reference or URL in it is followed.

use rialto_types::api::catalog::{ApiListing, ApiOperation};
use rialto_types::text;
use serde::de::DeserializeSeed;

use crate::limits;
use crate::outline::{METHODS, Outline, Position};

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error(
        "the document has more than {} MiB; serve a smaller one, for example without schemas",
        limits::DOCUMENT_BYTES_MAX >> 20
    )]
    TooLarge,
    #[error("the document is not text; serve it as UTF-8, without compression")]
    NotText,
    #[error(
        "the document is not valid {format}, or too complex, at line {line}, column {column}; \
         correct it there"
    )]
    Malformed { format: &'static str, line: u64, column: u64 },
    #[error(
        "the document has neither `openapi: 3.x` nor `swagger: 2.0`; name the path of the \
         document itself, not that of a page that shows it"
    )]
    NotOpenApi,
}

/// `location` is the path from which the document came, for a server URL that is relative.
pub fn parse(bytes: Vec<u8>, location: &str) -> Result<ApiListing, Error> {
    if bytes.len() > limits::DOCUMENT_BYTES_MAX {
        return Err(Error::TooLarge);
    }
    let root = outline(&text::decode(bytes).map_err(|_| Error::NotText)?)?;
    let major = |key| root.get(key).text().and_then(|it| it.split('.').next());
    let base = match (major("openapi"), major("swagger")) {
        (Some("3"), _) => server_path(&root, location),
        (_, Some("2")) => root.get("basePath").text().map(str::to_owned),
        _ => return Err(Error::NotOpenApi),
    };
    let info = root.get("info");
    let title = ["title", "version"].map(|key| info.get(key).text().unwrap_or_default()).join(" ");
    let mut listing = ApiListing { title, ..ApiListing::default() };
    for (path, item) in root.get("paths").entries() {
        listing.omitted += u32::from(path == "$ref" || item.get("$ref").text().is_some());
        let base = server_path(item, location).or_else(|| base.clone());
        for method in METHODS {
            let operation = item.get(method);
            if !operation.is_object() {
                continue;
            }
            if !path.starts_with('/') {
                listing.omitted += 1;
                continue;
            }
            let base = server_path(operation, location).or_else(|| base.clone());
            let summary = operation.get("summary").text();
            let summary = summary.or(operation.get("operationId").text());
            let found = ApiOperation {
                method: method.to_ascii_uppercase(),
                path: format!("{}{path}", base.unwrap_or_default().trim_end_matches('/')),
                summary: summary.unwrap_or_default().to_owned(),
                deprecated: operation.get("deprecated").text() == Some("true"),
            };
            // At once, because a long base path would otherwise be kept for every operation.
            if found.is_valid() {
                listing.operations.push(found);
            } else {
                listing.omitted += 1;
            }
        }
    }
    Ok(listing.bounded())
}

fn outline(text: &str) -> Result<Outline, Error> {
    if text.trim_start().starts_with('{') {
        let mut json = serde_json::Deserializer::from_str(text);
        let root = Position::Root.deserialize(&mut json).and_then(|it| json.end().map(|()| it));
        return root.map_err(|error| Error::Malformed {
            format: "JSON",
            line: error.line() as u64,
            column: error.column() as u64,
        });
    }
    let options = serde_saphyr::options! {
        budget: serde_saphyr::budget! {
            max_depth: limits::YAML_DEPTH_MAX,
            max_documents: 1,
            max_nodes: limits::YAML_NODES_MAX,
            max_total_scalar_bytes: limits::YAML_TEXT_BYTES_MAX,
            // Generators refer to one anchor from every operation.
            enforce_alias_anchor_ratio: false,
        },
        duplicate_keys: serde_saphyr::DuplicateKeyPolicy::FirstWins,
        non_finite_float_policy: serde_saphyr::NonFiniteFloatPolicy::PassThrough,
        with_snippet: false,
        strict_booleans: true,
    };
    let root = serde_saphyr::with_deserializer_from_str_with_options(text, options, |yaml| {
        Position::Root.deserialize(yaml)
    });
    root.map_err(|error| {
        let (line, column) = error.location().map_or((1, 1), |at| (at.line(), at.column()));
        Error::Malformed { format: "YAML", line, column }
    })
}

/// The path of the first of an object's `servers`, with the defaults of its variables.
fn server_path(object: &Outline, location: &str) -> Option<String> {
    let server = object.get("servers");
    let mut parts = server.get("url").text()?.split('{');
    let mut url = parts.next()?.to_owned();
    for part in parts {
        if url.len() > limits::TEXT_CHARS_MAX {
            break;
        }
        let (name, rest) = part.split_once('}')?;
        match server.get("variables").get(name).get("default").text() {
            Some(value) => url.extend([value, rest]),
            None => url.extend(["{", part]),
        }
    }
    if let Some(rest) = url.split_once("://").map(|it| it.1).or(url.strip_prefix("//")) {
        return Some(rest.find('/').map_or("", |at| &rest[at..]).to_owned());
    }
    if url.is_empty() || url.starts_with('/') {
        return Some(url);
    }
    let mut segments: Vec<&str> = location.split('?').next()?.split('/').skip(1).collect();
    segments.pop();
    for segment in url.split('/').filter(|it| !matches!(*it, "" | ".")) {
        if segment == ".." {
            segments.pop();
        } else {
            segments.push(segment);
        }
    }
    Some(format!("/{}", segments.join("/")))
}
