//! The overview's list of items that need attention: what is wrong, why, and how to fix it.

use rialto_control::saturate::millis;
use rialto_control::state::State;
use rialto_types::api::command;
use rialto_types::api::{MemberRole, MemberStatus};
use rialto_types::finding::Finding;
use rialto_types::id::{ClusterName, ServiceName, Timestamp};
use rialto_types::object::{Key, Kind};
use rialto_types::ordered::SharedSort as _;
use rialto_types::resource::cluster::ContactState;
use rialto_types::text::abbreviate;
use rialto_types::view::clusters::{ClusterCard, ComponentSummary};
use rialto_types::view::overview::Attention;
use rialto_types::view::service::FaultLine;
use rialto_types::view::services::ServiceRow;
use rialto_types::view::{Level, Ref};

use super::caller_history::export_fix;
use super::level::{is_connected, needs_attention, urgency};
use super::services::{descending, service_name};
use super::{FederationView, LevelHistory, text};
use crate::connectivity::connection_fix;
use crate::{causes, limits};

impl FederationView {
    /// All items, ordered by urgency, then by the number of affected services, then by traffic.
    pub(super) fn attention_items(&self, since: &LevelHistory) -> Vec<Attention> {
        let mut items: Vec<Attention> = self.member_items();
        for (cluster, card) in &self.cards {
            items.extend(self.cluster_item(cluster, card, since));
            items.extend(component_items(cluster, card));
            items.extend(self.starvation_item(cluster));
            let faults = self.cluster_problems(cluster).into_iter();
            items.extend(faults.map(|fault| finding_item(cluster, fault)));
        }
        let disconnected = self.disconnected_pairs().into_iter();
        items.extend(disconnected.map(|(left, right)| self.disconnected_item(left, right)));
        let unhealthy = self.rows.values().filter(|row| needs_attention(row.level));
        items.extend(unhealthy.map(|row| self.service_item(row, since)));
        items.extend(self.missed_services().map(|row| Attention {
            command: Some("rialto history".into()),
            ..self.service_item(&row, since)
        }));
        // A service that lost its export comes before its callers, which fail because of it.
        let is_unreachable = |item: &Attention| {
            let refused = service_of(&item.subject).and_then(|it| self.stats.refused.get(&it));
            refused.is_some_and(|it| it.is_unreachable)
        };
        items.shared_sort_by(|a, b| {
            let urgencies = urgency(b.level).cmp(&urgency(a.level));
            let services = b.services.cmp(&a.services);
            let requests = descending(a.requests_per_second, b.requests_per_second);
            let order = urgencies.then(services);
            let order = order.then_with(|| is_unreachable(b).cmp(&is_unreachable(a)));
            order.then(requests).then_with(|| a.subject.cmp(&b.subject))
        });
        // The web UI shows services of unknown health with the cluster that causes it.
        let cause = |item: &Attention| {
            let is_grouped = service_of(&item.subject).is_some() && item.level != Level::Unknown;
            is_grouped.then(|| (item.level, item.detail.clone()))
        };
        causes::group(items, cause, |first, others| {
            first.services += others.iter().map(|item| item.services).sum::<u32>();
            first.why.push(causes::likewise(others.into_iter().map(|item| item.title)));
        })
    }

    /// Adds what is known about why a service is unhealthy, and drops its last change if that
    /// cannot be the cause.
    pub(super) fn add_causes(&self, state: &State, item: &mut Attention) {
        let Some(service) = service_of(&item.subject) else { return };
        let Some(row) = self.rows.get(&service) else { return };
        let unhealthy = row.clusters.iter().filter(|cell| cell.text.is_some());
        item.why.extend(unhealthy.filter_map(|cell| {
            Some(format!("{}: {}", cell.name, self.unhealthy_reason(&service, &cell.name)?))
        }));
        // Routes and policies cannot fail a health check. Only the agent's registry can.
        let lacks_endpoints = row.clusters.iter().any(|it| it.exported && it.healthy < it.total);
        if lacks_endpoints && row.refused_callers.is_none() {
            item.last_change.take_if(|change| !change.automatic);
        }
        if row.failing_requests.is_none() {
            return;
        }
        let faults = self.active_faults(state, &service);
        let Some(FaultLine { policy, .. }) = faults.first() else { return };
        item.last_change.take_if(|change| !change.subjects.contains(policy));
        item.command = Some(command::stop_faults(&service, None));
        item.why.extend(faults.iter().map(|fault| {
            let left = text::format_age_ms(fault.left_ms);
            format!("fault injection: {}, for another {left}", fault.text)
        }));
    }

