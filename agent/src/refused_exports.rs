//! The exports that the control plane does not take: no grant covers them, or they are too large.

use std::collections::{BTreeMap, BTreeSet};

use rialto_types::error::Code;
use rialto_types::id::{Namespace, ServiceName};

use crate::limits;

/// The services that are left out of the report, each with the limit that it exceeds.
pub type OversizedServices = BTreeMap<ServiceName, String>;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RefusedExports {
    /// Those without a grant, as of the control plane's last heartbeat.
    namespaces: BTreeSet<Namespace>,
    pub(crate) oversized: OversizedServices,
}

impl RefusedExports {
    pub(crate) fn parse(namespaces: &[String]) -> Self {
        let namespaces = namespaces.iter().filter_map(|namespace| namespace.parse().ok()).collect();
        Self { namespaces, ..Self::default() }
    }

    /// Why a service's export is refused; `None` if it is not.
    pub(crate) fn reason(&self, service: &ServiceName) -> Option<String> {
        let ungranted =
            self.namespaces.get(&service.namespace).map(|it| describe(&format!("`{it}`")));
        ungranted.or_else(|| self.oversized.get(service).cloned())
    }

    /// One line about all refused exports; `None` if there are none.
    pub(crate) fn summary(&self) -> Option<String> {
        let shown = self.namespaces.iter().take(limits::FINDING_ITEMS_MAX);
        let mut names: Vec<String> = shown.map(|namespace| format!("`{namespace}`")).collect();
        if self.namespaces.len() > names.len() {
            names.push(format!("and {} more", self.namespaces.len() - names.len()));
        }
        (!names.is_empty()).then(|| describe(&names.join(", ")))
    }
}

fn describe(namespaces: &str) -> String {
    format!(
        "{}: no grant lets this cluster export in namespace {namespaces}; bind the role \
         `exporter` to the cluster's agent in the namespace's workspace",
        Code::ExportRefused
    )
}
