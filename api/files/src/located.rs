//! A tree of YAML (and so of JSON) that records each value's source position.

use std::fmt;
use std::ops::Range;

use rialto_types::resource::validate::FieldError;
use serde::de::{Deserialize, Deserializer, Error as _, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};
use serde_saphyr::{Location, Spanned};

use crate::spaces::{NO_BREAK_SPACE, with_plain_spaces};

/// A line and column, from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LineColumn {
    pub line: u64,
    pub column: u64,
}

impl From<Location> for LineColumn {
    fn from(location: Location) -> Self {
        Self { line: location.line(), column: location.column() }
    }
}

/// A value, and where it begins.
#[derive(Debug, Clone, PartialEq)]
pub struct Located {
    pub position: LineColumn,
    pub node: YamlNode,
    /// The bytes that define a scalar; for an alias, those of its anchor's value.
    source: Option<Range<usize>>,
    /// The text of a number or boolean, such as `1.10`.
    written: Option<String>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum YamlNode {
    Scalar(Value),
    List(Vec<Located>),
    Fields(Vec<YamlField>),
}

#[derive(Debug, Clone, PartialEq)]
pub struct YamlField {
    pub name: String,
    pub position: LineColumn,
    pub value: Located,
}

/// What is wrong in a text, and where.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct InputError {
    pub position: Option<LineColumn>,
    pub message: String,
}

impl InputError {
    pub fn at(place: LineColumn, message: impl Into<String>) -> Self {
        Self { position: Some(place), message: message.into() }
    }

    /// `FILE:LINE:COLUMN: MESSAGE`, which editors and CI systems link to the line.
    pub fn in_file(&self, file: impl fmt::Display) -> String {
        match self.position {
            Some(LineColumn { line, column }) => format!("{file}:{line}:{column}: {self}"),
            None => format!("{file}: {self}"),
        }
    }
}

impl From<Spanned<YamlNode>> for Located {
    fn from(spanned: Spanned<YamlNode>) -> Self {
        let span = spanned.defined.span();
        let source = span.byte_offset().zip(span.byte_len()).and_then(|(start, length)| {
            Some(usize::try_from(start).ok()?..usize::try_from(start + length).ok()?)
        });
        Self { position: spanned.referenced.into(), node: spanned.value, source, written: None }
    }
}

impl Located {
    /// Records how numbers and booleans are spelled in `text`, from which the tree was parsed.
    pub(crate) fn keep_spelling(&mut self, text: &str) {
        let written = self.source.clone().and_then(|source| text.get(source)).map(str::trim);
        match &mut self.node {
            YamlNode::Scalar(Value::Bool(_) | Value::Number(_)) => {
                self.written = written.map(|it| it.trim_matches(['"', '\'']).to_owned());
            }
            // The parser's text for what is too large for a number, such as the hash `1234e567`.
            YamlNode::Scalar(Value::String(value))
                if matches!(value.as_str(), ".inf" | "-.inf") =>
            {
                if let Some(written) = written.filter(|it| it.parse::<f64>().is_ok()) {
                    written.clone_into(value);
                }
            }
            YamlNode::Scalar(_) => {}
            YamlNode::List(items) => {
                for item in items {
                    item.keep_spelling(text);
                }
            }
            YamlNode::Fields(fields) => {
                for field in fields {
                    field.value.keep_spelling(text);
                }
            }
        }
    }

    /// The items of a list as the API and `kubectl` print it, or the document itself.
    pub(crate) fn items(&self) -> Vec<&Located> {
        match self.field("items").map(|field| &field.value.node) {
            Some(YamlNode::List(items)) if self.is_list() => items.iter().collect(),
            _ => vec![self],
        }
    }

    fn is_list(&self) -> bool {
        self.field("kind").is_none_or(|kind| match &kind.value.node {
            YamlNode::Scalar(kind) => kind.as_str().is_some_and(|kind| kind.ends_with("List")),
            YamlNode::List(_) | YamlNode::Fields(_) => false,
        })
    }

    pub fn to_json(&self) -> Value {
        self.to_json_with(false)
    }

    /// The value of a field that holds only texts: `1.10` and `true` need no quotes there.
    pub(crate) fn texts_in(&self, name: &str) -> Value {
        self.field(name).map_or(Value::Null, |field| field.value.to_json_with(true))
    }

