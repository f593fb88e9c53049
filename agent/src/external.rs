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
use rialto_types::resource::naming::ExternalServiceSpec;
use tokio::sync::watch;

use crate::events::{send_if_changed, sleep_until};
use crate::limits;
use crate::resolver::Resolver;

mod registry;
mod store;

pub(crate) use registry::ExternalRegistry;
use registry::{ExternalServer, StoredServer};
pub(crate) use store::SpecStore;

/// The specs that the control plane has sent; `None` until then.
pub type ExternalSpecs = Option<Vec<ExternalServiceSpec>>;

const DNS_PORT: u16 = 53;

pub(crate) struct ExternalResolver {
    pub(crate) specs: watch::Receiver<ExternalSpecs>,
    pub(crate) store: SpecStore,
    /// The agent's configured DNS servers; empty for the system's.
    pub(crate) name_servers: Vec<SocketAddr>,
    /// `None` until the stored services are loaded, so that a restart withdraws none.
    pub(crate) resolved: watch::Sender<Option<Arc<ExternalRegistry>>>,
}

impl ExternalResolver {
    /// Runs until dropped.
    pub(crate) async fn run(mut self) {
        let mut stored = self.store.load().await;
        let mut servers = registry::restore(&stored, Instant::now());
        let mut next_save = Instant::now();
        self.resolved.send_replace(Some(Arc::new(ExternalRegistry::new(&servers))));
        loop {
            if let Some(specs) = self.specs.borrow_and_update().as_ref() {
                servers = registry::with_specs(servers, specs, Instant::now());
            }
            self.resolve_due(&mut servers).await;
            send_if_changed(&self.resolved, Some(Arc::new(ExternalRegistry::new(&servers))));
            let current: Vec<StoredServer> = servers.values().map(|it| it.to_stored()).collect();
            let has_new_specs =
                !current.iter().map(|it| &it.spec).eq(stored.iter().map(|it| &it.spec));
            if has_new_specs || (current != stored && next_save <= Instant::now()) {
                next_save = Instant::now() + limits::EXTERNAL_STORE_INTERVAL;
                if self.store.save(&current).await {
                    stored.clone_from(&current);
                }
            }
            let save = (current != stored).then_some(next_save);
            let next = servers.values().filter_map(|server| server.due).chain(save).min();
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
        // Fully qualified, so that no name in a search domain can stand in for the host.
        let host = format!("{}.", server.spec.host);
        let result = Resolver::new(name_servers).lookup_host(&host).await;
        server.handle_lookup(result, Instant::now());
    }
}