    fn service_item(&self, row: &ServiceRow, since: &LevelHistory) -> Attention {
        let service = service_name(row);
        let since = since.service_since(&service);
        let namespace = Some(service.namespace.clone());
        let key = Key { kind: Kind::Service, namespace, name: service.name.clone() };
        Attention {
            since,
            since_ms: since.map(|since| self.age_ms(since)),
            services: 1,
            requests_per_second: row.rates.as_ref().map(|rates| rates.requests_per_second),
            fix: export_fix(row),
            command: Some(command::describe(&key)),
            ..item(row.level, Ref::service(&service), service.to_string(), row.text.clone())
        }
    }

    fn cluster_item(
        &self,
        cluster: &ClusterName,
        card: &ClusterCard,
        since: &LevelHistory,
    ) -> Option<Attention> {
        let (level, text) = self.component_health.get(cluster)?;
        if matches!(level, Level::Healthy | Level::Idle) {
            return None;
        }
        let since = since.cluster_since(cluster);
        let name = cluster.as_str().parse().ok()?;
        let command = if *level == Level::Draining {
            command::drain(cluster, false, None)
        } else {
            command::describe(&Key { kind: Kind::Cluster, namespace: None, name })
        };
        let is_lost = !is_connected(&card.agent) && card.agent.age_ms.is_some();
        let fix = is_lost.then(|| {
            format!("is `rialto agent` of {cluster} running, and can it reach the control plane?")
        });
        Some(Attention {
            since,
            since_ms: since.map(|since| self.age_ms(since)),
            services: card.services.total(),
            requests_per_second: card.rates.as_ref().map(|rates| rates.requests_per_second),
            fix,
            command: Some(command),
            ..item(*level, Ref::cluster(cluster), format!("cluster {cluster}"), text.clone())
        })
    }

    /// One item for all of a cluster's starved components, which often share a machine.
    fn starvation_item(&self, cluster: &ClusterName) -> Option<Attention> {
        let starved = self.liveness.starved.iter().filter(|it| it.cluster == *cluster);
        let names: Vec<String> = starved.map(|it| format!("{} {}", it.role, it.id)).collect();
        let names = (!names.is_empty()).then(|| abbreviate(&names, limits::CHECK_NAMES_MAX))?;
        let (title, detail) = (format!("CPU of {cluster}"), format!("starved of CPU: {names}"));
        Some(Attention {
            fix: Finding::starvation().fix,
            command: Some(command::CHECK.into()),
            ..item(Level::Degraded, Ref::component("Agent", "CPU", Some(cluster)), title, detail)
        })
    }

    fn disconnected_item(&self, left: &ClusterName, right: &ClusterName) -> Attention {
        let gateways = |name| self.catalog.clusters.get(name).map_or(&[][..], |it| &it.gateways);
        let subject = Ref::component("Link", &format!("{left}/{right}"), None);
        let detail = "no gateway of one is connected to one of the other".into();
        Attention {
            fix: Some(connection_fix((left, gateways(left)), (right, gateways(right)))),
            command: Some(command::CHECK.into()),
            ..item(Level::Degraded, subject, format!("{left} and {right}"), detail)
        }
    }

