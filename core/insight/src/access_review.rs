//! Answers questions about access, each with its reason.
//!
//! - `grants`: what a user may do, and who has a permission, by the rules of
//!   [`rialto_control::rbac`]
//! - `calls`, `matrix`: who may call a service, by the rules of [`rialto_routing::authorize`]
//! - `catalog`, `operations`: a service's API, and who may call each of its operations
//! - `gains`: whom a change newly allows, by the same rules
//!
//! An answer names only objects and people that the asking user may read. The exceptions are the
//! callers of their own services, and those who could grant them a permission.

mod callers;
mod calls;
mod catalog;
mod gains;
mod grantors;
mod grants;
mod identity;
mod matrix;
mod operations;
mod rules;
mod samples;
mod templates;

use std::collections::BTreeSet;

use rialto_control::liveness::LivenessReport;
use rialto_control::rbac::Permissions;
use rialto_control::state::{Reference, State};
use rialto_types::id::Namespace;
use rialto_types::object::{Kind, Resource};
use rialto_types::rbac::UserInfo;

pub(crate) use calls::denied_today;
pub use gains::gains;

/// One user who asks about one state.
#[derive(Debug)]
pub struct Reviewer<'a> {
    state: &'a State,
    user: &'a UserInfo,
    permissions: Permissions,
    liveness: LivenessReport,
}

impl<'a> Reviewer<'a> {
    pub fn new(state: &'a State, user: &'a UserInfo) -> Self {
        Self {
            state,
            user,
            permissions: Permissions::of(state, user),
            liveness: LivenessReport::default(),
        }
    }

    /// Adds the agents' probes, without which no service counts as closed to direct calls.
    #[must_use]
    pub fn with_liveness(self, liveness: LivenessReport) -> Self {
        Self { liveness, ..self }
    }

    /// The namespaces that a workspace names, a cluster reports, or an object is in.
    fn known_namespaces(&self) -> BTreeSet<Namespace> {
        let state = self.state;
        let references = state.resources(Kind::Workspace).flat_map(Resource::references);
        let named = references.filter_map(|(_, reference)| {
            if let Reference::Namespace(name) = reference {
                name.as_str().parse().ok()
            } else {
                None
            }
        });
        let reported = state.clusters().flat_map(|cluster| cluster.namespaces).flatten().cloned();
        let kinds = Kind::ALL.into_iter().filter(|kind| kind.is_namespaced());
        let used = kinds.flat_map(|kind| state.keys(kind, None)).filter_map(|key| key.namespace);
        let mut all = BTreeSet::<Namespace>::new();
        all.extend(named.chain(reported).chain(used));
        all
    }
}

#[cfg(test)]
mod tests;
