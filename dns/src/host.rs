//! The DNS server inside a host proxy, which supplies its names.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use prometheus_client::registry::Registry;
use rialto_types::finding::Finding;
use rialto_types::id::InstanceId;
use rialto_types::snapshot::Snapshot;
use serde::Deserialize;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::config::{Upstream, clients_default, listen_default};
use crate::control::{bind, upstreams};
use crate::forward::Forwarder;
use crate::imports::ImportRelay;
use crate::machine::HostMonitor;
use crate::metrics::Metrics;
use crate::resolvers::ResolverDiscovery;
use crate::server::DnsServer;
use crate::zone::DnsZone;

/// As in a DNS proxy's configuration.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct HostDnsConfig {
    listen: Vec<SocketAddr>,
    upstreams: Option<Vec<Upstream>>,
}

impl Default for HostDnsConfig {
    fn default() -> Self {
        Self { listen: listen_default(), upstreams: None }
    }
}

/// Serves until it is stopped or dropped.
#[derive(Debug)]
pub struct HostDns {
    zone: Arc<DnsZone>,
    pub findings: watch::Receiver<Vec<Finding>>,
    stop: DropGuard,
    _tasks: JoinSet<std::io::Result<()>>,
}

impl HostDns {
    pub async fn start(
        config: &HostDnsConfig,
        (id, data_dir): (InstanceId, &Path),
        relay: Arc<dyn ImportRelay>,
        registry: &mut Registry,
    ) -> anyhow::Result<Self> {
        let listeners = bind(&config.listen).await?;
        let (zone, metrics) = (Arc::new(DnsZone::default()), Arc::new(Metrics::default()));
        metrics.register(registry);
        let own: Vec<SocketAddr> = listeners.iter().map(|listener| listener.address).collect();
        let discovery = ResolverDiscovery::new(data_dir, own.clone());
        let forwarder = Forwarder::new(
            upstreams(config.upstreams.as_deref(), &discovery, &own),
            metrics.clone(),
        );
        let server = Arc::new(DnsServer::new(zone.clone(), forwarder, clients_default(), metrics));
        server.importer.relay.get_or_init(|| relay);
        let (stop, mut tasks) = (CancellationToken::new(), JoinSet::new());
        for listener in listeners {
            for socket in listener.udp {
                tasks.spawn(server.clone().serve_udp(socket, stop.clone()));
            }
            tasks.spawn(server.clone().serve_tcp(listener.tcp, None, stop.clone()));
        }
        let (sender, findings) = watch::channel(Vec::new());
        let discovery = config.upstreams.is_none().then_some(discovery);
        let monitor = HostMonitor {
            id,
            zone: zone.clone(),
            server,
            discovery,
            is_colocated: true,
            is_local_only: true,
            findings: sender,
        };
        tasks.spawn(async {
            monitor.watch().await;
            Ok(())
        });
        Ok(Self { zone, findings, stop: stop.drop_guard(), _tasks: tasks })
    }

    pub fn set_names(&self, names: Arc<Snapshot>) {
        self.zone.set_snapshot(names);
    }

    pub fn stop(&self) {
        self.stop.token().cancel();
    }
}
