//! Questions over TLS (RFC 7858): one connection to each resolver, kept until it breaks.

use std::collections::HashMap;
use std::fmt;
use std::pin::pin;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::limits;
use futures::StreamExt;
use hickory_server::net::runtime::TokioRuntimeProvider;
use hickory_server::net::tls::tls_exchange;
use hickory_server::net::xfer::DnsExchange;
use hickory_server::net::{DnsHandle, NetError};
use hickory_server::proto::op::{DnsRequest, DnsRequestOptions, Message};
use rialto_wire::identity::crypto;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, RootCertStore};
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::upstream::{Error, is_answer_to};
use crate::config::Upstream;
use crate::convert::{Query, upstream_query};
use crate::packet;

#[derive(Default)]
pub(super) struct Secure {
    /// Made when the first resolver is asked.
    config: OnceLock<ClientConfig>,
    /// Who finds no connection makes one, and the others wait for it.
    open: Mutex<HashMap<Upstream, Connection>>,
    /// How many connections were begun.
    made: AtomicU64,
    /// Runs the connections, and ends them when it is dropped.
    runtime: TokioRuntimeProvider,
}

impl fmt::Debug for Secure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Secure").finish_non_exhaustive()
    }
}

impl Secure {
    #[cfg(test)]
    pub(super) fn trusting(roots: RootCertStore) -> Self {
        Self { config: OnceLock::from(config(roots)), ..Self::default() }
    }

    pub(super) async fn ask(
        &self,
        upstream: &Upstream,
        name: &ServerName<'static>,
        query: &Query,
    ) -> Result<Vec<u8>, Error> {
        let kept = self.connection(upstream, name, None).await?;
        let mut asked = pin!(kept.ask(query));
        let is_silent = match timeout(limits::DNS_TLS_SILENCE_MAX, &mut asked).await {
            Ok(Ok(answer)) => return check(answer, query),
            // The resolver ends what was idle for long.
            Ok(Err(_)) => false,
            // A firewall may have forgotten the connection, which nothing else would show.
            Err(_) => true,
        };
        let again = async {
            let made = self.connection(upstream, name, Some(kept.number)).await?;
            made.ask(query).await.map_err(broken)
        };
        let answer = tokio::select! {
            Ok(answer) = asked, if is_silent => answer,
            answer = again => answer?,
        };
        check(answer, query)
    }

    /// The connection to this resolver; a new one if it still is the one that broke.
    async fn connection(
        &self,
        upstream: &Upstream,
        name: &ServerName<'static>,
        broke: Option<u64>,
    ) -> Result<Connection, Error> {
        let mut open = self.open.lock().await;
        if let Some(held) = open.get(upstream).filter(|held| Some(held.number) != broke) {
            return Ok(held.clone());
        }
        open.remove(upstream);
        let number = self.made.fetch_add(1, Ordering::Relaxed);
        let config = self.config.get_or_init(|| config(system_roots())).clone();
        let (within, provider) = (limits::DNS_FORWARD_TIMEOUT, self.runtime.clone());
        let waiting = Some(limits::DNS_FORWARDS_MAX);
        let (address, name) = (upstream.address, name.clone());
        let made = tls_exchange(address, name, config, within, waiting, provider).await;
        let made = Connection { number, exchange: made.map_err(broken)? };
        open.insert(upstream.clone(), made.clone());
        Ok(made)
    }
}

#[derive(Clone)]
struct Connection {
    number: u64,
    exchange: DnsExchange<TokioRuntimeProvider>,
}

impl Connection {
    /// The answer's bytes, with an id of the connection's.
    async fn ask(&self, query: &Query) -> Result<Vec<u8>, NetError> {
        let message = Message::from_vec(&upstream_query(0, query)).expect("a query of ours");
        let request = DnsRequest::new(message, DnsRequestOptions::default());
        match self.exchange.send(request).next().await {
            Some(answer) => Ok(answer?.into_buffer()),
            None => Err(NetError::from("no answer")),
        }
    }
}

fn broken(error: NetError) -> Error {
    Error::Connection(std::io::Error::other(error))
}

fn check(answer: Vec<u8>, query: &Query) -> Result<Vec<u8>, Error> {
    let id = packet::header(&answer).ok_or(Error::Malformed)?.id;
    let is_whole = packet::layout(&answer).is_some();
    if is_whole && is_answer_to(&answer, id, query) { Ok(answer) } else { Err(Error::Malformed) }
}

fn config(roots: RootCertStore) -> ClientConfig {
    let mut config = ClientConfig::builder_with_provider(crypto::provider().clone())
        .with_safe_default_protocol_versions()
        .expect("the provider knows TLS 1.2 and 1.3")
        .with_root_certificates(roots)
        .with_no_client_auth();
    config.alpn_protocols = vec![b"dot".to_vec()];
    config
}

/// Those of the machine, or of the file that `SSL_CERT_FILE` names.
fn system_roots() -> RootCertStore {
    let mut roots = RootCertStore::empty();
    let (added, _) =
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    if added == 0 {
        tracing::warn!(
            "resolvers by TLS cannot be checked: this machine has no root certificates; install \
             ca-certificates, or name a file in SSL_CERT_FILE"
        );
    }
    roots
}
