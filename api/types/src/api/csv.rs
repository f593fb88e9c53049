//! The history as CSV, for spreadsheets and auditors.

use super::{History, HistoryEntry};

impl History {
    /// A header line, and a record for each entry. Fields are quoted as in RFC 4180.
    pub fn to_csv(&self) -> String {
        let mut text = String::from("revision,time,actor,change,reason,refused,objects\n");
        text.extend(self.items.iter().map(record));
        text
    }
}

fn record(entry: &HistoryEntry) -> String {
    let objects: Vec<String> = entry.changes.iter().map(|it| it.key.to_string()).collect();
    let fields = [
        field(&entry.revision.to_string()),
        field(&entry.time.to_string()),
        field(&entry.actor),
        field(&entry.summary),
        field(entry.reason.as_deref().unwrap_or_default()),
        field(entry.refused.as_deref().unwrap_or_default()),
        field(&objects.join(", ")),
    ];
    fields.join(",") + "\n"
}

/// Quotes a text, and keeps it on one line. A spreadsheet would run one that starts like a formula,
/// so that gets an apostrophe in front. So does each part after a `;`, where some split the line.
/// Tabs become spaces, so nothing splits there.
fn field(text: &str) -> String {
    let text = text.replace(char::is_control, " ").replace('"', "\"\"");
    let parts = text.split(';').map(|part| {
        let start = part.trim_start_matches(|it: char| it.is_whitespace() || it == '"');
        let is_formula = start.starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠']);
        format!("{}{part}", if is_formula { "'" } else { "" })
    });
    format!("\"{}\"", Vec::from_iter(parts).join(";"))
}

#[cfg(test)]
mod tests;
