//! Decides whether a reference may cross namespaces.

use std::collections::BTreeMap;

use rialto_types::edge::{GATEWAY_GROUP, GrantTo, ObjectName, ReferenceGrant};
use rialto_types::id::Namespace;

/// ReferenceGrants by the namespace that grants, and the namespace and kind that may refer.
pub(super) struct Grants<'a> {
    targets: BTreeMap<(&'a str, &'a str, &'a str), Vec<&'a GrantTo>>,
}

/// One reference from a Gateway or route.
#[derive(Clone, Copy)]
pub(super) struct CrossReference<'a> {
    pub(super) from_kind: &'a str,
    pub(super) from_namespace: &'a Namespace,
    pub(super) to_group: &'a str,
    pub(super) to_kind: &'a str,
    pub(super) to: &'a ObjectName,
}

#[derive(Debug, thiserror::Error)]
#[error(
    "no ReferenceGrant lets {from_kind}s of namespace {from_namespace} refer to {to_kind} {to}; \
     create one in namespace {}",
    .to.namespace
)]
pub(super) struct NotPermitted<'a> {
    from_kind: &'a str,
    from_namespace: &'a Namespace,
    to_kind: &'a str,
    to: &'a ObjectName,
}

impl<'a> Grants<'a> {
    pub(super) fn new(grants: &'a [ReferenceGrant]) -> Self {
        let mut targets: BTreeMap<_, Vec<&GrantTo>> = BTreeMap::new();
        for grant in grants {
            for from in grant.from.iter().filter(|from| from.group == GATEWAY_GROUP) {
                let key = (grant.namespace.as_str(), from.namespace.as_str(), from.kind.as_str());
                targets.entry(key).or_default().extend(&grant.to);
            }
        }
        Self { targets }
    }

    /// The error is the same whether or not the target exists.
    pub(super) fn check<'r>(&self, reference: CrossReference<'r>) -> Result<(), NotPermitted<'r>> {
        let CrossReference { from_kind, from_namespace, to_group, to_kind, to } = reference;
        let key = (to.namespace.as_str(), from_namespace.as_str(), from_kind);
        let names_target = |granted: &&GrantTo| {
            granted.group == to_group
                && granted.kind == to_kind
                && granted.name.as_ref().is_none_or(|name| *name == to.name)
        };
        if to.namespace == *from_namespace
            || self.targets.get(&key).is_some_and(|granted| granted.iter().any(names_target))
        {
            return Ok(());
        }
        Err(NotPermitted { from_kind, from_namespace, to_kind, to })
    }
}
