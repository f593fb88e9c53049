//! Who a part of Rialto is, and who it believes: SPIFFE X.509-SVIDs over TLS 1.3.
//!
//! - [`svid`]: a part's own certificate and key, in memory and on disk
//! - [`bundle`]: the anchors of each trust domain, never pooled
//! - [`crypto`]: the provider of cryptography
//! - [`peer`]: the one decision whether a peer's certificate is believed
//! - [`tls`]: rustls configurations that ask [`peer`]
//! - [`named`]: certificates that name a host, for clients that are none of Rialto's
//! - [`issuer`]: issuer certificates and signing of requests
//! - [`key`]: new keys and their certificate requests
//! - [`fingerprint`]: SHA-256 of a certificate, as join tokens carry it
//! - [`proof`]: the control plane's CA, vouched for by the administrator's token
//! - [`token`]: the text form of join tokens
//! - [`file`]: private files, written aside and renamed
//!
//! ```text
//!   Identity (one per process, shared by clones)
//!     svid   --> asked by every new handshake for our certificate
//!     bundle --> asked by every new handshake for the peer's anchor
//! ```
//!
//! Clocks: validity starts [`limits::CLOCK_SKEW_MAX`] before a certificate is issued. Peers also
//! trust it for a grace period before and after its validity (`rialto_types::validity`).

pub mod bundle;
pub mod crypto;
mod disk_errors;
pub mod file;
pub mod fingerprint;
pub mod host_cert;
pub mod issuer;
pub mod key;
pub mod peer;
mod pem;
pub mod proof;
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
use rialto_types::cluster::bridge_trust_domain;
use rialto_types::finding::{Finding, FindingLevel};
use rialto_types::id::{Role, SpiffeId, Timestamp, TrustDomain};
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

/// Which peer is wanted: the identity must be proved and also be this.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExpectedPeer {
    /// Whoever an anchor of its trust domain vouches for.
    Anyone,
    /// A part with this role, of any trust domain in the bundle.
    Role(Role),
    /// A part with this role in this trust domain: the gateways of one cluster, for example.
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
    grace: AtomicU64,
    changes: watch::Sender<()>,
    refusals: Mutex<BTreeMap<&'static str, u64>>,
    disk_errors: DiskErrors,
    /// The [`trust_digest`] that the control plane last asked for; empty if it asked for none.
    expected_trust: watch::Sender<String>,
    /// Why the last certificate that was offered was not used.
    rejected: Mutex<Option<String>>,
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
            grace: AtomicU64::new(0),
            changes: watch::Sender::new(()),
            refusals: Mutex::default(),
            disk_errors: DiskErrors::default(),
            expected_trust: watch::Sender::default(),
            rejected: Mutex::default(),
        };
        Self { shared: Arc::new(shared) }
    }

    /// Trusts certificates for so long before and after their validity.
    #[must_use]
    pub fn with_grace(self, grace: Duration) -> Self {
        let grace = u64::try_from(grace.as_millis()).unwrap_or(u64::MAX);
        self.shared.grace.store(grace, Ordering::Relaxed);
        self
    }

    pub fn grace(&self) -> Duration {
        Duration::from_millis(self.shared.grace.load(Ordering::Relaxed))
    }

    /// The identity that a peer's chain proves at `now`, if it is believed and `expected`.
    pub fn verify(
        &self,
        chain: &[CertificateDer<'_>],
        expected: &ExpectedPeer,
        now: Timestamp,
    ) -> Result<SpiffeId, peer::Error> {
        let at = peer::validity(chain).map_or(now, |it| it.verified_at(now, self.grace()));
        peer::verify(chain, &self.bundle(), expected, at)
    }

    /// See [`trust_digest`].
    pub fn trust(&self) -> String {
        let svid = self.svid();
        let signer = svid.chain().get(1).map_or(&[][..], |der| der.as_ref());
        trust_digest(signer, &svid.id().trust_domain(), &self.bundle())
    }

    /// Starts a renewal if the control plane has other CAs than this identity.
    pub fn expect_trust(&self, digest: &str) {
        let replace =
            |current: &mut String| std::mem::replace(current, digest.to_owned()) != digest;
        self.shared.expected_trust.send_if_modified(replace);
    }

    pub(crate) fn expected_trust(&self) -> watch::Receiver<String> {
        self.shared.expected_trust.subscribe()
    }

    pub(crate) fn set_rejected(&self, reason: Option<String>) {
        *self.shared.rejected.lock().unwrap_or_else(PoisonError::into_inner) = reason;
    }

    /// What is wrong with this component's certificate or disk.
    pub fn findings(&self, now: Timestamp) -> Vec<Finding> {
        self.warning(now).into_iter().chain(self.disk_errors().finding()).collect()
    }

    /// From two thirds of the certificate's life on: that nothing renewed it at half of it.
    pub fn warning(&self, now: Timestamp) -> Option<Finding> {
        let svid = self.svid();
        let (due, end) = (svid.renew_at(), svid.not_after());
        if now < due.plus(due.age(end) / 3) {
            let rejected = self.shared.rejected.lock().unwrap_or_else(PoisonError::into_inner);
            let text = format!("`{}` keeps its certificate: {}", svid.id(), rejected.as_ref()?);
            let fix = "synchronise the clocks of this machine and of the control plane";
            return Some(Finding::new("certificate", FindingLevel::Warning, text).with_fix(fix));
        }
        let (level, text) = if now <= end {
            let text =
                format!("that of `{}` ends at {end}, and was to be renewed since {due}", svid.id());
            (FindingLevel::Warning, text)
        } else {
            let last = end.plus(self.grace());
            let text =
                format!("that of `{}` ended at {end}; others believe it until {last}", svid.id());
            (FindingLevel::Failed, text)
        };
        let fix = "can it reach the control plane? its log says why the renewal fails";
        Some(Finding::new("certificate", level, text).with_fix(fix))
    }

    /// What the part with this identity could not write.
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
    pub fn rotate(&self, svid: Svid) {
        self.shared.svid.store(Arc::new(svid));
        self.shared.changes.send_replace(());
    }

    /// Believes the anchors of `bundle` and no others.
    pub fn set_bundle(&self, bundle: TrustBundle) {
        self.shared.bundle.store(Arc::new(bundle));
        self.shared.changes.send_replace(());
    }

    /// Changes whenever the certificate or the bundle was replaced.
    pub fn watch(&self) -> watch::Receiver<()> {
        self.shared.changes.subscribe()
    }

    /// Counts a refused peer by its reason. The TLS verifiers count for themselves; callers count
    /// what they refuse after the handshake.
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
