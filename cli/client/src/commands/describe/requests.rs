//! The health and requests sections of `describe service`.

use rialto_rest::client::RestClient;
use rialto_types::object::{Key, Kind};
use rialto_types::traffic::Rates;
use rialto_types::view::Level;
use rialto_types::view::services::ServiceRow;
use serde::Serialize;

use crate::print::{self, Style};

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RequestSummary {
    rates: Rates,
    /// Present if too many of them failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    failing: Option<String>,
}

/// The level that the web UI shows, and its reason.
#[derive(Debug, Serialize)]
pub(super) struct Health {
    level: Level,
    text: String,
}

/// `None` for other kinds.
pub(super) async fn fetch(client: &RestClient, key: &Key) -> Option<ServiceRow> {
    let namespace = key.namespace.as_ref().filter(|_| key.kind == Kind::Service)?;
    let rows = client.service_rows(&format!("{namespace} {}", key.name)).await.ok()?;
    rows.into_iter().find(|row| row.namespace == *namespace && row.name == key.name)
}

impl Health {
    pub(super) fn of(row: &ServiceRow) -> Self {
        Self { level: row.level, text: row.text.clone() }
    }

    pub(super) fn render(&self) -> String {
        format!("  {:<10} {}: {}\n", "health", self.level.as_str(), print::one_line(&self.text))
    }
}

impl RequestSummary {
    /// `None` where no gateway reports.
    pub(super) fn of(row: ServiceRow) -> Option<Self> {
        Some(Self { rates: row.rates?, failing: row.failing_requests })
    }

    pub(super) fn render(&self, style: Style) -> String {
        let Rates { requests, errors, refused, .. } = self.rates;
        let heading = style.heading("requests in the last 30s");
        let failing = self.failing.iter().map(|text| format!("  {} {text}\n", style.bad("✕")));
        let failing: String = failing.collect();
        format!("\n{heading}\n  {requests} in all, {errors} failed, {refused} refused\n{failing}")
    }
}

#[cfg(test)]
mod tests;
