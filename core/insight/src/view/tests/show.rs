//! The transcript commands that render the web UI's views as text.

use std::sync::Arc;

use rialto_control::liveness::AgentReport;
use rialto_control::testing::session::StateFixture;
use rialto_types::api::{MemberRole, MemberStatus};
use rialto_types::finding::{AgentDiagnostics, Finding, FindingLevel, FindingOwner};
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::report::HealthSummary;
use rialto_types::resource::cluster::{ComponentContact, ContactState, SubscriberStatus};
use rialto_types::traffic::{LinkRates, Rates, ReportingGap};
use rialto_types::view::changes::ChangeLine;
use rialto_types::view::clusters::{self, ClusterCard};
use rialto_types::view::service::HealthReason;
use rialto_types::view::services::ServiceRow;
use rialto_types::view::{LevelCounts, Ref, changes, service, services, topology};

use super::reports::ReportFixture;
use crate::check::{check_workloads, text::render};
use crate::view::stats::FlowStats;
use crate::view::{
    self, Catalog, ClusterPageQuery, FederationView, LevelHistory, ViewLiveness, ViewMetrics,
};

/// A federation's state, with one control plane node's liveness data and metrics.
#[derive(Default)]
pub(crate) struct ViewFixture {
    session: StateFixture,
    liveness: ViewLiveness,
    metrics: ViewMetrics,
    since: LevelHistory,
    reports: ReportFixture,
}

impl ViewFixture {
    /// Runs one command. Commands that are not about views go to the state fixture.
    pub(crate) fn run(&mut self, line: &str) -> String {
        let words: Vec<&str> = line.split_whitespace().collect();
        match words[..] {
            ["member", name, role] => self.member(name, role),
            ["agent", cluster, state, ref rest @ ..] => self.agent(cluster, state, rest),
            ["edge", gateway, cluster, id, state, ref rest @ ..] => {
                self.edge(gateway, cluster, id, state, rest);
            }
            ["gateway", cluster, id, state, ref rest @ ..] => {
                self.gateway(cluster, id, state, rest)
            }
            ["flow", from, ref rest @ ..] => self.flow(from, rest),
            ["link", from, to, ref rest @ ..] => self.link(from, to, rest),
            ["calls", seconds, ref flows @ ..] => {
                self.metrics = self.reports.add(&mut self.session, seconds, flows);
            }
            ["health"] => return self.health(false),
            ["health", "fixes"] => return self.health(true),
            ["starved", "member", id] => {
                self.liveness.starved_members.push(id.parse().expect("an ID"));
            }
            ["starved", cluster, role, id] => {
                let key = serde_json::json!({ "cluster": cluster, "role": role, "id": id });
                self.liveness.starved.push(serde_json::from_value(key).expect("a component"));
            }
            ["calm"] => self.metrics = ViewMetrics::default(),
            ["finds", cluster, level, ref rest @ ..] => {
                self.add_finding(cluster, level, &rest.join(" "))
            }
            ["look"] => {
                let picture = self.federation_view();
                self.since.observe(&picture);
            }
            ["overview"] => return self.overview(),
            ["clusters", ref query @ ..] => {
                return match self.federation_view().clusters(&parse(&query.join("&"))) {
                    Ok(found) => found.items.iter().map(card).collect(),
                    Err(problem) => problem.to_string(),
                };
            }
            ["cluster", name, ref query @ ..] => return self.cluster(name, &query.join("&")),
            ["services", ref query @ ..] => return self.services(&query.join("&")),
            ["service", name, ref query @ ..] => return self.service(name, &query.join("&")),
            ["diagnose", name] => {
                let (name, query) = (name.parse().expect("a service"), Default::default());
                let view = self.federation_view();
                let page = view.service_page(&self.session.state, &self.since, &name, &query);
                return super::diagnosis::render(&page.expect("a page"));
            }
            ["policies", name] => return self.policies(name),
            ["topology", ref query @ ..] => return self.topology(&query.join("&")),
            ["map", ref query @ ..] => return self.map(&query.join("&")),
            ["changes", ref query @ ..] => return self.changes(&query.join("&")),
            _ => return self.session.run(line),
        }
        String::new()
    }

    pub(super) fn federation_view(&self) -> FederationView {
        let catalog = Arc::new(Catalog::new(&self.session.state, &Catalog::default()));
        FederationView::new(catalog, self.liveness.clone(), self.metrics.clone(), self.session.now)
    }

