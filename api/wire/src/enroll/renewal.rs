//! Renews a component's certificate for as long as it runs.

use std::future::Future;

use rialto_types::error::{Chain, Problem};
use tokio::time::{Instant, sleep, timeout_at};

use super::{Enrolled, Error, IdentityDir, PeerAddresses, build_enrolled};
use crate::grpc::Credentials;
use crate::identity::{self, Identity, KeyRequest};
use crate::limits;
use crate::subscribe::Backoff;
use crate::ticks::next_tick;

const CERTIFICATE: &str = "certificate";

/// Renews at half of each certificate's lifetime, and when the control plane's CAs change, until
/// dropped. `issue` sends one certificate request. Failures are retried with backoff.
pub async fn keep_renewed<I, F>(
    identity: Identity,
    dir: IdentityDir,
    contacts: PeerAddresses,
    issue: I,
) where
    I: Fn(Vec<u8>) -> F,
    F: Future<Output = Result<Credentials, Problem>>,
{
    let mut backoff = Backoff::default();
    let mut expected = identity.expected_trust();
    loop {
        if identity.disk_errors().has(CERTIFICATE) {
            let stored = dir.store_keys(&identity.svid(), &identity.bundle());
            identity.disk_errors().record(CERTIFICATE, &stored);
        }
        let now = identity::now();
        let validity = identity.svid().validity();
        let trust = expected.borrow_and_update().clone();
        if !validity.needs_renewal(now) && (trust.is_empty() || trust == identity.trust_digest()) {
            backoff.reset();
            identity.set_renewal_rejection(None);
            // Wait in short steps, so that a suspend or a clock change does not delay renewal for
            // long.
            let renew_at = Instant::now() + now.age(validity.renew_at());
            let until = renew_at.min(next_tick(limits::RENEWAL_POLL));
            let _ = timeout_at(until, expected.changed()).await;
            continue;
        }
        match renew(&identity, &contacts, &issue).await {
            Ok(enrolled) => {
                // A full disk must not let the certificate run out.
                let stored = dir.store_keys(&enrolled.svid, &enrolled.bundle);
                identity.disk_errors().record(CERTIFICATE, &stored);
                install(&identity, enrolled);
                tracing::info!(not_after = %identity.svid().not_after(), "certificate renewed");
                sleep(backoff.next(rand::random()).max(limits::RENEWAL_INTERVAL_MIN)).await;
            }
            Err(error) => {
                if matches!(error, Error::NotValidNow { .. }) {
                    identity.set_renewal_rejection(Some(error.to_string()));
                }
                let error = Chain(&error).to_string();
                let not_after = validity.not_after;
                tracing::warn!(error, %not_after, "certificate not renewed; trying again");
                sleep(backoff.next(rand::random())).await;
            }
        }
    }
}

/// Uses a new certificate for all handshakes from now on. Keeps the trust anchors of domains that
/// it does not include.
pub fn install(identity: &Identity, enrolled: Enrolled) {
    identity.set_bundle(identity.bundle().merged_with(enrolled.bundle));
    identity.set_svid(enrolled.svid);
    identity.set_renewal_rejection(None);
}

async fn renew<I, F>(
    identity: &Identity,
    contacts: &PeerAddresses,
    issue: &I,
) -> Result<Enrolled, Error>
where
    I: Fn(Vec<u8>) -> F,
    F: Future<Output = Result<Credentials, Problem>>,
{
    let request = KeyRequest::new().map_err(Error::Key)?;
    let credentials =
        issue(request.csr().to_vec()).await.map_err(|problem| Error::Refused(Box::new(problem)))?;
    let enrolled = build_enrolled(request, credentials, contacts.clone())?;
    if *enrolled.svid.id() != identity.id() {
        return Err(Error::WrongIdentity(enrolled.svid.id().to_string()));
    }
    let offered = enrolled.svid.validity();
    let now = identity::now();
    if !identity.svid().validity().accepts_replacement(offered, now) {
        return Err(Error::NotValidNow { offered, now });
    }
    Ok(enrolled)
}
