//! The traffic of one service: current rates, recent history, callers, and flows between clusters.

use std::time::Duration;

use rialto_control::saturate::millis;
use rialto_control::traffic::FlowSelector;
use rialto_types::error::Code;
use rialto_types::id::{ClusterName, ServiceName, SpiffeId};
use rialto_types::traffic::Rates;
use rialto_types::view::service::{
    CallerLine, RefusalLine, ServiceFlow, ServicePageQuery, ServiceTraffic,
};

use super::services::descending;
use super::stats::involves;
use super::text::caller_name;
use super::{FederationView, text};
use crate::limits;

impl FederationView {
    pub(super) fn service_traffic(
        &self,
        service: &ServiceName,
        query: &ServicePageQuery,
    ) -> ServiceTraffic {
        let over = rate_window(query);
        let over_ms = millis(over);
        let Some(window) = &self.stats.window else {
            return ServiceTraffic { over_ms, ..ServiceTraffic::default() };
        };
        let filter = |flow: &FlowSelector<'_>| matches_query(flow, service, query);
        let pairs = window
            .rates_by(over, |flow| filter(flow).then(|| (flow.from.clone(), flow.to.cloned())));
        let flow = |((from, to), rates)| ServiceFlow { from, to, rates };
        let mut flows: Vec<ServiceFlow> = pairs.into_iter().map(flow).collect();
        flows.sort_by(|a, b| descending(request_rate(&a.rates), request_rate(&b.rates)));
        let series = window.series(filter);
        let series = query.over.map_or(series.clone(), |over| series.keep_last(over));
        ServiceTraffic { now: window.rates(over, filter), over_ms, series, flows }
    }

    pub fn callers(&self, service: &ServiceName, query: &ServicePageQuery) -> Vec<CallerLine> {
        let Some(window) = &self.stats.window else { return Vec::new() };
        let all = window.rates_by(rate_window(query), |flow| {
            let key = || (flow.caller.cloned(), flow.from.clone(), flow.to.cloned());
            matches_query(flow, service, query).then(key)
        });
        let line = |((identity, cluster, destination), rates): (CallerKey, Option<Rates>)| {
            let text =
                caller_text(identity.as_ref(), &cluster, destination.as_ref(), rates.as_ref());
            CallerLine { text, identity, cluster, destination, rates }
        };
        let mut lines: Vec<CallerLine> = all.into_iter().map(line).collect();
        lines.sort_by(|a, b| descending(request_rate(&a.rates), request_rate(&b.rates)));
        lines.truncate(limits::VIEW_CALLERS_MAX);
        lines
    }

    pub fn refusals(&self, service: &ServiceName, query: &ServicePageQuery) -> Vec<RefusalLine> {
        let Some(window) = &self.stats.window else { return Vec::new() };
        let all = window.refusals_by(rate_window(query), |flow| {
            matches_query(flow, service, query).then(|| (flow.caller.cloned(), flow.from.clone()))
        });
        let line = |(((identity, cluster), code), (count, per_second))| RefusalLine {
            text: format!("{} in {cluster}", caller_name(Option::as_ref(&identity))),
            identity,
            cluster,
            code,
            reason: Code::title(code).to_string(),
            count,
            per_second,
        };
        let mut lines: Vec<RefusalLine> = all.into_iter().map(line).collect();
        lines.sort_by_key(|line| std::cmp::Reverse(line.count));
        lines.truncate(limits::VIEW_CALLERS_MAX);
        lines
    }
}

/// The time span over which rates are computed.
fn rate_window(query: &ServicePageQuery) -> Duration {
    query.over.unwrap_or(limits::TRAFFIC_WINDOW_DEFAULT)
}

type CallerKey = (Option<SpiffeId>, ClusterName, Option<ClusterName>);

fn matches_query(flow: &FlowSelector<'_>, service: &ServiceName, query: &ServicePageQuery) -> bool {
    involves(flow, service) && query.cluster.as_ref().is_none_or(|from| from == flow.from)
}

fn request_rate(rates: &Option<Rates>) -> Option<f64> {
    rates.as_ref().map(|rates| rates.requests_per_second)
}

fn caller_text(
    identity: Option<&SpiffeId>,
    cluster: &ClusterName,
    destination: Option<&ClusterName>,
    rates: Option<&Rates>,
) -> String {
    let who = caller_name(identity);
    let to = match destination {
        Some(destination) if destination == cluster => "served locally".into(),
        Some(destination) => format!("served in {destination}"),
        None => "not served".into(),
    };
    let stats = rates.map_or("no metrics".into(), |rates| {
        let errors = match (rates.errors, rates.refused) {
            (0, 0) => String::new(),
            (0, refused) => format!(", {refused} refused"),
            _ => format!(", {} fail", text::percent(rates.error_share)),
        };
        format!("{:.1} requests per second{errors}", rates.requests_per_second)
    });
    format!("{who} in {cluster}, {to}: {stats}")
}
