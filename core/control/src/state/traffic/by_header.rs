//! Header-based shifts: adds a rule for requests with a given header, ahead of the catch-all rule.

use std::collections::BTreeMap;

use rialto_types::api::Precondition;
use rialto_types::id::{ResourceName, ServiceName};
use rialto_types::object::{Kind, Resource, Spec};
use rialto_types::resource::route::{
    HEADER_SHIFT_RULE, HeaderMatch, HttpMatch, HttpRule, ValueMatchKind,
};

use super::shift::{ShiftProposal, check_weights, shift_error, with_weights};
use crate::state::command::Put;
use crate::state::{ApplyError, State};

impl State {
    /// Proposes a route that splits the requests with this header between backends. It replaces any
    /// earlier header-based shift and leaves other requests unchanged.
    pub fn propose_shift_by_header(
        &self,
        parent: &ServiceName,
        weights: &BTreeMap<ResourceName, u32>,
        header: HeaderMatch,
    ) -> Result<ShiftProposal, ApplyError> {
        check_weights(parent, weights)?;
        if header.kind != ValueMatchKind::Exact {
            let reason = "it compares the whole value of a header".into();
            return Err(shift_error(parent, reason, "apply a route of your own for a pattern"));
        }
        let mut route = self.route_for_header(parent)?;
        let key = route.key();
        let rule = self.get(&key).and_then(|document| document.metadata.resource_version);
        let precondition = rule.map_or(Precondition::IfNoneMatch, Precondition::IfMatch);
        let Spec::HttpRoute(spec) = &mut route.spec else {
            let (reason, hint) = match rule {
                Some(_) => (format!("{key} routes it"), "an HTTPRoute in its place can do it"),
                None => (
                    "it is not known to speak HTTP".into(),
                    "state the protocol of its port, or apply an HTTPRoute of your own",
                ),
            };
            return Err(shift_error(parent, reason, hint));
        };
        spec.rules.retain(|rule| {
            rule.name.as_ref().is_none_or(|name| name.as_str() != HEADER_SHIFT_RULE)
        });
        let mut catch_all = spec.rules.iter().filter(|rule| rule.matches_everything());
        let catch_all = catch_all.next().filter(|rule| !rule.redirects()).cloned();
        let catch_all = catch_all.unwrap_or_default();
        let rule = HttpRule {
            name: HEADER_SHIFT_RULE.parse().ok(),
            matches: vec![HttpMatch { headers: vec![header], ..HttpMatch::default() }],
            backend_refs: with_weights(
                &catch_all.backend_refs,
                self.resolve_backends(parent, weights),
            ),
            // Inherit filters, timeouts and retries from the catch-all rule.
            ..catch_all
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
        Ok(ShiftProposal { action: self.rewrite_action(put), warnings })
    }

    /// The service's HTTPRoute, or a new one. Routes of its TCP and UDP ports do not matter.
    fn route_for_header(&self, parent: &ServiceName) -> Result<Resource, ApplyError> {
        let routes = self.routes_of(parent);
        let mut of_http = routes.iter().filter(|route| route.key().kind == Kind::HttpRoute);
        if let (Some(route), None) = (of_http.next(), of_http.next()) {
            return Ok((*route).clone());
        }
        self.route_to_shift(parent)
    }
}
