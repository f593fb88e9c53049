//! Compiles Gateways and their routes into tables and statuses, as Gateway API 1.6 specifies.
//!
//! Routes are visited once, oldest first, so the older one wins every tie and every conflict. A
//! listener, route or reference that is invalid is rejected alone.

mod attach;
mod backends;
mod claims;
mod grants;
mod listener_sets;
mod listeners;
mod settings;
mod table;

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use rialto_types::edge::{
    BackendTarget, CertificateFiles, Condition, ConditionKind, EdgeRoute, EdgeSettings, EdgeTable,
    Gateway, GatewayParentRef, GatewayStatus, ListenerSet, ListenerStatus, ObjectName, Reason,
    ReferenceGrant, RouteKey, RouteKind, RouteParentStatus,
};
use rialto_types::id::ServiceName;
use rialto_types::map::Map;
use rialto_types::ordered::{CollectTree as _, SharedSort as _};

use super::inputs::{EdgeInputs, PortsByService};
use attach::{Attachment, Attachments, Candidate};
use backends::ResolvedRoute;
use grants::Grants;
use listener_sets::MergedSet;
pub use listener_sets::listener_set_secrets;
use listeners::{CheckedListener, ListenerOwner};

/// The tables and statuses of one cluster's Gateways.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EdgeCompilation {
    pub gateways: BTreeMap<ObjectName, CompiledGateway>,
    pub routes: RouteStatuses,
    /// The routes none of whose rules can forward a call.
    pub failing_routes: BTreeSet<RouteKey>,
}

/// One status for each parent that is among the Gateways; other routes have no entry.
pub type RouteStatuses = Map<RouteKey, Vec<RouteParentStatus>>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CompiledGateway {
    /// `None` if the Gateway's spec is rejected, or if its settings are and none are served. A
    /// running edge then keeps its table.
    pub table: Option<EdgeTable>,
    pub status: GatewayStatus,
    /// The ListenerSets that name the Gateway, allowed or not.
    pub listener_sets: BTreeMap<ObjectName, GatewayStatus>,
}

/// Compiles all Gateways of a cluster.
pub fn compile(inputs: &EdgeInputs) -> EdgeCompilation {
    EdgeCompiler::default().compile(inputs)
}

/// Compiles like [`compile`], and reuses the rules and statuses of the routes that its previous
/// input had too.
#[derive(Debug, Default)]
pub struct EdgeCompiler {
    /// In order of age.
    routes: Vec<CompiledRoute>,
    statuses: RouteStatuses,
    /// What the routes were compiled against.
    services: PortsByService,
    imports: Option<PortsByService>,
    failing_over: BTreeSet<ServiceName>,
    grants: Vec<ReferenceGrant>,
    gateways: Vec<Gateway>,
    listener_sets: Vec<ListenerSet>,
}

/// A route that has one of the Gateways as a parent.
#[derive(Debug)]
struct CompiledRoute {
    resolved: ResolvedRoute,
    /// For each parent that is among the Gateways, with its index in `parentRefs`.
    attachments: Vec<(usize, Attachment)>,
}

impl EdgeCompiler {
    pub fn compile(&mut self, inputs: &EdgeInputs) -> EdgeCompilation {
        let mut reusable = self.take_reusable(inputs);
        let grants = Grants::new(&inputs.grants);
        let has_grpc = inputs.routes.iter().any(|route| route.kind == RouteKind::Grpc);
        let drafts = inputs
            .gateways
            .iter()
            .map(|it| (&it.meta.name, Draft::new(it, inputs, &grants, has_grpc)));
        let mut drafts: BTreeMap<&ObjectName, Draft<'_>> = drafts.collect_tree();
        let sets =
            inputs.listener_sets.iter().map(|it| (&it.meta.name, &it.gateway)).collect_tree();
        let mut oldest_first: Vec<&Arc<EdgeRoute>> = inputs.routes.iter().collect();
        oldest_first.shared_sort_by(|a, b| compare_age(a, b));
        let mut changed = Vec::new();
        for route in oldest_first {
            let attachments = attach(route, self.routes.len(), &sets, &mut drafts, inputs);
            if attachments.is_empty() {
                continue;
            }
            let before = reusable.remove(&Arc::as_ptr(route));
            let is_unchanged = before.as_ref().is_some_and(|it| it.attachments == attachments);
            let resolved =
                before.map_or_else(|| backends::resolve(route, inputs, &grants), |it| it.resolved);
            let compiled = CompiledRoute { resolved, attachments };
            if !is_unchanged {
                changed.push((route.key(), compiled.statuses(&sets, &drafts)));
            }
            self.routes.push(compiled);
        }
        for gone in reusable.values() {
            self.statuses.remove(&gone.resolved.route.key());
        }
        self.statuses.extend(changed);
        let routes: Vec<&ResolvedRoute> = self.routes.iter().map(|it| &it.resolved).collect();
        let gateways = drafts.iter().map(|(&name, it)| (name.clone(), it.finish(&routes)));
        let is_invalid = |it: &BackendTarget| matches!(it, BackendTarget::Invalid { .. });
        let failing =
            routes.iter().filter(|it| it.rules.iter().all(|rule| rule.always_fails(is_invalid)));
        let failing_routes = failing.map(|it| it.route.key()).collect_tree();
        EdgeCompilation {
            gateways: gateways.collect_tree(),
            routes: self.statuses.clone(),
            failing_routes,
        }
    }

