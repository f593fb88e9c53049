//! Component identities and peer authentication: SPIFFE X.509-SVIDs over TLS 1.3.
//!
//! - [`svid`]: a component's certificate and key, in memory and on disk
//! - [`bundle`]: the trust anchors of each trust domain, never pooled
//! - [`crypto`]: the cryptography provider
//! - [`peer`]: the only place that verifies a peer's certificate
//! - [`tls`]: rustls configurations that use [`peer`]
//! - [`host_cert`]: host name certificates, for clients outside Rialto
//! - [`issuer`]: CA certificates and the signing of requests
//! - [`key`]: new keys and their certificate requests
//! - [`fingerprint`]: the SHA-256 of a certificate, as in join tokens
//! - [`proof`]: the control plane's CAs, authenticated by the administrator's token
//! - [`signature`]: signs documents with a component's key
//! - [`token`]: the text form of join tokens
//! - [`file`]: private files, written atomically
//!
//! ```text
//!   Identity (one per process, shared by clones)
//!     svid   --> read by every new handshake for our certificate
//!     bundle --> read by every new handshake for the peer's trust anchor
//! ```
//!
//! Clocks: validity starts [`limits::CLOCK_SKEW_MAX`] before a certificate is issued. Peers also
//! trust it for a grace period before and after its validity (`rialto_types::validity`).

pub mod bundle;
pub mod crypto;
mod disk_errors;
pub mod file;
pub mod fingerprint;
pub mod foreign;
pub mod host_cert;
pub mod issuer;
pub mod key;
pub mod peer;
mod pem;
pub mod proof;
pub mod signature;
pub mod svid;
pub mod tls;
pub mod token;
mod x509;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

#[cfg(doc)]
use crate::limits;
use arc_swap::ArcSwap;
use rialto_types::finding::{Finding, FindingLevel};
use rialto_types::id::{Role, SpiffeId, Timestamp, TrustDomain};
use rialto_types::resource::cluster::bridge_trust_domain;
use rustls::pki_types::CertificateDer;
use tokio::sync::watch;

pub use bundle::TrustBundle;
pub use disk_errors::DiskErrors;
pub use fingerprint::Fingerprint;
pub use host_cert::CertificateFiles;
pub use issuer::Issuer;
pub use key::KeyRequest;
pub use svid::Svid;
pub use tls::ClientAuth;

/// The wall clock, which decides whether a certificate is valid.
pub fn now() -> Timestamp {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp::default().plus(since)
}

/// Which identities to accept from an authenticated peer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExpectedPeer {
    /// Any identity signed by a trust anchor of its domain.
    Anyone,
    /// A component with this role, in any trust domain of the bundle.
    Role(Role),
    /// A gateway or an edge gateway of any trust domain: those who may dial a tunnel.
    TunnelClient,
    /// A component with this role in this trust domain, such as the gateways of one cluster.
    Component { domain: TrustDomain, role: Role },
    /// This identity alone.
    Exactly(SpiffeId),
}

impl ExpectedPeer {
    pub fn matches(&self, id: &SpiffeId) -> bool {
        let role_is = |role: Role| id.as_component().is_some_and(|(found, _)| found == role);
        match self {
            Self::Anyone => true,
            Self::Role(role) => role_is(*role),
            Self::TunnelClient => role_is(Role::Gateway) || role_is(Role::Edge),
            Self::Component { domain, role } => role_is(*role) && id.trust_domain() == *domain,
            Self::Exactly(expected) => id == expected,
        }
    }
}

impl fmt::Display for ExpectedPeer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Anyone => f.write_str("any identity"),
            Self::Role(role) => write!(f, "a {role}"),
            Self::TunnelClient => f.write_str("a gateway"),
            Self::Component { domain, role } => write!(f, "a {role} of `{domain}`"),
            Self::Exactly(id) => write!(f, "`{id}`"),
        }
    }
}

/// A process's identity and what it trusts; clones share both.
///
/// TLS configurations made from it need no replacement: each new handshake reads the current
/// certificate and the current bundle.
#[derive(Clone)]
pub struct Identity {
    shared: Arc<IdentityInner>,
}

struct IdentityInner {
    svid: ArcSwap<Svid>,
    bundle: ArcSwap<TrustBundle>,
    /// In milliseconds.
    grace_ms: AtomicU64,
    changes: watch::Sender<()>,
    refusals: Mutex<BTreeMap<&'static str, u64>>,
    disk_errors: DiskErrors,
    /// The [`trust_digest`] that the control plane last asked for; empty if it asked for none.
    expected_trust: watch::Sender<String>,
    /// Why the last certificate that was offered was not used.
    renewal_rejection: Mutex<Option<String>>,
}

/// Identifies the CA that signs a component's certificate, and the CAs that the component trusts
/// for the control plane and for its own trust domain.
pub fn trust_digest(signer: &[u8], domain: &TrustDomain, bundle: &TrustBundle) -> String {
    let mut trusted = bundle.fingerprints(&bridge_trust_domain());
    trusted.extend(bundle.fingerprints(domain));
    trusted.sort();
    let all = [Fingerprint::of(signer)].into_iter().chain(trusted);
    Fingerprint::of(&all.flat_map(|it| *it.as_bytes()).collect::<Vec<u8>>()).to_string()
}

