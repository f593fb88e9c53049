//! The service list: search, filters, sorting and pagination.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use rialto_control::saturate::count;
use rialto_types::error::{Code, Problem};
use rialto_types::id::{ClusterName, ResourceName, ServiceName};
use rialto_types::ordered::SharedSort as _;
use rialto_types::view::services::{Facet, Facets, ServiceRow, ServicesQuery, ServicesView, Sort};
use rialto_types::view::{LevelCounts, WorkspaceFilter};

use super::federation::FederationView;
use super::level::urgency;
use super::text::has_words;
use crate::limits;

impl FederationView {
    pub fn services(&self, query: &ServicesQuery) -> Result<ServicesView, Problem> {
        let limit = query.limit.unwrap_or(limits::REST_PAGE_DEFAULT);
        if !(1..=limits::REST_PAGE_MAX).contains(&limit) {
            let problem = Problem::new(Code::BadQuery, format!("`limit` is {limit}"));
            let expected = format!("1 to {}", limits::REST_PAGE_MAX);
            return Err(problem.with_field("limit").with_expected(expected));
        }
        check_search(&query.search)?;
        let federation = self.with_rate_window(query.over)?;
        let found: Vec<&ServiceRow> =
            federation.rows.values().filter(|row| matches_search(row, &query.search)).collect();
        let facets = facets(&found, query);
        let mut matching = found;
        matching.retain(|row| matches_cluster(row, query) && matches_workspace(row, query));
        matching.retain(|row| matches_level(row, query));
        sort(&mut matching, query.sort);
        let start = match &query.continue_token {
            None => 0,
            Some(token) => index_after(&matching, token)?,
        };
        let end = matching.len().min(start + limit);
        let items: Vec<ServiceRow> =
            matching[start..end].iter().map(|row| (*row).clone()).collect();
        let last = items.last().filter(|_| end < matching.len());
        Ok(ServicesView {
            continue_token: last.map(|row| service_name(row).to_string()),
            total: count(self.rows.len()),
            matched: count(matching.len()),
            items,
            facets,
            over_ms: federation.stats.over_ms(),
            revision: self.revision(),
            gaps: self.gaps(),
        })
    }
}

/// Limits the length of a search, because it is compared with every service.
pub(super) fn check_search(search: &str) -> Result<(), Problem> {
    if search.len() <= limits::VIEW_SEARCH_BYTES_MAX {
        return Ok(());
    }
    let problem = Problem::new(Code::BadQuery, format!("`search` has {} bytes", search.len()));
    let expected = format!("at most {}", limits::VIEW_SEARCH_BYTES_MAX);
    Err(problem.with_field("search").with_expected(expected))
}

pub(super) fn matches_search(row: &ServiceRow, search: &str) -> bool {
    if search.is_empty() {
        return true;
    }
    let mut text = format!("{}/{}", row.namespace, row.name);
    let workspace = row.workspace.iter().map(ResourceName::as_str);
    for word in workspace.chain(row.clusters.iter().map(|cell| cell.name.as_str())) {
        text.push(' ');
        text.push_str(word);
    }
    has_words(&text, search)
}

fn matches_cluster(row: &ServiceRow, query: &ServicesQuery) -> bool {
    let has = |cluster: &ClusterName| row.clusters.iter().any(|cell| cell.name == *cluster);
    query.cluster.as_ref().is_none_or(has)
}

fn matches_workspace(row: &ServiceRow, query: &ServicesQuery) -> bool {
    query.workspace.as_ref().is_none_or(|filter| filter.matches(row.workspace.as_ref()))
}

fn matches_level(row: &ServiceRow, query: &ServicesQuery) -> bool {
    query.health.is_none_or(|level| row.level == level)
}

/// Each facet ignores its own filter, so that it shows the counts for the other choices.
fn facets(found: &[&ServiceRow], query: &ServicesQuery) -> Facets {
    let mut clusters = BTreeMap::new();
    let mut workspaces = BTreeMap::new();
    let mut levels = LevelCounts::default();
    for row in found {
        let cluster = matches_cluster(row, query);
        let workspace = matches_workspace(row, query);
        let level = matches_level(row, query);
        if workspace && level {
            for cell in &row.clusters {
                *clusters.entry(cell.name.to_string()).or_insert(0) += 1;
            }
        }
        if cluster && level {
            let filter =
                row.workspace.clone().map_or(WorkspaceFilter::None, WorkspaceFilter::Named);
            *workspaces.entry(String::from(filter)).or_insert(0) += 1;
        }
        if cluster && workspace {
            levels.add(row.level);
        }
    }
    let listed = |counts: BTreeMap<String, u32>| {
        counts.into_iter().map(|(name, count)| Facet { name, count }).collect()
    };
    Facets { clusters: listed(clusters), workspaces: listed(workspaces), levels }
}

/// Rows arrive sorted by name, and the stable sort keeps that order for ties.
fn sort(rows: &mut [&ServiceRow], by: Sort) {
    match by {
        Sort::Name => {}
        Sort::Errors => rows.shared_sort_by(|a, b| descending(error_rate(a), error_rate(b))),
        Sort::Requests => rows.shared_sort_by(|a, b| descending(request_rate(a), request_rate(b))),
        Sort::Health => rows.shared_sort_by_key(|row| std::cmp::Reverse(urgency(row.level))),
    }
}

fn error_rate(row: &ServiceRow) -> Option<f64> {
    row.rates.as_ref().map(|rates| rates.errors_per_second)
}

fn request_rate(row: &ServiceRow) -> Option<f64> {
    row.rates.as_ref().map(|rates| rates.requests_per_second)
}

/// Orders descending, with unknown values last.
pub(super) fn descending(a: Option<f64>, b: Option<f64>) -> Ordering {
    a.zip(b).map_or(b.is_some().cmp(&a.is_some()), |(a, b)| b.total_cmp(&a))
}

fn index_after(rows: &[&ServiceRow], token: &str) -> Result<usize, Problem> {
    let last: Option<ServiceName> = token.parse().ok();
    let place = last.and_then(|last| rows.iter().position(|row| service_name(row) == last));
    place.map(|place| place + 1).ok_or_else(|| {
        let text = "`continue` is not from a page of this list, or its service is gone";
        let hint = "start again without it";
        Problem::new(Code::BadQuery, text).with_field("continue").with_hint(hint)
    })
}

pub(super) fn service_name(row: &ServiceRow) -> ServiceName {
    ServiceName::new(row.namespace.clone(), row.name.clone())
}
