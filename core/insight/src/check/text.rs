//! Text formatting for checks. The CLI also uses it in its tables.

use std::time::Duration;

use rialto_types::api::{ClusterSummary, FederationStatus};
use rialto_types::object::Document;
use rialto_types::resource::cluster::{ComponentContact, ContactState, SubscriberStatus};
use rialto_types::resource::service::ServiceInCluster;
use serde::de::DeserializeOwned;

use super::{CheckOutcome, Level};

pub const UPGRADE_UNFINISHED: &str =
    "the upgrade is not finished: the control plane stores only what the previous release can read";
pub const UPGRADE_NEXT: &str =
    "`rialto upgrade finish`, once every control plane node is to stay on this release";

/// Renders all checks under their group headings, followed by a summary. `paint` colours the mark
/// of a level, or a heading when it is given `None`.
pub fn render(checks: &[CheckOutcome], paint: impl Fn(Option<Level>, &str) -> String) -> String {
    let mut text = String::new();
    let mut group = "";
    for check in checks {
        if check.group != group {
            group = &check.group;
            text.push_str(&format!("{}\n", paint(None, group)));
        }
        let mark = match check.level {
            Level::Good => "✓",
            Level::Warning => "!",
            Level::Failed => "✕",
            Level::Skipped => "-",
        };
        text.push_str(&format!("  {} {}", paint(Some(check.level), mark), check.text));
        text.push_str(&check.code.map(|code| format!("  {code}")).unwrap_or_default());
        text.push('\n');
        if let Some(fix) = &check.fix {
            text.push_str(&format!("      fix: {fix}\n"));
        }
    }
    let [failed, warnings, skipped, good] =
        [Level::Failed, Level::Warning, Level::Skipped, Level::Good]
            .map(|level| checks.iter().filter(|check| check.level == level).count());
    let warnings = pluralize(warnings, "warning", "warnings");
    format!("{text}\n{failed} failed, {warnings}, {skipped} skipped, {good} good\n")
}

/// `Connected 2s`, `Silent 2m14s`, `Unknown`
pub fn format_contact(contact: &ComponentContact) -> String {
    let state = match contact.state {
        ContactState::Connected => "Connected",
        ContactState::Unknown => "Unknown",
        ContactState::Silent => "Silent",
    };
    match contact.age_ms {
        Some(ms) => format!("{state} {}", format_age(Duration::from_millis(ms))),
        None => state.to_string(),
    }
}

/// The healthy and total endpoint counts of a service in one cluster, for its least healthy port.
pub fn endpoint_count(inside: &ServiceInCluster) -> Option<(u32, u32)> {
    let weakest = inside.endpoints.iter().min_by_key(|port| port.healthy);
    weakest.map(|port| (port.healthy, port.total))
}

/// Parses a document's status. `None` if it is absent or a newer control plane changed its shape.
pub fn parse_status<T: DeserializeOwned>(item: &Document) -> Option<T> {
    T::deserialize(item.status.as_ref()?).ok()
}

/// `east gateway gw-1`, or `east edge one of shop/public`
pub fn subscriber_name(subscriber: &SubscriberStatus) -> String {
    let SubscriberStatus { cluster, role, id, gateway, .. } = subscriber;
    let of = gateway.as_ref().map(|gateway| format!(" of {gateway}")).unwrap_or_default();
    format!("{cluster} {role} {id}{of}")
}

/// Describes why a subscriber is not serving the current revision.
pub fn lag_reason(subscriber: &SubscriberStatus) -> String {
    let at = match subscriber.acked {
        Some(acked) => format!("at {acked}"),
        None => "has acknowledged nothing yet".to_string(),
    };
    let last_seen = match subscriber.contact.age_ms {
        Some(ms) => format!("last seen {} ago", format_age(Duration::from_millis(ms))),
        None => "never seen".to_string(),
    };
    match (&subscriber.refused, subscriber.contact.state) {
        (Some(reason), _) => format!("{at}, refused: {reason}"),
        (None, ContactState::Connected) => at,
        (None, state) => format!("{at}, {state:?}, {last_seen}"),
    }
}

/// A cluster's agent and gateways in words: `east: agent connected, 2/2 gateways connected`.
pub(super) fn describe_cluster(status: &FederationStatus, cluster: &ClusterSummary) -> String {
    let agent = match (cluster.agent.state, cluster.agent.age_ms) {
        (ContactState::Connected, _) => "agent connected".to_string(),
        (ContactState::Unknown, _) | (ContactState::Silent, None) => "agent not connected".into(),
        (ContactState::Silent, Some(ms)) => {
            format!("agent unreachable for {}", format_age(Duration::from_millis(ms)))
        }
    };
    let gateways = match cluster.gateways {
        0 => "no gateways".to_string(),
        // A crashed gateway is forgotten in the end, and then nothing else shows the loss.
        1 if cluster.gateways_live == 1 => "1/1 gateways connected, no redundancy".to_string(),
        _ => format!("{} gateways connected", format_gateways(status, cluster)),
    };
    let drained = if cluster.drained { "drained, " } else { "" };
    format!("{}: {drained}{agent}, {gateways}", cluster.name)
}

/// Formats live and total gateways as `2/3`, or as `?/3` while the live count is unknown.
pub fn format_gateways(status: &FederationStatus, cluster: &ClusterSummary) -> String {
    let ClusterSummary { gateways, gateways_live, .. } = cluster;
    if status.unsettled && gateways_live < gateways {
        return format!("?/{gateways}");
    }
    format!("{gateways_live}/{gateways}")
}

/// `NAMESPACE/NAME`, or `NAME` for a kind without namespaces. Every command accepts this form.
pub fn object_name(document: &Document) -> String {
    match &document.metadata.namespace {
        Some(namespace) => format!("{namespace}/{}", document.metadata.name),
        None => document.metadata.name.to_string(),
    }
}

/// A time span in the two largest units: `4s`, `2m14s`, `3h05m`, `41d`.
pub fn format_age(age: Duration) -> String {
    let seconds = age.as_secs();
    match seconds {
        0 => format!("{}ms", age.as_millis()),
        1..60 => format!("{seconds}s"),
        60..3_600 => format!("{}m{:02}s", seconds / 60, seconds % 60),
        3_600..86_400 => format!("{}h{:02}m", seconds / 3_600, seconds / 60 % 60),
        _ => format!("{}d", seconds / 86_400),
    }
}

/// `1 change`, `2 changes`.
pub fn pluralize(number: usize, one: &str, many: &str) -> String {
    format!("{number} {}", if number == 1 { one } else { many })
}
