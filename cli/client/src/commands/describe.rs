//! `describe`: shows the details of one object.

use std::collections::BTreeMap;

use rialto_rest::client::{Error, RestClient};
use rialto_types::api::access_review::HistoryFilter;
use rialto_types::api::catalog::ServiceApi;
use rialto_types::api::{HistoryEntry, ObjectChange, ObjectStatus};
use rialto_types::error::{Code, Problem};
use rialto_types::finding::{AgentDiagnostics, FindingLevel};
use rialto_types::id::{ClusterName, Namespace, ResourceName, Revision};
use rialto_types::object::{BuiltInRole, Category, Document, Key, Kind, Metadata};
use rialto_types::resource::cluster::{ClusterStatus, ContactState, SubscriberStatus};
use rialto_types::resource::rollout::Rollout;
use rialto_types::resource::service::ServiceStatus;
use rialto_types::resource::staged::StagedChange;
use rialto_types::resource::stateful::StatefulStatus;
use rialto_types::traffic::{LinkRates, TrafficQuery};
use rialto_wire::identity::now;
use serde::Serialize;
use serde_json::Value;

use super::get::columns::{self, endpoint_count, format_contact};
use super::{ApiOptions, auth, converge, rollout, target, top};
use crate::failure::{CliError, Exit};
use crate::limits;
use crate::print::{self, OutputFormat, Printer, Style, TextTable};

mod api;
mod capacity;
mod causes;
mod grants;
mod in_force;
mod requests;
mod stated_by;

/// Show an object's status, related objects and recent changes
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  rialto describe service books/reviews
  rialto describe cluster east")]
pub struct Arguments {
    /// The kind, such as `service` or `HTTPRoute`
    #[arg(value_parser = target::KindParser)]
    kind: Kind,
    /// The object's name, or NAMESPACE/NAME
    name: String,
    /// The object's namespace, instead of NAMESPACE/
    #[arg(short, long)]
    namespace: Option<Namespace>,
    /// Show the object as it was at this revision of `rialto history`
    #[arg(long, value_name = "REVISION")]
    at: Option<Revision>,
    #[command(flatten)]
    api: ApiOptions,
}

/// An object with its related data.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct ObjectDetails {
    object: Document,
    /// Routes and policies that refer to the service, and the Guardrails above it.
    related: Vec<Document>,
    /// The kinds that are missing from `related` because the user may not read them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unreadable: Vec<Kind>,
    /// Why endpoints of the service fail, by cluster.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    failing: BTreeMap<ResourceName, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    health: Option<requests::Health>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    causes: Vec<causes::Cause>,
    /// The service's request statistics for the last 30 seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    requests: Option<requests::RequestSummary>,
    /// Links from and to the cluster's gateways.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    links: Vec<LinkRates>,
    /// Capacity and load by cluster, where a policy sets a capacity.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    capacity: BTreeMap<ClusterName, capacity::CapacityUsage>,
    /// The service's operations, if an export names its API.
    #[serde(skip_serializing_if = "Option::is_none")]
    api: Option<ServiceApi>,
    /// The service's last rollout.
    #[serde(skip_serializing_if = "Option::is_none")]
    rollout: Option<Rollout>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    staged: Vec<StagedChange>,
    #[serde(flatten)]
    grants: grants::GrantDetails,
    /// The object's last changes, newest first.
    changes: Vec<HistoryEntry>,
}