    /// The headline and attention items, and what `rialto check` says at the same moment.
    fn health(&self, with_fixes: bool) -> String {
        let (view, state) = (self.federation_view(), &self.session.state);
        let mut overview = view.overview(state, &self.since, &Default::default()).expect("a view");
        view::add_checks(&mut overview, check_workloads(state, &view, self.session.now), 100);
        let mut text = format!("{}: {}\n", overview.level.as_str(), overview.sentence);
        for item in overview.attention {
            text += &format!("- {} {}: {}\n", item.level.as_str(), item.title, item.detail);
            text.extend(item.why.iter().map(|why| format!("    why: {why}\n")));
        }
        overview.checks.iter_mut().filter(|_| !with_fixes).for_each(|check| check.fix = None);
        text + &render(&overview.checks, |_, text| text.to_owned()).replace("\n\n", "\n")
    }

    fn member(&mut self, name: &str, role: &str) {
        let (role, state) = match role {
            "leader" => (MemberRole::Leader, ContactState::Connected),
            "follower" => (MemberRole::Follower, ContactState::Connected),
            _ => (MemberRole::Unknown, ContactState::Unknown),
        };
        let id = name.parse().expect("a name");
        self.liveness.members.retain(|member| member.id != id);
        let address = format!("{name}:7600");
        let term = None;
        let applied = None;
        let lag = None;
        let member = MemberStatus { id, address, role, state, term, applied, lag, fault: None };
        self.liveness.members.push(member);
    }

    /// `agent CLUSTER connected|silent=SECONDS|unknown [NS/NAME:PORT=HEALTHY/TOTAL]...`
    fn agent(&mut self, cluster: &str, state: &str, health: &[&str]) {
        let cluster: ClusterName = cluster.parse().expect("a cluster");
        let contact = contact(state);
        let previous = self.liveness.agents.iter().position(|agent| agent.cluster == cluster);
        let previous = previous.map(|at| self.liveness.agents.remove(at));
        let examined = previous.as_ref().and_then(|previous| previous.examined.clone());
        let summary = |word: &&str| {
            let (port, counts) = word.split_once('=').expect("PORT=HEALTHY/TOTAL");
            let (service, port) = port.split_once(':').expect("SERVICE:PORT");
            let (healthy, total) = counts.split_once('/').expect("HEALTHY/TOTAL");
            HealthSummary {
                service: service.parse().expect("a service"),
                port: port.parse().expect("a port"),
                healthy: healthy.parse().expect("a count"),
                total: total.parse().expect("a count"),
                utilization_percent: None,
            }
        };
        let health = match (health.is_empty(), previous) {
            (true, Some(previous)) => previous.health,
            _ => health.iter().map(summary).collect(),
        };
        let health_age_ms = contact.age_ms;
        self.liveness.agents.push(AgentReport {
            cluster,
            contact,
            health,
            health_age_ms,
            examined,
        });
    }

    /// `finds CLUSTER LEVEL ABOUT: TEXT: FIX`, or `finds CLUSTER clock MILLISECONDS`
    fn add_finding(&mut self, cluster: &str, level: &str, text: &str) {
        let mut agents = self.liveness.agents.iter_mut();
        let agent = agents.find(|agent| agent.cluster.as_str() == cluster).expect("an agent");
        let examined = agent.examined.get_or_insert_with(|| AgentDiagnostics {
            local_rules: Default::default(),
            inventory: None,
            direct_access: Default::default(),
            version: "0.1.0".into(),
            clock_ahead_ms: 0,
            age_ms: 1000,
            pod: None,
            findings: Vec::new(),
        });
        let level = match level {
            "clock" => {
                examined.clock_ahead_ms = text.parse().expect("milliseconds");
                return;
            }
            "good" => FindingLevel::Good,
            "warning" => FindingLevel::Warning,
            _ => FindingLevel::Failed,
        };
        let words: Vec<&str> = text.split(": ").collect();
        let mut finding = Finding::new(words[0], level, words[1]);
        let imported = words[0].strip_prefix("import ").and_then(|name| name.parse().ok());
        finding.owner = imported.map(FindingOwner::Service);
        examined.findings.push(match words.get(2) {
            Some(fix) => finding.with_fix(*fix),
            None => finding,
        });
    }

