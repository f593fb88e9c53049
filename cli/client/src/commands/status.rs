//! `status`: the whole federation on one screen.

use std::collections::{BTreeMap, BTreeSet};

use rialto_control::liveness::count_edges;
use rialto_insight::check::text::format_gateways;
use rialto_types::api::{FederationStatus, MemberRole, MemberStatus};
use rialto_types::id::ClusterName;
use rialto_types::resource::cluster::ContactState;
use rialto_types::traffic::transport_text;
use rialto_types::traffic::{LinkRates, TrafficQuery};
use rialto_types::view::Level;
use serde::{Deserialize, Serialize};

use super::ApiOptions;
use super::converge::{lag_reason, subscriber_name};
use super::get::columns::format_contact;
use crate::failure::{CliError, Exit};
use crate::limits;
use crate::print::{self, Style, TextTable};

/// Show control plane nodes, clusters, and which components serve the current revision
#[derive(Debug, clap::Args)]
pub struct Arguments {
    #[command(flatten)]
    api: ApiOptions,
}

/// The status together with the links between clusters.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct StatusOutput<'a> {
    #[serde(flatten)]
    status: &'a FederationStatus,
    links: Vec<LinkRates>,
    #[serde(skip_serializing_if = "Option::is_none")]
    health: Option<Health>,
}

/// The levels of the web UI's overview.
#[derive(Debug, Serialize, Deserialize)]
struct Health {
    level: Level,
    sentence: String,
    clusters: Vec<ClusterHealth>,
}

#[derive(Debug, Serialize, Deserialize)]
struct ClusterHealth {
    name: ClusterName,
    level: Level,
}

pub(super) async fn run(arguments: Arguments) -> Result<Exit, CliError> {
    let (client, printer) = arguments.api.client_and_printer()?;
    let status = client.status().await?;
    // Missing traffic statistics must not hide the rest of the status.
    let query = TrafficQuery::default();
    let (traffic, health) = tokio::join!(client.traffic(&query), client.overview());
    let links = traffic.map(|traffic| traffic.links).unwrap_or_default();
    let shown = StatusOutput { status: &status, links, health: health.ok() };
    let names = status.clusters.iter().map(|cluster| &cluster.name);
    printer.print_list(&shown, names, |style| {
        render(&status, shown.health.as_ref(), style) + &render_transports(&shown.links)
    })?;
    print::warnings(&status.warnings);
    Ok(Exit::Done)
}

fn render(status: &FederationStatus, health: Option<&Health>, style: Style) -> String {
    let name = status.name.as_ref().map(|name| style.heading(&format!("federation {name}")));
    let mut text = name.map(|name| name + "\n\n").unwrap_or_default();
    text.push_str(&render_members(&status.members));
    text.push('\n');
    if status.clusters.is_empty() {
        text.push_str("no cluster yet; apply a Cluster, then `rialto join token --cluster NAME`\n");
    } else {
        text.push_str(&render_clusters(status, health));
        if let Some(health) = health.filter(|it| it.level != Level::Healthy) {
            let (level, sentence) = (health.level.as_str(), print::one_line(&health.sentence));
            text.push_str(&format!("\n{} {level}: {sentence}\n", style.warning("!")));
        }
    }
    text.push('\n');
    text.push_str(&render_edges(status));
    text.push_str(&render_convergence(status, style));
    text
}

pub(super) fn render_members(members: &[MemberStatus]) -> String {
    let mut table =
        TextTable::new(&["MEMBER", "ADDRESS", "ROLE", "STATE", "TERM", "APPLIED", "LAG"]);
    let number = |value: Option<u64>| value.map_or_else(String::new, |value| value.to_string());
    for member in members {
        table.add_row(vec![
            member.id.to_string(),
            member.address.clone(),
            role_name(member.role).to_string(),
            match &member.fault {
                Some(fault) => format!("{:?}", fault.kind),
                None => format!("{:?}", member.state),
            },
            number(member.term),
            number(member.applied),
            number(member.lag),
        ]);
    }
    table.render()
}

