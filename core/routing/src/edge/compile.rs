//! Compiles Gateways and their routes into tables and statuses, as Gateway API 1.6 specifies.
//!
//! Routes are visited once, oldest first, so the older one wins every tie and every conflict. A
//! listener, route or reference that is invalid is rejected alone.

mod attach;
mod backends;
mod claims;
mod grants;
mod listeners;
mod settings;
mod table;

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rialto_types::edge::{
    CertificateFiles, Condition, ConditionKind, EdgeRoute, EdgeSettings, EdgeTable, Gateway,
    GatewayStatus, ObjectName, Reason, ReferenceGrant, RouteKey, RouteKind, RouteParentStatus,
};
use rialto_types::map::Map;

use super::inputs::{EdgeInputs, PortsByService};
use attach::{Attachment, Attachments, Candidate};
use backends::ResolvedRoute;
use grants::Grants;
use listeners::CheckedListener;

/// The tables and statuses of one cluster's Gateways.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EdgeCompilation {
    pub gateways: BTreeMap<ObjectName, CompiledGateway>,
    pub routes: RouteStatuses,
}

/// One status for each parent that is among the Gateways; other routes have no entry.
pub type RouteStatuses = Map<RouteKey, Vec<RouteParentStatus>>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CompiledGateway {
    /// `None` if the Gateway's spec is rejected, or if its settings are and none are served. A
    /// running edge then keeps its table.
    pub table: Option<EdgeTable>,
    pub status: GatewayStatus,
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
    grants: Vec<ReferenceGrant>,
    gateways: Vec<Gateway>,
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
        let mut drafts: BTreeMap<&ObjectName, Draft<'_>> = BTreeMap::new();
        for gateway in &inputs.gateways {
            let listeners = listeners::check(gateway, inputs, &grants);
            let attachments = Attachments::new(listeners.len(), has_grpc);
            let certificate = listeners::client_certificate(gateway, inputs, &grants);
            drafts
                .insert(&gateway.meta.name, Draft { gateway, listeners, attachments, certificate });
        }
        let mut oldest_first: Vec<&Arc<EdgeRoute>> = inputs.routes.iter().collect();
        oldest_first.sort_by(|a, b| compare_age(a, b));
        let mut changed = Vec::new();
        for route in oldest_first {
            let attachments = attach(route, self.routes.len(), &mut drafts, inputs);
            if attachments.is_empty() {
                continue;
            }
            let before = reusable.remove(&Arc::as_ptr(route));
            let is_unchanged = before.as_ref().is_some_and(|it| it.attachments == attachments);
            let resolved =
                before.map_or_else(|| backends::resolve(route, inputs, &grants), |it| it.resolved);
            let compiled = CompiledRoute { resolved, attachments };
            if !is_unchanged {
                changed.push((route.key(), compiled.statuses(&drafts)));
            }
            self.routes.push(compiled);
        }
        for gone in reusable.values() {
            self.statuses.remove(&gone.resolved.route.key());
        }
        self.statuses.extend(changed);
        let routes: Vec<&ResolvedRoute> = self.routes.iter().map(|it| &it.resolved).collect();
        let gateways = drafts.iter().map(|(&name, it)| (name.clone(), it.finish(inputs, &routes)));
        EdgeCompilation { gateways: gateways.collect(), routes: self.statuses.clone() }
    }

    /// The compiled routes by their address; none if anything that they refer to has changed.
    fn take_reusable(&mut self, inputs: &EdgeInputs) -> BTreeMap<*const EdgeRoute, CompiledRoute> {
        let EdgeInputs { services, imports, grants, gateways, .. } = inputs;
        if (services, imports, grants, gateways)
            != (&self.services, &self.imports, &self.grants, &self.gateways)
        {
            *self = Self { grants: grants.clone(), gateways: gateways.clone(), ..Self::default() };
        }
        // The next comparison is cheap if it finds the same allocation.
        (self.services, self.imports) = (services.clone(), imports.clone());
        self.routes.drain(..).map(|it| (Arc::as_ptr(&it.resolved.route), it)).collect()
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

/// Offers the route to each of its parents that is among the Gateways.
fn attach(
    route: &EdgeRoute,
    index: usize,
    drafts: &mut BTreeMap<&ObjectName, Draft<'_>>,
    inputs: &EdgeInputs,
) -> Vec<(usize, Attachment)> {
    let attached = route.parents.iter().enumerate().filter_map(|(at, parent)| {
        let draft = drafts.get_mut(&parent.gateway(&route.meta.name.namespace))?;
        let candidate = Candidate { index, route, parent };
        Some((at, draft.attachments.attach(candidate, &draft.listeners, inputs)))
    });
    attached.collect()
}

impl CompiledRoute {
    fn statuses(&self, drafts: &BTreeMap<&ObjectName, Draft<'_>>) -> Vec<RouteParentStatus> {
        let route = &self.resolved.route;
        let status = |(at, attachment): &(usize, Attachment)| {
            let parent = &route.parents[*at];
            let listeners = &drafts[&parent.gateway(&route.meta.name.namespace)].listeners;
            let mut conditions = vec![attachment.to_condition(route, parent, listeners)];
            conditions.extend(self.resolved.condition.clone());
            RouteParentStatus { parent: parent.clone(), conditions }
        };
        self.attachments.iter().map(status).collect()
    }
}

/// The Secrets that a Gateway's listeners name and may use. No other Secret needs to be read.
pub fn permitted_secrets(gateway: &Gateway, grants: &[ReferenceGrant]) -> BTreeSet<ObjectName> {
    let grants = Grants::new(grants);
    let namespace = &gateway.meta.name.namespace;
    let listeners = gateway.spec.iter().flat_map(|spec| &spec.listeners);
    let for_backends = gateway.spec.iter().filter_map(|spec| spec.tls.client_certificate());
    let references = listeners.flat_map(listeners::certificate_refs).chain(for_backends);
    references.filter_map(|it| listeners::permitted_secret(it, namespace, &grants).ok()).collect()
}

/// A Gateway while routes attach to it.
struct Draft<'a> {
    gateway: &'a Gateway,
    listeners: Vec<CheckedListener<'a>>,
    attachments: Attachments,
    /// The one for backends.
    certificate: Option<Result<CertificateFiles, Condition>>,
}

