//! Shifts a whole service: rewrites its route rules, and creates routes for ports that have none.

use std::collections::BTreeMap;
use std::num::NonZeroU16;

use rialto_types::format::Format;
use rialto_types::id::{ResourceName, ServiceName};
use rialto_types::object::{Key, Kind, Resource};
use rialto_types::ordered::CollectTree as _;
use rialto_types::resource::route::BackendRef;
use rialto_types::resource::service::{AppProtocol, ServicePort};
use rialto_types::resource::spec::Reference;

use super::rules::{self, RuleId, ShiftRule};
use super::{check_weights, has_parent, new_route, shift_error, unknown_protocol};
use crate::limits;
use crate::state::{Action, ApplyContext, ApplyError, Effect, State, Success, object};

/// A command to propose, with warnings about the traffic that it does not move.
#[derive(Debug, Clone, PartialEq)]
pub struct ShiftProposal {
    pub action: Action,
    pub warnings: Vec<String>,
}

/// The rules and routes that a shift changes.
#[derive(Debug)]
pub(in crate::state) struct ShiftPlan {
    /// Rules of existing routes, then those of `created`. Never empty.
    pub(in crate::state) moved: Vec<ShiftRule>,
    /// Routes for ports that have none, with the service itself as backend.
    pub(in crate::state) created: Vec<Resource>,
    /// One message for each rule or port that is not moved. Rollouts store these messages.
    pub(in crate::state) unmoved: Vec<String>,
}

impl State {
    /// Builds the command for a shift, given the format that the control plane stores. The names in
    /// `weights` are clusters if [`State::names_clusters`] is true, and services otherwise.
    pub fn propose_shift(
        &self,
        parent: &ServiceName,
        weights: &BTreeMap<ResourceName, u32>,
        stored: Format,
    ) -> ShiftProposal {
        let backends = self.resolve_backends(parent, weights);
        let is_single = self.shifts_single_rule(parent, stored);
        let warnings = self.shift_warnings(parent, &backends, stored);
        let parent = parent.clone();
        let weights = weights.clone();
        let action = match (is_single, self.is_cluster_split(&parent, &weights)) {
            (false, _) => Action::ShiftService { parent, backends },
            (true, true) => Action::ShiftClusters { parent, weights },
            (true, false) => Action::Shift { parent, weights },
        };
        ShiftProposal { action, warnings }
    }

    /// Until an upgrade is finished, a shift uses the previous release's commands where they apply.
    pub(in crate::state) fn shifts_single_rule(
        &self,
        parent: &ServiceName,
        stored: Format,
    ) -> bool {
        let has_route = !self.routes_of(parent).is_empty();
        stored < Format::EIGHTH && (!has_route || self.single_rule_backends(parent).is_ok())
    }

    /// Warnings about the traffic that a shift to these backends does not move.
    pub(in crate::state) fn shift_warnings(
        &self,
        parent: &ServiceName,
        backends: &[BackendRef],
        stored: Format,
    ) -> Vec<String> {
        let Ok(ShiftPlan { moved, created, mut unmoved }) = self.plan_shift(parent, backends)
        else {
            return Vec::new();
        };
        if self.shifts_single_rule(parent, stored) {
            let describe =
                |rule: &ShiftRule| match created.iter().find(|it| it.key() == rule.id.route) {
                    Some(route) => port_list(&self.routed_ports(parent, route)),
                    None => rule.label(),
                };
            unmoved.extend(moved.iter().skip(1).map(|rule| {
                format!("{} cannot move before `rialto upgrade finish`", describe(rule))
            }));
        }
        unmoved.iter().map(|what| format!("not moved: {what}")).collect()
    }

    /// The backends of the service's default rule, or the service itself. `None` if a shift would
    /// be refused.
    pub fn default_backends(&self, parent: &ServiceName) -> Option<Vec<BackendRef>> {
        let plan = self.plan_shift(parent, &[]).ok()?;
        plan.moved.into_iter().next().map(|rule| rule.backends)
    }

    pub(in crate::state) fn shift_service(
        &mut self,
        parent: &ServiceName,
        backends: &[BackendRef],
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        let weights = backends.iter().map(|backend| (backend.shift_name(), backend.weight));
        let weights: BTreeMap<ResourceName, u32> = weights.collect_tree();
        check_weights(parent, &weights)?;
        let plan = self.plan_shift(parent, backends)?;
        let changes =
            plan.moved.iter().map(|rule| (rule.id.clone(), rule.shifted_backends(backends)));
        let mut effect = self.rewrite_rules(changes.collect(), &plan.created, &[], at);
        let shares: Vec<String> = weights.iter().map(|(n, w)| format!("{n}={w}")).collect();
        let routes: Vec<String> = effect.changes.iter().map(|it| it.key.to_string()).collect();
        effect.summary =
            format!("shifted {parent} to {} by {}", shares.join(", "), routes.join(", "));
        Ok(effect)
    }

    pub(in crate::state) fn routes_of(&self, parent: &ServiceName) -> Vec<&Resource> {
        let referrers = self.objects.referrers(&Reference::Service(parent.clone()));
        referrers.filter(|route| has_parent(route, parent)).collect()
    }