pub(super) async fn run(arguments: Arguments) -> Result<Exit, CliError> {
    let key = target::parse_key(arguments.kind, arguments.namespace.as_ref(), &arguments.name)?;
    let (client, printer) = arguments.api.client_and_printer()?;
    if key.kind == Kind::Role && BuiltInRole::named(&key.name).is_some() {
        return describe_built_in_role(&client, &key, &printer).await;
    }
    if let Some(at) = arguments.at {
        return describe_at(&client, &key, at, &printer).await;
    }
    let object = client.get(&key).await?;
    let grants = grants::fetch(&client, &key, &object).await;
    let (related, unreadable) = if key.kind == Kind::Service {
        fetch_related(&client, &key, &object).await?
    } else {
        (vec![], vec![])
    };
    let changes = last_changes(&client, &key).await?;
    let links = if key.kind == Kind::Cluster { fetch_links(&client, &key).await } else { vec![] };
    let failing = if key.kind == Kind::Service {
        health_findings(&client, &key, &object).await?
    } else {
        [].into()
    };
    let rollout =
        if key.kind == Kind::Service { rollout::fetch(&client, &key).await } else { None };
    let row = requests::fetch(&client, &key).await;
    // Only a service has related policies.
    let capacity = capacity::fetch(&client, &key, &related).await;
    let described = ObjectDetails {
        object,
        related,
        unreadable,
        failing,
        health: row.as_ref().map(requests::Health::of),
        causes: causes::fetch(&client, &key).await,
        requests: row.and_then(requests::RequestSummary::of),
        links,
        capacity,
        api: api::fetch(&client, &key).await?,
        rollout,
        staged: rollout::fetch_staged(&client, &key).await,
        grants,
        changes,
    };
    let text = match printer.format {
        OutputFormat::Table | OutputFormat::Wide => render(&key, &described, printer.style)?,
        OutputFormat::Name => format!("{}\n", target::name(&described.object)),
        OutputFormat::Json | OutputFormat::Yaml => String::new(),
    };
    printer.print(&described, |_| text)?;
    Ok(Exit::Done)
}

async fn describe_built_in_role(
    client: &RestClient,
    key: &Key,
    printer: &Printer,
) -> Result<Exit, CliError> {
    for role in client.roles().await?.roles.iter().filter(|role| role.name == key.name) {
        printer.print_list(role, [&role.name], |style| auth::render_role(role, style))?;
    }
    Ok(Exit::Done)
}

/// An earlier version has no status, so this shows only its spec and the changes that led to it.
async fn describe_at(
    client: &RestClient,
    key: &Key,
    at: Revision,
    printer: &Printer,
) -> Result<Exit, CliError> {
    let object = client.get_at(key, Some(at)).await?;
    let Key { kind, namespace, name } = key.clone();
    let filter =
        HistoryFilter { kind: Some(kind), namespace, name: Some(name), ..HistoryFilter::default() };
    let history = client.find_history(&filter, limits::HISTORY_ENTRIES_MAX).await?;
    let earlier = history.items.into_iter().filter(|entry| entry.revision <= at);
    let changes: Vec<HistoryEntry> = earlier.take(limits::DESCRIBE_CHANGES_MAX).collect();
    let text =
        render_overview(key, &object, printer.style)? + &render_history(&changes, printer.style);
    let described = serde_json::json!({ "object": object, "related": [], "changes": changes });
    printer.print_list(&described, [target::name(&object)], |_| text)?;
    Ok(Exit::Done)
}

fn render(key: &Key, described: &ObjectDetails, style: Style) -> Result<String, CliError> {
    let ObjectDetails {
        object,
        related,
        unreadable,
        failing,
        health,
        causes,
        requests,
        links,
        capacity,
        api,
        rollout,
        staged,
        grants,
        changes,
    } = described;
    let mut text = render_overview(key, object, style)?;
    match key.kind.category() {
        Category::Service => {
            text.extend(health.iter().map(requests::Health::render));
            text.push_str(&render_service(object, style));
            text.push_str(&render_failing(failing, style));
            text.push_str(&causes::render(causes, style));
            text.extend(requests.iter().map(|requests| requests.render(style)));
            text.push_str(&capacity::render(capacity, style));
            text.push_str(&render_related(related, unreadable, style));
            if !unreadable.contains(&Kind::TrafficPolicy) {
                text.push_str(&in_force::render_defaults(related, style));
            }
            text.extend(api.iter().map(|api| api::render(api, style)));
            if let Some(rollout) = rollout {
                text.push_str(&rollout::render(rollout, style));
            }
        }
        Category::Cluster => {
            text.push_str(&render_cluster(object, style));
            if !links.is_empty() {
                let heading = style.heading("between gateways");
                text.push_str(&format!("\n{heading}\n{}", top::render_links(links)));
            }
        }
        Category::Export | Category::Route | Category::Policy | Category::Naming => {
            text.push_str(&render_problems(object, style));
            text.push_str(&stated_by::render(object, style));
        }
        Category::Host => text.push_str(&format!(
            "\n{}\n{}",
            style.heading("status"),
            print::yaml(&object.status)?
        )),
        Category::Plain => text.push_str(&grants.render(style)),
    }
    text.extend(staged.iter().map(|change| rollout::render_staged(change, style)));
    text.push_str(&render_history(changes, style));
    Ok(text)
}

