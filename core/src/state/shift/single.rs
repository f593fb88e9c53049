//! The shift of formats before the eighth, which rewrites one rule of a service's only route.
//!
//! Replaying a log of those formats must reproduce the same state, so this behaviour must not
//! change.

use std::collections::BTreeMap;

use rialto_types::id::{ResourceName, ServiceName};
use rialto_types::object::{Key, Metadata, Resource, Spec};
use rialto_types::route::{
    BackendRef, HttpRouteSpec, HttpRule, ParentRef, RefGroup, RefKind, TcpRouteSpec, TcpRule,
};
use rialto_types::service::AppProtocol;

use super::{check_weights, has_parent, shift_error, with_weights};
use crate::state::objects::Reference;
use crate::state::{ApplyContext, ApplyError, Effect, State, object};

impl State {
    pub(in crate::state) fn shift(
        &mut self,
        parent: &ServiceName,
        weights: &BTreeMap<ResourceName, u32>,
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        let backends = weights.iter().map(|(name, weight)| BackendRef::new(name.clone(), *weight));
        self.split_traffic(parent, weights, backends.collect(), at)
    }

    /// Like `shift`, but splits the traffic between clusters that have the service.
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
        let resource = match self.only_route(parent)? {
            Some(route) => with_backends(parent, route, backends)?,
            None => self.default_route(parent, backends)?,
        };
        let key = resource.key();
        let current = self.objects.get(&key);
        let warnings = self.warnings(&resource);
        let mut effect =
            if current.is_some_and(|current| object::is_same_config(current, &resource)) {
                self.unchanged(&key)
            } else {
                let mut effect = self.write(resource, at);
                let shares: Vec<String> = weights.iter().map(|(n, w)| format!("{n}={w}")).collect();
                effect.summary = format!("shifted {parent} to {} by {key}", shares.join(", "));
                effect
            };
        effect.warnings = warnings;
        Ok(effect)
    }

    /// The backends that a shift would reweight: those of the service's only route, or the service
    /// itself. `None` if a shift would be rejected.
    pub(in crate::state) fn single_rule(&self, parent: &ServiceName) -> Option<Vec<BackendRef>> {
        let Some(route) = self.only_route(parent).ok()? else {
            let fresh = BackendRef::new(parent.name.clone(), 1);
            return self.default_route(parent, Vec::new()).is_ok().then(|| vec![fresh]);
        };
        match &route.spec {
            Spec::HttpRoute(spec) => {
                let is_catch_all = spec.rules.iter().map(|rule| rule.matches.is_empty());
                let rule = catch_all_rule(parent, &route.key(), is_catch_all).ok()?;
                Some(spec.rules[rule].backend_refs.clone())
            }
            Spec::GrpcRoute(spec) => {
                let is_catch_all = spec.rules.iter().map(|rule| rule.matches.is_empty());
                let rule = catch_all_rule(parent, &route.key(), is_catch_all).ok()?;
                Some(spec.rules[rule].backend_refs.clone())
            }
            Spec::TcpRoute(_) | Spec::TlsRoute(_) | Spec::UdpRoute(_) => {
                route.spec.backends().first().map(|backends| backends.to_vec())
            }
            Spec::Cluster(_)
            | Spec::JoinToken(_)
            | Spec::Workspace(_)
            | Spec::ServiceExport(_)
            | Spec::FailoverPolicy(_)
            | Spec::AccessPolicy(_)
            | Spec::TrafficPolicy(_) => None,
        }
    }

    pub(in crate::state) fn only_route(
        &self,
        parent: &ServiceName,
    ) -> Result<Option<&Resource>, ApplyError> {
        let referrers = self.objects.referrers(&Reference::Service(parent.clone()));
        let mut routes = referrers.filter(|route| has_parent(route, parent));
        let first = routes.next();
        let second = routes.next();
        match (first, second) {
            (Some(first), Some(second)) => {
                let reason = format!("both {} and {} route it", first.key(), second.key());
                Err(shift_error(parent, reason, "edit the weights in the one that you mean"))
            }
            (first, _) => Ok(first),
        }
    }

    pub(in crate::state) fn default_route(
        &self,
        parent: &ServiceName,
        backend_refs: Vec<BackendRef>,
    ) -> Result<Resource, ApplyError> {
        let ports = self.definition(parent).all_ports();
        if ports.is_empty() {
            let reason = "nobody exports it, so its protocol is not known".into();
            return Err(shift_error(parent, reason, "export it, or apply a route of your own"));
        }
        let parent_refs = vec![ParentRef {
            group: RefGroup::Multicluster,
            kind: RefKind::ServiceImport,
            name: parent.name.clone(),
            namespace: None,
            port: None,
        }];
        let is_http = ports.iter().any(|port| port.app_protocol.is_declared_http());
        let spec = if is_http {
            let rule = HttpRule { backend_refs, ..HttpRule::default() };
            Spec::HttpRoute(HttpRouteSpec { parent_refs, rules: vec![rule] })
        } else {
            let rules = vec![TcpRule { name: None, backend_refs }];
            let spec = TcpRouteSpec { parent_refs, rules };
            let is_udp = ports.iter().all(|port| port.app_protocol == AppProtocol::Udp);
            if is_udp { Spec::UdpRoute(spec) } else { Spec::TcpRoute(spec) }
        };
        let metadata = Metadata::new(Some(parent.namespace.clone()), parent.name.clone());
        let resource = Resource { metadata, spec };
        let key: Key = resource.key();
        if self.objects.get(&key).is_some() {
            let reason = format!("no route has it as parent, but {key} exists for another");
            return Err(shift_error(
                parent,
                reason,
                "apply a route of your own under another name",
            ));
        }
        self.check_quota(key.kind)?;
        Ok(resource)
    }
}

