//! Resolves the external services for which this cluster is an egress.
//!
//! ```text
//! control plane ── specs ──▶ resolve by TTL ──▶ ExternalRegistry ──▶ added to the registry
//!        stored copy ──▶ ┘
//! ```
//!
//! From there on they are ordinary exported services, with health checks, policies and failover.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use futures::StreamExt;
use rialto_types::id::ServiceName;
use rialto_types::naming::ExternalServiceSpec;
use tokio::sync::watch;

use crate::events::{send_if_changed, sleep_until};
use crate::limits;
use crate::resolver::Resolver;

mod registry;
mod store;

pub(crate) use registry::ExternalRegistry;
use registry::ExternalServer;
pub(crate) use store::SpecStore;

/// The specs that the control plane has sent; `None` until then.
pub type ExternalSpecs = Option<Vec<ExternalServiceSpec>>;

const DNS_PORT: u16 = 53;

pub(crate) struct ExternalResolver {
    pub(crate) specs: watch::Receiver<ExternalSpecs>,
    pub(crate) store: SpecStore,
    /// The agent's configured DNS servers; empty for the system's.
    pub(crate) name_servers: Vec<SocketAddr>,
    /// `None` until the stored services are resolved, so that a restart withdraws none.
    pub(crate) resolved: watch::Sender<Option<Arc<ExternalRegistry>>>,
}

impl ExternalResolver {
    /// Runs until dropped.
    pub(crate) async fn run(mut self) {
        let mut servers: BTreeMap<ServiceName, ExternalServer> = BTreeMap::new();
        let mut specs = self.store.load().await;
        let mut is_stored = true;
        loop {
            if let Some(sent) = self.specs.borrow_and_update().as_ref().filter(|it| **it != specs) {
                specs.clone_from(sent);
                is_stored = false;
            }
            servers = registry::with_specs(servers, &specs, Instant::now());
            self.resolve_due(&mut servers).await;
            send_if_changed(&self.resolved, Some(Arc::new(ExternalRegistry::new(&servers))));
            is_stored = is_stored || self.store.save(&specs).await;
            let retry = (!is_stored).then(|| Instant::now() + limits::EXTERNAL_STORE_RETRY);
            let next = servers.values().filter_map(|server| server.due).chain(retry).min();
            tokio::select! {
                () = sleep_until(next) => {}
                changed = self.specs.changed() => if changed.is_err() { return },
            }
        }
    }

    async fn resolve_due(&self, servers: &mut BTreeMap<ServiceName, ExternalServer>) {
        let now = Instant::now();
        let due = servers.values_mut().filter(|server| server.due.is_some_and(|due| due <= now));
        let lookups: Vec<_> = due.map(|server| self.resolve(server)).collect();
        let lookups = futures::stream::iter(lookups).buffer_unordered(limits::EXTERNAL_LOOKUPS_MAX);
        // What is left stays due, so that dead name servers do not delay the other services.
        let _ = tokio::time::timeout(limits::EXTERNAL_ROUND_TIME_MAX, lookups.count()).await;
    }

    async fn resolve(&self, server: &mut ExternalServer) {
        let own = server.spec.name_servers.iter().map(|ip| SocketAddr::new(*ip, DNS_PORT));
        let name_servers = match server.spec.name_servers.is_empty() {
            true => self.name_servers.clone(),
            false => own.collect(),
        };
        // A lookup that is cut short must not be first again.
        server.due = Some(Instant::now() + limits::EXTERNAL_ROUND_TIME_MAX * 2);
        let result = Resolver::new(name_servers).lookup_host(server.spec.host.as_str()).await;
        server.handle_lookup(result, Instant::now());
    }
}
