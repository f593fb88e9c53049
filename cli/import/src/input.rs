//! The input as a tree that records what the conversion does with each field.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use rialto_types::duration;
use rialto_types::id::Namespace;
use serde_json::Value;

pub(crate) type Labels = BTreeMap<String, String>;

/// One object of the input.
#[derive(Debug)]
pub struct SourceDocument {
    /// The file's name, or the cluster's address.
    pub file: String,
    pub root: Node,
}

/// A value of a document.
#[derive(Debug)]
pub struct Node {
    pub(crate) line: Option<u64>,
    pub(crate) content: Content,
    pub(crate) marks: RefCell<Marks>,
}

#[derive(Debug)]
pub enum Content {
    Scalar(Value),
    List(Vec<Node>),
    Map(Vec<(String, Node)>),
}

#[derive(Debug, Default)]
pub(crate) struct Marks {
    /// The conversion knows this list or mapping; its children have their own marks.
    pub(crate) is_opened: bool,
    /// The conversion has dealt with the value and everything in it.
    pub(crate) is_read: bool,
    pub(crate) differences: Vec<String>,
    pub(crate) refusal: Option<String>,
}

impl Node {
    pub fn new(line: Option<u64>, content: Content) -> Self {
        Self { line, content, marks: RefCell::default() }
    }

    /// A tree without lines.
    pub fn from_json(value: Value) -> Self {
        let content = match value {
            Value::Array(items) => Content::List(items.into_iter().map(Self::from_json).collect()),
            Value::Object(map) => {
                Content::Map(map.into_iter().map(|(key, it)| (key, Self::from_json(it))).collect())
            }
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {
                Content::Scalar(value)
            }
        };
        Self::new(None, content)
    }

    fn children(&self) -> Vec<&Node> {
        match &self.content {
            Content::Scalar(_) => Vec::new(),
            Content::List(items) => items.iter().collect(),
            Content::Map(entries) => entries.iter().map(|(_, node)| node).collect(),
        }
    }

    fn is_clean(&self) -> bool {
        let marks = self.marks.borrow();
        let is_known =
            marks.is_read || (marks.is_opened && self.children().into_iter().all(Node::is_clean));
        marks.refusal.is_none() && is_known
    }

    fn mentions(&self, word: &str) -> bool {
        let Content::Scalar(value) = &self.content else {
            return self.children().iter().any(|child| child.mentions(word));
        };
        value.as_str().is_some_and(|text| text.contains(word))
    }
}

/// A field that may be absent. Reading it marks it as converted, or as refused if its type is
/// wrong. As in Kubernetes, `null` is absent.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Field<'a>(Option<&'a Node>);

impl<'a> Field<'a> {
    fn of(node: &'a Node) -> Self {
        let is_null = matches!(node.content, Content::Scalar(Value::Null));
        node.marks.borrow_mut().is_read |= is_null;
        Self((!is_null).then_some(node))
    }

    pub(crate) fn exists(self) -> bool {
        self.0.is_some()
    }

    pub(crate) fn get(self, key: &str) -> Self {
        let found = self.map().iter().find(|(name, _)| name == key);
        found.map_or(Self(None), |(_, node)| Self::of(node))
    }

    pub(crate) fn entries(self) -> Vec<(&'a str, Self)> {
        self.map().iter().map(|(key, node)| (key.as_str(), Self(Some(node)))).collect()
    }