    /// `gateway CLUSTER ID connected|silent=SECONDS|unknown [REVISION] [refused]`
    fn gateway(&mut self, cluster: &str, id: &str, state: &str, rest: &[&str]) {
        let id = id.parse().expect("an id");
        self.liveness.subscribers.retain(|part| part.id != id || part.cluster.as_str() != cluster);
        self.liveness.subscribers.push(SubscriberStatus {
            cluster: cluster.parse().expect("a cluster"),
            role: rialto_types::id::Role::Gateway,
            id,
            gateway: None,
            contact: contact(state),
            acked: rest.first().map(|revision| revision.parse().expect("a revision")),
            refused: rest.get(1).map(|word| format!("an entry is {word}")),
            version: None,
            format: None,
        });
    }

    /// `edge NAMESPACE/NAME`, and then the words of `gateway`.
    fn edge(&mut self, gateway: &str, cluster: &str, id: &str, state: &str, rest: &[&str]) {
        self.gateway(cluster, id, state, rest);
        let edge = self.liveness.subscribers.last_mut().expect("just added");
        edge.role = rialto_types::id::Role::Edge;
        edge.gateway = Some(gateway.parse().expect("a Gateway"));
    }

    /// `flow FROM CALLER|- SERVICE TO|- REQUESTS/ERRORS|unknown`, over ten seconds.
    fn flow(&mut self, from: &str, rest: &[&str]) {
        let [caller, service, to, rates] = rest[..] else { panic!("a flow") };
        let service: ServiceName = service.parse().expect("a service");
        let from: ClusterName = from.parse().expect("a cluster");
        let to: Option<ClusterName> = (to != "-").then(|| to.parse().expect("a cluster"));
        let caller = (caller != "-").then(|| {
            let (namespace, account) = caller.split_once('/').expect("NAMESPACE/ACCOUNT");
            // `NAMESPACE/gateway/NAME` is an edge gateway.
            let kind = if account.contains('/') { "" } else { "sa/" };
            let text = format!("spiffe://{from}.rialto/ns/{namespace}/{kind}{account}");
            text.parse().expect("an identity")
        });
        let rates = rates.split_once('/').map(|(requests, errors)| {
            let requests: u32 = requests.parse().expect("a count");
            let errors: u32 = errors.parse().expect("a count");
            Rates {
                requests: requests.into(),
                errors: errors.into(),
                requests_per_second: f64::from(requests) / 10.0,
                errors_per_second: f64::from(errors) / 10.0,
                error_share: f64::from(errors) / f64::from(requests.max(1)),
                ..Rates::default()
            }
        });
        self.metrics.by_service.insert(service.clone(), rates.clone());
        if let Some(rates) = rates.as_ref().filter(|_| to.as_ref() != Some(&from)) {
            *self.metrics.remote_rps.entry(service.clone()).or_default() +=
                rates.requests_per_second;
        }
        self.metrics.flows.push(FlowStats { from, caller, service, to, rates });
    }

    /// `link FROM TO CONNECTIONS ROUND-TRIP-MS LOST-PERCENT AGE-SECONDS`
    fn link(&mut self, from: &str, to: &str, rest: &[&str]) {
        let [connections, trip, lost, age] = rest[..] else { panic!("a link") };
        let number = |text: &str| text.parse::<f64>().expect("a number");
        self.metrics.links.push(LinkRates {
            from: from.parse().expect("a cluster"),
            from_gateway: "gw-1".parse().expect("an id"),
            to: to.parse().expect("a cluster"),
            to_gateway: "gw-1".parse().expect("an id"),
            connections: connections.parse().expect("a count"),
            round_trip_ms: Some(number(trip)),
            loss_share: Some(number(lost) / 100.0),
            packets_per_second: 100.0,
            relay: None,
            carried: None,
            age_ms: age.parse::<u64>().expect("a count") * 1000,
        });
    }

