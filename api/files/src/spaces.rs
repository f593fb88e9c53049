//! No-break spaces, which text copied from a web page has where YAML needs spaces. YAML reads them
//! as content, and then reports a misleading error.

pub(crate) const NO_BREAK_SPACE: char = '\u{a0}';

/// Replaces the no-break spaces that indent or separate. Those within a value are kept.
pub fn with_plain_spaces(text: &str) -> String {
    let mut before = '\n';
    let mut letters = text.chars().peekable();
    let mut plain = String::with_capacity(text.len());
    while let Some(letter) = letters.next() {
        let after = letters.peek().copied().unwrap_or('\n');
        let separates =
            " \n:-,[{".contains(before) || after.is_whitespace() || ":#]}".contains(after);
        before = if letter == NO_BREAK_SPACE && separates { ' ' } else { letter };
        plain.push(before);
    }
    plain
}

/// The line and column of the first one outside a comment that [`with_plain_spaces`] would replace.
pub(crate) fn find_misplaced(text: &str) -> Option<(u64, u64)> {
    let mut lines = text.lines().zip(1..).filter(|(line, _)| line.contains(NO_BREAK_SPACE));
    lines.find_map(|(written, line)| {
        let plain = with_plain_spaces(written);
        let code = written.chars().take_while(|letter| *letter != '#');
        let (_, column) = code.zip(plain.chars()).zip(1..).find(|((old, new), _)| old != new)?;
        Some((line, column))
    })
}
