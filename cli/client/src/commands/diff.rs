//! Renders a change as a coloured unified diff of YAML.

use rialto_rest::diff;
use rialto_types::object::Document;

use crate::failure::CliError;
use crate::print::Style;

/// The diff between two versions of an object; empty if their desired state is the same.
pub(crate) fn unified(
    name: &str,
    before: Option<&Document>,
    after: Option<&Document>,
    style: Style,
) -> Result<String, CliError> {
    let diff = diff::unified(name, before, after).map_err(|e| CliError::failed(e.to_string()))?;
    Ok(colorize_all(&diff, style))
}

pub(crate) fn colorize_all(diff: &str, style: Style) -> String {
    diff.lines().map(|line| colorize(line, style) + "\n").collect()
}

fn colorize(line: &str, style: Style) -> String {
    match line.as_bytes().first() {
        Some(b'+') => style.good(line),
        Some(b'-') => style.bad(line),
        _ => line.to_string(),
    }
}

#[cfg(test)]
mod tests;
