//! The access matrix: which workspaces or namespaces may call which services.

use std::collections::{BTreeMap, BTreeSet};

use rialto_types::api::access_review::{
    AccessMatrix, AccessMatrixQuery, AccessMatrixRow, CallerGroup, CallerGrouping,
};
use rialto_types::id::{Namespace, ServiceName};
use rialto_types::object::{Kind, Permission};
use rialto_types::rbac::{Location, Scope, Verb};

use super::Reviewer;
use super::samples::{CallSamples, example_namespace};
use crate::{direct_access, limits};

impl Reviewer<'_> {
    pub fn access_matrix(&self, query: &AccessMatrixQuery) -> AccessMatrix {
        let mut columns = self.caller_columns(query);
        let callers_omitted = count(columns.len().saturating_sub(limits::MATRIX_COLUMNS_MAX - 1));
        columns.truncate(limits::MATRIX_COLUMNS_MAX - 1);
        let shown: BTreeSet<Namespace> =
            columns.iter().flat_map(|(_, namespaces)| namespaces).cloned().collect();
        let row = |service: &ServiceName| {
            let mut samples = CallSamples::new(self.state, service);
            let mut cells: Vec<_> =
                columns.iter().map(|(_, members)| samples.access_of_namespaces(members)).collect();
            cells.push(samples.access_of_others(&shown));
            let direct_access =
                direct_access::by_cluster(self.state, &self.liveness.agents, service);
            AccessMatrixRow { service: service.clone(), cells, direct_access }
        };
        let services = self.matrix_services(query);
        let page = services.iter().skip(query.offset as usize).take(limits::MATRIX_ROWS_MAX);
        let rows = page.map(|service| row(service)).collect();
        let others = CallerGroup { name: "all others".into(), location: None };
        AccessMatrix {
            revision: self.state.revision(),
            callers: columns.into_iter().map(|(group, _)| group).chain([others]).collect(),
            rows,
            services_total: count(services.len()),
            callers_omitted,
        }
    }

    /// The services that match the query and whose policies the user may read.
    fn matrix_services(&self, query: &AccessMatrixQuery) -> Vec<&ServiceName> {
        let reads_policies = Permission::new(Verb::Read, Kind::AccessPolicy);
        let is_shown = |service: &&ServiceName| {
            let namespace = &service.namespace;
            let location = Location::Namespace(namespace.clone());
            query.namespace.as_ref().is_none_or(|wanted| wanted == namespace)
                && query.search.as_ref().is_none_or(|it| service.to_string().contains(it.as_str()))
                && self.permissions.allows(self.state, reads_policies, &location)
                && self.permissions.may_read_services(self.state, namespace)
        };
        self.state.services().filter(is_shown).collect()
    }

    /// The groups of callers that the user may read, each with its namespaces.
    fn caller_columns(&self, query: &AccessMatrixQuery) -> Vec<(CallerGroup, Vec<Namespace>)> {
        let mut groups: BTreeMap<Location, (String, Vec<Namespace>)> = BTreeMap::new();
        let mut known = self.known_namespaces();
        if query.by == CallerGrouping::Workspace {
            let workspaces = self.state.resources(Kind::Workspace);
            let patterns = workspaces.flat_map(|it| self.state.namespaces_of(&it.metadata.name));
            known.extend(patterns.map(example_namespace));
        }
        let known = known.into_iter();
        for namespace in known.filter(|it| self.permissions.may_read_services(self.state, it)) {
            let workspace = self.state.workspace_of(&namespace);
            let (location, name) = match workspace.filter(|_| query.by == CallerGrouping::Workspace)
            {
                Some(name) => (Location::Scope(Scope::Workspace(name.clone())), name.to_string()),
                None => (Location::Namespace(namespace.clone()), namespace.to_string()),
            };
            if query.caller.as_ref().is_none_or(|text| name.contains(text.as_str())) {
                groups.entry(location).or_insert((name, Vec::new())).1.push(namespace);
            }
        }
        let column = |(location, (name, namespaces))| {
            (CallerGroup { name, location: Some(location) }, namespaces)
        };
        groups.into_iter().map(column).collect()
    }
}

fn count(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}
