//! The shift of formats before the eighth, which rewrites one rule of a service's only route.
//!
//! Replaying a log of those formats must reproduce the same state, so this behaviour must not
//! change.

use std::collections::BTreeMap;

use rialto_types::id::{ResourceName, ServiceName};
use rialto_types::object::{Kind, Resource};
use rialto_types::resource::route::BackendRef;
use rialto_types::resource::service::AppProtocol;

use super::{check_weights, new_route, shift_error, unknown_protocol, with_weights};
use crate::state::{ApplyContext, ApplyError, Effect, State, object};

impl State {
    pub(in crate::state) fn shift_single_rule(
        &mut self,
        parent: &ServiceName,
        weights: &BTreeMap<ResourceName, u32>,
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        let backends = weights.iter().map(|(name, weight)| BackendRef::new(name.clone(), *weight));
        self.split_traffic(parent, weights, backends.collect(), at)
    }

    /// Like `shift_single_rule`, but splits the traffic between clusters that have the service.
    pub(in crate::state) fn shift_clusters(
        &mut self,
        parent: &ServiceName,
        weights: &BTreeMap<ResourceName, u32>,
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        let backends =
            weights.iter().map(|(name, weight)| BackendRef::in_cluster(parent, name, *weight));
        self.split_traffic(parent, weights, backends.collect(), at)
    }

    pub(in crate::state) fn split_traffic(
        &mut self,
        parent: &ServiceName,
        weights: &BTreeMap<ResourceName, u32>,
        backends: Vec<BackendRef>,
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        check_weights(parent, weights)?;
        let mut resource = self.route_to_shift(parent)?;
        let rule = catch_all_rule(parent, &resource)?;
        let current = resource.spec.backends_mut(rule).expect("the route has this rule");
        *current = with_weights(current, backends);
        let key = resource.key();
        let current = self.objects.get(&key);
        let warnings = self.warnings(&resource);
        let mut effect =
            if current.is_some_and(|current| object::is_same_config(current, &resource)) {
                self.no_op_effect(&key)
            } else {
                let mut effect = self.write_object(resource, at);
                let shares: Vec<String> = weights.iter().map(|(n, w)| format!("{n}={w}")).collect();
                effect.summary = format!("shifted {parent} to {} by {key}", shares.join(", "));
                effect
            };
        effect.warnings = warnings;
        Ok(effect)
    }

    /// The backends that a shift would reweight: those of the service's only route, or the service
    /// itself. Fails as the shift would.
    pub(in crate::state) fn single_rule_backends(
        &self,
        parent: &ServiceName,
    ) -> Result<Vec<BackendRef>, ApplyError> {
        let route = self.route_to_shift(parent)?;
        let rule = catch_all_rule(parent, &route)?;
        Ok(route.spec.backends()[rule].to_vec())
    }

    pub(in crate::state) fn only_route(
        &self,
        parent: &ServiceName,
    ) -> Result<Option<&Resource>, ApplyError> {
        let routes = self.routes_of(parent);
        if let [first, second, ..] = routes[..] {
            let reason = format!("both {} and {} route it", first.key(), second.key());
            return Err(shift_error(parent, reason, "edit the weights in the one that you mean"));
        }
        Ok(routes.first().copied())
    }

    /// The service's only route, or a new one whose backend is the service itself.
    pub(in crate::state) fn route_to_shift(
        &self,
        parent: &ServiceName,
    ) -> Result<Resource, ApplyError> {
        if let Some(route) = self.only_route(parent)? {
            return Ok(route.clone());
        }
        let ports = self.definition(parent).all_ports();
        let kind = if ports.is_empty() {
            return Err(unknown_protocol(parent));
        } else if ports.iter().any(|port| port.app_protocol.is_declared_http()) {
            Kind::HttpRoute
        } else if ports.iter().all(|port| port.app_protocol == AppProtocol::Udp) {
            Kind::UdpRoute
        } else {
            Kind::TcpRoute
        };
        let resource = new_route(parent, kind, parent.name.clone(), &[None]);
        let key = resource.key();
        if self.objects.get(&key).is_some() {
            let reason = format!("no route has it as parent, but {key} exists for another");
            let hint = "apply a route of your own under another name";
            return Err(shift_error(parent, reason, hint));
        }
        self.check_quota(key.kind)?;
        Ok(resource)
    }
}

/// The index of the route's only rule without matches. A TCP, TLS or UDP route has just one rule.
fn catch_all_rule(parent: &ServiceName, route: &Resource) -> Result<usize, ApplyError> {
    let Some(http) = route.spec.as_http_route() else { return Ok(0) };
    let key = route.key();
    let mut open = (0..http.rules.len()).filter(|at| http.rules[*at].matches.is_empty());
    let reason = match (open.next(), open.next()) {
        (Some(rule), None) => return Ok(rule),
        (None, _) => format!("every rule of {key} has matches"),
        (Some(_), Some(_)) => format!("{key} has several rules without matches"),
    };
    Err(shift_error(parent, reason, "edit the rule that you mean"))
}
