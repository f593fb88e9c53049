//! Keeps the groups of OpenID Connect sessions current, and ends those that the provider rejects.
//!
//! Each node asks the provider about a session when the session is used there and the node's own
//! last attempt is older than `refreshInterval`. The session's lock in the replicated state lets
//! one node at a time use the refresh token. A session whose refreshes keep failing is suspended.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use rialto_control::state::access::oidc::{OidcSession, OidcSessionChange};
use rialto_control::state::command::Action;
use rialto_types::error::{Code, Problem};
use rialto_types::rbac::UserInfo;
use rialto_wire::identity::now;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use super::claims::{Purpose, random_secret, seal, unseal};
use super::provider::{Provider, ProviderError, RefreshGrant};
use crate::limits;
use crate::mutex::lock;
use crate::node::Node;

#[derive(Debug)]
pub(super) struct Refresher {
    node: Arc<Node>,
    pub(super) provider: Provider,
    /// This node's latest attempt, by session id.
    attempts: Mutex<BTreeMap<String, RefreshAttempt>>,
}

#[derive(Debug, Clone)]
struct RefreshAttempt {
    started: Instant,
    finished: CancellationToken,
}

impl Refresher {
    pub(super) fn new(node: Arc<Node>, provider: Provider) -> Self {
        Self { node, provider, attempts: Mutex::default() }
    }

    /// Returns when the session's stored groups are recent, or when the provider has failed to
    /// confirm them in time. Fails if it has not confirmed them for too long.
    pub(super) async fn ensure_fresh(self: &Arc<Self>, id: &str) -> Result<(), Problem> {
        let attempt = self.current_attempt(id);
        let deadline = attempt.started + limits::OIDC_REFRESH_WAIT;
        let _ = timeout_at(deadline, attempt.finished.cancelled()).await;
        let grant: Option<RefreshGrant> = self
            .stored(id)
            .and_then(|session| unseal(&self.node, &session.sealed_grant, Purpose::RefreshToken));
        if grant.is_some_and(|grant| grant.is_suspended(now())) {
            let text = "the session is suspended until the identity provider confirms the user";
            let hint = "sign in again, or use a token while the provider is down";
            return Err(Problem::new(Code::Unauthenticated, text).with_hint(hint));
        }
        Ok(())
    }

    /// Asks the provider to revoke the refresh token of a session that was signed out. A slow
    /// provider delays the sign-out only briefly; the task ends with its requests' timeouts.
    pub(super) async fn revoke(self: &Arc<Self>, session: &OidcSession) {
        let grant = unseal(&self.node, &session.sealed_grant, Purpose::RefreshToken);
        let Some(grant) = grant else { return };
        let refresher = self.clone();
        let task = tokio::spawn(async move { refresher.revoke_grant(grant).await });
        let _ = timeout(limits::OIDC_REFRESH_WAIT, task).await;
    }

    async fn revoke_grant(&self, grant: RefreshGrant) {
        if let Err(error) = self.provider.revoke(grant).await {
            tracing::warn!(%error, "cannot revoke the refresh token of a session that has ended");
        }
    }

    fn current_attempt(self: &Arc<Self>, id: &str) -> RefreshAttempt {
        let interval = self.provider.config.refresh_interval;
        let is_current = |attempt: &RefreshAttempt| {
            attempt.started.elapsed() < interval || !attempt.finished.is_cancelled()
        };
        let mut attempts = lock(&self.attempts);
        if let Some(attempt) = attempts.get(id).filter(|attempt| is_current(attempt)) {
            return attempt.clone();
        }
        attempts.retain(|_, attempt| is_current(attempt));
        let finished = CancellationToken::new();
        let attempt = RefreshAttempt { started: Instant::now(), finished: finished.clone() };
        attempts.insert(id.to_owned(), attempt.clone());
        let refresher = self.clone();
        let id = id.to_owned();
        // A task of its own, because a client that disconnects must not lose a rotated token.
        // Each of its steps has a timeout.
        tokio::spawn(async move {
            let _finished = finished.drop_guard();
            if let Err(error) = refresher.refresh(&id).await {
                tracing::warn!(%error, "cannot refresh a session");
            }
        });
        attempt
    }

