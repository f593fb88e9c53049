//! Queries the configured Prometheus server for historical traffic statistics.

use std::collections::BTreeSet;

use futures::future::try_join3;
use rialto_control::traffic::{Point, RangeQueries};
use rialto_rest::server::ApiResult;
use rialto_types::error::{Chain, Code, Problem};
use rialto_types::id::Namespace;
use rialto_types::traffic::{TrafficHistory, TrafficHistoryQuery};
use rialto_wire::identity::now;
use rialto_wire::web::ExternalServer;
use serde::Deserialize;

/// A `query_range` response. A sum has at most one series.
#[derive(Deserialize)]
struct RangeResponse {
    data: RangeData,
}

#[derive(Deserialize)]
struct RangeData {
    result: Vec<Matrix>,
}

#[derive(Deserialize)]
struct Matrix {
    values: Vec<(f64, String)>,
}

pub(crate) async fn query_history(
    prometheus: Option<&ExternalServer>,
    query: &TrafficHistoryQuery,
    namespaces: Option<&BTreeSet<Namespace>>,
) -> ApiResult<TrafficHistory> {
    query.check()?;
    let Some(site) = prometheus else {
        let text = "this node has no Prometheus to query for more than five minutes";
        let hint = "set `prometheus.url` in its configuration to one that scrapes the gateways";
        return Err(Problem::new(Code::PastUnknown, text).with_hint(hint));
    };
    let queries = RangeQueries::new(query, namespaces, now().unix_ms);
    let fetch = |promql| query_range(site, &queries, promql);
    let responses =
        try_join3(fetch(&queries.requests), fetch(&queries.errors), fetch(&queries.p95_ms));
    let (requests, errors, p95) = responses.await?;
    Ok(queries.to_series([&requests, &errors, &p95], now().unix_ms))
}

async fn query_range(
    site: &ExternalServer,
    queries: &RangeQueries,
    promql: &str,
) -> ApiResult<Vec<Point>> {
    let problem = |text: String| {
        let hint = "see `prometheus` in this node's configuration";
        Problem::new(Code::PastUnknown, format!("{}: {text}", site.url)).with_hint(hint)
    };
    let RangeQueries { start, end, step, .. } = queries;
    let query = [
        ("query", promql.to_owned()),
        ("start", start.to_string()),
        ("end", end.to_string()),
        ("step", step.to_string()),
    ];
    let body = site.get("/api/v1/query_range", &query).await;
    let body = body.map_err(|failure| problem(Chain(&failure).to_string()))?;
    let reply: RangeResponse = serde_json::from_slice(&body)
        .map_err(|_| problem("the response is not from a Prometheus server".into()))?;
    let values = reply.data.result.into_iter().flat_map(|series| series.values);
    // Rust parses Prometheus's `+Inf` and `NaN` as floats.
    Ok(values.filter_map(|(time, value)| Some((time, value.parse().ok()?))).collect())
}

#[cfg(test)]
mod tests;
