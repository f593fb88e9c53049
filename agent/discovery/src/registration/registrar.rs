//! Authenticates and applies registration requests, and keeps the registrations on disk.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use rialto_types::error::{Code, Problem};
use rialto_types::finding::{Finding, FindingLevel};
use rialto_types::format::Format;
use rialto_types::id::ResourceName;
use rialto_wire::digest::sha256;
use rialto_wire::starvation::Pauses;
use tokio::sync::{Mutex, Notify, watch};

use crate::events::sleep_until;
use crate::http::read_secret;
use crate::limits;
use crate::link::LinkStatus;
use crate::metrics::DiscoveryMetrics;
use crate::provider::address::{self, Loopback};
use crate::registration::config::{REGISTRATION_SOURCE, RegistrationToken};
use crate::registration::leases::{Leases, authorize};
use crate::registration::request::{InstancePath, Registration, RegistrationOptions};
use crate::state::{DiscoveryState, SourceState, summarize};
use crate::store::StateFile;

pub struct Registrar {
    tokens: Vec<RegistrationToken>,
    /// The leases, and whether the file lacks a change.
    leases: Mutex<(Leases, bool)>,
    /// Wakes the task that expires leases.
    changed: Notify,
    source: ResourceName,
    /// This source's position in `state`.
    index: usize,
    state: watch::Sender<DiscoveryState>,
    file: StateFile,
    link: watch::Receiver<LinkStatus>,
    pub(super) metrics: DiscoveryMetrics,
}

impl Registrar {
    /// Adds the stored registrations to `state`.
    pub fn new(
        tokens: Vec<RegistrationToken>,
        state: watch::Sender<DiscoveryState>,
        file: StateFile,
        link: watch::Receiver<LinkStatus>,
        metrics: DiscoveryMetrics,
    ) -> Self {
        let source: ResourceName = REGISTRATION_SOURCE.parse().expect("a label");
        let mut stored: Vec<Registration> = file.load().unwrap_or_default();
        stored.retain(|it| {
            tokens.iter().any(|token| token.namespaces.contains(&it.service.namespace))
        });
        metrics.instances.set(&source, stored.len());
        let leases = Leases::restore(stored, Instant::now());
        let services = Some(Arc::new(leases.to_services(&source)));
        let index = state.borrow().sources.len();
        state.send_modify(|state| {
            state.sources.push(SourceState { services, ..Default::default() })
        });
        let (leases, changed) = (Mutex::new((leases, false)), Notify::new());
        Self { tokens, leases, changed, source, index, state, file, link, metrics }
    }

    pub(super) async fn authenticate(
        &self,
        presented: Option<&str>,
    ) -> Result<&RegistrationToken, Problem> {
        let refusal = || {
            Problem::new(Code::Unauthenticated, "the agent knows no such registration token")
                .with_hint("send one of the tokens in the agent's `discovery.registration.tokens`")
        };
        // Digests are compared, so that the time taken says nothing about a token.
        let presented = sha256(presented.ok_or_else(refusal)?.as_bytes());
        for token in &self.tokens {
            match read_token(token).await {
                Ok(secret) if sha256(secret.as_bytes()) == presented => return Ok(token),
                Ok(_) => {}
                Err(error) => tracing::debug!(error = format!("{error:#}"), "an unusable token"),
            }
        }
        Err(refusal())
    }

    pub(super) async fn register(
        &self,
        token: &RegistrationToken,
        path: &InstancePath,
        peer: IpAddr,
        options: &RegistrationOptions,
    ) -> Result<Registration, Problem> {
        let address = authorize(token, path, peer)?;
        let allows_loopback = self.state.borrow().allows_loopback;
        // While the registry file is unread, the merge decides later.
        let loopback =
            if allows_loopback == Some(false) { Loopback::Refused } else { Loopback::Allowed };
        address::check(address.ip(), loopback).map_err(|error| {
            let problem = Problem::new(Code::Invalid, error.to_string()).with_field("address");
            problem.with_hint("name the address at which gateways reach the instance")
        })?;
        let mut guard = self.leases.lock().await;
        let registration = guard.0.admit(token, path, address, options)?;
        let is_foreign = self.is_foreign(token, &registration);
        if is_foreign && self.link.borrow().agreed >= Format::NINTH {
            let text = format!("the registry file lists {address} in another namespace");
            let hint = "use another port, or a token that also covers that namespace";
            return Err(Problem::new(Code::Forbidden, text).with_field("address").with_hint(hint));
        }
        if is_foreign {
            self.report_foreign(&guard.0);
        }
        let is_changed = guard.0.insert(registration.clone(), Instant::now());
        if is_changed {
            tracing::info!(service = %path.service, %address, %peer, "registered");
        }
        self.commit(&mut guard, is_changed).await.map(|()| registration)
    }