    fn overview(&self) -> String {
        let overview =
            self.federation_view().overview(&self.session.state, &self.since, &Default::default());
        let overview = overview.expect("the default time");
        let level = overview.level.as_str();
        let since = overview.since.map(|since| format!(" since {since}")).unwrap_or_default();
        let mut text = format!("{level}{since}: {}\n", overview.sentence);
        text += &format!("services: {}\n", level_counts(&overview.services));
        for item in overview.attention {
            let since = item.since_ms.map(|ms| format!(", for {} s", ms / 1000));
            let since = since.unwrap_or_default();
            let level = item.level.as_str();
            let title = item.title;
            let detail = item.detail;
            text += &format!("- {level} {title}: {detail}{since}\n");
            text += &item.why.iter().map(|why| format!("    why: {why}\n")).collect::<String>();
            text += &item.fix.map(|fix| format!("    fix: {fix}\n")).unwrap_or_default();
            text +=
                &item.command.map(|command| format!("    run: {command}\n")).unwrap_or_default();
            let change = item.last_change.map(|change| format!("    last: {}", line(&change)));
            text += &change.unwrap_or_default();
        }
        for change in overview.changes {
            text += &format!("changed {}", line(&change));
        }
        text + &gaps(&overview.gaps)
    }

    fn cluster(&self, name: &str, query: &str) -> String {
        let name = name.parse().expect("a cluster");
        let query: clusters::ClustersQuery = parse(query);
        let request = ClusterPageQuery { name: &name, anchor_fingerprint: None, over: query.over };
        match self.federation_view().cluster_page(&self.session.state, request) {
            Ok(page) => {
                let rows: String = page.services.iter().map(row).collect();
                let links: String = page.links.iter().map(link).collect();
                let changes: String = page.changes.iter().map(line).collect();
                let examined = page.examined.into_iter().flat_map(|examined| examined.findings);
                let found: String = examined.map(|found| finding(&found)).collect();
                let card = card(&page.card);
                let run = page.drain_command;
                format!("{card}{found}{rows}{links}{changes}run: {run}\n")
            }
            Err(problem) => problem.to_string(),
        }
    }

    fn services(&self, query: &str) -> String {
        let query: services::ServicesQuery = parse(query);
        match self.federation_view().services(&query) {
            Ok(found) => {
                let mut text: String = found.items.iter().map(row).collect();
                text += &format!("{} of {}", found.matched, found.total);
                let next = found.continue_token.map(|next| format!(", continue {next}"));
                text += &next.unwrap_or_default();
                let facet = |facet: &services::Facet| format!(" {}={}", facet.name, facet.count);
                let clusters: String = found.facets.clusters.iter().map(facet).collect();
                let workspaces: String = found.facets.workspaces.iter().map(facet).collect();
                let levels = level_counts(&found.facets.levels);
                text + &format!(
                    "\nclusters:{clusters}\nworkspaces:{workspaces}\nlevels: {levels}\n"
                )
            }
            Err(problem) => problem.to_string(),
        }
    }

    fn service(&self, name: &str, query: &str) -> String {
        let name = name.parse().expect("a service");
        let query = parse::<service::ServicePageQuery>(query);
        let page = match self.federation_view().service_page(
            &self.session.state,
            &self.since,
            &name,
            &query,
        ) {
            Ok(page) => page,
            Err(problem) => return problem.to_string(),
        };
        let mut text = format!("{}{}\n", row(&page.row), page.dns_name);
        let long = |ms: Option<u64>| ms.map(|ms| format!(", for {} s", ms / 1000));
        for HealthReason { cluster, level, text: message, since_ms, why } in page.reasons {
            let level = level.as_str();
            let since = long(since_ms).unwrap_or_default();
            let why = why.unwrap_or_else(|| "nobody says why".into());
            text += &format!("{level} in {cluster}: {message}{since}: {why}\n");
        }
        for endpoint in page.headless.into_iter().flat_map(|view| view.endpoints) {
            text += &format!("endpoint {} {}\n", endpoint.dns_name, endpoint.address);
        }
        for route in page.routes {
            let source = route.source.unwrap_or_else(|| "no route".into());
            text += &format!("{source}: {}\n", route.matches.join(", "));
            for backend in route.backends {
                let service = backend.service;
                let weight = backend.weight;
                let level = backend.level.as_str();
                text += &format!("  {:.2} {service} weight {weight}, {level}\n", backend.share);
            }
        }
        if let Some(shift) = page.shift {
            let clusters = shift.clusters.iter().map(|one| format!(" {}={}", one.name, one.weight));
            let clusters: String = clusters.collect();
            text += &format!("run: {}\n", shift.command);
            text +=
                &if clusters.is_empty() { clusters } else { format!("or by cluster:{clusters}\n") };
        }
        let policy = page.failover.policy.map(|policy| policy.name).unwrap_or_default();
        for from in page.failover.per_cluster {
            text += &format!("from {} {policy}\n", from.from);
            for step in from.order {
                let cluster = step.cluster;
                let level = step.level.as_str();
                text += &format!("  {:.2} {cluster} {level}: {}\n", step.share, step.why);
            }
        }
        text += &format!("access: {}\n", page.access.text);
        for policy in page.access.policies {
            let mode = if policy.audit { " (audit)" } else { "" };
            text += &format!("  {:?} {}{mode}\n", policy.action, policy.subject.name);
            text += &policy.rules.iter().map(|rule| format!("    {rule}\n")).collect::<String>();
        }
        text += &page.not_carried.iter().map(|p| format!("{p}\n")).collect::<String>();
        text += &page.conflicts.iter().map(|c| format!("conflict: {c}\n")).collect::<String>();
        text + &page.changes.iter().map(line).collect::<String>()
    }