fn render_overview(key: &Key, document: &Document, style: Style) -> Result<String, CliError> {
    let metadata = &document.metadata;
    let mut text = format!("{}\n", style.heading(&key.to_string()));
    let mut line = |name: &str, value: Option<String>| {
        if let Some(value) = value {
            text.push_str(&format!("  {name:<10} {}\n", print::one_line(&value)));
        }
    };
    line("owner", metadata.owner.as_ref().map(ToString::to_string));
    line("revision", metadata.resource_version.map(|version| version.to_string()));
    line("age", metadata.created_at.map(|at| print::format_age(at.age(now()))));
    let pairs = |map: &BTreeMap<String, String>| {
        let pairs: Vec<String> =
            map.iter().map(|(name, value)| format!("{name}={value}")).collect();
        (!pairs.is_empty()).then(|| pairs.join(", "))
    };
    line("labels", pairs(&metadata.labels));
    line("notes", pairs(&metadata.annotations));
    if document.spec.as_object().is_some_and(|spec| !spec.is_empty()) {
        text.push_str(&format!("\n{}\n", style.heading("spec")));
        for line in print::yaml(&document.spec)?.lines() {
            text.push_str(&format!("  {line}\n"));
        }
    }
    Ok(text)
}

fn render_service(document: &Document, style: Style) -> String {
    let Some(status) = columns::parse_status::<ServiceStatus>(document) else {
        return String::new();
    };
    let mut text = format!("  {:<10} {}\n", "name", status.dns_name);
    text.extend(status.aliases.iter().map(|name| format!("  {:<10} {name}\n", "alias")));
    text.extend(status.external_host.iter().map(|host| format!("  {:<10} {host}\n", "external")));
    text.push_str(&format!("  {:<10} {}\n", "ports", columns::ports(&status.ports)));
    text.extend(status.ports.iter().map(in_force::render_protocol));
    if status.client_affinity {
        let what = "ClientIP: each client address sticks to one endpoint";
        text.push_str(&format!("  {:<10} {what}\n", "affinity"));
    }
    if let Some(pinning) = &status.stateful.pinning {
        text.push_str(&format!("  {:<10} disabled: {pinning}\n", "failover"));
    }
    text.extend(status.boundaries.iter().map(|it| format!("  {:<10} {it}\n", "boundary")));
    for port in &status.not_carried {
        text.push_str(&format!("  {} {port}\n", style.warning("!")));
    }
    text.push_str(&format!("\n{}\n", style.heading("clusters")));
    let mut table =
        TextTable::new(&["CLUSTER", "EXPORTED", "BY", "ENDPOINTS", "SAID", "VIRTUAL IPS"]);
    for (name, in_cluster) in &status.clusters {
        let age = in_cluster.endpoints.iter().map(|port| port.age_ms).max();
        let age = age.map(|ms| print::format_age(std::time::Duration::from_millis(ms)) + " ago");
        let addresses = status.virtual_ips.get(name).into_iter().flatten();
        table.add_row(vec![
            name.to_string(),
            match in_cluster.exported {
                true if in_cluster.excluded => "not allowed".into(),
                true => "yes".into(),
                false if status.refused_exports.contains(name) => "refused".into(),
                false => "no".into(),
            },
            in_cluster.exported_by.as_ref().map_or_else(String::new, ToString::to_string),
            match endpoint_count(in_cluster) {
                Some((healthy, total)) => format!("{healthy}/{total} healthy"),
                None => "Unknown".to_string(),
            },
            age.unwrap_or_default(),
            addresses.map(ToString::to_string).collect::<Vec<_>>().join(","),
        ]);
    }
    text.push_str(&table.render());
    for (name, in_cluster) in &status.clusters {
        text.extend(in_cluster.origin.iter().map(|it| format!("  {name} has it as {it}\n")));
    }
    for (cluster, direct) in status.direct_access() {
        text.push_str(&format!("  {}\n", direct.describe(&cluster)));
    }
    for conflict in status.refusals().chain(status.conflicts.iter().cloned()) {
        text.push_str(&format!("  {} {conflict}\n", style.warning("!")));
    }
    if status.refused_exports.is_empty() && status.clusters.values().all(|it| !it.exported) {
        let mark = style.warning("!");
        text.push_str(&format!(
            "  {mark} not exported, so other clusters cannot call it; apply a ServiceExport\n"
        ));
    }
    text + &render_named_endpoints(&status.stateful, style)
}

