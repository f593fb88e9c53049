//! A cluster's summary card: its agent, its gateways and its services.

use rialto_control::liveness::unseen_gateway;
use rialto_types::id::{ClusterName, Revision, Role};
use rialto_types::ordered::SharedSort as _;
use rialto_types::resource::cluster::{ComponentContact, ContactState, SubscriberStatus};
use rialto_types::traffic::Rates;
use rialto_types::view::clusters::{ClusterCard, ComponentSummary};
use rialto_types::view::{Level, LevelCounts};

use super::level::{CallCounts, contact_text, group_level, is_connected};
use super::{catalog, text};

/// The data that a card is built from.
pub(super) struct CardInput<'a> {
    pub(super) name: &'a ClusterName,
    pub(super) cluster: &'a catalog::CatalogCluster,
    pub(super) agent: Option<&'a ComponentContact>,
    pub(super) subscribers: Vec<&'a SubscriberStatus>,
    pub(super) services: LevelCounts,
    pub(super) rates: Option<Rates>,
    pub(super) revision: Revision,
    /// The subjects of the agent's failed diagnostics.
    pub(super) failures: Vec<String>,
}

/// A health level with a short reason.
pub(super) type Assessment = (Level, String);

/// Returns the card, and the health of the cluster's agent and gateways alone.
pub(super) fn build_card(input: CardInput<'_>) -> (ClusterCard, Assessment) {
    let unknown = ComponentContact { state: ContactState::Unknown, age_ms: None };
    let agent = input.agent.cloned().unwrap_or(unknown);
    let lines = |role| component_summaries(&input, role);
    let gateways = lines(Role::Gateway);
    let dns = lines(Role::Dns);
    let edges = lines(Role::Edge);
    let own = assess_components(&input, &agent, &gateways);
    let (level, text) = downgrade_if_failing(own.clone(), &input);
    let card = ClusterCard {
        name: input.name.clone(),
        level,
        text,
        region: input.cluster.region.clone(),
        drained: input.cluster.is_drained,
        agent,
        gateways,
        dns,
        edges,
        services: input.services,
        rates: input.rates,
    };
    (card, own)
}

/// Downgrades a healthy cluster that has failing services, failing calls or failed diagnostics.
fn downgrade_if_failing(own: Assessment, input: &CardInput<'_>) -> Assessment {
    let services = &input.services;
    let failing = group_level(services).map(|level| {
        let all = text::pluralize(services.total() as usize, "service", "services");
        (level, format!("{} of {all} failing", text::with_commas(services.failing as usize)))
    });
    let calls = || CallCounts::from_rates(input.rates.as_ref()).error_level();
    let faults = || {
        let faults = input.failures.join(", ");
        (!faults.is_empty())
            .then(|| (Level::Degraded, format!("its agent found problems: {faults}")))
    };
    if own.0 != Level::Healthy {
        return own;
    }
    failing.or_else(calls).or_else(faults).unwrap_or(own)
}

/// One line per component of a role: its subscribers, plus reported gateways that were never seen.
fn component_summaries(input: &CardInput<'_>, role: Role) -> Vec<ComponentSummary> {
    let subscribed = input.subscribers.iter().filter(|subscriber| subscriber.role == role);
    let mut lines: Vec<ComponentSummary> =
        subscribed.map(|subscriber| component_summary(input, subscriber)).collect();
    if role == Role::Gateway {
        for gateway in &input.cluster.gateways {
            if !lines.iter().any(|line| line.id == gateway.id) {
                lines.push(component_summary(input, &unseen_gateway(input.name, &gateway.id)));
            }
        }
        lines.shared_sort_by(|a, b| a.id.cmp(&b.id));
    }
    lines
}

fn component_summary(input: &CardInput<'_>, subscriber: &SubscriberStatus) -> ComponentSummary {
    let SubscriberStatus { role, id, contact, acked, refused, .. } = subscriber;
    let (level, text) = match contact.state {
        ContactState::Unknown => (Level::Unknown, "not seen yet".to_string()),
        ContactState::Silent => (Level::Failing, contact_text(contact)),
        ContactState::Connected => match (refused, acked) {
            (Some(reason), _) => (Level::Degraded, format!("refused a newer revision: {reason}")),
            (None, Some(revision)) => (Level::Healthy, format!("serves revision {revision}")),
            (None, None) => (Level::Unknown, "has acknowledged nothing yet".into()),
        },
    };
    let address = input.cluster.gateways.iter().find(|gateway| gateway.id == *id);
    ComponentSummary {
        id: id.clone(),
        role: *role,
        gateway: subscriber.gateway.clone(),
        level,
        text,
        contact: contact.clone(),
        acked: *acked,
        behind: acked.is_some_and(|acked| acked < input.revision),
        refused: refused.clone(),
        address: address.map(|gateway| gateway.address_text()),
    }
}

fn assess_components(
    input: &CardInput<'_>,
    agent: &ComponentContact,
    gateways: &[ComponentSummary],
) -> Assessment {
    let live = gateways.iter().filter(|line| is_connected(&line.contact)).count();
    let has_agent = is_connected(agent);
    if !input.cluster.has_joined && !has_agent && gateways.is_empty() {
        return (Level::Unknown, "waiting for its agent to join".into());
    }
    if !has_agent && live == 0 {
        let last_seen =
            if agent.age_ms.is_some() { contact_text(agent) } else { "not seen yet".into() };
        let level = if agent.age_ms.is_some() { Level::Failing } else { Level::Unknown };
        return (level, format!("no component is connected: its agent is {last_seen}"));
    }
    if input.cluster.is_drained {
        let text = "drained: it serves only services that no other cluster has";
        return (Level::Draining, text.into());
    }
    if input.cluster.exports > 0 && live == 0 {
        return assess_without_gateways(input, gateways);
    }
    if !has_agent {
        let silence = contact_text(agent);
        let text = format!("its agent is {silence}: showing the last reported health");
        return (Level::Degraded, text);
    }
    if live < gateways.len() {
        let gateways = text::pluralize(gateways.len(), "gateway", "gateways");
        return (Level::Degraded, format!("{live} of {gateways} connected"));
    }
    if let Some(line) = gateways.iter().find(|line| line.refused.is_some()) {
        return (Level::Degraded, format!("gateway {} {}", line.id, line.text));
    }
    match live {
        0 => (Level::Healthy, "agent connected, no gateway yet".into()),
        1 => (Level::Healthy, "1 of 1 gateway, no redundancy".into()),
        live => (Level::Healthy, format!("{live} of {live} gateways")),
    }
}

/// Assesses a cluster that exports services, and of which only the agent is connected.
fn assess_without_gateways(input: &CardInput<'_>, gateways: &[ComponentSummary]) -> Assessment {
    let (level, text) = if input.cluster.gateways.is_empty() {
        (Level::Failing, "no gateway is connected: its exported services are unreachable")
    } else if gateways.iter().any(|line| line.contact.state == ContactState::Silent) {
        let text = "no gateway is connected to the control plane: its exported services may be \
                    unreachable";
        (Level::Failing, text)
    } else {
        // Every cluster looks like this for a moment after the control plane restarts.
        (Level::Unknown, "no gateway has connected to the control plane yet")
    };
    (level, text.into())
}
