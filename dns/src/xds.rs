//! Accepts xDS clients, and connects the xDS server to the proxy's imports.

use std::io;
use std::sync::Arc;

use anyhow::Context;
use futures::future::BoxFuture;
use ipnet::IpNet;
use prometheus_client::registry::Registry;
use rialto_types::id::ServiceName;
use rialto_types::snapshot::Snapshot;
use rialto_wire::{listener, reload};
use rialto_xds::{ImportSource, XdsServer};
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::config::Config;
use crate::imports::Importer;
use crate::limits;
use crate::refusal_log::RefusalLog;
use crate::sources::SourceLimiter;

#[derive(Debug)]
struct XdsAcceptor {
    server: Arc<XdsServer>,
    clients: Vec<IpNet>,
    refusal_log: RefusalLog,
    permits: Arc<Semaphore>,
    sources: SourceLimiter,
}

/// Starts one task per address in `listenXds`. Returns `None` if there is none.
pub(crate) async fn start(
    config: &Config,
    importer: Arc<Importer>,
    stop: &CancellationToken,
    registry: &mut Registry,
    serving: &mut JoinSet<io::Result<()>>,
) -> anyhow::Result<Option<Arc<XdsServer>>> {
    if config.listen_xds.is_empty() {
        return Ok(None);
    }
    let server = Arc::new(XdsServer::new(
        importer,
        config.xds_memory_bytes.unwrap_or(limits::XDS_MEMORY_BYTES),
        registry,
    ));
    let acceptor = Arc::new(XdsAcceptor {
        server: server.clone(),
        clients: config.clients.clone(),
        refusal_log: RefusalLog::default(),
        permits: Arc::new(Semaphore::new(limits::XDS_CONNECTIONS_MAX)),
        sources: SourceLimiter::new(limits::XDS_CONNECTIONS_PER_SOURCE_MAX),
    });
    for address in &config.listen_xds {
        let bound = reload::sockets::listen(*address).await.and_then(listener::with_large_backlog);
        let bound = bound.with_context(|| format!("cannot listen on `{address}` for xDS"))?;
        serving.spawn(acceptor.clone().serve(bound, stop.clone()));
    }
    tracing::info!(listen = ?config.listen_xds, "serving xDS");
    Ok(Some(server))
}

impl XdsAcceptor {
    /// Closes all connections at `stop`: clients keep their resources and reconnect.
    async fn serve(
        self: Arc<Self>,
        socket: TcpListener,
        stop: CancellationToken,
    ) -> io::Result<()> {
        if stop.run_until_cancelled(reload::owned()).await.is_none() {
            return Ok(());
        }
        let mut connections = JoinSet::new();
        while let Some(accepted) = stop.run_until_cancelled(socket.accept()).await {
            while connections.try_join_next().is_some() {}
            let (stream, source) = match accepted {
                Ok((stream, client)) => (stream, client.ip().to_canonical()),
                Err(error) => {
                    listener::back_off(&error).await;
                    continue;
                }
            };
            if !self.clients.iter().any(|range| range.contains(&source)) {
                self.server.count_refused("client");
                self.refusal_log.log(source);
                continue;
            }
            let permit = self.permits.clone().try_acquire_owned().ok();
            let Some(permits) = permit.zip(self.sources.try_acquire(source)) else {
                self.server.count_refused("crowded");
                continue;
            };
            let served = self.server.clone().serve_connection(stream, source);
            connections.spawn(async move {
                let _permits = permits;
                served.await;
            });
        }
        Ok(())
    }
}

impl ImportSource for Importer {
    fn must_import(&self, snapshot: &Snapshot, service: &ServiceName) -> bool {
        self.is_needed(snapshot, service)
    }

    fn fetch_import(self: Arc<Self>, service: ServiceName) -> BoxFuture<'static, bool> {
        Box::pin(async move { self.import(service).await })
    }
}