    fn is_foreign(&self, token: &RegistrationToken, instance: &Registration) -> bool {
        let (state, transport) = (self.state.borrow(), instance.protocol.transport());
        state
            .address_owners
            .is_foreign(transport, instance.address, |it| token.namespaces.contains(it))
    }

    /// Names the instances that no token can renew once the upgrade is finished.
    fn report_foreign(&self, leases: &Leases) {
        let foreign = leases.registrations().filter(|it| {
            self.tokens.iter().all(|token| {
                !token.namespaces.contains(&it.service.namespace) || self.is_foreign(token, it)
            })
        });
        let names: Vec<_> = foreign.map(|it| format!("{} of {}", it.address, it.service)).collect();
        let findings = Vec::from_iter((!names.is_empty()).then(|| {
            let text = format!(
                "the registry file lists these in another namespace, so they expire once the \
                 upgrade is finished: {}",
                summarize(&names)
            );
            Finding::new("registrations", FindingLevel::Warning, text)
                .with_fix("deregister them, or add that namespace to their token")
        }));
        self.state.send_if_modified(|state| {
            std::mem::replace(&mut state.sources[self.index].findings, findings.clone()) != findings
        });
    }

    /// An instance that is not registered is no error, so that the request can be repeated.
    pub(super) async fn deregister(
        &self,
        token: &RegistrationToken,
        path: &InstancePath,
        peer: IpAddr,
    ) -> Result<bool, Problem> {
        let address = authorize(token, path, peer)?;
        let mut guard = self.leases.lock().await;
        let was_registered = guard.0.remove(&path.service, address);
        if was_registered {
            tracing::info!(service = %path.service, %address, %peer, "deregistered");
        }
        self.commit(&mut guard, was_registered).await.map(|()| was_registered)
    }

    /// Removes instances whose heartbeats have stopped. Runs until dropped.
    pub async fn expire(&self) {
        let mut pauses = Pauses::default();
        loop {
            let next = self.leases.lock().await.0.poll_timeout();
            tokio::select! {
                () = self.changed.notified() => {}
                () = sleep_until(next) => {}
            }
            let mut guard = self.leases.lock().await;
            if let Some(pause) = pauses.take() {
                guard.0.handle_pause(pause, Instant::now());
            }
            let expired = guard.0.expire(Instant::now());
            for Registration { service, address, .. } in &expired {
                tracing::warn!(%service, %address, "a registration expired without a heartbeat");
            }
            // A failure is logged, and the next request writes the file again.
            let _ = self.commit(&mut guard, !expired.is_empty()).await;
        }
    }

    /// Puts a change into service and on disk. A heartbeat writes nothing.
    async fn commit(
        &self,
        (leases, is_unsaved): &mut (Leases, bool),
        is_changed: bool,
    ) -> Result<(), Problem> {
        if is_changed {
            let services = Some(Arc::new(leases.to_services(&self.source)));
            self.state.send_modify(|state| state.sources[self.index].services = services);
            self.metrics.instances.set(&self.source, leases.registrations().count());
            self.report_foreign(leases);
            self.changed.notify_one();
            *is_unsaved = true;
        }
        if *is_unsaved {
            let all: Vec<Registration> = leases.registrations().cloned().collect();
            if !self.file.save(all).await {
                let text = "the change is in effect, but the agent cannot store it";
                let problem = Problem::new(Code::CommitTimeout, text);
                return Err(problem.with_hint("check the agent's log and disk"));
            }
            *is_unsaved = false;
        }
        Ok(())
    }
}

pub(super) async fn read_token(token: &RegistrationToken) -> anyhow::Result<String> {
    let secret = read_secret(&token.token_file).await?;
    let (least, path) = (limits::REGISTRATION_TOKEN_CHARS_MIN, token.token_file.display());
    anyhow::ensure!(
        secret.len() >= least,
        "the token in `{path}` has fewer than {least} characters"
    );
    Ok(secret)
}
