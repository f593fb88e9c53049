//! Label selectors in the syntax of `kubectl -l`, and the objects that they select.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use anyhow::{Context as _, bail, ensure};
use rialto_rest::client::{Error, RestClient};
use rialto_types::error::Code;
use rialto_types::id::{Namespace, Revision};
use rialto_types::object::{Document, Kind, Metadata};

use crate::failure::CliError;
use crate::print;

/// Requirements that must all hold, such as `team=books,tier in (web,api),!legacy`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Selector {
    text: String,
    requirements: Vec<Requirement>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Requirement {
    key: String,
    /// `None` accepts any value.
    values: Option<Vec<String>>,
    is_negated: bool,
}

impl Selector {
    pub(crate) fn matches(&self, labels: &BTreeMap<String, String>) -> bool {
        self.requirements.iter().all(|Requirement { key, values, is_negated }| {
            let is_accepted = |value| values.as_ref().is_none_or(|values| values.contains(value));
            labels.get(key).is_some_and(is_accepted) != *is_negated
        })
    }
}

/// Without a selector, every object is selected.
pub(crate) fn selects(selector: Option<&Selector>, metadata: &Metadata) -> bool {
    selector.is_none_or(|selector| selector.matches(&metadata.labels))
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl FromStr for Selector {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        let mut is_in_set = false;
        let parts = text.split(|letter: char| {
            is_in_set = letter == '(' || (is_in_set && letter != ')');
            letter == ',' && !is_in_set
        });
        let requirements = parts.map(|part| {
            parse_requirement(part.trim()).with_context(|| {
                format!(
                    "expected KEY=VALUE, KEY!=VALUE, KEY in (A,B), KEY notin (A,B), KEY or !KEY, \
                     found `{part}`"
                )
            })
        });
        Ok(Self { text: text.into(), requirements: requirements.collect::<Result<_, _>>()? })
    }
}

fn parse_requirement(text: &str) -> Option<Requirement> {
    let (key, values, is_negated) = if let Some((head, set)) = text.split_once('(') {
        let (key, operator) = head.trim_end().rsplit_once(' ')?;
        let is_negated = ["in", "notin"].iter().position(|it| *it == operator)? == 1;
        (key, Some(set.strip_suffix(')')?), is_negated)
    } else if let Some((key, value)) = text.split_once("!=") {
        (key, Some(value), true)
    } else if let Some((key, value)) = text.split_once("==").or(text.split_once('=')) {
        (key, Some(value), false)
    } else {
        (text.strip_prefix('!').unwrap_or(text), None, text.starts_with('!'))
    };
    let key = key.trim().to_owned();
    let values: Option<Vec<String>> =
        values.map(|all| all.split(',').map(|value| value.trim().to_owned()).collect());
    let is_valid = !key.is_empty() && values.iter().flatten().chain([&key]).all(|it| is_word(it));
    is_valid.then_some(Requirement { key, values, is_negated })
}

/// Parses the `KEY=VALUE` of a label that selectors can name.
pub(crate) fn parse_label(text: &str) -> anyhow::Result<(String, String)> {
    let Some((key, value)) = text.split_once('=') else { bail!("expected KEY=VALUE") };
    let is_valid = [key, value].iter().all(|it| !it.is_empty() && is_word(it));
    ensure!(is_valid, "expected KEY=VALUE of letters, digits, `-`, `_`, `.` and `/`");
    Ok((key.into(), value.into()))
}

fn is_word(text: &str) -> bool {
    text.chars().all(|letter| letter.is_alphanumeric() || "-_./".contains(letter))
}

/// The part of the federation that a command is about.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Selection<'a> {
    /// Leaves out the kinds that have no namespace.
    pub(crate) namespace: Option<&'a Namespace>,
    pub(crate) selector: Option<&'a Selector>,
}

impl Selection<'_> {
    /// Whether it selects objects without any label, as `team!=books` does.
    pub(crate) fn includes_unlabelled(self) -> bool {
        self.selector.is_none_or(|selector| selector.matches(&BTreeMap::new()))
    }

    /// The selected objects of all kinds that users write.
    pub(crate) async fn list_all(
        self,
        client: &RestClient,
        at: Option<Revision>,
    ) -> Result<Vec<Document>, CliError> {
        let (mut all, mut forbidden) = (Vec::new(), Vec::new());
        let is_listed =
            |kind: &Kind| kind.is_writable() && (self.namespace.is_none() || kind.is_namespaced());
        let kinds: Vec<Kind> = Kind::ALL.into_iter().filter(is_listed).collect();
        for &kind in &kinds {
            match client.list_at(kind, self.namespace, at).await {
                Ok(list) => all.extend(list.items),
                // A control plane of an earlier release lacks the newest kinds.
                Err(Error::Refused(problem))
                    if problem.code == Code::PathUnknown && kind != kinds[0] => {}
                Err(Error::Refused(problem))
                    if problem.code == Code::Forbidden && forbidden.len() + 1 < kinds.len() =>
                {
                    forbidden.push(kind.plural());
                }
                Err(error) => return Err(error.into()),
            }
        }
        if !forbidden.is_empty() {
            print::warnings([format!("you may not read {}", forbidden.join(", "))]);
        }
        all.retain(|object| selects(self.selector, &object.metadata));
        Ok(all)
    }
}

#[cfg(test)]
mod tests;