    /// The compiled routes by their address; none if anything that they refer to has changed.
    fn take_reusable(&mut self, inputs: &EdgeInputs) -> BTreeMap<*const EdgeRoute, CompiledRoute> {
        let EdgeInputs { services, imports, grants, gateways, listener_sets, .. } = inputs;
        if (services, imports, grants, gateways)
            != (&self.services, &self.imports, &self.grants, &self.gateways)
            || *listener_sets != self.listener_sets
            || inputs.failing_over != self.failing_over
        {
            *self = Self {
                failing_over: inputs.failing_over.clone(),
                grants: grants.clone(),
                gateways: gateways.clone(),
                listener_sets: listener_sets.clone(),
                ..Self::default()
            };
        }
        // The next comparison is cheap if it finds the same allocation.
        (self.services, self.imports) = (services.clone(), imports.clone());
        self.routes.drain(..).map(|it| (Arc::as_ptr(&it.resolved.route), it)).collect_tree()
    }
}

/// The older route first, then by the text `NAMESPACE/NAME`.
fn compare_age(a: &EdgeRoute, b: &EdgeRoute) -> Ordering {
    fn text(name: &ObjectName) -> impl Iterator<Item = u8> {
        name.namespace.as_str().bytes().chain([b'/']).chain(name.name.bytes())
    }
    let by_time = a.meta.created_at.cmp(&b.meta.created_at);
    by_time.then_with(|| text(&a.meta.name).cmp(text(&b.meta.name))).then(a.kind.cmp(&b.kind))
}

/// The Gateway of each ListenerSet.
type SetGateways<'a> = BTreeMap<&'a ObjectName, &'a ObjectName>;

fn gateway_of(
    parent: &GatewayParentRef,
    route: &EdgeRoute,
    sets: &SetGateways<'_>,
) -> Option<ObjectName> {
    let name = parent.target(&route.meta.name.namespace);
    if parent.kind == ListenerSet::KIND { sets.get(&name).copied().cloned() } else { Some(name) }
}

/// Offers the route to each of its parents that is among the Gateways.
fn attach(
    route: &EdgeRoute,
    index: usize,
    sets: &SetGateways<'_>,
    drafts: &mut BTreeMap<&ObjectName, Draft<'_>>,
    inputs: &EdgeInputs,
) -> Vec<(usize, Attachment)> {
    let attached = route.parents.iter().enumerate().filter_map(|(at, parent)| {
        let draft = drafts.get_mut(&gateway_of(parent, route, sets)?)?;
        let candidate = Candidate { index, route, parent };
        Some((at, draft.attachments.attach(candidate, &draft.listeners, inputs)))
    });
    attached.collect()
}

impl CompiledRoute {
    fn statuses(
        &self,
        sets: &SetGateways<'_>,
        drafts: &BTreeMap<&ObjectName, Draft<'_>>,
    ) -> Vec<RouteParentStatus> {
        let route = &self.resolved.route;
        let status = |(at, attachment): &(usize, Attachment)| {
            let parent = &route.parents[*at];
            let listeners = &drafts[&gateway_of(parent, route, sets)?].listeners;
            let mut conditions = vec![attachment.to_condition(route, parent, listeners)];
            conditions.extend(self.resolved.condition.clone());
            let faults: Vec<String> = route.faults().map(ToString::to_string).collect();
            if conditions[0].is_true && !faults.is_empty() {
                // Gateway API prescribes the first two words.
                let message = format!("Dropped Rule: {}", faults.join("; "));
                let kind = ConditionKind::PartiallyInvalid;
                conditions.push(Condition::met(kind, Reason::UnsupportedValue, message));
            }
            Some(RouteParentStatus { parent: parent.clone(), conditions })
        };
        self.attachments.iter().filter_map(status).collect()
    }
}

/// The Secrets that a Gateway itself names and may use.
pub fn permitted_secrets(gateway: &Gateway, grants: &[ReferenceGrant]) -> BTreeSet<ObjectName> {
    let grants = Grants::new(grants);
    let owner = ListenerOwner::gateway(gateway);
    let listeners = gateway.spec.iter().flat_map(|spec| &spec.listeners);
    let for_backends = gateway.spec.iter().filter_map(|spec| spec.tls.client_certificate());
    let references = listeners.flat_map(listeners::certificate_refs).chain(for_backends);
    references.filter_map(|it| listeners::permitted_secret(it, owner, &grants).ok()).collect_tree()
}

