//! `top`: shows live traffic statistics.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::limits;
use rialto_rest::client::RestClient;
use rialto_types::duration;
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::traffic::transport_text;
use rialto_types::traffic::{FlowRates, LinkRates, Rates, TrafficQuery, TrafficSummary};
use rialto_types::view::Level;

use super::ApiOptions;
use crate::failure::{CliError, Exit};
use crate::print::{self, OutputFormat, Style, TextTable};

/// Show live traffic: requests, errors and latencies, as the gateways count them
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  rialto top
  rialto top --service books/reviews --over 5m")]
pub struct Arguments {
    /// Only calls to this service
    #[arg(long, value_name = "NAMESPACE/SERVICE")]
    service: Option<ServiceName>,
    /// Only calls from this cluster
    #[arg(long, value_name = "CLUSTER")]
    from: Option<ClusterName>,
    /// Only calls served by this cluster
    #[arg(long, value_name = "CLUSTER")]
    to: Option<ClusterName>,
    /// The window for rates, 2s to 5m [default: 30s]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    over: Option<Duration>,
    #[command(flatten)]
    api: ApiOptions,
}

pub(super) async fn run(arguments: Arguments) -> Result<Exit, CliError> {
    let (client, printer) = arguments.api.client_and_printer()?;
    let Arguments { service, from, to, over, .. } = arguments;
    let traffic = client.traffic(&TrafficQuery { service, from, to, over }).await?;
    printer.print(&traffic, |style| match printer.format {
        OutputFormat::Name => names(&traffic.flows),
        OutputFormat::Wide => {
            let flows = render_flows(&traffic, Columns::All, style);
            format!("{flows}\n{}", render_links(&traffic.links))
        }
        OutputFormat::Table | OutputFormat::Json | OutputFormat::Yaml => {
            render_flows(&traffic, Columns::Default, style)
        }
    })?;
    print::warnings(traffic.gaps.iter().map(|gap| &gap.text));
    if matches!(printer.format, OutputFormat::Table | OutputFormat::Wide) {
        print::warnings(&health_warnings(&client, &traffic.flows).await);
    }
    if traffic.omitted > 0 {
        let count = traffic.omitted;
        print::note(&format!("{count} more flows; choose with --service, --from or --to"));
    }
    Ok(Exit::Done)
}

/// The health of the first services whose failed or refused calls need attention.
async fn health_warnings(client: &RestClient, flows: &[FlowRates]) -> Vec<String> {
    let is_bad = |rates: &Rates| rates.errors > 0 || rates.refused > 0;
    let bad = flows.iter().filter(|flow| flow.rates.as_ref().is_some_and(is_bad));
    let services: BTreeSet<&ServiceName> = bad.flat_map(|flow| &flow.service).collect();
    if services.is_empty() {
        return Vec::new();
    }
    let rows = client.service_rows("").await.unwrap_or_default();
    let warnings = rows.into_iter().filter_map(|row| {
        let service = ServiceName::new(row.namespace, row.name);
        (matches!(row.level, Level::Degraded | Level::Failing) && services.contains(&service))
            .then(|| format!("{service} is {}: {}", row.level.as_str(), row.text))
    });
    warnings.take(limits::TOP_WARNINGS_MAX).collect()
}

fn names(flows: &[FlowRates]) -> String {
    let names = flows.iter().filter_map(|flow| flow.service.as_ref()).map(ToString::to_string);
    let names: BTreeSet<String> = names.collect();
    names.into_iter().map(|name| format!("{name}\n")).collect()
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Columns {
    Default,
    All,
}

fn render_flows(traffic: &TrafficSummary, columns: Columns, style: Style) -> String {
    if traffic.flows.is_empty() {
        let over = duration::format(Duration::from_millis(traffic.over_ms));
        return match traffic.total {
            Some(_) => format!("no traffic in the last {over}\n"),
            None => {
                let silence = duration::format(limits::TRAFFIC_STALE_AFTER);
                format!("not known: no gateway has reported in the last {silence}\n")
            }
        };
    }
    let headings =
        ["FROM", "SERVICE", "TO", "RPS", "ERR", "P50", "P95", "P99", "REFUSED", "BYTES/S"];
    let has_refusals = traffic.flows.iter().flat_map(|it| &it.rates).any(|it| it.refused > 0);
    let shown = match columns {
        Columns::All => headings.len(),
        Columns::Default if has_refusals => headings.len() - 1,
        Columns::Default => headings.len() - 2,
    };
    let has_costs = traffic.flows.iter().any(|flow| flow.cost_per_month.is_some());
    let mut headings = headings[..shown].to_vec();
    headings.extend(has_costs.then_some("COST/MONTH"));
    let mut table = TextTable::new(&headings);
    for FlowRates { from, service, to, rates, cost_per_month } in &traffic.flows {
        let mut row = vec![
            from.to_string(),
            service.as_ref().map_or_else(|| "(others)".into(), ToString::to_string),
            to.as_ref().map_or_else(|| "(nowhere)".into(), ToString::to_string),
        ];
        match rates {
            Some(rates) => row.extend(cells(rates, style)),
            // Only unreachable gateways carried it.
            None => row.extend(["?"; 7].map(str::to_string)),
        }
        row.truncate(shown);
        row.extend(has_costs.then(|| cost_per_month.map_or("?".into(), |it| format!("{it:.2}"))));
        table.add_row(row);
    }
    table.render()
}

fn cells(rates: &Rates, style: Style) -> [String; 7] {
    let share = format!("{:.1}%", 100.0 * rates.error_share);
    let share = if rates.errors > 0 { style.bad(&share) } else { share };
    [
        format!("{:.1}", rates.requests_per_second),
        share,
        format_latency(rates.p50_ms),
        format_latency(rates.p95_ms),
        format_latency(rates.p99_ms),
        format!("{:.1}/s", rates.refused_per_second),
        format_bytes(rates.bytes_per_second),
    ]
}

/// Formats a latency with at most three digits; the buckets are no more precise.
fn format_latency(ms: Option<f64>) -> String {
    match ms {
        None => String::new(),
        Some(ms) if ms < 10.0 => format!("{ms:.1}ms"),
        Some(ms) if ms < 1_000.0 => format!("{ms:.0}ms"),
        Some(ms) => format!("{:.1}s", ms / 1_000.0),
    }
}

pub(super) fn format_bytes(per_second: f64) -> String {
    match per_second {
        few if few < 1e3 => format!("{few:.0}"),
        some if some < 1e6 => format!("{:.1} kB", some / 1e3),
        many => format!("{:.1} MB", many / 1e6),
    }
}

pub(super) fn render_links(links: &[LinkRates]) -> String {
    let mut table = TextTable::new(&[
        "FROM",
        "TO",
        "CONNECTIONS",
        "ROUND TRIP",
        "LOST",
        "PACKETS/S",
        "CARRIER",
    ]);
    for link in links {
        table.add_row(vec![
            format!("{}/{}", link.from, link.from_gateway),
            format!("{}/{}", link.to, link.to_gateway),
            link.connections.to_string(),
            format_latency(link.round_trip_ms),
            link.loss_share.map_or_else(String::new, |share| format!("{:.2}%", 100.0 * share)),
            format!("{:.0}", link.packets_per_second),
            link.carried.map_or_else(String::new, |it| transport_text(it, link.relay.as_ref())),
        ]);
    }
    table.render()
}

#[cfg(test)]
mod tests;