pub(super) fn role_name(role: MemberRole) -> &'static str {
    match role {
        MemberRole::Leader => "leader",
        MemberRole::Follower => "follower",
        MemberRole::Candidate => "candidate",
        MemberRole::Learner => "learner",
        MemberRole::Unknown => "unknown",
    }
}

fn render_clusters(status: &FederationStatus, health: Option<&Health>) -> String {
    let mut table = TextTable::new(&[
        "CLUSTER", "AGENT", "GATEWAYS", "SERVICES", "EXPORTS", "REVISION", "TRAFFIC",
    ]);
    for cluster in &status.clusters {
        let card = health.and_then(|it| it.clusters.iter().find(|it| it.name == cluster.name));
        let traffic = match card.map(|card| card.level) {
            _ if cluster.drained => "drained",
            Some(Level::Healthy) => "normal",
            Some(level) => level.as_str(),
            None => Level::Unknown.as_str(),
        };
        table.add_row(vec![
            cluster.name.to_string(),
            format_contact(&cluster.agent),
            format_gateways(status, cluster),
            cluster.services.to_string(),
            cluster.exports.to_string(),
            oldest_revision(status, &cluster.name),
            traffic.to_string(),
        ]);
    }
    table.render()
}

fn render_edges(status: &FederationStatus) -> String {
    let counts = count_edges(&status.subscribers);
    if counts.is_empty() {
        return String::new();
    }
    let mut table = TextTable::new(&["EDGE GATEWAY", "CLUSTER", "CONNECTED"]);
    for ((gateway, cluster), count) in counts {
        let connected = format!("{}/{}", count.connected, count.total);
        table.add_row(vec![gateway.to_string(), cluster.to_string(), connected]);
    }
    table.render() + "\n"
}

/// The revision of the cluster's slowest gateway or DNS proxy, with `?` if one is unreachable.
fn oldest_revision(status: &FederationStatus, cluster: &ClusterName) -> String {
    let of_cluster = || status.subscribers.iter().filter(|s| s.cluster == *cluster);
    let Some(oldest) = of_cluster().map(|subscriber| subscriber.acked).min() else {
        return String::new();
    };
    let unreachable = of_cluster().any(|s| s.contact.state != ContactState::Connected);
    let mark = match (oldest >= Some(status.revision), unreachable) {
        (_, true) => " ?",
        (true, false) => " ✓",
        (false, false) => "",
    };
    match oldest {
        Some(revision) => format!("{revision}{mark}"),
        None => format!("none{mark}"),
    }
}

fn render_convergence(status: &FederationStatus, style: Style) -> String {
    let revision = status.revision;
    let total = status.subscribers.len();
    if total == 0 {
        return format!("revision {revision}, no gateway or DNS proxy has subscribed\n");
    }
    let behind: Vec<_> = status.subscribers.iter().filter(|s| s.acked < Some(revision)).collect();
    let serving = total - behind.len();
    let mut text =
        format!("gateways and DNS proxies on revision {revision}: {serving} of {total}\n");
    for subscriber in behind {
        let mark = style.warning("!");
        let name = subscriber_name(subscriber);
        text.push_str(&format!("  {mark} {name}  {}\n", lag_reason(subscriber)));
    }
    text
}

/// Renders which transport each pair of clusters uses, and why.
fn render_transports(links: &[LinkRates]) -> String {
    let mut pairs: BTreeMap<String, BTreeSet<(&ClusterName, &ClusterName)>> = BTreeMap::new();
    for link in links {
        if let Some(carried) = link.carried {
            pairs
                .entry(transport_text(carried, link.relay.as_ref()))
                .or_default()
                .insert((&link.from, &link.to));
        }
    }
    let mut text = String::new();
    for (carried, pairs) in pairs {
        let named = pairs.iter().take(limits::STATUS_PAIRS_MAX);
        let mut named: Vec<String> = named.map(|(from, to)| format!("{from} → {to}")).collect();
        if pairs.len() > named.len() {
            named.push(format!("and {} more", pairs.len() - named.len()));
        }
        text.push_str(&format!("calls by {carried}: {}\n", named.join(", ")));
    }
    text
}

#[cfg(test)]
pub(crate) mod tests;