fn render_named_endpoints(status: &StatefulStatus, style: Style) -> String {
    if status.endpoints.is_empty() && status.warnings.is_empty() {
        return String::new();
    }
    let mut text = format!("\n{}\n", style.heading("endpoints with virtual IPs"));
    let mut table = TextTable::new(&["ENDPOINT", "READY", "FROM", "VIRTUAL IPS"]);
    for endpoint in &status.endpoints {
        let ready = if endpoint.ready { "yes" } else { "no" };
        let mut add =
            |from, ips| table.add_row(vec![endpoint.name.to_string(), ready.into(), from, ips]);
        if endpoint.virtual_ips.is_empty() {
            add(String::new(), String::new());
        }
        for (cluster, addresses) in &endpoint.virtual_ips {
            let addresses: Vec<String> = addresses.iter().map(ToString::to_string).collect();
            add(cluster.to_string(), addresses.join(","));
        }
    }
    if !status.endpoints.is_empty() {
        text.push_str(&table.render());
    }
    text.extend(status.warnings.iter().map(|it| format!("  {} {it}\n", style.warning("!"))));
    text
}

/// The agents' findings about endpoints of the service that fail their health checks, and about its
/// source if that cannot be read.
async fn health_findings(
    client: &RestClient,
    key: &Key,
    service: &Document,
) -> Result<BTreeMap<ResourceName, String>, CliError> {
    let about = key.to_string().to_ascii_lowercase();
    let holders = columns::parse_status::<ServiceStatus>(service).map(|status| status.clusters);
    let holders = holders.unwrap_or_default();
    let clusters = list_if_allowed(client, Kind::Cluster, None).await?.into_iter().flatten();
    let findings = clusters.filter_map(|cluster| {
        let examined = columns::parse_status::<ClusterStatus>(&cluster)?.examined?;
        let origin = holders.get(cluster.metadata.name.as_str()).and_then(|it| it.origin.as_ref());
        let of_source = origin.and_then(|origin| {
            Some(format!(
                "source {} is failing: {}",
                origin.source,
                examined.source_failure(origin)?
            ))
        });
        let of_checks = examined.findings.into_iter().find(|found| found.about == about);
        let texts: Vec<String> = of_source.into_iter().chain(of_checks.map(|it| it.text)).collect();
        (!texts.is_empty()).then(|| (cluster.metadata.name, texts.join("; ")))
    });
    Ok(findings.collect())
}

fn render_failing(failing: &BTreeMap<ResourceName, String>, style: Style) -> String {
    let line = |(cluster, why): (&ResourceName, &String)| {
        format!("  {} {cluster}: {why}\n", style.warning("!"))
    };
    failing.iter().map(line).collect()
}

