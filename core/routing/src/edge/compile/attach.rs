//! Attaches routes to listeners: `sectionName`, `port`, `allowedRoutes` and hostnames.

use std::collections::{BTreeMap, BTreeSet};

use rialto_types::edge::{
    Condition, ConditionKind, EdgeRoute, GatewayParentRef, Reason, RouteKind,
};

use super::claims::HostClaims;
use super::listeners::CheckedListener;
use crate::edge::hostname;
use crate::edge::inputs::EdgeInputs;

/// The routes that are attached to one Gateway.
pub(super) struct Attachments {
    /// The indexes of the listeners, by the route's position in order of age.
    pub(super) routes: BTreeMap<usize, BTreeSet<usize>>,
    listeners: Vec<ListenerRoutes>,
    /// Without a GRPCRoute, no hostname can be in conflict.
    has_grpc: bool,
}

/// The indexes of the listeners that take a route, or why none does.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Attachment(Result<Vec<usize>, Obstacle>);

#[derive(Clone, Default)]
struct ListenerRoutes {
    count: u32,
    http: HostClaims,
    grpc: HostClaims,
}

/// A route that asks to attach through one of its `parentRefs`.
#[derive(Clone, Copy)]
pub(super) struct Candidate<'a> {
    /// The route's position in order of age.
    pub(super) index: usize,
    pub(super) route: &'a EdgeRoute,
    pub(super) parent: &'a GatewayParentRef,
}

/// Why a listener does not take a route. A later variant got further, so it is the one reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Obstacle {
    NotSelected,
    Kind,
    Namespace,
    Hostname,
    OtherKind,
}

impl Attachments {
    pub(super) fn new(listener_count: usize, has_grpc: bool) -> Self {
        let listeners = vec![ListenerRoutes::default(); listener_count];
        Self { routes: BTreeMap::new(), listeners, has_grpc }
    }

    /// A listener's `attachedRoutes`, which does not depend on its own conditions.
    pub(super) fn count(&self, listener: usize) -> u32 {
        self.listeners[listener].count
    }

    /// Attaches the route to every listener that takes it.
    pub(super) fn attach(
        &mut self,
        candidate: Candidate<'_>,
        listeners: &[CheckedListener<'_>],
        inputs: &EdgeInputs,
    ) -> Attachment {
        let Candidate { index, route, .. } = candidate;
        let mut furthest = Obstacle::NotSelected;
        let mut taken_by = Vec::new();
        for (at, listener) in listeners.iter().enumerate().filter(|_| route.rules.is_ok()) {
            let attached = &mut self.listeners[at];
            let claim = |()| if self.has_grpc { attached.claim(route, listener) } else { Ok(()) };
            if let Err(obstacle) = check(candidate, listener, inputs).and_then(claim) {
                furthest = furthest.max(obstacle);
                continue;
            }
            taken_by.push(at);
            attached.count += u32::from(self.routes.entry(index).or_default().insert(at));
        }
        Attachment(if taken_by.is_empty() { Err(furthest) } else { Ok(taken_by) })
    }
}

impl Attachment {
    /// The route's `Accepted` condition for this parent.
    pub(super) fn to_condition(
        &self,
        route: &EdgeRoute,
        parent: &GatewayParentRef,
        listeners: &[CheckedListener<'_>],
    ) -> Condition {
        match (&route.rules, &self.0) {
            (Err(error), _) => {
                let message = error.to_string();
                Condition::unmet(ConditionKind::Accepted, Reason::UnsupportedValue, message)
            }
            (Ok(_), Err(obstacle)) => obstacle.to_condition(route, parent),
            (Ok(_), Ok(taken_by)) => {
                let names: Vec<&str> =
                    taken_by.iter().map(|at| listeners[*at].spec.name.as_str()).collect();
                let message = format!("attached to these listeners: {}", names.join(", "));
                Condition::met(ConditionKind::Accepted, Reason::Accepted, message)
            }
        }
    }
}

/// The hostname patterns under which a listener serves a route.
pub(super) fn served_hostnames<'a>(
    route: &'a EdgeRoute,
    listener: &'a CheckedListener<'_>,
) -> impl Iterator<Item = &'a str> {
    let of_listener = listener.hostname.as_str();
    let any = route.hostnames.is_empty().then_some(hostname::ANY);
    let named = route.hostnames.iter().map(String::as_str);
    named.filter(move |name| hostname::intersects(name, of_listener)).chain(any)
}

fn check(
    Candidate { route, parent, .. }: Candidate<'_>,
    listener: &CheckedListener<'_>,
    inputs: &EdgeInputs,
) -> Result<(), Obstacle> {
    let spec = listener.spec;
    if !listener.owner.is_parent(parent, &route.meta.name.namespace)
        || parent.section_name.as_ref().is_some_and(|name| *name != spec.name)
        || parent.port.is_some_and(|port| port != spec.port.get())
    {
        return Err(Obstacle::NotSelected);
    }
    if !listener.kinds.contains(&route.kind) {
        return Err(Obstacle::Kind);
    }
    if !inputs.allows(
        &spec.allowed_routes.namespaces,
        &listener.owner.name.namespace,
        &route.meta.name,
    ) {
        return Err(Obstacle::Namespace);
    }
    served_hostnames(route, listener).next().map(drop).ok_or(Obstacle::Hostname)
}

impl ListenerRoutes {
    /// An HTTPRoute and a GRPCRoute must not share a hostname (Gateway API, GRPCRouteSpec).
    fn claim(&mut self, route: &EdgeRoute, listener: &CheckedListener<'_>) -> Result<(), Obstacle> {
        let (own, other) = match route.kind {
            RouteKind::Http => (&mut self.http, &self.grpc),
            RouteKind::Grpc => (&mut self.grpc, &self.http),
            RouteKind::Tls | RouteKind::Tcp | RouteKind::Udp => return Ok(()),
        };
        if served_hostnames(route, listener).any(|name| other.overlaps(name)) {
            return Err(Obstacle::OtherKind);
        }
        served_hostnames(route, listener).for_each(|name| own.insert(name));
        Ok(())
    }
}

impl Obstacle {
    fn to_condition(self, route: &EdgeRoute, parent: &GatewayParentRef) -> Condition {
        let namespace = &route.meta.name.namespace;
        let (kind, name) = (&parent.kind, parent.target(namespace));
        let (reason, problem, next_step) = match self {
            Self::NotSelected => (
                Reason::NoMatchingParent,
                "matches the parent reference".to_owned(),
                "check its `sectionName` and `port`, and the parent's status",
            ),
            Self::Kind => (
                Reason::NotAllowedByListeners,
                format!("allows {}s", route.kind.as_str()),
                "see the listeners' `supportedKinds`",
            ),
            Self::Namespace => (
                Reason::NotAllowedByListeners,
                format!("allows routes of namespace {namespace}"),
                "add it to the listener's `allowedRoutes.namespaces`",
            ),
            Self::Hostname => (
                Reason::NoMatchingListenerHostname,
                "serves one of the route's hostnames".to_owned(),
                "change `spec.hostnames`, or the listener's `hostname`",
            ),
            Self::OtherKind => (
                Reason::HostnameConflict,
                "has the route's hostnames free".to_owned(),
                "an HTTPRoute and a GRPCRoute cannot share a hostname, and the older one wins; \
                 give them different `spec.hostnames`",
            ),
        };
        let message = format!("no listener of {kind} {name} {problem}; {next_step}");
        Condition::unmet(ConditionKind::Accepted, reason, message)
    }
}