    fn member_items(&self) -> Vec<Attention> {
        let members = &self.liveness.members;
        let member_item = |name: &str, level, title: String, detail: &str, fix: String| Attention {
            fix: Some(fix),
            command: Some("rialto status".into()),
            ..item(level, Ref::component("Member", name, None), title, detail.into())
        };
        let unreachable = members.iter().filter(|member| !is_member_connected(member));
        let detail = "unreachable: the status of components connected to it is missing";
        let mut items: Vec<Attention> = unreachable
            .map(|member| {
                let MemberStatus { id, address, .. } = member;
                let fix = format!("is `rialto bridge` running there? is {address} open?");
                member_item(id.as_str(), Level::Degraded, format!("node {id}"), detail, fix)
            })
            .collect();
        items.extend(members.iter().filter_map(|MemberStatus { id, fault, .. }| {
            let (fault, title) = (fault.as_ref()?, format!("node {id}"));
            Some(member_item(id.as_str(), Level::Degraded, title, &fault.text, fault.fix.clone()))
        }));
        items.extend(self.liveness.starved_members.iter().map(|id| {
            let Finding { text, fix, .. } = Finding::starvation();
            let title = format!("CPU of node {id}");
            member_item(id.as_str(), Level::Degraded, title, &text, fix.unwrap_or_default())
        }));
        if !has_leader(members) {
            let detail = "no leader: traffic continues, but configuration cannot be changed";
            let fix = "start control plane nodes until a quorum (more than half) is running".into();
            let title = "control plane".into();
            items.push(member_item("leader", Level::Failing, title, detail, fix));
        }
        items
    }

    pub fn age_ms(&self, since: Timestamp) -> u64 {
        millis(since.age(self.now))
    }
}

fn service_of(subject: &Ref) -> Option<ServiceName> {
    let namespace = subject.namespace.clone().filter(|_| subject.kind == Kind::Service.as_str())?;
    Some(ServiceName::new(namespace, subject.name.parse().ok()?))
}

pub(super) fn item(level: Level, subject: Ref, title: String, detail: String) -> Attention {
    Attention {
        level,
        subject,
        title,
        detail,
        since: None,
        since_ms: None,
        services: 0,
        requests_per_second: None,
        why: Vec::new(),
        fix: None,
        command: None,
        last_change: None,
    }
}

/// Items for gateways and DNS proxies that are unreachable or reject their snapshot.
fn component_items(cluster: &ClusterName, card: &ClusterCard) -> Vec<Attention> {
    let lines = card.gateways.iter().map(|line| ("Gateway", "gateway", line));
    let lines = lines.chain(card.dns.iter().map(|line| ("DnsProxy", "DNS proxy", line)));
    let lines = lines.chain(card.edges.iter().map(|line| ("Gateway", "edge", line)));
    let part = |(kind, word, line): (&str, &str, &ComponentSummary)| {
        let is_silent = line.contact.state == ContactState::Silent;
        // Losing one gateway only reduces redundancy. The cluster's own item covers the rest.
        let level = if is_silent { Level::Degraded } else { line.level };
        let ComponentSummary { role, id, .. } = line;
        let fix = match is_silent {
            true => format!(
                "is `rialto {role}` of {cluster} running, and can it reach the control plane?"
            ),
            false => format!("upgrade {id} to the control plane's version, or undo the change"),
        };
        let subject = Ref::component(kind, id.as_str(), Some(cluster));
        Attention {
            since_ms: line.contact.age_ms.filter(|_| is_silent),
            fix: Some(fix),
            command: Some(command::CHECK.into()),
            ..item(level, subject, format!("{word} {cluster}/{id}"), line.text.clone())
        }
    };
    let unhealthy =
        lines.filter(|(_, _, line)| matches!(line.level, Level::Failing | Level::Degraded));
    unhealthy.map(part).collect()
}

/// An item for a problem that a running agent reports about its own cluster.
fn finding_item(cluster: &ClusterName, fault: Finding) -> Attention {
    let subject = Ref::component("Agent", &fault.about, Some(cluster));
    let title = format!("{} of {cluster}", fault.about);
    Attention { fix: fault.fix, ..item(Level::Degraded, subject, title, fault.text) }
}

pub(super) fn has_leader(members: &[MemberStatus]) -> bool {
    members.iter().any(|member| member.role == MemberRole::Leader)
}

pub(super) fn is_member_connected(member: &MemberStatus) -> bool {
    member.state == ContactState::Connected
}
