//! The conditions `gateways` and `port`, which decide where a match applies.

use std::collections::BTreeSet;

use crate::input::{Field, Object};

/// What `gateways` calls the callers in the mesh.
pub(super) const MESH: &str = "mesh";

/// The `http` rules of a VirtualService, as one listener or service has them.
#[derive(Clone)]
pub(super) struct Source<'a> {
    pub(super) object: &'a Object<'a>,
    /// The numbers of the rule and match, for each match that applies only elsewhere.
    skipped: BTreeSet<(usize, usize)>,
    /// It belongs to another listener, and only keeps its requests from this one's rules.
    pub(super) is_foreign: bool,
}

impl PartialEq for Source<'_> {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self.object, other.object)
            && (&self.skipped, self.is_foreign) == (&other.skipped, other.is_foreign)
    }
}

impl<'a> Source<'a> {
    /// `gateway` is [`MESH`] or a [`key`]. `ports` is empty if they are unknown.
    pub(super) fn new(object: &'a Object<'a>, gateway: &str, ports: &[u64]) -> Self {
        let mut skipped = BTreeSet::new();
        for (rule, field) in object.spec().get("http").items().into_iter().enumerate() {
            for (at, condition) in field.get("match").items().into_iter().enumerate() {
                let port = condition.get("port").number().filter(|it| *it != 0);
                let is_other = port.is_some_and(|it| !ports.is_empty() && !ports.contains(&it));
                if is_other || !has_gateway(condition, object, gateway) {
                    skipped.insert((rule, at));
                } else if port.is_some() && ports.len() != 1 {
                    let reason = "in the mesh, it needs a Service in the input with only this port";
                    condition.get("port").refuse(reason);
                }
            }
        }
        Self { object, skipped, is_foreign: false }
    }

    /// The number, field and matches of each rule that applies here.
    pub(super) fn rules(&self) -> Vec<(usize, Field<'a>, Vec<Field<'a>>)> {
        let rule = |(index, field): (usize, Field<'a>)| {
            let all = field.get("match").items();
            let own = all.iter().enumerate().filter(|it| !self.skipped.contains(&(index, it.0)));
            let own: Vec<_> = own.map(|it| *it.1).collect();
            (all.is_empty() || !own.is_empty()).then_some((index, field, own))
        };
        self.object.spec().get("http").items().into_iter().enumerate().filter_map(rule).collect()
    }
}

/// Whether a match applies at `gateway`. An invalid condition holds, and its match is refused.
pub(super) fn has_gateway(condition: Field<'_>, object: &Object<'_>, gateway: &str) -> bool {
    let field = condition.get("gateways");
    let names = field.texts();
    names.is_empty() || !field.is_clean() || names.iter().any(|it| resolve(it, object) == gateway)
}

pub(super) fn key(gateway: &Object<'_>) -> String {
    format!("{}/{}", gateway.namespace, gateway.name)
}

/// The [`key`] of the Gateway that a VirtualService names, or [`MESH`].
pub(super) fn resolve(name: &str, object: &Object<'_>) -> String {
    match (name.split_once('/'), &name.split('.').collect::<Vec<_>>()[..]) {
        _ if name == MESH => name.to_owned(),
        (Some((".", name)), _) => format!("{}/{name}", object.namespace),
        (Some(_), _) => name.to_owned(),
        (None, [name, namespace, ..]) => format!("{namespace}/{name}"),
        (None, _) => format!("{}/{name}", object.namespace),
    }
}
