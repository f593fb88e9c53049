//! Builds the actions that tests apply most.

use std::collections::BTreeMap;

use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::object::Resource;
use rialto_types::report::{ReportChange, ReportedService};

use super::session;
use crate::state::command::Put;
use crate::state::{Action, Precondition};

pub fn put_of(resource: Resource) -> Action {
    let fresh_issuer = Some(session::issuer(resource.metadata.name.as_str()));
    Action::Put(Box::new(Put { resource, precondition: Precondition::None, fresh_issuer }))
}

pub fn report(
    cluster: ClusterName,
    base: Option<u64>,
    revision: u64,
    services: BTreeMap<ServiceName, ReportedService>,
) -> ReportChange {
    ReportChange {
        cluster,
        epoch: 1,
        base,
        revision,
        namespaces: None,
        gateways: Vec::new(),
        services,
        removed: Vec::new(),
        virtual_ips: None,
    }
}
