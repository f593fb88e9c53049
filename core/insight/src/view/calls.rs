//! The traffic of one service: current rates, recent history, callers, and flows between clusters.

use std::collections::BTreeSet;
use std::time::Duration;

use rialto_control::saturate::millis;
use rialto_control::traffic::{FlowSelector, MetricsWindow};
use rialto_types::error::Code;
use rialto_types::id::{ClusterName, ServiceName, SpiffeId};
use rialto_types::ordered::SharedSort as _;
use rialto_types::traffic::Rates;
use rialto_types::view::diagnosis::{BackendTraffic, DependencyLine};
use rialto_types::view::service::{
    CallerLine, RefusalLine, RouteView, ServiceFlow, ServicePageQuery, ServiceTraffic,
};

use super::level::urgency;
use super::services::descending;
use super::stats::involves;
use super::statuses::{CodedLine, status_lines};
use super::text::caller_name;
use super::{FederationView, text};
use crate::limits;

impl FederationView {
    pub(super) fn service_traffic(
        &self,
        service: &ServiceName,
        query: &ServicePageQuery,
        routes: &[RouteView],
    ) -> (ServiceTraffic, Vec<CodedLine>) {
        let over = rate_window(query);
        let over_ms = millis(over);
        let Some(window) = &self.stats.window else {
            return (ServiceTraffic { over_ms, ..ServiceTraffic::default() }, Vec::new());
        };
        let window = window.select(|flow| matches_query(flow, service, query));
        let pairs = window.rates_by(over, |flow| Some((flow.from.clone(), flow.to.cloned())));
        let flow = |((from, to), rates)| ServiceFlow { from, to, rates };
        let mut flows: Vec<ServiceFlow> = pairs.into_iter().map(flow).collect();
        flows.shared_sort_by(|a, b| descending(request_rate(&a.rates), request_rate(&b.rates)));
        let span = query.over.unwrap_or(limits::TRAFFIC_WINDOW_MAX);
        let statuses = status_lines(&window, over, span);
        let traffic = ServiceTraffic {
            now: window.rates(over, |_| true),
            over_ms,
            series: window.total_series().keep_last(span),
            flows,
            statuses: statuses.iter().map(|(line, _)| line.clone()).collect(),
            backends: backend_traffic(&window, service, routes, (over, span)),
        };
        (traffic, statuses)
    }

    /// Gateways know callers by their service account, which often has its service's name.
    pub(super) fn dependencies(
        &self,
        own: &BTreeSet<ServiceName>,
        query: &ServicePageQuery,
    ) -> Vec<DependencyLine> {
        let Some(window) = &self.stats.window else { return Vec::new() };
        let path = |it: &ServiceName| format!("ns/{}/sa/{}", it.namespace, it.name);
        let accounts: BTreeSet<String> = own.iter().map(path).collect();
        let all = window.rates_by(rate_window(query), |flow| {
            let called = flow.service.filter(|called| !own.contains(*called))?;
            accounts.contains(flow.caller?.path()).then(|| called.clone())
        });
        let line = |(service, rates): (ServiceName, Option<Rates>)| {
            let row = self.rows.get(&service)?;
            Some(DependencyLine { service, level: row.level, text: row.text.clone(), rates })
        };
        let mut lines: Vec<DependencyLine> = all.into_iter().filter_map(line).collect();
        lines.shared_sort_by_key(|line| std::cmp::Reverse(urgency(line.level)));
        lines.truncate(limits::VIEW_CALLERS_MAX);
        lines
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
        lines.shared_sort_by(|a, b| descending(request_rate(&a.rates), request_rate(&b.rates)));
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
        lines.shared_sort_by_key(|line| std::cmp::Reverse(line.count));
        lines.truncate(limits::VIEW_CALLERS_MAX);
        lines
    }
}

/// The backends that had calls during `span`, so that one stays after a rollback has removed it.
fn backend_traffic(
    window: &MetricsWindow,
    service: &ServiceName,
    routes: &[RouteView],
    (over, span): (Duration, Duration),
) -> Vec<BackendTraffic> {
    let is_by_cluster = routes.iter().flat_map(|it| &it.backends).any(|it| it.cluster.is_some());
    let name_of = |flow: &FlowSelector<'_>| {
        let called = flow.service.filter(|called| *called == service)?;
        match flow.backend.or(flow.to.map(|_| called))? {
            backend if is_by_cluster && backend == service => flow.to.map(ToString::to_string),
            backend => Some(backend.name.to_string()),
        }
    };
    let mut busiest = Vec::from_iter(window.rates_by(span, name_of));
    if busiest.len() < 2 {
        return Vec::new();
    }
    // A failing canary has few calls, and must not be left out.
    let rank = |rates: &Rates| (rates.errors > 0, rates.requests);
    busiest.shared_sort_by_key(|(_, rates)| std::cmp::Reverse(rates.as_ref().map(rank)));
    busiest.truncate(limits::VIEW_BACKENDS_MAX);
    busiest.shared_sort_by(|a, b| a.0.cmp(&b.0));
    let traffic = |(name, _): (String, Option<Rates>)| {
        let filter = |flow: &FlowSelector<'_>| name_of(flow).as_ref() == Some(&name);
        let (rates, series) = (window.rates(over, filter), window.series(filter).keep_last(span));
        BackendTraffic { name, rates, series }
    };
    busiest.into_iter().map(traffic).collect()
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