/// Returns the route with new weights in its catch-all rule.
fn with_backends(
    parent: &ServiceName,
    route: &Resource,
    fresh: Vec<BackendRef>,
) -> Result<Resource, ApplyError> {
    let mut resource = route.clone();
    let key = route.key();
    let backends = match &mut resource.spec {
        Spec::HttpRoute(spec) => {
            let is_catch_all = spec.rules.iter().map(|rule| rule.matches.is_empty());
            let rule = catch_all_rule(parent, &key, is_catch_all)?;
            &mut spec.rules[rule].backend_refs
        }
        Spec::GrpcRoute(spec) => {
            let is_catch_all = spec.rules.iter().map(|rule| rule.matches.is_empty());
            let rule = catch_all_rule(parent, &key, is_catch_all)?;
            &mut spec.rules[rule].backend_refs
        }
        Spec::TcpRoute(spec) | Spec::UdpRoute(spec) => &mut spec.rules[0].backend_refs,
        Spec::TlsRoute(spec) => &mut spec.rules[0].backend_refs,
        Spec::Cluster(_)
        | Spec::JoinToken(_)
        | Spec::Workspace(_)
        | Spec::ServiceExport(_)
        | Spec::FailoverPolicy(_)
        | Spec::AccessPolicy(_)
        | Spec::TrafficPolicy(_) => unreachable!("only routes have parents"),
    };
    *backends = with_weights(backends, fresh);
    Ok(resource)
}

/// Finds the index of the only catch-all rule, given one flag for each rule.
fn catch_all_rule(
    parent: &ServiceName,
    key: &Key,
    is_catch_all: impl Iterator<Item = bool>,
) -> Result<usize, ApplyError> {
    let mut open =
        is_catch_all.enumerate().filter(|(_, is_catch_all)| *is_catch_all).map(|(at, _)| at);
    let reason = match (open.next(), open.next()) {
        (Some(rule), None) => return Ok(rule),
        (None, _) => format!("every rule of {key} has matches"),
        (Some(_), Some(_)) => format!("{key} has several rules without matches"),
    };
    Err(shift_error(parent, reason, "edit the rule that you mean"))
}