/// A Gateway while routes attach to it.
struct Draft<'a> {
    gateway: &'a Gateway,
    settings: Option<EdgeSettings>,
    /// The `Accepted` condition, if the spec or a setting is invalid.
    rejection: Option<Condition>,
    /// The first `own_count` are the Gateway's, and the others those of `sets`.
    listeners: Vec<CheckedListener<'a>>,
    own_count: usize,
    sets: Vec<MergedSet<'a>>,
    attachments: Attachments,
    /// The one for backends.
    certificate: Option<Result<CertificateFiles, Condition>>,
}

impl<'a> Draft<'a> {
    fn new(
        gateway: &'a Gateway,
        inputs: &'a EdgeInputs,
        grants: &Grants<'_>,
        has_grpc: bool,
    ) -> Self {
        let (mut settings, rejection) = settings::resolve(gateway, inputs);
        let mut listeners = listeners::check(gateway, inputs, grants);
        let own_count = listeners.len();
        let mut unserved = EdgeSettings::default();
        let merged = settings.as_mut().unwrap_or(&mut unserved);
        let sets = listener_sets::merge(gateway, inputs, grants, &mut listeners, merged);
        let attachments = Attachments::new(listeners.len(), has_grpc);
        let certificate = listeners::client_certificate(gateway, inputs, grants);
        Self { gateway, settings, rejection, listeners, own_count, sets, attachments, certificate }
    }

    fn finish(&self, routes: &[&ResolvedRoute]) -> CompiledGateway {
        let conditions = match &self.rejection {
            None => self.conditions(),
            Some(rejection) => {
                let programmed = Condition::unmet(
                    ConditionKind::Programmed,
                    Reason::Invalid,
                    &rejection.message,
                );
                vec![rejection.clone(), programmed]
            }
        };
        let listeners = self.listener_statuses(0..self.own_count, self.rejection.as_ref());
        let sets =
            self.sets.iter().map(|(set, it)| (set.meta.name.clone(), self.set_status(it.clone())));
        CompiledGateway {
            table: self.settings.clone().map(|settings| self.table(settings, routes)),
            status: GatewayStatus { conditions, listeners },
            listener_sets: sets.collect_tree(),
        }
    }

    fn set_status(&self, merged: Result<Range<usize>, Condition>) -> GatewayStatus {
        let rejection = self.rejection.as_ref().map(|_| listener_sets::parent_not_accepted());
        let listeners =
            self.listener_statuses(merged.clone().unwrap_or_default(), rejection.as_ref());
        let checked = merged.and_then(|range| rejection.map_or(Ok(&self.listeners[range]), Err));
        GatewayStatus { conditions: listener_sets::conditions(checked), listeners }
    }

    fn listener_statuses(
        &self,
        range: Range<usize>,
        rejection: Option<&Condition>,
    ) -> Vec<ListenerStatus> {
        range.map(|at| self.listeners[at].status(self.attachments.count(at), rejection)).collect()
    }

    fn table(&self, settings: EdgeSettings, routes: &[&ResolvedRoute]) -> EdgeTable {
        let name = self.gateway.meta.name.clone();
        let table = table::build(name, settings, &self.listeners, &self.attachments, routes);
        EdgeTable { client_certificate: self.certificate.clone().and_then(Result::ok), ..table }
    }

    /// The conditions of a Gateway whose spec and settings are valid.
    fn conditions(&self) -> Vec<Condition> {
        use ConditionKind::{Accepted, Programmed};
        let own = &self.listeners[..self.own_count];
        let names = |is_valid: bool| {
            let listeners = own.iter().filter(|it| it.is_programmed() == is_valid);
            listeners.map(|it| it.spec.name.as_str()).collect::<Vec<_>>().join(", ")
        };
        let (valid, invalid) = (names(true), names(false));
        let accepted = if invalid.is_empty() {
            Condition::met(Accepted, Reason::Accepted, "all listeners are valid")
        } else {
            let valid = if valid.is_empty() { "none" } else { valid.as_str() };
            Condition {
                kind: Accepted,
                is_true: own.iter().any(CheckedListener::is_accepted),
                reason: Reason::ListenersNotValid,
                message: format!(
                    "invalid listeners: {invalid}; valid listeners: {valid}; see `status.listeners`"
                ),
            }
        };
        let programmed = if valid.is_empty() {
            Condition::unmet(Programmed, Reason::Invalid, "no listener can serve")
        } else {
            Condition::met(Programmed, Reason::Programmed, "the Gateway is programmed")
        };
        [accepted, programmed].into_iter().chain(self.tls_conditions()).collect()
    }

    fn tls_conditions(&self) -> impl Iterator<Item = Condition> {
        let valid = Condition::met(
            ConditionKind::ResolvedRefs,
            Reason::ResolvedRefs,
            "the client certificate is valid",
        );
        let resolved = self.certificate.clone().map(|found| found.err().unwrap_or(valid));
        let mut validations = self.listeners.iter().flat_map(|it| &it.client_validation);
        let insecure = validations.any(|it| it.is_optional).then(|| {
            let kind = ConditionKind::InsecureFrontendValidationMode;
            Condition::met(kind, Reason::ConfigurationChanged, "clients need no valid certificate")
        });
        resolved.into_iter().chain(insecure)
    }
}