    fn map(self) -> &'a [(String, Node)] {
        let Some(node) = self.0 else { return &[] };
        let Content::Map(entries) = &node.content else {
            self.refuse("expected a mapping");
            return &[];
        };
        node.marks.borrow_mut().is_opened = true;
        entries
    }

    pub(crate) fn items(self) -> Vec<Self> {
        let Some(node) = self.0 else { return Vec::new() };
        let Content::List(items) = &node.content else {
            self.refuse("expected a list");
            return Vec::new();
        };
        node.marks.borrow_mut().is_opened = true;
        items.iter().map(|item| Self(Some(item))).collect()
    }

    fn scalar<T>(self, expected: &str, read: impl FnOnce(&Value) -> Option<T>) -> Option<T> {
        let value = if let Content::Scalar(value) = &self.0?.content { read(value) } else { None };
        match value {
            Some(_) => self.accept(),
            None => self.refuse(format!("expected {expected}")),
        }
        value
    }

    pub(crate) fn text(self) -> Option<String> {
        self.scalar("text; put it in quotes", |value| match value.as_str() {
            Some(text) => Some(text.to_owned()),
            None => (value.is_boolean() || value.is_u64()).then(|| value.to_string()),
        })
    }

    pub(crate) fn number(self) -> Option<u64> {
        self.scalar("a whole number", |it| it.as_u64().or_else(|| it.as_str()?.parse().ok()))
    }

    pub(crate) fn decimal(self) -> Option<f64> {
        self.scalar("a number", |it| it.as_f64().or_else(|| it.as_str()?.parse().ok()))
    }

    pub(crate) fn flag(self) -> Option<bool> {
        // Istio and ingress-nginx read annotations with Go's `strconv.ParseBool`.
        self.scalar("`true` or `false`", |value| match value.as_str() {
            Some("true" | "True" | "TRUE" | "t" | "T" | "1") => Some(true),
            Some("false" | "False" | "FALSE" | "f" | "F" | "0") => Some(false),
            _ => value.as_bool(),
        })
    }

    /// A duration in Rialto's syntax, which has no fractions.
    pub(crate) fn duration(self) -> Option<String> {
        self.scalar("a duration of whole milliseconds, such as `1.5s`", |value| {
            let text = value.as_str()?;
            let seconds =
                || Duration::try_from_secs_f64(text.strip_suffix('s')?.parse().ok()?).ok();
            let parsed = duration::parse(text).ok().or_else(seconds)?;
            (parsed.subsec_nanos() % 1_000_000 == 0).then(|| format_duration(parsed))
        })
    }

    pub(crate) fn texts(self) -> Vec<String> {
        self.items().into_iter().filter_map(Self::text).collect()
    }

    pub(crate) fn labels(self) -> Labels {
        let entries = self.entries().into_iter();
        entries.filter_map(|(key, value)| Some((key.to_owned(), value.text()?))).collect()
    }

    /// Marks the whole field as converted.
    pub(crate) fn accept(self) {
        self.mark(|marks| marks.is_read = true);
    }

    /// Records how the result differs. The field's children still need their own marks.
    pub(crate) fn approximate(self, difference: impl Into<String>) {
        let difference = difference.into();
        self.mark(|marks| {
            if !marks.differences.contains(&difference) {
                marks.differences.push(difference);
            }
        });
    }

    /// Marks the whole field as one that the result does without.
    pub(crate) fn leave_out(self, difference: &str) {
        self.accept();
        self.approximate(difference);
    }

    /// Refuses the whole field; the first reason stays.
    pub(crate) fn refuse(self, reason: impl Into<String>) {
        self.mark(|marks| marks.refusal = marks.refusal.take().or_else(|| Some(reason.into())));
    }

    /// Refuses the field, for a function that then has no result.
    pub(crate) fn refused<T>(self, reason: impl Into<String>) -> Option<T> {
        self.refuse(reason);
        None
    }

    fn mark(self, change: impl FnOnce(&mut Marks)) {
        if let Some(node) = self.0 {
            change(&mut node.marks.borrow_mut());
        }
    }

    /// Whether everything in the field has been read, and nothing refused.
    pub(crate) fn is_clean(self) -> bool {
        self.0.is_none_or(Node::is_clean)
    }

    pub(crate) fn is_refused(self) -> bool {
        self.0.is_some_and(|node| node.marks.borrow().refusal.is_some())
    }

    /// Whether this is a mapping whose fields are all clean, except perhaps the named ones.
    pub(crate) fn is_clean_except(self, keys: &[&str]) -> bool {
        let is_fine = |(key, field): &(&str, Self)| keys.contains(key) || field.is_clean();
        self.entries().iter().all(is_fine) && !self.is_refused()
    }

    pub(crate) fn mentions(self, word: &str) -> bool {
        self.0.is_some_and(|node| node.mentions(word))
    }
}

/// Gateway API allows five digits for each unit.
fn format_duration(time: Duration) -> String {
    let text = duration::format(time);
    if text.bytes().filter(u8::is_ascii_digit).count() <= 5 {
        return text;
    }
    let seconds = time.as_secs();
    format!("{}h{}s{}ms", seconds / 3600, seconds % 3600, time.subsec_millis())
}

/// A document with its type and name.
#[derive(Debug)]
pub(crate) struct Object<'a> {
    pub(crate) document: &'a SourceDocument,
    pub(crate) root: Field<'a>,
    pub(crate) group: String,
    pub(crate) kind: String,
    pub(crate) namespace: String,
    pub(crate) name: String,
}

/// Metadata that has no effect on traffic.
const BOOKKEEPING: [&str; 11] = [
    "creationTimestamp",
    "deletionGracePeriodSeconds",
    "deletionTimestamp",
    "finalizers",
    "generation",
    "labels",
    "managedFields",
    "ownerReferences",
    "resourceVersion",
    "selfLink",
    "uid",
];

impl<'a> Object<'a> {
    pub(crate) fn read(document: &'a SourceDocument, default_namespace: &Namespace) -> Self {
        let root = Field(Some(&document.root));
        let metadata = root.get("metadata");
        BOOKKEEPING.iter().for_each(|key| metadata.get(key).accept());
        root.get("status").accept();
        let version = root.get("apiVersion").text().unwrap_or_default();
        let namespace = metadata.get("namespace").text().filter(|it| !it.is_empty());
        let object = Self {
            document,
            root,
            group: version.rsplit_once('/').unwrap_or_default().0.to_owned(),
            kind: root.get("kind").text().unwrap_or_default(),
            namespace: namespace.unwrap_or_else(|| default_namespace.to_string()),
            name: metadata.get("name").text().unwrap_or_default(),
        };
        if version.is_empty() || object.kind.is_empty() {
            root.refuse("expected an object with `apiVersion` and `kind`");
        } else if let Err(error) = object.namespace.parse::<Namespace>() {
            root.refuse(format!("`metadata.namespace`: {error}"));
        }
        object
    }

    pub(crate) fn spec(&self) -> Field<'a> {
        self.root.get("spec")
    }

    pub(crate) fn annotations(&self) -> Field<'a> {
        self.root.get("metadata").get("annotations")
    }

    /// Sorts the older first, which wins a conflict in Istio and ingress-nginx. Objects without a
    /// timestamp go last.
    pub(crate) fn creation_order(&self) -> (bool, Option<[String; 3]>) {
        let created = self.root.get("metadata").get("creationTimestamp").text();
        (created.is_none(), created.map(|time| [time, self.name.clone(), self.namespace.clone()]))
    }

    pub(crate) fn title(&self) -> String {
        format!("{} {}/{}", self.kind, self.namespace, self.name)
    }
}
