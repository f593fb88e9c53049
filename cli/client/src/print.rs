//! All terminal output: data goes to stdout, everything else to stderr, and colour only to
//! terminals. Control characters are escaped.

use std::fmt::Display;
use std::io::{self, IsTerminal, Write};
use std::process::ExitCode;

pub use rialto_insight::check::text::{format_age, pluralize};
use serde::Serialize;

use crate::failure::CliError;

mod escape;
mod table;

pub(crate) use escape::one_line;
pub(crate) use table::TextTable;

/// The output format.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum OutputFormat {
    /// For people; may change at any time
    #[default]
    Table,
    /// A table with more columns
    Wide,
    /// For programs; stable
    Json,
    /// Like JSON, as documents that `apply` accepts
    Yaml,
    /// Only names, one per line
    Name,
}

/// Colours text by status, if colour is enabled.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Style {
    pub(crate) colour: bool,
}

impl Style {
    pub(crate) fn good(self, text: &str) -> String {
        self.paint("32", text)
    }

    pub(crate) fn warning(self, text: &str) -> String {
        self.paint("33", text)
    }

    pub(crate) fn bad(self, text: &str) -> String {
        self.paint("31", text)
    }

    pub(crate) fn heading(self, text: &str) -> String {
        self.paint("1", text)
    }

    fn paint(self, code: &str, text: &str) -> String {
        if self.colour { escape::paint(code, text) } else { text.to_string() }
    }
}

/// Whether the user has turned colour off (<https://no-color.org>).
pub fn no_colour() -> bool {
    std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty())
}

/// Enables colour for a terminal, unless it is dumb.
fn style(is_terminal: bool) -> Style {
    let dumb = std::env::var_os("TERM").is_some_and(|value| value == "dumb");
    Style { colour: is_terminal && !no_colour() && !dumb }
}

/// Writes a command's output.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Printer {
    pub(crate) format: OutputFormat,
    pub(crate) style: Style,
    pub(crate) stdout_is_terminal: bool,
    pub(crate) stderr_is_terminal: bool,
}

impl Printer {
    pub(crate) fn new(format: OutputFormat) -> Self {
        let stdout_is_terminal = io::stdout().is_terminal();
        let style = style(stdout_is_terminal);
        Self { format, style, stdout_is_terminal, stderr_is_terminal: io::stderr().is_terminal() }
    }

    /// Whether the output is for people.
    pub(crate) fn is_table(&self) -> bool {
        matches!(self.format, OutputFormat::Table | OutputFormat::Wide)
    }

    /// Whether the output is JSON or YAML.
    pub(crate) fn is_structured(&self) -> bool {
        matches!(self.format, OutputFormat::Json | OutputFormat::Yaml)
    }

    /// Writes data to stdout. A closed pipe (`| head`) ends the command successfully.
    pub(crate) fn write(&self, text: &str) -> Result<(), CliError> {
        let text = escape::for_terminal(text);
        let mut stdout = io::stdout().lock();
        match stdout.write_all(text.as_bytes()).and_then(|()| stdout.flush()) {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Err(CliError::broken_pipe()),
            Err(error) => Err(CliError::failed(format!("cannot write to stdout: {error}"))),
            Ok(()) => Ok(()),
        }
    }

    /// Prints `value` as JSON or YAML if requested, otherwise `text`.
    pub(crate) fn print(
        &self,
        value: &impl Serialize,
        text: impl FnOnce(Style) -> String,
    ) -> Result<(), CliError> {
        match self.format {
            OutputFormat::Json => self.write(&json(value)),
            OutputFormat::Yaml => self.write(&yaml(value)?),
            OutputFormat::Table | OutputFormat::Wide | OutputFormat::Name => {
                self.write(&text(self.style))
            }
        }
    }

    /// Like [`Self::print`], but prints `names` for `--output name`.
    pub(crate) fn print_list(
        &self,
        value: &impl Serialize,
        names: impl IntoIterator<Item = impl Display>,
        text: impl FnOnce(Style) -> String,
    ) -> Result<(), CliError> {
        if self.format == OutputFormat::Name {
            return self
                .write(&names.into_iter().map(|name| format!("{name}\n")).collect::<String>());
        }
        self.print(value, text)
    }
}

/// Writes data to stdout, for a command without `--output`.
pub fn text(text: &str) -> Result<(), CliError> {
    Printer::new(OutputFormat::Table).write(text)
}

/// Prints a message to stderr, ignoring write errors.
pub fn note(text: &str) {
    let _ = writeln!(io::stderr().lock(), "{}", escape::for_terminal(text));
}

pub fn warnings(warnings: impl IntoIterator<Item = impl Display>) {
    for warning in warnings {
        note(&format!("{} {warning}", label("warning")));
    }
}

/// Prints a command's error, unless it is a closed pipe, and returns the exit code.
pub fn finish(outcome: Result<(), CliError>) -> ExitCode {
    let Err(failure) = outcome else { return ExitCode::SUCCESS };
    if !failure.text.is_empty() {
        note(&format!("{} {}", label("error"), failure.render()));
    }
    failure.exit.into()
}

/// Prints a line that the next one overwrites. Only for terminals.
pub(crate) fn progress(text: &str) {
    let mut stderr = io::stderr().lock();
    let _ = write!(stderr, "\r\x1b[K{}", escape::for_terminal(text));
    let _ = stderr.flush();
}

/// The prefix of a message on stderr, such as `warning:`. Only `error:` is red.
pub(crate) fn label(label: &str) -> String {
    let style = style(io::stderr().is_terminal());
    match label {
        "error" => style.bad("error:"),
        _ => style.warning(&format!("{label}:")),
    }
}

pub(crate) fn json(value: &impl Serialize) -> String {
    serde_json::to_string_pretty(value).expect("documents have text keys only") + "\n"
}

pub(crate) fn yaml(value: &impl Serialize) -> Result<String, CliError> {
    let text = serde_saphyr::to_string(value)
        .map_err(|error| CliError::failed(format!("cannot write YAML: {error}")))?;
    // The writer does not quote a string for every character that must be escaped, and an escape
    // outside quotes changes the value. JSON is YAML in which all strings are quoted.
    Ok(if text.contains(escape::is_unsafe) { json(value) } else { text })
}

/// The items as the documents of one stream, so that `apply -f -` takes them.
pub(crate) fn yaml_stream(items: &[impl Serialize]) -> Result<String, CliError> {
    Ok(items.iter().map(yaml).collect::<Result<Vec<_>, _>>()?.join("---\n"))
}

#[cfg(test)]
mod tests;