    async fn refresh(&self, id: &str) -> Result<(), Problem> {
        let own_lock = random_secret()?;
        let Some(session) = self.acquire(id, &own_lock).await? else { return Ok(()) };
        let grant = unseal(&self.node, &session.sealed_grant, Purpose::RefreshToken);
        let Some(mut grant) = grant else {
            return self.end(id, &session, "its refresh token cannot be decrypted".into()).await;
        };
        let (groups, failure) = match self.ask_provider(&mut grant, &session.user).await {
            Ok(user) if user.actor != session.user.actor => {
                return self.end(id, &session, "the user's name has changed".into()).await;
            }
            Ok(user) => (Some(user.groups).filter(|groups| *groups != session.user.groups), None),
            Err(error) if error.ends_session() => {
                return self.end(id, &session, error.to_string()).await;
            }
            Err(error) => (None, Some(error)),
        };
        grant.record(failure.as_ref(), now());
        let sealed = Some(seal(&self.node, &grant, Purpose::RefreshToken)?);
        let unlock = OidcSessionChange::Unlock { lock: own_lock, grant: sealed, groups };
        self.commit_with_retries(self.node.actor(), None, action(id, unlock)).await?;
        if self.stored(id).is_none() {
            // A sign-out during this refresh revoked only the token that it replaced.
            self.revoke_grant(grant).await;
        }
        failure.map_or(Ok(()), |error| Err(error.into()))
    }

    async fn ask_provider(
        &self,
        grant: &mut RefreshGrant,
        known: &UserInfo,
    ) -> Result<UserInfo, ProviderError> {
        let exchange = async {
            let tokens = self.provider.refresh(grant).await?;
            self.provider.identify_again(&tokens, &grant.subject, known).await
        };
        let late = || Err(ProviderError::Unavailable("it responds too slowly".into()));
        timeout(limits::OIDC_REFRESH_TIMEOUT, exchange).await.unwrap_or_else(|_| late())
    }

    /// Takes the session's lock. Returns `None` if the session has ended, or if another node has
    /// refreshed it since this call began.
    async fn acquire(&self, id: &str, own_lock: &str) -> Result<Option<OidcSession>, Problem> {
        let Some(first) = self.stored(id) else { return Ok(None) };
        // A lock that outlasts this wait is that of a failed node.
        let is_released = self.wait_for_release(id, first.lock.as_deref()).await;
        if is_released {
            return Ok(None);
        }
        let change = OidcSessionChange::Lock { lock: own_lock.into(), replaces: first.lock };
        self.commit_with_retries(self.node.actor(), None, action(id, change)).await?;
        let Some(session) = self.stored(id) else { return Ok(None) };
        if session.lock.as_deref() == Some(own_lock) {
            return Ok(Some(session));
        }
        self.wait_for_release(id, session.lock.as_deref()).await;
        Ok(None)
    }

    /// Returns whether there was a lock and it was released in time.
    async fn wait_for_release(&self, id: &str, held: Option<&str>) -> bool {
        let is_held = || {
            let state = self.node.store.read();
            state.oidc_session(id).is_some_and(|session| session.lock.as_deref() == held)
        };
        let released = async {
            while is_held() {
                sleep(limits::OIDC_LOCK_POLL_INTERVAL).await;
            }
        };
        held.is_some() && timeout(limits::OIDC_LOCK_TTL, released).await.is_ok()
    }

    async fn end(&self, id: &str, session: &OidcSession, reason: String) -> Result<(), Problem> {
        let action = Action::EndSession { id: id.into(), expires: session.expires };
        self.commit_with_retries(session.user.actor.clone(), Some(reason), action).await
    }

    /// Commits an idempotent command across an election, and waits until this node has applied it.
    async fn commit_with_retries(
        &self,
        actor: String,
        reason: Option<String>,
        action: Action,
    ) -> Result<(), Problem> {
        let mut attempts = 1;
        while let Err(error) = self.node.commit(actor.clone(), reason.clone(), action.clone()).await
        {
            if !error.code.is_retryable() || attempts >= limits::OIDC_COMMIT_ATTEMPTS_MAX {
                return Err(error);
            }
            attempts += 1;
            sleep(limits::RAFT_LEADER_RETRY_DELAY).await;
        }
        self.node.read_barrier().await
    }

    fn stored(&self, id: &str) -> Option<OidcSession> {
        self.node.store.read().oidc_session(id).cloned()
    }
}

fn action(id: &str, change: OidcSessionChange) -> Action {
    Action::OidcSession { id: id.into(), change: Box::new(change) }
}