    pub(in crate::state) fn plan_shift(
        &self,
        parent: &ServiceName,
        backends: &[BackendRef],
    ) -> Result<ShiftPlan, ApplyError> {
        let routes = self.routes_of(parent);
        let selection = rules::select_moved(parent, &routes).ok_or_else(|| {
            let reason = "it has no rule for all requests, and its rules do not share backends";
            shift_error(parent, reason.into(), "edit the weights in the rule that you mean")
        })?;
        let ports = self.definition(parent).all_ports();
        if routes.is_empty() && ports.is_empty() {
            return Err(unknown_protocol(parent));
        }
        let mut unmoved: Vec<String> =
            selection.unmoved.iter().map(ShiftRule::unmoved_warning).collect();
        let is_routed =
            |port: &ServicePort| routes.iter().any(|route| covers_port(route, parent, port));
        let mut unrouted: Vec<&ServicePort> = ports.iter().filter(|it| !is_routed(it)).collect();
        let mut moved = selection.moved;

        // Traffic does not move to a backend that lacks its port. If nothing would move at all,
        // move everything and let the routes' own warnings report what fails.
        let lacks_port = |port: &ServicePort| {
            self.backend_without_ports(parent, backends, std::slice::from_ref(port))
        };
        let lacks_ports = |rule: &ShiftRule| {
            let route = self.objects.get(&rule.id.route)?;
            let shifted = rule.shifted_backends(backends);
            self.backend_without_ports(parent, &shifted, &self.routed_ports(parent, route))
        };
        let can_move = moved.iter().any(|rule| lacks_ports(rule).is_none())
            || unrouted.iter().any(|port| lacks_port(port).is_none());
        if can_move {
            moved.retain(|rule| {
                let Some(backend) = lacks_ports(rule) else { return true };
                unmoved
                    .push(format!("{}, because {backend} lacks its ports", rule.unmoved_warning()));
                false
            });
            unrouted.retain(|port| {
                let Some(backend) = lacks_port(port) else { return true };
                let port = port_list(&[(*port).clone()]);
                let own = &parent.name;
                unmoved.push(format!("{port} stays with {own}, because {backend} lacks it"));
                false
            });
        }
        let created = self.new_routes(parent, &ports, &unrouted)?;
        moved.extend(created.iter().flat_map(rules::from_route));
        Ok(ShiftPlan { moved, created, unmoved })
    }

    /// The service's ports that a route applies to.
    fn routed_ports(&self, parent: &ServiceName, route: &Resource) -> Vec<ServicePort> {
        let ports = self.definition(parent).all_ports().into_iter();
        let kind = route.key().kind;
        let is_of_kind =
            |port: &ServicePort| kind == Kind::HttpRoute && port.app_protocol.is_http();
        let applies = |port: &ServicePort| {
            names_port(route, parent, port) && (is_of_kind(port) || handles_all_traffic(kind, port))
        };
        ports.filter(applies).collect()
    }

    /// Finds a weighted backend that has none of the ports.
    fn backend_without_ports(
        &self,
        parent: &ServiceName,
        backends: &[BackendRef],
        ports: &[ServicePort],
    ) -> Option<ResourceName> {
        let lacks = |backend: &&BackendRef| {
            let offered = self.definition(&backend.service(&parent.namespace)).all_ports();
            let is_offered = |port: &ServicePort| {
                offered.iter().any(|it| {
                    it.port == backend.port.unwrap_or(port.port)
                        && it.app_protocol.transport() == port.app_protocol.transport()
                })
            };
            // The ports of an unexported backend are unknown.
            !offered.is_empty() && !ports.is_empty() && !ports.iter().any(is_offered)
        };
        let mut serving = backends.iter().filter(|backend| backend.weight > 0);
        serving.find(lacks).map(|backend| backend.name.clone())
    }

    /// One route of each kind that the ports need.
    fn new_routes(
        &self,
        parent: &ServiceName,
        all: &[ServicePort],
        unrouted: &[&ServicePort],
    ) -> Result<Vec<Resource>, ApplyError> {
        let mut created = Vec::new();
        for kind in [Kind::HttpRoute, Kind::TcpRoute, Kind::UdpRoute] {
            let wanted = unrouted.iter().filter(|port| kind_for(port) == kind);
            let wanted: Vec<NonZeroU16> = wanted.map(|port| port.port).collect();
            if wanted.is_empty() {
                continue;
            }
            // A route without ports also applies to ports that are added later. List the ports only
            // if the route would otherwise capture one that must not move or that has another
            // route.
            let is_spared =
                |port: &ServicePort| handles_all_traffic(kind, port) && !unrouted.contains(&port);
            let ports: Vec<Option<NonZeroU16>> = match all.iter().any(is_spared) {
                true => wanted.into_iter().map(Some).collect(),
                false => vec![None],
            };
            if ports.len() > limits::ROUTE_PARENTS_MAX {
                let max = limits::ROUTE_PARENTS_MAX;
                let reason = format!("a new {kind} would have to name more than {max} ports");
                let hint = "apply routes of your own for these ports";
                return Err(shift_error(parent, reason, hint));
            }
            self.check_quota(kind)?;
            created.push(new_route(parent, kind, self.unused_route_name(parent, kind)?, &ports));
        }
        Ok(created)
    }

