//! The endpoints that a worker must not dial, because they lead back to this gateway.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use rialto_types::finding::{Finding, FindingLevel, FindingOwner};
use rialto_types::id::ServiceName;
use rialto_types::local::LocalTable;
use rialto_types::resource::service::Transport;

use super::tables::Tables;
use crate::limits;

pub(crate) type LoopTargets = BTreeMap<ServiceName, BTreeSet<(Transport, SocketAddr)>>;

#[derive(Debug, Default)]
pub(crate) struct LoopGuard {
    pub(crate) targets: RefCell<LoopTargets>,
    /// Set until an upgrade is finished: one service may lead to another in this way.
    pub(crate) only_warns: Cell<bool>,
}

impl LoopGuard {
    pub(crate) fn forbids(&self, service: &ServiceName, target: (Transport, SocketAddr)) -> bool {
        self.targets.borrow().get(service).is_some_and(|all| all.contains(&target))
            && !self.only_warns.get()
    }

    /// The table without the ports that must not be dialled.
    pub(crate) fn without_loops(&self, mut table: Arc<LocalTable>) -> Arc<LocalTable> {
        for service in self.targets.borrow().keys() {
            let Some(all) = Arc::make_mut(&mut table).services.get_mut(service) else { continue };
            for endpoint in Arc::make_mut(all) {
                let address = endpoint.address;
                let allows =
                    |transport, port| !self.forbids(service, (transport, (address, port).into()));
                endpoint.ports.retain(|_, port| allows(Transport::Tcp, *port));
                endpoint.udp_ports.retain(|_, port| allows(Transport::Udp, *port));
            }
        }
        table
    }

    pub(crate) fn findings(&self, tables: &Tables) -> Vec<Finding> {
        let (level, when) = match self.only_warns.get() {
            true => (FindingLevel::Warning, " after `rialto upgrade finish`"),
            false => (FindingLevel::Failed, ""),
        };
        let targets = self.targets.borrow();
        let used = targets.iter().filter(|(service, _)| {
            tables.frontend.as_ref().is_none_or(|frontend| frontend.routes_to(service))
        });
        let findings = used.filter_map(|(service, targets)| {
            let (_, address) = targets.first()?;
            let text =
                format!("endpoint {address} leads back to the gateway, so it gets no calls{when}");
            let owner = match service.is_local() {
                true => FindingOwner::Namespace(service.namespace.clone()),
                false => FindingOwner::Service(service.clone()),
            };
            let finding = Finding::new(&format!("service {service}"), level, text);
            Some(finding.with_fix("use the workload's own address and port").with_owner(owner))
        });
        findings.take(limits::LOOP_FINDINGS_MAX).collect()
    }
}
