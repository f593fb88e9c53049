//! The TLS configurations for a cluster's own endpoints, for gateways and health checks.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use rialto_types::backend_tls::{EndpointTls, TlsTable, Trust};
pub use rialto_types::edge::CertificateFiles;
use rialto_types::error::Chain;
use rialto_types::finding::{Finding, FindingLevel, FindingOwner};
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore};
use tokio::task::spawn_blocking;

use crate::identity::foreign::{self, EndpointVerifier};
use crate::identity::{self, host_cert};
use crate::{limits, web};

static SYSTEM_CAS: LazyLock<Vec<CertificateDer<'static>>> =
    LazyLock::new(|| rustls_native_certs::load_native_certs().certs);

/// Clones share the configurations, and with them the sessions that can be resumed.
#[derive(Debug, Clone, Default)]
pub struct EndpointConnector(Arc<Mutex<ConnectorState>>);

#[derive(Debug, Default)]
struct ConnectorState {
    /// By the policy's ID and the application protocol.
    configs: BTreeMap<(u64, &'static str), Arc<ClientConfig>>,
    files: Option<CertificateFiles>,
    read_at: Option<Instant>,
    /// The last good one.
    certificate: Option<Arc<CertifiedKey>>,
    certificate_problem: Option<String>,
    /// The last failed handshake, by the policy's ID.
    failures: BTreeMap<u64, (Instant, String)>,
}

impl EndpointConnector {
    /// `protocol` is offered by ALPN, unless it is empty.
    pub async fn prepare(
        &self,
        tls: &Arc<EndpointTls>,
        files: &Option<CertificateFiles>,
        protocol: &'static str,
    ) -> io::Result<(Arc<ClientConfig>, ServerName<'static>)> {
        if tls.trust == Trust::Nothing {
            return Err(io::Error::other("the policy is invalid"));
        }
        let name = ServerName::try_from(tls.server_name.clone()).map_err(io::Error::other)?;
        let cached = {
            let state = self.lock();
            let is_fresh = state
                .read_at
                .is_some_and(|at| at.elapsed() < limits::ENDPOINT_CERTIFICATE_INTERVAL);
            state
                .configs
                .get(&(tls.id, protocol))
                .filter(|_| is_fresh && state.files == *files)
                .cloned()
        };
        if let Some(config) = cached {
            return Ok((config, name));
        }
        let (connector, tls, files) = (self.clone(), tls.clone(), files.clone());
        Ok((spawn_blocking(move || connector.build(&tls, files, protocol)).await?, name))
    }

    pub fn record_failure(&self, tls: &EndpointTls, endpoint: SocketAddr, error: &io::Error) {
        let failure = (Instant::now(), format!("TLS to {endpoint} fails: {}", explain(error)));
        self.lock().failures.insert(tls.id, failure);
    }

    /// Also forgets old failures.
    pub fn findings(&self, table: &TlsTable) -> Vec<Finding> {
        let mut state = self.lock();
        state.failures.retain(|_, (at, _)| at.elapsed() < limits::ENDPOINT_TLS_FINDING_TIME);
        let failed = table.policies.iter().filter_map(|tls| {
            let (_, text) = state.failures.get(&tls.id)?;
            let about = format!("BackendTLSPolicy {}", tls.policy);
            Some(
                Finding::new(&about, FindingLevel::Failed, text.clone())
                    .with_fix("compare the policy and client certificate with the endpoint's TLS")
                    .with_owner(FindingOwner::Namespace(tls.policy.namespace.clone())),
            )
        });
        let problem =
            state.certificate_problem.as_ref().filter(|_| state.files == table.client_certificate);
        let own = problem.map(|problem| {
            let text = format!("the client certificate for endpoints cannot be used: {problem}");
            Finding::new("certificates", FindingLevel::Warning, text)
                .with_fix("renew or correct it; the last good one stays in use")
        });
        failed.take(limits::ENDPOINT_TLS_FINDINGS_MAX).chain(own).collect()
    }

