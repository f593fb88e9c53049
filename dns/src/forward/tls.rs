//! DNS over TLS client (RFC 7858). Keeps one connection to each resolver until it breaks.

use std::collections::HashMap;
use std::fmt;
use std::pin::pin;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use futures::StreamExt;
use hickory_server::net::runtime::TokioRuntimeProvider;
use hickory_server::net::tls::tls_exchange;
use hickory_server::net::xfer::DnsExchange;
use hickory_server::net::{DnsHandle, NetError};
use hickory_server::proto::op::{DnsRequest, DnsRequestOptions, Message};
use rialto_wire::web;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, RootCertStore};
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::upstream::{Error, verify};
use crate::config::Upstream;
use crate::convert::{DnsQuery, upstream_query};
use crate::{limits, packet};

#[derive(Default)]
pub(super) struct DotClient {
    /// Created on first use.
    config: OnceLock<ClientConfig>,
    /// The lock is held while connecting, so that concurrent queries share one new connection.
    connections: Mutex<HashMap<Upstream, DotConnection>>,
    /// Counts connection attempts, to number the connections.
    next_number: AtomicU64,
    /// Runs the connections, and ends them when it is dropped.
    runtime: TokioRuntimeProvider,
}

impl fmt::Debug for DotClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DotClient").finish_non_exhaustive()
    }
}

impl DotClient {
    #[cfg(test)]
    pub(super) fn trusting(roots: RootCertStore) -> Self {
        Self { config: OnceLock::from(config(roots)), ..Self::default() }
    }

    pub(super) async fn query(
        &self,
        upstream: &Upstream,
        name: &ServerName<'static>,
        query: &DnsQuery,
    ) -> Result<Vec<u8>, Error> {
        let existing = self.get_or_connect(upstream, name, None).await?;
        let mut pending = pin!(existing.query(query));
        let timed_out = match timeout(limits::DNS_TLS_HEDGE_DELAY, &mut pending).await {
            Ok(Ok(answer)) => return verify_response(answer, query),
            // The resolver may have closed an idle connection.
            Ok(Err(_)) => false,
            // A firewall may have silently dropped the connection.
            Err(_) => true,
        };
        let again = async {
            let fresh = self.get_or_connect(upstream, name, Some(existing.number)).await?;
            fresh.query(query).await.map_err(connection_error)
        };
        let answer = tokio::select! {
            Ok(answer) = pending, if timed_out => answer,
            answer = again => answer?,
        };
        verify_response(answer, query)
    }

    /// Returns the connection to this resolver. Reconnects if there is none, or if it is connection
    /// number `broken_number`.
    async fn get_or_connect(
        &self,
        upstream: &Upstream,
        name: &ServerName<'static>,
        broken_number: Option<u64>,
    ) -> Result<DotConnection, Error> {
        let mut open = self.connections.lock().await;
        if let Some(connection) = open.get(upstream).filter(|it| Some(it.number) != broken_number) {
            return Ok(connection.clone());
        }
        open.remove(upstream);
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        let config = self.config.get_or_init(|| config(system_roots())).clone();
        let within = limits::DNS_FORWARD_TIMEOUT;
        let provider = self.runtime.clone();
        let waiting = Some(limits::DNS_FORWARDS_MAX);
        let address = upstream.address;
        let name = name.clone();
        let fresh = tls_exchange(address, name, config, within, waiting, provider).await;
        let fresh = DotConnection { number, exchange: fresh.map_err(connection_error)? };
        open.insert(upstream.clone(), fresh.clone());
        Ok(fresh)
    }
}

#[derive(Clone)]
struct DotConnection {
    number: u64,
    exchange: DnsExchange<TokioRuntimeProvider>,
}

impl DotConnection {
    /// Returns the raw response, whose message id was chosen by the connection.
    async fn query(&self, query: &DnsQuery) -> Result<Vec<u8>, NetError> {
        let message = Message::from_vec(&upstream_query(0, query)).expect("a query of ours");
        let request = DnsRequest::new(message, DnsRequestOptions::default());
        match self.exchange.send(request).next().await {
            Some(answer) => Ok(answer?.into_buffer()),
            None => Err(NetError::from("no answer")),
        }
    }
}

fn connection_error(error: NetError) -> Error {
    Error::Connection(std::io::Error::other(error))
}

fn verify_response(answer: Vec<u8>, query: &DnsQuery) -> Result<Vec<u8>, Error> {
    let id = packet::header(&answer).ok_or(Error::Malformed)?.id;
    verify(answer, id, query)
}

fn config(roots: RootCertStore) -> ClientConfig {
    web::tls_config_with_roots(roots, b"dot")
}

/// The host's root certificates, or those in the file that `SSL_CERT_FILE` names.
fn system_roots() -> RootCertStore {
    let mut roots = RootCertStore::empty();
    let (added, _) =
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    if added == 0 {
        tracing::warn!(
            "cannot verify DNS over TLS resolvers: this machine has no root certificates; install \
             ca-certificates, or name a file in SSL_CERT_FILE"
        );
    }
    roots
}
