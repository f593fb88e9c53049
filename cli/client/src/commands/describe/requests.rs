//! The requests section of `describe service`: recent failures, which health checks do not show.

use rialto_rest::client::RestClient;
use rialto_types::object::{Key, Kind};
use rialto_types::traffic::Rates;
use serde::Serialize;

use crate::print::Style;

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RequestSummary {
    rates: Rates,
    /// Present if too many of them failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    failing: Option<String>,
}

/// `None` for other kinds, and where no gateway reports.
pub(super) async fn fetch(client: &RestClient, key: &Key) -> Option<RequestSummary> {
    let namespace = key.namespace.as_ref().filter(|_| key.kind == Kind::Service)?;
    let rows = client.services_by_errors(&format!("{namespace} {}", key.name)).await.ok()?.items;
    let row = rows.into_iter().find(|row| row.namespace == *namespace && row.name == key.name)?;
    Some(RequestSummary { rates: row.rates?, failing: row.failing_requests })
}

impl RequestSummary {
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