    fn lock(&self) -> MutexGuard<'_, ConnectorState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Blocks while it reads files.
    fn build(
        &self,
        tls: &EndpointTls,
        files: Option<CertificateFiles>,
        protocol: &'static str,
    ) -> Arc<ClientConfig> {
        let read = files.as_ref().map(read_certificate).transpose();
        let trusted = match &tls.trust {
            Trust::System => SYSTEM_CAS.clone(),
            Trust::Bundle(pem) => foreign::certificates(pem),
            Trust::Nothing => Vec::new(),
        };
        let state = &mut *self.lock();
        (state.files, state.read_at) = (files, Some(Instant::now()));
        state.certificate_problem = read.as_ref().err().map(|error| Chain(error).to_string());
        let newest = read.unwrap_or_else(|_| state.certificate.clone());
        let [before, after] =
            [&state.certificate, &newest].map(|it| it.as_ref().map(|it| &it.cert));
        if before != after || state.configs.len() >= limits::ENDPOINT_TLS_CONFIGS_MAX {
            state.configs.clear();
        }
        state.certificate = newest;
        let config = state.configs.entry((tls.id, protocol)).or_insert_with(|| {
            let mut config =
                web::tls_config_with_roots(RootCertStore::empty(), protocol.as_bytes());
            config.alpn_protocols.retain(|offer| !offer.is_empty());
            if tls.is_istio {
                // A sidecar selects its filters by these, and would otherwise take HTTP for TCP.
                let own = (!protocol.is_empty()).then(|| format!("istio-{protocol}").into_bytes());
                config.alpn_protocols.splice(..0, own.into_iter().chain([b"istio".to_vec()]));
            }
            let verifier = EndpointVerifier::new(trusted, tls.names.clone());
            config.dangerous().set_certificate_verifier(Arc::new(verifier));
            if let Some(certificate) = state.certificate.clone() {
                config.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(certificate));
            }
            Arc::new(config)
        });
        config.clone()
    }
}

/// Why a handshake has failed, in an operator's words.
pub fn explain(error: &io::Error) -> String {
    use rustls::AlertDescription::CertificateRequired;
    use rustls::CertificateError::{
        BadSignature, ExpiredContext, NotValidForName, NotValidYetContext, UnknownIssuer,
    };
    use rustls::Error::{AlertReceived, InvalidCertificate, InvalidMessage};
    match error.get_ref().and_then(|cause| cause.downcast_ref()) {
        Some(InvalidCertificate(UnknownIssuer | BadSignature)) => {
            "no unexpired CA of the policy has signed its certificate".into()
        }
        Some(InvalidCertificate(NotValidForName)) => {
            "its certificate has none of the policy's names".into()
        }
        Some(InvalidCertificate(ExpiredContext { .. })) => "its certificate has expired".into(),
        Some(InvalidCertificate(NotValidYetContext { .. })) => {
            "its certificate is not valid yet".into()
        }
        Some(AlertReceived(CertificateRequired)) => "it demands a client certificate".into(),
        Some(InvalidMessage(_)) => "it does not speak TLS".into(),
        Some(_) | None => error.to_string(),
    }
}

/// The error has no source, because the PEM parser quotes lines of the key.
pub(crate) fn read_certificate(
    CertificateFiles { chain, key }: &CertificateFiles,
) -> io::Result<Arc<CertifiedKey>> {
    let files =
        host_cert::CertificateFiles { certificate_file: chain.clone(), key_file: key.clone() };
    let certificate = files.read().map_err(|error| io::Error::other(error.to_string()))?;
    match certificate.cert.first().and_then(host_cert::validity) {
        Some((_, until)) if until < identity::now() => {
            Err(io::Error::other(format!("`{}` expired at {until}", chain.display())))
        }
        Some(_) | None => Ok(Arc::new(certificate)),
    }
}