    fn unused_route_name(
        &self,
        parent: &ServiceName,
        kind: Kind,
    ) -> Result<ResourceName, ApplyError> {
        let key = |name: &ResourceName| Key {
            kind,
            namespace: Some(parent.namespace.clone()),
            name: name.clone(),
        };
        let names = [Some(parent.name.clone()), format!("{}-shift", parent.name).parse().ok()];
        let free = names.into_iter().flatten().find(|name| self.objects.get(&key(name)).is_none());
        free.ok_or_else(|| {
            let reason = format!("some ports need a new route, but {} exists", key(&parent.name));
            shift_error(parent, reason, "apply a route of your own under another name")
        })
    }

    /// Sets the backends of rules, adds the routes `created` and deletes the routes `removed`. The
    /// effect returns the first route that changed.
    pub(in crate::state) fn rewrite_rules(
        &mut self,
        changes: Vec<(RuleId, Vec<BackendRef>)>,
        created: &[Resource],
        removed: &[Key],
        at: ApplyContext,
    ) -> Effect {
        let mut routes: Vec<Resource> = Vec::new();
        for (id, backends) in changes {
            if routes.iter().all(|route| route.key() != id.route) {
                let new = created.iter().find(|route| route.key() == id.route);
                routes.extend(new.or_else(|| self.objects.get(&id.route)).cloned());
            }
            if let Some(route) = routes.iter_mut().find(|route| route.key() == id.route) {
                rules::set_backends(route, &id, backends);
            }
        }
        let mut total = Effect::new(Success::Accepted, String::new());
        for route in routes {
            let key = route.key();
            let current = self.objects.get(&key);
            let mut warnings = self.warnings(&route);
            let effect = if removed.contains(&key) && !self.is_protected(&key) {
                warnings.clear();
                self.remove_object(&key)
            } else if current.is_some_and(|current| object::is_same_config(current, &route)) {
                self.no_op_effect(&key)
            } else {
                self.write_object(route, at)
            };
            let is_first_change = total.changes.is_empty() && !effect.changes.is_empty();
            if is_first_change || total.success == Success::Accepted {
                total.success = effect.success.clone();
                total.warnings = warnings;
            }
            total.merge(effect);
        }
        total
    }

    /// Whether a route that a shift created still only chooses backends.
    pub(in crate::state) fn is_removable(&self, parent: &ServiceName, key: &Key) -> bool {
        self.objects.get(key).is_some_and(|route| {
            route.metadata.labels.is_empty()
                && route.metadata.annotations.is_empty()
                && route.parents().iter().all(|reference| reference.name == parent.name)
                && rules::is_removable(route, &self.routes_of(parent))
        })
    }
}

fn kind_for(port: &ServicePort) -> Kind {
    match port.app_protocol {
        AppProtocol::Http
        | AppProtocol::Http2
        | AppProtocol::Auto
        | AppProtocol::Dubbo
        | AppProtocol::Thrift => Kind::HttpRoute,
        AppProtocol::Tcp | AppProtocol::Detect => Kind::TcpRoute,
        AppProtocol::Udp => Kind::UdpRoute,
    }
}

/// Whether a route of this kind can handle all traffic of a port. On a `detect` port, an HTTPRoute
/// handles only HTTP requests and not other connections.
fn handles_all_traffic(kind: Kind, port: &ServicePort) -> bool {
    match port.app_protocol {
        AppProtocol::Http => kind == Kind::HttpRoute,
        AppProtocol::Http2 | AppProtocol::Auto | AppProtocol::Dubbo | AppProtocol::Thrift => {
            kind != Kind::UdpRoute
        }
        AppProtocol::Tcp | AppProtocol::Detect => matches!(kind, Kind::TcpRoute | Kind::TlsRoute),
        AppProtocol::Udp => kind == Kind::UdpRoute,
    }
}

fn covers_port(route: &Resource, parent: &ServiceName, port: &ServicePort) -> bool {
    names_port(route, parent, port) && handles_all_traffic(route.key().kind, port)
}

fn names_port(route: &Resource, parent: &ServiceName, port: &ServicePort) -> bool {
    let mut parents = route.parents().iter().filter(|reference| reference.name == parent.name);
    parents.any(|reference| reference.port.is_none_or(|named| named == port.port))
}

/// Such as "port 5672/TCP".
fn port_list(ports: &[ServicePort]) -> String {
    let name = |port: &ServicePort| {
        let transport = if port.app_protocol == AppProtocol::Udp { "UDP" } else { "TCP" };
        format!("{}/{transport}", port.port)
    };
    let word = if ports.len() == 1 { "port" } else { "ports" };
    format!("{word} {}", ports.iter().map(name).collect::<Vec<_>>().join(", "))
}
