//! Runs the YAML parser with the same limits and the same wording for every kind of file.

use std::fmt;

use rialto_types::text::humanize_error;
use serde::de::DeserializeOwned;
use serde_path_to_error::Segment;
use serde_saphyr::{NonFiniteFloatPolicy, Options, Spanned, UserMessageFormatter};

use crate::limits;
use crate::located::{InputError, LineColumn, Located, YamlNode};
use crate::spaces::{self, NO_BREAK_SPACE, with_plain_spaces};

/// Converts each object of a text: its documents, and the items of those that are lists. Returns
/// all errors. A text that is valid only with plain spaces is read as if it had them.
pub fn read_objects<T>(
    text: &str,
    convert: impl Fn(&Located) -> Result<T, InputError>,
) -> Result<Vec<T>, Vec<InputError>> {
    let read = |text: &str| {
        let trees = parse(text).map_err(|error| vec![error])?;
        let (mut objects, mut errors) = (Vec::new(), Vec::new());
        for tree in trees.iter().flat_map(Located::items) {
            match convert(tree) {
                Ok(object) => objects.push(object),
                Err(error) => errors.push(error),
            }
        }
        if errors.is_empty() { Ok(objects) } else { Err(errors) }
    };
    read(text).or_else(|errors| match text.contains(NO_BREAK_SPACE) {
        true => read(&with_plain_spaces(text)),
        false => Err(errors),
    })
}

/// The parser recurses, and the deepest valid text would overflow the stack of an agent's threads.
fn parse(text: &str) -> Result<Vec<Located>, InputError> {
    std::thread::scope(|scope| {
        let builder = std::thread::Builder::new().stack_size(limits::PARSER_STACK_BYTES);
        match builder.spawn_scoped(scope, || parse_on_this_thread(text)) {
            Ok(parser) => parser.join().expect("the parser does not panic"),
            Err(_) => parse_on_this_thread(text),
        }
    })
}

fn parse_on_this_thread(text: &str) -> Result<Vec<Located>, InputError> {
    // Offsets must count from where the parser starts.
    let text = text.trim_start_matches('\u{feff}');
    let mut options = options(text, Booleans::Strict);
    options.non_finite_float_policy = NonFiniteFloatPolicy::AsString;
    let to_tree = |document: Spanned<YamlNode>| {
        let mut tree = Located::from(document);
        tree.keep_spelling(text);
        tree
    };
    match serde_saphyr::from_multiple_with_options::<Spanned<YamlNode>>(text, options) {
        Ok(documents) => Ok(documents.into_iter().map(to_tree).collect()),
        Err(error) => Err(InputError {
            position: error.location().map(LineColumn::from),
            message: humanize_error(&reason_of(&error)),
        }),
    }
}

/// What a field that expects a boolean accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Booleans {
    Strict,
    /// Also `yes`, `no`, `on` and `off`.
    Lenient,
}

/// Why a text is not the expected document.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub struct ParseError {
    pub position: Option<LineColumn>,
    /// Such as `services[2].port`; empty for the whole document.
    pub field: String,
    /// In the parser's words, which `Display` rewrites.
    pub reason: String,
}

impl fmt::Display for ParseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(LineColumn { line, column }) = self.position {
            write!(f, "line {line}, column {column}: ")?;
        }
        if !self.field.is_empty() {
            write!(f, "`{}`: ", self.field)?;
        }
        f.write_str(&humanize_error(&self.reason))
    }
}

/// Reads a text that is one document of a known type.
pub fn deserialize<T: DeserializeOwned>(text: &str, booleans: Booleans) -> Result<T, ParseError> {
    deserialize_as_written(text, booleans).map_err(|error| {
        let Some((line, column)) = spaces::find_misplaced(text) else { return error };
        // With the same error, the space is part of a quoted value.
        let plain = deserialize_as_written::<T>(&with_plain_spaces(text), booleans);
        if plain.err().as_ref() == Some(&error) {
            return error;
        }
        let reason = "this is a no-break space (U+00A0); write plain spaces".into();
        ParseError { position: Some(LineColumn { line, column }), field: String::new(), reason }
    })
}

fn deserialize_as_written<T: DeserializeOwned>(
    text: &str,
    booleans: Booleans,
) -> Result<T, ParseError> {
    let (options, mut field) = (options(text, booleans), String::new());
    let parsed = serde_saphyr::with_deserializer_from_str_with_options(text, options, |yaml| {
        serde_path_to_error::deserialize(yaml).map_err(|error| {
            field = field_path(error.path());
            error.into_inner()
        })
    });
    parsed.map_err(|error| {
        let position = error.location().map(LineColumn::from);
        ParseError { position, field, reason: reason_of(&error) }
    })
}

/// The text's size limits its documents and nodes. Only aliases can expand beyond it.
fn options(text: &str, booleans: Booleans) -> Options {
    serde_saphyr::options! {
        budget: serde_saphyr::budget! {
            max_depth: limits::YAML_DEPTH_MAX,
            max_documents: text.len() + 1,
            max_nodes: text.len() + limits::ALIAS_EVENTS_MAX,
            max_events: 2 * text.len() + limits::ALIAS_EVENTS_MAX,
            // Hundreds of services may share one list of ports.
            enforce_alias_anchor_ratio: false,
        },
        alias_limits: serde_saphyr::alias_limits! {
            max_total_replayed_events: limits::ALIAS_EVENTS_MAX,
        },
        with_snippet: false,
        strict_booleans: booleans == Booleans::Strict,
    }
}

fn reason_of(error: &serde_saphyr::Error) -> String {
    let message = error.render_with_formatter(&UserMessageFormatter);
    let message = message.split(" at line ").next().unwrap_or_default().trim();
    if matches!(error, serde_saphyr::Error::MultipleDocuments { .. }) {
        return "this file must be one document; remove the `---` before this line".into();
    }
    if !message.contains("too complex") && !message.contains("recursion") {
        return message.into();
    }
    match message.contains("recursion limit") || error.to_string().contains("Depth") {
        true => format!("it is nested more than {} levels deep", limits::YAML_DEPTH_MAX),
        false => "its aliases repeat too much; write the values out".into(),
    }
}

/// The path without the steps that `Spanned` adds.
fn field_path(path: &serde_path_to_error::Path) -> String {
    let mut text = String::new();
    for segment in path.iter() {
        match segment {
            Segment::Seq { index } => text += &format!("[{index}]"),
            Segment::Map { key } if key == "value" => {}
            Segment::Map { key } | Segment::Enum { variant: key } => {
                let dot = if text.is_empty() { "" } else { "." };
                text += &format!("{dot}{key}");
            }
            Segment::Unknown => {}
        }
    }
    text
}

#[cfg(test)]
mod tests;
