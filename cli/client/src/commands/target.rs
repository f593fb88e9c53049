//! Parses the kinds and object names given on the command line.

use anyhow::bail;
use clap::builder::{PossibleValue, TypedValueParser};
pub(crate) use rialto_insight::check::text::object_name as name;
use rialto_types::id::{Namespace, ResourceName};
use rialto_types::object::{Key, Kind};

use crate::failure::CliError;

/// Parses a kind. Help and shell completion list the plurals; other spellings are accepted too.
#[derive(Debug, Clone)]
pub(crate) struct KindParser;

impl TypedValueParser for KindParser {
    type Value = Kind;

    fn parse_ref(
        &self,
        command: &clap::Command,
        argument: Option<&clap::Arg>,
        value: &std::ffi::OsStr,
    ) -> Result<Kind, clap::Error> {
        parse_kind.parse_ref(command, argument, value)
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        Some(Box::new(Kind::ALL.iter().map(|kind| PossibleValue::new(kind.plural()))))
    }
}

/// A kind, or one of the other words that a command takes in its place, such as `all`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum KindOrWord {
    Kind(Kind),
    Word(&'static str),
}

/// Like [`KindParser`], and also accepts these words and their singulars.
#[derive(Debug, Clone)]
pub(crate) struct KindOrWordParser(pub(crate) &'static [&'static str]);

impl TypedValueParser for KindOrWordParser {
    type Value = KindOrWord;

    fn parse_ref(
        &self,
        command: &clap::Command,
        argument: Option<&clap::Arg>,
        value: &std::ffi::OsStr,
    ) -> Result<KindOrWord, clap::Error> {
        let words = self.0;
        let parse = move |text: &str| -> anyhow::Result<KindOrWord> {
            let spelled = match text.to_ascii_lowercase() {
                short if short == "ep" => "endpoints".into(),
                short if short == "cert" || short == "certs" => "certificates".into(),
                other => other,
            };
            let is_meant =
                |word: &&str| *word == spelled || word.strip_suffix('s') == Some(spelled.as_str());
            if let Some(word) = words.iter().copied().find(is_meant) {
                return Ok(KindOrWord::Word(word));
            }
            match (parse_kind(text), closest_spelling(text, words.iter().copied())) {
                (Err(_), Some(near)) => bail!("no such kind; did you mean `{near}`?"),
                (kind, _) => kind.map(KindOrWord::Kind),
            }
        };
        parse.parse_ref(command, argument, value)
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        let plurals = Kind::ALL.into_iter().map(Kind::plural);
        Some(Box::new(self.0.iter().copied().chain(plurals).map(PossibleValue::new)))
    }
}

/// Parses a kind, and suggests the closest one for a typo.
pub(crate) fn parse_kind(text: &str) -> anyhow::Result<Kind> {
    if let Ok(kind) = text.parse() {
        return Ok(kind);
    }
    match text {
        // As `kubectl` has them.
        "svc" => return Ok(Kind::Service),
        "svcex" => return Ok(Kind::ServiceExport),
        name if name.contains('/') => {
            bail!("a kind goes before the name: `service {name}`, for example");
        }
        _ => {}
    }
    let spellings = || Kind::ALL.iter().flat_map(|kind| [kind.plural(), kind.as_str()]);
    let known: Vec<&str> = Kind::ALL.iter().map(|kind| kind.plural()).collect();
    match closest_spelling(text, spellings()) {
        Some(near) => bail!("no such kind; did you mean `{near}`?"),
        None => bail!("no such kind; there are {}", known.join(", ")),
    }
}

/// The closest spelling, if it is close enough to be a typo.
pub(crate) fn closest_spelling<'a>(
    text: &str,
    spellings: impl Iterator<Item = &'a str>,
) -> Option<&'a str> {
    let text = text.to_ascii_lowercase();
    let short = |kind: &str| kind.to_ascii_lowercase().contains(&text) && text.len() >= 3;
    let distance = |kind: &str| strsim::levenshtein(&text, &kind.to_ascii_lowercase());
    spellings
        .map(|spelling| (if short(spelling) { 1 } else { distance(spelling) }, spelling))
        .filter(|(distance, _)| *distance <= 2)
        .min_by_key(|(distance, spelling)| (*distance, spelling.len()))
        .map(|(_, spelling)| spelling)
}

/// Rejects `--namespace` for a list of a kind that has none.
pub(crate) fn check_namespace(kind: Kind, namespace: Option<&Namespace>) -> Result<(), CliError> {
    if namespace.is_some() && !kind.is_namespaced() {
        return Err(CliError::usage(format!("{} are not namespaced", kind.plural()))
            .with_hint("omit `--namespace`"));
    }
    Ok(())
}

/// The key of `NAME` or `NAMESPACE/NAME`.
pub(crate) fn parse_key(
    kind: Kind,
    namespace: Option<&Namespace>,
    text: &str,
) -> Result<Key, CliError> {
    let (prefix, name) = match text.split_once('/') {
        Some((namespace, name)) => (Some(parse::<Namespace>(namespace)?), name),
        None => (None, text),
    };
    let name = parse::<ResourceName>(name)?;
    let namespace = match (kind.is_namespaced(), namespace, prefix) {
        (true, Some(option), Some(prefix)) if *option != prefix => {
            let text = format!("`{text}` is not in namespace `{option}`");
            return Err(CliError::usage(text).with_hint("omit `--namespace`"));
        }
        (true, option, prefix) => Some(prefix.or_else(|| option.cloned()).ok_or_else(|| {
            CliError::usage(format!("a {kind} is in a namespace"))
                .with_hint(format!("name it as NAMESPACE/{name}, or give `--namespace`"))
        })?),
        (false, None, None) => None,
        (false, _, _) => {
            return Err(CliError::usage(format!("a {kind} is in no namespace"))
                .with_hint(format!("name it as {name} alone, without `--namespace`")));
        }
    };
    Ok(Key { kind, namespace, name })
}

fn parse<T: std::str::FromStr<Err = rialto_types::id::Error>>(text: &str) -> Result<T, CliError> {
    text.parse().map_err(|error: rialto_types::id::Error| CliError::usage(error.to_string()))
}

#[cfg(test)]
mod tests;
