//! A shift for callers who send a header: a rule of its own before the one for everybody.

use std::collections::BTreeMap;

use rialto_types::api::Precondition;
use rialto_types::id::{ResourceName, ServiceName};
use rialto_types::object::{Kind, Resource, Spec};
use rialto_types::route::{
    BY_HEADER, BackendRef, HeaderMatch, HttpMatch, HttpRule, ValueMatchKind,
};

use super::command::Put;
use super::shift::{Proposal, check_weights, refused, weighted};
use super::{Action, Refused, State};

impl State {
    /// The route that divides the calls with this header. It replaces another one for a header, and
    /// everybody else is served as before.
    pub fn propose_shift_by_header(
        &self,
        parent: &ServiceName,
        weights: &BTreeMap<ResourceName, u32>,
        header: HeaderMatch,
    ) -> Result<Proposal, Refused> {
        check_weights(parent, weights)?;
        if header.kind != ValueMatchKind::Exact {
            let reason = "it compares the whole value of a header".into();
            return Err(refused(parent, reason, "apply a route of your own for a pattern"));
        }
        let mut route = self.route_for_header(parent)?;
        let key = route.key();
        let held = self.get(&key).and_then(|document| document.metadata.resource_version);
        let precondition = held.map_or(Precondition::IfNoneMatch, Precondition::IfMatch);
        let Spec::HttpRoute(spec) = &mut route.spec else {
            let (reason, hint) = match held {
                Some(_) => (format!("{key} routes it"), "an HTTPRoute in its place can do it"),
                None => (
                    "it is not known to speak HTTP".into(),
                    "state the protocol of its port, or apply an HTTPRoute of your own",
                ),
            };
            return Err(refused(parent, reason, hint));
        };
        spec.rules.retain(|held| held.name.as_ref().is_none_or(|name| name.as_str() != BY_HEADER));
        let mut everybody = spec.rules.iter().filter(|rule| rule.matches_everything());
        let everybody = everybody.next().filter(|rule| !rule.redirects()).cloned();
        let everybody = everybody.unwrap_or_default();
        let rule = HttpRule {
            name: BY_HEADER.parse().ok(),
            matches: vec![HttpMatch { headers: vec![header], ..HttpMatch::default() }],
            backend_refs: weighted(&everybody.backend_refs, self.shares(parent, weights)),
            // Whatever else becomes of everybody's calls becomes of these.
            ..everybody
        };
        spec.rules.insert(0, rule);
        // Gateway API ranks a path or a method above any header.
        let precedes = |it: &HttpMatch| it.normalized().path.is_some() || it.method.is_some();
        let rules = spec.rules.iter().enumerate();
        let warnings = rules.filter(|(_, rule)| rule.matches.iter().any(precedes));
        let warnings = warnings.map(|(index, _)| {
            format!("not moved: rule {index} of {key} takes its requests whatever their headers")
        });
        let warnings = warnings.collect();
        let put = Put { resource: route, precondition, fresh_issuer: None };
        Ok(Proposal { action: Action::Put(Box::new(put)), warnings })
    }

    /// The service's HTTPRoute, or a new one. Routes of its TCP and UDP ports do not matter.
    fn route_for_header(&self, parent: &ServiceName) -> Result<Resource, Refused> {
        let routes = self.routes_of(parent);
        let mut of_http = routes.iter().filter(|route| route.key().kind == Kind::HttpRoute);
        if let (Some(route), None) = (of_http.next(), of_http.next()) {
            return Ok((*route).clone());
        }
        match self.route_of(parent)? {
            Some(route) => Ok(route.clone()),
            None => self.fresh_route(parent, vec![BackendRef::new(parent.name.clone(), 1)]),
        }
    }
}