/// Link statistics between this cluster's gateways and others; empty if unavailable.
async fn fetch_links(client: &RestClient, key: &Key) -> Vec<LinkRates> {
    let Ok(traffic) = client.traffic(&TrafficQuery::default()).await else { return Vec::new() };
    let name = key.name.to_string();
    let is_of = |link: &LinkRates| [&link.from, &link.to].iter().any(|c| c.as_str() == name);
    traffic.links.into_iter().filter(is_of).collect()
}

/// Routes and policies that refer to the service, and the Guardrails above it.
async fn fetch_related(
    client: &RestClient,
    key: &Key,
    service: &Document,
) -> Result<(Vec<Document>, Vec<Kind>), CliError> {
    let mut related = Vec::new();
    let mut unreadable = Vec::new();
    for kind in Kind::in_category(Category::Route).chain(Kind::in_category(Category::Policy)) {
        let Some(list) = list_if_allowed(client, kind, key.namespace.as_ref()).await? else {
            unreadable.push(kind);
            continue;
        };
        related.extend(list.into_iter().filter(|item| refers_to_service(&item.spec, key)));
    }
    let status = columns::parse_status::<ServiceStatus>(service);
    for name in status.into_iter().flat_map(|status| status.guardrails) {
        let key = Key { kind: Kind::Guardrail, namespace: None, name };
        related.push(match client.get(&key).await {
            // The user's role may cover services but not Guardrails; the name still matters.
            Err(Error::Refused(problem)) if matches!(problem.code.status(), 403 | 404) => {
                Document {
                    api_version: key.kind.api_version().into(),
                    kind: key.kind.to_string(),
                    metadata: Metadata::new(None, key.name),
                    spec: Value::Null,
                    status: None,
                }
            }
            fetched => fetched?,
        });
    }
    Ok((related, unreadable))
}

/// A custom role may read a service, but not every kind that concerns it.
async fn list_if_allowed(
    client: &RestClient,
    kind: Kind,
    namespace: Option<&Namespace>,
) -> Result<Option<Vec<Document>>, Error> {
    match client.list(kind, namespace).await {
        Err(Error::Refused(problem)) if problem.code == Code::Forbidden => Ok(None),
        list => Ok(Some(list?.items)),
    }
}

fn render_related(related: &[Document], unreadable: &[Kind], style: Style) -> String {
    let lines = related.iter().map(|item| {
        let name = &item.metadata.name;
        let problems = render_problems(item, style);
        format!("  {} {name}\n{}{problems}", item.kind, render_policy(item))
    });
    let mut text: String = lines.collect();
    if !unreadable.is_empty() {
        let kinds: Vec<&str> = unreadable.iter().map(|kind| kind.plural()).collect();
        text.push_str(&format!("  unknown: you may not read {}\n", kinds.join(", ")));
    } else if text.is_empty() {
        text.push_str("  none: every caller may call it, local endpoints first\n");
    }
    format!("\n{}\n{text}", style.heading("routes and policies"))
}

/// Renders the spec of a TrafficPolicy, a Guardrail or a FailoverPolicy that does more than list
/// clusters, including defaults.
fn render_policy(document: &Document) -> String {
    let places_calls = document.spec["order"].is_string()
        || ["weights", "only", "sameRegion"].iter().any(|it| document.spec.get(it).is_some());
    if !(places_calls || in_force::sets_limits(document)) || document.spec.is_null() {
        return String::new();
    }
    let mut spec = document.spec.clone();
    if let Some(parts) = spec.as_object_mut() {
        parts.remove("targetRefs");
    }
    let text = print::yaml(&spec).unwrap_or_default();
    text.lines().map(|line| format!("      {line}\n")).collect()
}

/// Renders what prevents a route, policy or export from taking effect.
fn render_problems(document: &Document, style: Style) -> String {
    let status = columns::parse_status::<ObjectStatus>(document);
    let problems = status.into_iter().flat_map(|status| status.problems);
    let line = |problem: Problem| {
        let hint = problem.hint.map(|hint| format!("      fix: {hint}\n")).unwrap_or_default();
        format!("  {} {}\n{hint}", style.warning("!"), problem.detail)
    };
    problems.map(line).collect()
}

