//! The clusters that have an object in Kubernetes, and their verdicts.

use rialto_types::api::ObjectStatus;
use rialto_types::object::Document;

use crate::commands::get::columns;
use crate::print::{Style, TextTable};

pub(super) fn render(document: &Document, style: Style) -> String {
    let status = columns::parse_status::<ObjectStatus>(document);
    let Some(status) = status.filter(|status| !status.stated_by.is_empty()) else {
        return String::new();
    };
    let mut table = TextTable::new(&["CLUSTER", "GENERATION", "MANAGER", "VERDICT", "MESSAGE"]);
    for stated in status.stated_by {
        let note = if stated.unreachable { " (unreachable)" } else { "" };
        table.add_row(vec![
            format!("{}{note}", stated.cluster),
            stated.generation.to_string(),
            stated.manager.unwrap_or_default(),
            stated.verdict,
            stated.message.unwrap_or_default(),
        ]);
    }
    format!("\n{}\n{}", style.heading("stated by"), table.render())
}