impl Draft<'_> {
    fn finish(&self, inputs: &EdgeInputs, routes: &[&ResolvedRoute]) -> CompiledGateway {
        let settings = settings::resolve(self.gateway, inputs);
        let listeners = self.listeners.iter().enumerate().map(|(at, listener)| {
            listener.status(self.attachments.count(at), settings.as_ref().err())
        });
        let listeners = listeners.collect();
        let (table, conditions) = match settings {
            Ok(settings) => (Some(self.table(settings, routes)), self.conditions()),
            Err(rejection) => {
                // A misspelt setting must not keep a deleted route in service.
                let served = inputs.served_settings.get(&self.gateway.meta.name);
                let served = served.filter(|it| {
                    rejection.reason == Reason::InvalidParameters
                        && self
                            .gateway
                            .spec
                            .iter()
                            .all(|spec| settings::check_listeners(it, spec).is_ok())
                });
                let table = served.map(|settings| self.table(settings.clone(), routes));
                let kept =
                    if table.is_some() { "; the last valid settings stay in use" } else { "" };
                let message = format!("{}{kept}", rejection.message);
                let programmed =
                    Condition::unmet(ConditionKind::Programmed, Reason::Invalid, message);
                (table, vec![rejection, programmed])
            }
        };
        CompiledGateway { table, status: GatewayStatus { conditions, listeners } }
    }

    fn table(&self, settings: EdgeSettings, routes: &[&ResolvedRoute]) -> EdgeTable {
        let name = self.gateway.meta.name.clone();
        let table = table::build(name, settings, &self.listeners, &self.attachments, routes);
        EdgeTable { client_certificate: self.certificate.clone().and_then(Result::ok), ..table }
    }

    /// The conditions of a Gateway whose spec and settings are valid.
    fn conditions(&self) -> Vec<Condition> {
        use ConditionKind::{Accepted, Programmed};
        let names = |is_valid: bool| {
            let listeners = self.listeners.iter().filter(|it| it.is_programmed() == is_valid);
            listeners.map(|it| it.spec.name.as_str()).collect::<Vec<_>>().join(", ")
        };
        let (valid, invalid) = (names(true), names(false));
        let accepted = if invalid.is_empty() {
            Condition::met(Accepted, Reason::Accepted, "all listeners are valid")
        } else {
            let valid = if valid.is_empty() { "none" } else { valid.as_str() };
            Condition {
                kind: Accepted,
                is_true: self.listeners.iter().any(CheckedListener::is_accepted),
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
