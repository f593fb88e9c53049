//! Keeps text from the API, from files and from other clusters from controlling the terminal.
//!
//! Everything that the command line prints passes [`for_terminal`]. The program's own colours
//! travel through the same strings, so they carry a random marker that no input can contain.

use std::fmt::Write as _;
use std::sync::LazyLock;

static COLOUR_MARKER: LazyLock<String> =
    LazyLock::new(|| format!("\x1b{:016x}", rand::random::<u64>()));

/// Text that [`for_terminal`] shows with an SGR code, such as `31` for red.
pub(super) fn paint(code: &str, text: &str) -> String {
    let marker = &*COLOUR_MARKER;
    format!("{marker}[{code}m{text}{marker}[0m")
}

/// Replaces control characters, except line feed and tab, by escapes such as `\u001b`. These are
/// valid in the strings of JSON and YAML, so programs read the same values.
pub(super) fn for_terminal(text: &str) -> String {
    let pieces = text.split(&*COLOUR_MARKER).map(|piece| escape(piece, is_unsafe));
    pieces.collect::<Vec<_>>().join("\x1b")
}

pub(super) fn is_unsafe(character: char) -> bool {
    (character.is_control() && !matches!(character, '\n' | '\t')) || reorders_text(character)
}

/// A value for a table cell or a labelled line, where a line break would forge another row.
pub(crate) fn one_line(text: &str) -> String {
    let is_unsafe = |character: char| character.is_control() || reorders_text(character);
    let pieces = text.split(&*COLOUR_MARKER).map(|piece| escape(piece, is_unsafe));
    pieces.collect::<Vec<_>>().join(COLOUR_MARKER.as_str())
}

/// The characters of a text that take room on the screen.
pub(super) fn width(text: &str) -> usize {
    let mut pieces = text.split(&*COLOUR_MARKER);
    let first = pieces.next().unwrap_or_default();
    let painted = pieces.map(|piece| piece.split_once('m').map_or(piece, |(_, text)| text));
    painted.chain([first]).map(|piece| piece.chars().count()).sum()
}

/// Unicode's direction marks, line separators, embeddings, overrides and isolates.
fn reorders_text(character: char) -> bool {
    matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}')
        || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

fn escape(text: &str, is_unsafe: impl Fn(char) -> bool) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            _ if !is_unsafe(character) => escaped.push(character),
            '\n' => escaped.push_str("\\n"),
            '\r' => escaped.push_str("\\r"),
            '\t' => escaped.push_str("\\t"),
            _ => write!(escaped, "\\u{:04x}", u32::from(character)).expect("a String takes all"),
        }
    }
    escaped
}