impl Identity {
    pub fn new(svid: Svid, bundle: TrustBundle) -> Self {
        let shared = IdentityInner {
            svid: ArcSwap::from_pointee(svid),
            bundle: ArcSwap::from_pointee(bundle),
            grace_ms: AtomicU64::new(0),
            changes: watch::Sender::new(()),
            refusals: Mutex::default(),
            disk_errors: DiskErrors::default(),
            expected_trust: watch::Sender::default(),
            renewal_rejection: Mutex::default(),
        };
        Self { shared: Arc::new(shared) }
    }

    /// Sets how long before and after their validity certificates are trusted.
    #[must_use]
    pub fn with_grace(self, grace: Duration) -> Self {
        let grace = u64::try_from(grace.as_millis()).unwrap_or(u64::MAX);
        self.shared.grace_ms.store(grace, Ordering::Relaxed);
        self
    }

    pub fn grace(&self) -> Duration {
        Duration::from_millis(self.shared.grace_ms.load(Ordering::Relaxed))
    }

    /// Returns the peer's identity if its chain is trusted at `now` and matches `expected`.
    pub fn verify(
        &self,
        chain: &[CertificateDer<'_>],
        expected: &ExpectedPeer,
        now: Timestamp,
    ) -> Result<SpiffeId, peer::Error> {
        let at = peer::validity(chain).map_or(now, |it| it.verification_time(now, self.grace()));
        peer::verify(chain, &self.bundle(), expected, at)
    }

    /// See [`trust_digest`].
    pub fn trust_digest(&self) -> String {
        let svid = self.svid();
        let signer = svid.chain().get(1).map_or(&[][..], |der| der.as_ref());
        trust_digest(signer, &svid.id().trust_domain(), &self.bundle())
    }

    /// Starts a renewal if the control plane has other CAs than this identity.
    pub fn set_expected_trust(&self, digest: &str) {
        let replace =
            |current: &mut String| std::mem::replace(current, digest.to_owned()) != digest;
        self.shared.expected_trust.send_if_modified(replace);
    }

    pub(crate) fn expected_trust(&self) -> watch::Receiver<String> {
        self.shared.expected_trust.subscribe()
    }

    pub(crate) fn set_renewal_rejection(&self, reason: Option<String>) {
        *self.shared.renewal_rejection.lock().unwrap_or_else(PoisonError::into_inner) = reason;
    }

    /// What is wrong with this component's certificate or disk.
    pub fn findings(&self, now: Timestamp) -> Vec<Finding> {
        self.renewal_warning(now).into_iter().chain(self.disk_errors().finding()).collect()
    }

    /// Warns if renewal is overdue, from two thirds of the certificate's lifetime on, or if the
    /// last new certificate was rejected.
    pub fn renewal_warning(&self, now: Timestamp) -> Option<Finding> {
        let svid = self.svid();
        let due = svid.renew_at();
        let end = svid.not_after();
        if now < due.plus(due.age(end) / 3) {
            let rejected =
                self.shared.renewal_rejection.lock().unwrap_or_else(PoisonError::into_inner);
            let text = format!("`{}` keeps its certificate: {}", svid.id(), rejected.as_ref()?);
            let fix = "synchronise the clocks of this machine and of the control plane";
            return Some(Finding::new("certificate", FindingLevel::Warning, text).with_fix(fix));
        }
        let (level, text) = if now <= end {
            let text = format!(
                "the certificate of `{}` expires at {end}, and has been due for renewal since \
                 {due}",
                svid.id()
            );
            (FindingLevel::Warning, text)
        } else {
            let last = end.plus(self.grace());
            let text = format!(
                "the certificate of `{}` expired at {end}; peers trust it until {last}",
                svid.id()
            );
            (FindingLevel::Failed, text)
        };
        let fix = "can it reach the control plane? its log says why the renewal fails";
        Some(Finding::new("certificate", level, text).with_fix(fix))
    }

    /// The component's failed disk writes.
    pub fn disk_errors(&self) -> &DiskErrors {
        &self.shared.disk_errors
    }

    pub fn id(&self) -> SpiffeId {
        self.shared.svid.load().id().clone()
    }

    pub fn svid(&self) -> Arc<Svid> {
        self.shared.svid.load_full()
    }

    pub fn bundle(&self) -> Arc<TrustBundle> {
        self.shared.bundle.load_full()
    }

    /// Presents `svid` in every handshake from here on; open connections keep the one they have.
    pub fn set_svid(&self, svid: Svid) {
        self.shared.svid.store(Arc::new(svid));
        self.shared.changes.send_replace(());
    }

    /// Replaces the trust bundle.
    pub fn set_bundle(&self, bundle: TrustBundle) {
        self.shared.bundle.store(Arc::new(bundle));
        self.shared.changes.send_replace(());
    }

    /// Changes whenever the certificate or the bundle was replaced.
    pub fn watch(&self) -> watch::Receiver<()> {
        self.shared.changes.subscribe()
    }

    /// Counts a refused peer by reason. The TLS verifiers count their own refusals; callers count
    /// those after the handshake.
    pub fn count_refusal(&self, reason: &'static str) {
        let mut refusals = self.shared.refusals.lock().unwrap_or_else(PoisonError::into_inner);
        *refusals.entry(reason).or_default() += 1;
    }

    /// Refused peers since the start, by reason, for metrics.
    pub fn refusals(&self) -> BTreeMap<&'static str, u64> {
        self.shared.refusals.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Identity").field("svid", &*self.shared.svid.load()).finish_non_exhaustive()
    }
}

#[cfg(test)]
pub(crate) mod tests;
