//! A shift as formats before the eighth store it: one rule of a service's one route.
//!
//! Logs of those formats must give the state that they gave, so nothing here may change.

use std::collections::BTreeMap;

use rialto_types::id::{ResourceName, ServiceName};
use rialto_types::object::{Key, Metadata, Resource, Spec};
use rialto_types::route::{
    BackendRef, HttpRouteSpec, HttpRule, ParentRef, RefGroup, RefKind, TcpRouteSpec, TcpRule,
};
use rialto_types::service::AppProtocol;

use super::{check_weights, has_parent, refused, weighted};
use crate::state::objects::Term;
use crate::state::{At, Effect, Refused, State, object};

impl State {
    pub(in crate::state) fn shift(
        &mut self,
        parent: &ServiceName,
        weights: &BTreeMap<ResourceName, u32>,
        at: At,
    ) -> Result<Effect, Refused> {
        let backends = weights.iter().map(|(name, weight)| BackendRef::new(name.clone(), *weight));
        self.divide(parent, weights, backends.collect(), at)
    }

    /// The same between clusters that have the service.
    pub(in crate::state) fn shift_clusters(
        &mut self,
        parent: &ServiceName,
        weights: &BTreeMap<ResourceName, u32>,
        at: At,
    ) -> Result<Effect, Refused> {
        let backends =
            weights.iter().map(|(name, weight)| BackendRef::in_cluster(parent, name, *weight));
        self.divide(parent, weights, backends.collect(), at)
    }

    pub(in crate::state) fn divide(
        &mut self,
        parent: &ServiceName,
        weights: &BTreeMap<ResourceName, u32>,
        backends: Vec<BackendRef>,
        at: At,
    ) -> Result<Effect, Refused> {
        check_weights(parent, weights)?;
        let resource = match self.route_of(parent)? {
            Some(route) => rewritten(parent, route, backends)?,
            None => self.fresh_route(parent, backends)?,
        };
        let key = resource.key();
        let held = self.objects.get(&key);
        let warnings = self.warnings(&resource);
        let mut effect = if held.is_some_and(|held| object::is_same_intent(held, &resource)) {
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

    /// The backends whose weights a shift would rewrite: those of the service's one route, or the
    /// service itself. `None` if a shift would be refused.
    pub(in crate::state) fn single_rule(&self, parent: &ServiceName) -> Option<Vec<BackendRef>> {
        let Some(route) = self.route_of(parent).ok()? else {
            let fresh = BackendRef::new(parent.name.clone(), 1);
            return self.fresh_route(parent, Vec::new()).is_ok().then(|| vec![fresh]);
        };
        match &route.spec {
            Spec::HttpRoute(spec) => {
                let is_open = spec.rules.iter().map(|rule| rule.matches.is_empty());
                let rule = open_rule(parent, &route.key(), is_open).ok()?;
                Some(spec.rules[rule].backend_refs.clone())
            }
            Spec::GrpcRoute(spec) => {
                let is_open = spec.rules.iter().map(|rule| rule.matches.is_empty());
                let rule = open_rule(parent, &route.key(), is_open).ok()?;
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

    pub(in crate::state) fn route_of(
        &self,
        parent: &ServiceName,
    ) -> Result<Option<&Resource>, Refused> {
        let naming = self.objects.naming(&Term::Service(parent.clone()));
        let mut routes = naming.filter(|route| has_parent(route, parent));
        let (first, second) = (routes.next(), routes.next());
        match (first, second) {
            (Some(first), Some(second)) => {
                let reason = format!("both {} and {} route it", first.key(), second.key());
                Err(refused(parent, reason, "edit the weights in the one that you mean"))
            }
            (first, _) => Ok(first),
        }
    }

    pub(in crate::state) fn fresh_route(
        &self,
        parent: &ServiceName,
        backend_refs: Vec<BackendRef>,
    ) -> Result<Resource, Refused> {
        let ports = self.definition(parent).all_ports();
        if ports.is_empty() {
            let reason = "nobody exports it, so its protocol is not known".into();
            return Err(refused(parent, reason, "export it, or apply a route of your own"));
        }
        let parent_refs = vec![ParentRef {
            group: RefGroup::Multicluster,
            kind: RefKind::ServiceImport,
            name: parent.name.clone(),
            namespace: None,
            port: None,
        }];
        let is_http = ports.iter().any(|port| port.app_protocol.is_stated_http());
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
            return Err(refused(parent, reason, "apply a route of your own under another name"));
        }
        self.check_quota(key.kind)?;
        Ok(resource)
    }
}

/// The route with new weights in the one rule that takes what no match of another rule takes.
fn rewritten(
    parent: &ServiceName,
    route: &Resource,
    fresh: Vec<BackendRef>,
) -> Result<Resource, Refused> {
    let mut resource = route.clone();
    let key = route.key();
    let backends = match &mut resource.spec {
        Spec::HttpRoute(spec) => {
            let is_open = spec.rules.iter().map(|rule| rule.matches.is_empty());
            let rule = open_rule(parent, &key, is_open)?;
            &mut spec.rules[rule].backend_refs
        }
        Spec::GrpcRoute(spec) => {
            let is_open = spec.rules.iter().map(|rule| rule.matches.is_empty());
            let rule = open_rule(parent, &key, is_open)?;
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
    *backends = weighted(backends, fresh);
    Ok(resource)
}

/// The one rule that takes what no match of another rule takes: of each it is said whether it does.
fn open_rule(
    parent: &ServiceName,
    key: &Key,
    is_open: impl Iterator<Item = bool>,
) -> Result<usize, Refused> {
    let mut open = is_open.enumerate().filter(|(_, is_open)| *is_open).map(|(at, _)| at);
    let reason = match (open.next(), open.next()) {
        (Some(rule), None) => return Ok(rule),
        (None, _) => format!("every rule of {key} has matches"),
        (Some(_), Some(_)) => format!("{key} has several rules without matches"),
    };
    Err(refused(parent, reason, "edit the rule that you mean"))
}