    fn to_json_with(&self, as_written: bool) -> Value {
        match &self.node {
            YamlNode::Scalar(value) => match &self.written {
                Some(written) if as_written => Value::String(written.clone()),
                _ => value.clone(),
            },
            YamlNode::List(items) => {
                Value::Array(items.iter().map(|item| item.to_json_with(as_written)).collect())
            }
            YamlNode::Fields(fields) => {
                let pairs =
                    fields.iter().map(|it| (it.name.clone(), it.value.to_json_with(as_written)));
                Value::Object(pairs.collect::<Map<_, _>>())
            }
        }
    }

    /// An error of the object `subject`, at the field that it names.
    pub fn error_in(&self, subject: &str, error: &FieldError) -> InputError {
        let position = self.position_of_error(&error.field, &error.reason);
        InputError::at(position, format!("{subject}: {error}"))
    }

    /// The position of a field's value, or of its key if `reason` is serde's "unknown field".
    pub fn position_of_error(&self, field: &str, reason: &str) -> LineColumn {
        let unknown = reason.strip_prefix("unknown field `").and_then(|it| it.split_once('`'));
        let Some((name, _)) = unknown else { return self.position_of(field) };
        let parent = self.lookup(field.strip_suffix(name).unwrap_or(field));
        parent.field(name).map_or(parent.position, |field| field.position)
    }

    /// The position of the value at a path such as `spec.rules[0].name`, or of its nearest
    /// ancestor.
    pub fn position_of(&self, path: &str) -> LineColumn {
        self.lookup(path).position
    }

    fn lookup(&self, path: &str) -> &Located {
        let mut here = self;
        for step in path.split(['.', '[']).filter(|step| !step.is_empty()) {
            let next = match (&here.node, step.strip_suffix(']')) {
                (YamlNode::List(items), Some(index)) => {
                    index.parse().ok().and_then(|index: usize| items.get(index))
                }
                (YamlNode::Fields(_), None) => here.field(step).map(|field| &field.value),
                _ => None,
            };
            let Some(next) = next else { return here };
            here = next;
        }
        here
    }

    fn field(&self, name: &str) -> Option<&YamlField> {
        match &self.node {
            YamlNode::Fields(fields) => fields.iter().find(|field| field.name == name),
            YamlNode::Scalar(_) | YamlNode::List(_) => None,
        }
    }
}

impl<'de> Deserialize<'de> for YamlNode {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(NodeVisitor)
    }
}

struct NodeVisitor;

impl<'de> Visitor<'de> for NodeVisitor {
    type Value = YamlNode;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a YAML value")
    }

    fn visit_bool<E>(self, value: bool) -> Result<YamlNode, E> {
        Ok(YamlNode::Scalar(value.into()))
    }

    fn visit_i64<E>(self, value: i64) -> Result<YamlNode, E> {
        Ok(YamlNode::Scalar(value.into()))
    }

    fn visit_u64<E>(self, value: u64) -> Result<YamlNode, E> {
        Ok(YamlNode::Scalar(value.into()))
    }

    fn visit_f64<E>(self, value: f64) -> Result<YamlNode, E> {
        Ok(YamlNode::Scalar(value.into()))
    }

    fn visit_str<E>(self, value: &str) -> Result<YamlNode, E> {
        Ok(YamlNode::Scalar(value.into()))
    }

    fn visit_unit<E>(self) -> Result<YamlNode, E> {
        Ok(YamlNode::Scalar(Value::Null))
    }

    fn visit_none<E>(self) -> Result<YamlNode, E> {
        Ok(YamlNode::Scalar(Value::Null))
    }

    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<YamlNode, D::Error> {
        YamlNode::deserialize(deserializer)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut sequence: A) -> Result<YamlNode, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = sequence.next_element::<Spanned<YamlNode>>()? {
            items.push(item.into());
        }
        Ok(YamlNode::List(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<YamlNode, A::Error> {
        let mut fields = Vec::new();
        while let Some(key) = map.next_key::<Spanned<String>>()? {
            // Such a key would be an unknown field, which some objects ignore.
            if key.value.contains(NO_BREAK_SPACE) && with_plain_spaces(&key.value) != key.value {
                return Err(A::Error::custom("a key has a no-break space; write plain spaces"));
            }
            let value: Located = map.next_value::<Spanned<YamlNode>>()?.into();
            let place = match LineColumn::from(key.referenced) {
                LineColumn { line: 0, .. } => value.position,
                place => place,
            };
            fields.push(YamlField { name: key.value, position: place, value });
        }
        Ok(YamlNode::Fields(fields))
    }
}
