//! The port on which local workloads connect with mutual TLS. The certificate identifies the
//! caller and the server name selects the service; from there on, it is a call like any other.

use std::rc::Rc;
use std::sync::Arc;

use parking_lot::Mutex;
use rialto_gateway_io::socket::tls::SocketTls;
use rialto_routing::answer::requested_service;
use rialto_routing::authorize::certificate;
use rialto_types::finding::{Finding, FindingLevel};
use rialto_wire::caller_tls::{self, CallerCredentials, CallerTlsConfig};
use rialto_wire::identity::foreign;
use rialto_wire::reload::{self, Phase};
use rustls::pki_types::UnixTime;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::ingress::Downstream;
use crate::metrics::Side;
use crate::shared::{Tables, WorkerState};
use crate::{limits, tcp};

/// Shared by all workers.
#[derive(Debug)]
pub(crate) struct CallerTls {
    pub(crate) config: CallerTlsConfig,
    /// The last good ones. Only a change of the CAs is announced.
    credentials: watch::Sender<Option<CallerCredentials>>,
    problem: Mutex<Option<String>>,
}

/// The `reason` metric label and an explanation; `None` if there is nothing to report.
type Refusal = Option<(&'static str, String)>;

impl CallerTls {
    /// The files may appear later, unless this process is to replace one that has them.
    pub(crate) fn start(config: CallerTlsConfig) -> anyhow::Result<Arc<Self>> {
        let (credentials, problem) = config.load(None);
        if let Some(problem) = problem.as_ref().filter(|_| reload::phase() == Phase::Starting) {
            anyhow::bail!("`callerTls` cannot be used: {problem}");
        }
        Ok(Arc::new(Self {
            config,
            credentials: watch::Sender::new(credentials),
            problem: problem.into(),
        }))
    }

    pub(crate) async fn follow_files(self: Arc<Self>) {
        loop {
            rialto_wire::ticks::tick(limits::EDGE_CERTIFICATE_RELOAD_INTERVAL).await;
            let (own, before) = (Arc::clone(&self), self.credentials.borrow().clone());
            let loading = tokio::task::spawn_blocking(move || own.config.load(before));
            let Ok((new, problem)) = loading.await else { return };
            *self.problem.lock() = problem;
            let bundle = |it: &Option<CallerCredentials>| it.as_ref().map(|it| it.bundle.clone());
            self.credentials
                .send_if_modified(|old| bundle(&new) != bundle(&std::mem::replace(old, new)));
        }
    }

    pub(crate) fn finding(&self) -> Option<Finding> {
        let text = format!("`callerTls` cannot use a file: {}", self.problem.lock().as_ref()?);
        let fix = "renew or correct it; its last good version, if any, stays in use";
        Some(Finding::new("certificates", FindingLevel::Failed, text).with_fix(fix))
    }

    /// Runs `proxy` after the handshake, until the caller's CA is no longer trusted.
    pub(crate) async fn serve(
        &self,
        shared: &WorkerState,
        mut client: Downstream,
        proxy: impl AsyncFnOnce(Downstream),
    ) {
        let accepted = timeout(limits::EDGE_HANDSHAKE_TIME_MAX, self.accept(shared, &mut client));
        let tls = match Box::pin(accepted).await {
            Ok(Ok(tls)) => tls,
            Ok(Err(None)) => return,
            Err(_) => return shared.metrics.count_refusal(Side::Near, "handshake_timeout"),
            Ok(Err(Some((reason, text)))) => {
                shared.metrics.count_refusal(Side::Near, reason);
                let text = format!("the caller at {} is refused: {text}", client.source.ip());
                let finding = Finding::new("caller certificates", FindingLevel::Warning, text)
                    .with_fix("compare its certificate and server name with `callerTls`");
                return shared.metrics.recent_failures.record(reason.into(), finding);
            }
        };
        let (chain, opened) = (tls.peer_certificates(), UnixTime::now());
        client.tls = Some(Rc::new(tls));
        let mut credentials = self.credentials.subscribe();
        tokio::select! {
            biased;
            _ = credentials.wait_for(|it| !it.iter().any(|it| it.verifies(&chain, opened))) => {}
            () = proxy(client) => {}
        }
    }

    async fn accept(
        &self,
        shared: &WorkerState,
        client: &mut Downstream,
    ) -> Result<SocketTls, Refusal> {
        let name = tcp::peek_server_name(&client.stream).await.ok_or(None)?.unwrap_or_default();
        let tables = shared.tables.current();
        let destination = certificate::destination(&tables.snapshot, &name);
        let protocol = destination.map(|(_, port)| port.app_protocol).unwrap_or_default();
        let credentials = self.credentials.borrow().clone();
        let credentials =
            credentials.ok_or_else(|| ("no_certificate", "the gateway lacks its files".into()))?;
        let config = credentials.server_config(certificate::application_protocols(protocol));
        let tls = SocketTls::accept(config, &client.stream, &shared.metrics.memory).await;
        let tls = tls.map_err(|error| caller_tls::explain(&error))?;

        let uris = tls.peer_certificates().first().map(foreign::uris).unwrap_or_default();
        let CallerTlsConfig { trust_domain, identities, .. } = &self.config;
        let identity =
            certificate::identity(&uris, trust_domain, identities, &tables.local.cluster);
        client.identity = Some(identity.map_err(|error| ("caller_identity", error.to_string()))?);
        import(shared, &name).await;
        let tables = shared.tables.current();
        let (service, port) =
            certificate::destination(&tables.snapshot, &name).ok_or_else(|| {
                (
                    "server_name",
                    format!("its server name `{name}` selects no imported service and port"),
                )
            })?;
        (client.service, client.port) = (service.clone(), port.port.get());
        Ok(tls)
    }
}

/// In a cluster that imports on request, a server name requests its service as a DNS lookup does.
async fn import(shared: &WorkerState, name: &str) {
    let Some(service) = shared.tables.with(|it| requested_service(&it.snapshot, name)) else {
        return;
    };
    let is_imported = |tables: &Tables| tables.snapshot.services.contains_key(&service);
    if !shared.tables.with(is_imported) && shared.demand.request(service.clone()) {
        // After a timeout, the name selects nothing.
        let _ = timeout(limits::IMPORT_WAIT_MAX, shared.tables.wait_until(is_imported)).await;
    }
}