    fn policies(&self, name: &str) -> String {
        let (name, query) = (name.parse().expect("a service"), Default::default());
        let view = self.federation_view();
        let page = view.service_page(&self.session.state, &self.since, &name, &query);
        let section = |policy: service::EffectivePolicy| {
            let source = policy.source.as_ref().map_or("default".into(), subject);
            let settings: String = policy.settings.iter().map(|it| format!("  {it}\n")).collect();
            format!("{} ({source})\n{settings}", policy.title)
        };
        page.expect("a page").policies.into_iter().map(section).collect()
    }

    fn topology(&self, query: &str) -> String {
        let map = match self.federation_view().topology(&parse::<topology::TopologyQuery>(query)) {
            Ok(map) => map,
            Err(problem) => return problem.to_string(),
        };
        let mut text = format!("{}\n", map.sentence);
        for area in map.clusters {
            let level = area.level.as_str();
            let services = level_counts(&area.services);
            text += &format!("{} {level}: {services}\n", area.name);
            for node in area.nodes {
                let level = node.level.as_str();
                let services = level_counts(&node.services);
                let rates = node.rates.map(|r| format!(", {:.1}/s", r.requests_per_second));
                let rates = rates.unwrap_or_default();
                text += &format!("  {} \"{}\" {level}: {services}{rates}\n", node.id, node.label);
            }
        }
        for edge in map.edges {
            let level = edge.level.as_str();
            let from = edge.from;
            let to = edge.to;
            text += &format!("{level} {from} to {to}: {}\n", edge.text);
        }
        text + &map.links.iter().map(link).collect::<String>()
    }

    fn map(&self, query: &str) -> String {
        let map = match self.federation_view().map(&parse(query)) {
            Ok(map) => map,
            Err(problem) => return problem.to_string(),
        };
        let mut text = format!("{:?} of {}\n", map.detail, map.sentence);
        for node in map.nodes {
            let level = node.level.map_or("-", |level| level.as_str());
            let is_group = node.name.is_none() && node.services.total() > 0;
            let parts = [
                Some(format!("{} {level}", node.id)),
                node.is_neighbour.then(|| "neighbour".to_owned()),
                is_group.then(|| level_counts(&node.services)),
                node.rates.map(|rates| format!("{:.1}/s", rates.requests_per_second)),
                node.text,
            ];
            text += &format!("  {}\n", parts.into_iter().flatten().collect::<Vec<_>>().join("; "));
        }
        for edge in map.edges {
            text +=
                &format!("{} {} to {}: {}\n", edge.level.as_str(), edge.from, edge.to, edge.text);
        }
        for problem in map.problems {
            let (level, about) = (problem.level.as_str(), subject(&problem.subject));
            text += &format!("! {level} {about}: {}\n", problem.text);
        }
        text
    }

    fn changes(&self, query: &str) -> String {
        let query: changes::ChangesQuery = parse(query);
        let diff = |change: &rialto_types::api::ObjectChange| format!("{}\n", change.key);
        match view::changes(&self.session.state, &query, self.session.now, diff) {
            Ok(found) => {
                let mut text = String::new();
                for item in found.items {
                    text += &line(&item);
                    text += &item
                        .diff
                        .iter()
                        .flat_map(|d| d.lines())
                        .map(|l| format!("  {l}\n"))
                        .collect::<String>();
                    let subjects: Vec<String> = item.subjects.iter().map(subject).collect();
                    text += &format!("  about {}\n", subjects.join(", "));
                    text +=
                        &item.undo.map(|u| format!("  run: {}\n", u.command)).unwrap_or_default();
                }
                text + if found.more { "more\n" } else { "" }
            }
            Err(problem) => problem.to_string(),
        }
    }
}

