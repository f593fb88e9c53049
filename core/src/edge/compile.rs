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

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rialto_types::edge::{
    Condition, ConditionKind, EdgeRoute, EdgeSettings, EdgeTable, Gateway, GatewayStatus,
    ObjectName, Reason, ReferenceGrant, RouteKey, RouteParentStatus,
};

use super::inputs::{EdgeInputs, PortsByService};
use attach::{Attachments, Candidate};
use backends::ResolvedRoute;
use grants::Grants;
use listeners::CheckedListener;

/// The tables and statuses of one cluster's Gateways.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EdgeCompilation {
    pub gateways: BTreeMap<ObjectName, CompiledGateway>,
    /// One status for each parent that is among the Gateways; other routes have no entry.
    pub routes: BTreeMap<RouteKey, Vec<RouteParentStatus>>,
}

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

/// Compiles like [`compile`], and reuses the rules of the routes that its previous input had too.
#[derive(Debug, Default)]
pub struct EdgeCompiler {
    resolved: Vec<ResolvedRoute>,
    /// What the routes were resolved against.
    services: PortsByService,
    imports: Option<PortsByService>,
    grants: Vec<ReferenceGrant>,
}

impl EdgeCompiler {
    pub fn compile(&mut self, inputs: &EdgeInputs) -> EdgeCompilation {
        let mut reusable = self.take_reusable(inputs);
        let grants = Grants::new(&inputs.grants);
        let mut drafts: BTreeMap<&ObjectName, Draft<'_>> = BTreeMap::new();
        for gateway in &inputs.gateways {
            let listeners = listeners::check(gateway, inputs, &grants);
            let attachments = Attachments::new(listeners.len());
            drafts.insert(&gateway.meta.name, Draft { gateway, listeners, attachments });
        }
        let mut oldest_first: Vec<&Arc<EdgeRoute>> = inputs.routes.iter().collect();
        oldest_first
            .sort_by_cached_key(|it| (it.meta.created_at, it.meta.name.to_string(), it.kind));
        let mut routes = BTreeMap::new();
        for route in oldest_first {
            let mut statuses = Vec::new();
            for parent in &route.parents {
                let name = parent.gateway(&route.meta.name.namespace);
                let Some(draft) = drafts.get_mut(&name) else { continue };
                let candidate = Candidate { index: self.resolved.len(), route, parent };
                let conditions =
                    vec![draft.attachments.attach(candidate, &draft.listeners, inputs)];
                statuses.push(RouteParentStatus { parent: parent.clone(), conditions });
            }
            if statuses.is_empty() {
                continue;
            }
            let references = reusable.remove(&Arc::as_ptr(route));
            let references =
                references.unwrap_or_else(|| backends::resolve(route, inputs, &grants));
            for status in &mut statuses {
                status.conditions.extend(references.condition.clone());
            }
            self.resolved.push(references);
            routes.insert(route.key(), statuses);
        }
        let gateways =
            drafts.iter().map(|(&name, it)| (name.clone(), it.finish(inputs, &self.resolved)));
        EdgeCompilation { gateways: gateways.collect(), routes }
    }

    /// The resolved routes by their address; none if anything that they refer to has changed.
    fn take_reusable(&mut self, inputs: &EdgeInputs) -> BTreeMap<*const EdgeRoute, ResolvedRoute> {
        let EdgeInputs { services, imports, grants, .. } = inputs;
        let is_valid = (services, imports, grants) == (&self.services, &self.imports, &self.grants);
        (self.services, self.imports, self.grants) =
            (services.clone(), imports.clone(), grants.clone());
        let resolved = self.resolved.drain(..).filter(|_| is_valid);
        resolved.map(|it| (Arc::as_ptr(&it.route), it)).collect()
    }
}

/// The Secrets that a Gateway's listeners name and may use. No other Secret needs to be read.
pub fn permitted_secrets(gateway: &Gateway, grants: &[ReferenceGrant]) -> BTreeSet<ObjectName> {
    let grants = Grants::new(grants);
    let namespace = &gateway.meta.name.namespace;
    let listeners = gateway.spec.iter().flat_map(|spec| &spec.listeners);
    let references = listeners.flat_map(listeners::certificate_refs);
    references.filter_map(|it| listeners::permitted_secret(it, namespace, &grants).ok()).collect()
}

/// A Gateway while routes attach to it.
struct Draft<'a> {
    gateway: &'a Gateway,
    listeners: Vec<CheckedListener<'a>>,
    attachments: Attachments,
}

impl Draft<'_> {
    fn finish(&self, inputs: &EdgeInputs, routes: &[ResolvedRoute]) -> CompiledGateway {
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
                let served = served.filter(|_| rejection.reason == Reason::InvalidParameters);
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

    fn table(&self, settings: EdgeSettings, routes: &[ResolvedRoute]) -> EdgeTable {
        let name = self.gateway.meta.name.clone();
        table::build(name, settings, &self.listeners, &self.attachments, routes)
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
        vec![accepted, programmed]
    }
}
