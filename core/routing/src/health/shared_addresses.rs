//! Finds the endpoint addresses that services of two workspaces claim.

use std::collections::{BTreeMap, BTreeSet};

use rialto_types::finding::{Finding, FindingLevel};
use rialto_types::id::NamespaceOwners;
use rialto_types::local::{LocalEndpoint, LocalTable};
use rialto_types::text::abbreviate;

use crate::limits;

/// Such a server can be called under either name, so neither workspace's policies protect it. The
/// namespaces outside all workspaces count as one more owner.
pub fn shared_addresses(owners: &NamespaceOwners, table: &LocalTable) -> Option<Finding> {
    let mut first_claims = BTreeMap::new();
    let mut shared = BTreeSet::new();
    for (service, endpoints) in &table.services {
        let owner = owners.get(service.namespace.as_str());
        for target in endpoints.iter().flat_map(LocalEndpoint::targets) {
            let (first, first_owner) = *first_claims.entry(target).or_insert((service, owner));
            if first_owner != owner {
                shared.insert(format!("{} ({first} and {service})", target.1));
            }
        }
    }
    if shared.is_empty() {
        return None;
    }
    let text = format!(
        "services of different workspaces share an endpoint, so a caller that one denies can reach \
         it through the other: {}",
        abbreviate(&Vec::from_iter(shared), limits::SHARED_ADDRESSES_SHOWN_MAX)
    );
    let fix = "remove the endpoint from the service that does not own the server";
    Some(Finding::new("endpoint addresses", FindingLevel::Warning, text).with_fix(fix))
}