fn contact(state: &str) -> ComponentContact {
    let seconds = |text: &str| text.parse::<u64>().expect("seconds") * 1000;
    match state.split_once('=') {
        Some((_, age)) => {
            ComponentContact { state: ContactState::Silent, age_ms: Some(seconds(age)) }
        }
        None if state == "connected" => {
            ComponentContact { state: ContactState::Connected, age_ms: Some(1000) }
        }
        None => ComponentContact { state: ContactState::Unknown, age_ms: None },
    }
}

fn parse<T: serde::de::DeserializeOwned>(query: &str) -> T {
    let mut object = serde_json::Map::new();
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=').expect("NAME=VALUE");
        let value = value.replace('+', " ");
        let value = value.parse::<u64>().map_or_else(|_| value.clone().into(), Into::into);
        object.insert(name.into(), value);
    }
    serde_json::from_value(object.into()).unwrap_or_else(|error| panic!("{error}: {query}"))
}

fn level_counts(proportions: &LevelCounts) -> String {
    let LevelCounts { healthy, degraded, failing, idle, unknown, draining } = proportions;
    let counts = [
        (healthy, "healthy"),
        (degraded, "degraded"),
        (failing, "failing"),
        (idle, "idle"),
        (unknown, "unknown"),
        (draining, "draining"),
    ];
    let nonzero = counts.iter().filter(|(count, _)| **count > 0);
    nonzero.map(|(count, word)| format!("{count} {word}")).collect::<Vec<_>>().join(", ")
}

fn row(row: &ServiceRow) -> String {
    let cell = |cell: &services::ServiceInClusterCell| {
        let counts = cell.healthy.zip(cell.total).map(|(h, t)| format!(" {h}/{t}"));
        format!("{} {}{}", cell.name, cell.level.as_str(), counts.unwrap_or_default())
    };
    let cells: Vec<String> = row.clusters.iter().map(cell).collect();
    let workspace = row.workspace.as_ref().map(|w| format!(" of {w}")).unwrap_or_default();
    let remote = row.remote_share.map(|share| format!(", {share:.2} remote")).unwrap_or_default();
    let failing =
        row.failing_requests.as_ref().map(|text| format!(" [{text}]")).unwrap_or_default();
    let level = row.level.as_str();
    let text = &row.text;
    let ports = &row.ports;
    let namespace = &row.namespace;
    let name = &row.name;
    format!(
        "{namespace}/{name}{workspace} {ports} {level}: {text} ({}){remote}{failing}\n",
        cells.join("; ")
    )
}

fn card(card: &ClusterCard) -> String {
    let mut text = format!("{} {}: {}\n", card.name, card.level.as_str(), card.text);
    for line in card.gateways.iter().chain(&card.dns).chain(&card.edges) {
        let behind = if line.behind { ", behind" } else { "" };
        text += &format!("  {} {}: {}{behind}\n", line.id, line.level.as_str(), line.text);
    }
    text + &format!("  exports: {}\n", level_counts(&card.services))
}

fn finding(finding: &Finding) -> String {
    let fix = finding.fix.as_ref().map(|fix| format!(" ({fix})")).unwrap_or_default();
    format!("{:?} {}: {}{fix}\n", finding.level, finding.about, finding.text)
}

fn link(link: &topology::ClusterLink) -> String {
    let rates = link.rates.as_ref().map(|r| format!(", {:.1}/s", r.requests_per_second));
    let from = &link.from;
    let to = &link.to;
    let level = link.level.as_str();
    format!("{from} to {to} {level}: {}{}\n", link.text, rates.unwrap_or_default())
}

fn line(line: &ChangeLine) -> String {
    let refused = line.refused.as_ref().map(|r| format!(" refused: {r}")).unwrap_or_default();
    let revision = line.revision;
    let actor = &line.actor;
    let summary = &line.summary;
    format!("{revision} {} s ago {actor}: {summary}{refused}\n", line.age_ms / 1000)
}

fn subject(subject: &Ref) -> String {
    let namespace = subject.namespace.as_ref().map(|n| format!("{n}/")).unwrap_or_default();
    format!("{} {namespace}{}", subject.kind, subject.name)
}

fn gaps(gaps: &[ReportingGap]) -> String {
    gaps.iter().map(|gap| format!("gap: {}\n", gap.text)).collect()
}