fn refers_to_service(spec: &Value, key: &Key) -> bool {
    let refs = ["parentRefs", "targetRefs"].into_iter().flat_map(|name| spec[name].as_array());
    let mut names = refs.flatten().map(|reference| &reference["name"]).chain([&spec["service"]]);
    names.any(|name| name == key.name.as_str())
}

fn render_cluster(document: &Document, style: Style) -> String {
    let Some(status) = columns::parse_status::<ClusterStatus>(document) else {
        return String::new();
    };
    let mut text = format!("\n{}\n", style.heading("state"));
    let mut line = |name: &str, value: String| {
        text.push_str(&format!("  {name:<12} {value}\n"));
    };
    line("agent", format_contact(&status.agent));
    line("trust domain", status.trust_domain.to_string());
    if let Some(fingerprint) = &status.anchor_fingerprint {
        line("anchor", fingerprint.clone());
    }
    line("services", format!("{}, {} exported", status.services, status.exports));
    text.push_str(&format!("\n{}\n", style.heading("gateways")));
    for gateway in &status.gateways {
        let zone = status.gateway_zones.get(&gateway.id);
        let zone = zone.map(|zone| format!("  zone {zone}")).unwrap_or_default();
        text.push_str(&format!("  {}  {}{zone}\n", gateway.id, gateway.address_text()));
    }
    if status.gateways.is_empty() {
        text.push_str("  none: no other cluster reaches its services; start `rialto gateway`\n");
    }
    if let Some(examined) = &status.examined {
        text.push_str(&render_diagnostics(examined, status.agent.state, style));
    }
    text.push_str(&format!("\n{}\n", style.heading("snapshot subscribers")));
    text.push_str(&render_subscribers(&status.subscribers));
    text
}

fn render_diagnostics(examined: &AgentDiagnostics, agent: ContactState, style: Style) -> String {
    let age = print::format_age(std::time::Duration::from_millis(examined.age_ms));
    let heading = style.heading("inside the cluster");
    let release = &examined.version;
    let mut text = format!("\n{heading}  reported by the agent, release {release}, {age} ago\n");
    for finding in &examined.findings {
        let mark = match finding.level {
            FindingLevel::Good if agent == ContactState::Connected => style.good("✓"),
            FindingLevel::Warning => style.warning("!"),
            FindingLevel::Failed => style.bad("✕"),
            FindingLevel::Good | FindingLevel::Unknown => "-".to_string(),
        };
        text.push_str(&format!("  {mark} {:<18} {}\n", finding.about, finding.text));
        if let Some(fix) = &finding.fix {
            text.push_str(&format!("      fix: {fix}\n"));
        }
    }
    text
}

fn render_subscribers(subscribers: &[SubscriberStatus]) -> String {
    let lines = subscribers.iter().map(|subscriber| {
        let name = converge::subscriber_name(subscriber);
        let state = format_contact(&subscriber.contact);
        format!("  {name}  {state}  {}\n", converge::lag_reason(subscriber))
    });
    lines.collect()
}

async fn last_changes(client: &RestClient, key: &Key) -> Result<Vec<HistoryEntry>, CliError> {
    let history = client.history(limits::DESCRIBE_LOOK_BACK_MAX).await?;
    let touches = |changes: &[ObjectChange]| changes.iter().any(|change| change.key == *key);
    let entries = history.items.into_iter().filter(|entry| touches(&entry.changes));
    Ok(entries.take(limits::DESCRIBE_CHANGES_MAX).collect())
}

fn render_history(changes: &[HistoryEntry], style: Style) -> String {
    if changes.is_empty() {
        return String::new();
    }
    let lines = changes.iter().map(|entry| {
        let HistoryEntry { revision, time, actor, summary, .. } = entry;
        let reason = entry.reason.as_ref().map(|reason| format!(" ({reason})")).unwrap_or_default();
        print::one_line(&format!("  {revision}  {time}  {actor}  {summary}{reason}")) + "\n"
    });
    format!("\n{}\n{}", style.heading("last changes"), lines.collect::<String>())
}
