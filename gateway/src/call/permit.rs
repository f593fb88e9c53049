//! Acquires a permit from `routing::admission`, and aborts the call when the permit is revoked.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Poll, ready};
use std::time::{Duration, Instant};

use futures::FutureExt;
use futures::future::LocalBoxFuture;
use rialto_gateway_http::authorizer::{Approval, Decision};
use rialto_gateway_io::clock;
use rialto_gateway_io::prefetch::rarely;
use rialto_routing::admission::{self, Admission, Permit, QueuedRequest, RateLimitCharge};
use rialto_routing::authorize::Call;
use rialto_routing::authorize::requirements::{self, AuthorizerRef};
use rialto_routing::failure::refusal::Rejection;
use rialto_types::error::Code;
use rialto_types::resource::service::Transport;
use tokio::time::{sleep, sleep_until};

use super::{CallAbort, CallProtocol, EndpointAttempt, HoldReason, token_without_key};
use crate::jwt::RequestToken;
use crate::observe::FlowInfo;
use crate::shared::{Tables, WorkerState};

/// The decision that sent a connection or UDP flow to its service, if its listener did not name
/// one. A request has a stage for that.
pub(crate) trait Grant {
    fn on_start(&self, flow: &mut FlowInfo);

    /// Whether deciding has consumed PostgreSQL's SSLRequest, which the server must still get.
    fn owes_ssl_request(&self) -> bool {
        false
    }

    /// Whether the call may continue under new tables.
    fn recheck(&self, tables: &Tables) -> Result<(), Revocation>;
}

/// Why new tables end an open call.
#[derive(Debug)]
pub(crate) struct Revocation {
    pub(crate) rejection: Rejection,
    /// How long the call may still run. Tables that allow it again cancel its end.
    pub(crate) grace: Duration,
}

impl From<Rejection> for Revocation {
    fn from(rejection: Rejection) -> Self {
        Self { rejection, grace: Duration::ZERO }
    }
}

/// What will serve a call that asks for admission.
#[derive(Debug, Clone, Copy)]
pub(crate) enum ServedBy {
    Endpoint(RateLimitCharge),
    Fallback(RateLimitCharge),
}

/// A permit, with the snapshot under which it was last checked.
pub(crate) struct CheckedPermit {
    pub(super) permit: Permit,
    pub(super) checked_version: u64,
    /// Whether the call was delayed. Endpoints may have changed in the meantime.
    pub(super) has_waited: bool,
}

/// A call that asks for admission.
#[derive(Clone, Copy)]
pub(crate) struct AdmissionRequest<'a> {
    pub(crate) shared: &'a WorkerState,
    pub(crate) call: &'a Call<'a>,
    pub(crate) transport: Transport,
    pub(crate) token: Option<&'a RequestToken<'a>>,
}

impl AdmissionRequest<'_> {
    /// Checks the call against the current snapshot, and queues it if the circuit breaker requires
    /// that. A request whose token has an unknown key is checked again with fresh keys.
    pub(crate) async fn admit(
        self,
        protocol: &mut impl CallProtocol,
        flow: &FlowInfo,
        mut served_by: ServedBy,
        deadline: Option<tokio::time::Instant>,
    ) -> Result<CheckedPermit, CallAbort> {
        let Self { shared, call, transport, token } = self;
        let mut has_waited = false;
        // A token needs keys only once, and each authorizer is asked only once.
        loop {
            flow.audit_access(call, shared);
            let now = clock::coarse();
            let must_ask = shared.tables.with(|it| {
                !it.snapshot.access.is_empty() && self.next_authorizer(it, flow).is_some()
            });
            let admission = shared.tables.with(|it| match served_by {
                ServedBy::Endpoint(charge) if !must_ask => {
                    admission::admit(it.view(), call, transport, charge, now)
                }
                ServedBy::Endpoint(charge) | ServedBy::Fallback(charge) => {
                    admission::admit_without_endpoint(it.view(), call, charge, now)
                        .map_or_else(Admission::Refused, |()| Admission::Permit(Permit::default()))
                }
            });
            // Read before any wait, so that an export removed during the wait is noticed.
            let checked_version = shared.tables.snapshots.count();
            let admitted = match admission {
                Admission::Permit(permit) => Ok(permit),
                Admission::Refused(rejection) => Err(rejection),
                Admission::Wait(wait) => {
                    has_waited = true;
                    let queued =
                        hold(protocol, HoldReason::Queue, deadline, self.wait_in_queue(wait));
                    // Boxed, so that the futures of calls that never wait do not contain timers.
                    Box::pin(queued).await?
                }
            };
            let token = match admitted {
                Ok(_) if must_ask => {
                    let (ServedBy::Endpoint(charge) | ServedBy::Fallback(charge)) = &mut served_by;
                    *charge = RateLimitCharge::Paid;
                    rarely(|| self.get_approval(protocol, flow, deadline)).await?;
                    has_waited = true;
                    continue;
                }
                Ok(permit) => return Ok(CheckedPermit { permit, checked_version, has_waited }),
                Err(rejection) => {
                    token_without_key(token, &rejection).ok_or(CallAbort::Rejected(rejection))?
                }
            };
            Box::pin(hold(protocol, HoldReason::Keys, deadline, token.wait_for_keys())).await?;
            has_waited = true;
        }
    }

    /// An authorizer that has not approved the call yet.
    fn next_authorizer<'t>(
        &'t self,
        tables: &'t Tables,
        flow: &FlowInfo,
    ) -> Option<AuthorizerRef<'t>> {
        requirements::authorizers(&tables.snapshot, &self.call.operation).find(|wanted| {
            let is_it = |it: &Approval| {
                (&it.authorizer, &it.service) == (wanted.authorizer, wanted.protected)
            };
            !flow.approvals.borrow().iter().any(is_it)
        })
    }

    async fn get_approval(
        self,
        protocol: &mut impl CallProtocol,
        flow: &FlowInfo,
        deadline: Option<tokio::time::Instant>,
    ) -> Result<(), CallAbort> {
        let tables = self.shared.tables.current();
        let Some(asked) = self.next_authorizer(&tables, flow) else { return Ok(()) };
        let decision = protocol.ask(asked, flow);
        let decision = hold(protocol, HoldReason::Authorizer, deadline, decision).await?;
        let (mut request, response) = match decision.map_err(CallAbort::Rejected)? {
            Decision::Allow { request, response } => (request, response),
            Decision::Deny(denial) => return Err(CallAbort::Denied(Box::new(denial))),
        };
        // Only listed names can be removed where the authorizer is not asked.
        let listed = &asked.authorizer.allowed_response_headers;
        for fields in [&mut request.set, &mut request.add] {
            fields.retain(|field| listed.iter().any(|it| it.eq_ignore_ascii_case(&field.name)));
        }
        let (authorizer, service) = (asked.authorizer.clone(), asked.protected.clone());
        flow.approvals.borrow_mut().push(Approval { authorizer, service, request, response });
        Ok(())
    }

    /// Runs an endpoint attempt until it ends or its permit is revoked.
    pub(super) fn while_permitted<F: Future>(
        self,
        checked_version: u64,
        &EndpointAttempt { port, flow, .. }: &EndpointAttempt<'_>,
        attempt: Pin<&mut F>,
    ) -> impl Future<Output = Result<F::Output, CallAbort>> {
        let recheck = move |tables: &Tables| {
            admission::recheck(tables.view(), self.call, self.transport, port)?;
            // An approval lasts for the call, even if the authorizer's settings change.
            if flow.approvals.borrow().is_empty() && self.next_authorizer(tables, flow).is_some() {
                let text = "the service has a new authorizer; call again";
                return Err(Rejection::new(Code::AccessDenied, "revoked", text).into());
            }
            Ok(())
        };
        until_revoked(self.shared, checked_version, self.token, recheck, attempt)
    }

    async fn wait_in_queue(self, mut wait: Box<QueuedRequest>) -> Result<Permit, Rejection> {
        let expiry = sleep(wait.timeout());
        let snapshots = &self.shared.tables.snapshots;
        let mut watch = snapshots.watch(snapshots.count());
        let acquire = poll_fn(|context| {
            // A new snapshot may raise the limit, or deny the request.
            while watch.poll_changed(context).is_ready() {}
            let waker = context.waker();
            self.shared.tables.with(|it| wait.poll(it.view(), self.call, waker, Instant::now()))
        });
        tokio::select! {
            biased;
            admitted = acquire => admitted,
            () = expiry => Err(wait.expire()),
        }
    }
}

/// Runs `work` until it ends, or until tables newer than `checked_version` fail `check`. If
/// those tables need keys that are still to be fetched, `work` pauses for them first. The caller
/// pins `work` because the future is large.
pub(crate) fn until_revoked<'a, F: Future>(
    shared: &WorkerState,
    checked_version: u64,
    token: Option<&'a RequestToken<'a>>,
    check: impl Fn(&Tables) -> Result<(), Revocation>,
    mut work: Pin<&mut F>,
) -> impl Future<Output = Result<F::Output, CallAbort>> {
    let mut watch = shared.tables.snapshots.watch(checked_version);
    let mut fetch: Option<LocalBoxFuture<'a, ()>> = None;
    let mut expiry: Option<LocalBoxFuture<'a, Rejection>> = None;
    poll_fn(move |context| {
        let rejection = loop {
            if let Some(keys) = &mut fetch {
                ready!(keys.as_mut().poll(context));
                fetch = None;
            } else if watch.poll_changed(context).is_pending() {
                match expiry.as_mut().map(|it| it.poll_unpin(context)) {
                    Some(Poll::Ready(rejection)) => break rejection,
                    Some(Poll::Pending) | None => return work.as_mut().poll(context).map(Ok),
                }
            } else if let Some(token) = token {
                token.allow_another_wait();
            }
            let Err(Revocation { rejection, grace }) = shared.tables.with(&check) else {
                expiry = None;
                continue;
            };
            if let Some(token) = token_without_key(token, &rejection) {
                fetch = Some(Box::pin(token.wait_for_keys()));
            } else if grace.is_zero() {
                break rejection;
            } else {
                expiry.get_or_insert_with(|| Box::pin(sleep(grace).map(|()| rejection)));
            }
        };
        tracing::debug!(reason = %rejection.text, "a configuration change closed a call");
        Poll::Ready(Err(CallAbort::Revoked(Rejection { reason: "revoked", ..rejection })))
    })
}

/// Delays a call until `until` resolves, the caller disconnects, or the deadline passes.
pub(super) async fn hold<T>(
    protocol: &mut impl CallProtocol,
    why: HoldReason,
    deadline: Option<tokio::time::Instant>,
    until: impl Future<Output = T>,
) -> Result<T, CallAbort> {
    let end = deadline.unwrap_or_else(tokio::time::Instant::now);
    tokio::select! {
        biased;
        stopped = protocol.aborted_while_held(why) => Err(stopped),
        () = sleep_until(end), if deadline.is_some() => Err(timed_out(why)),
        done = until => Ok(done),
    }
}

fn timed_out(why: HoldReason) -> CallAbort {
    let delayed = "a TrafficPolicy delayed the request beyond the timeout of its route or caller; \
                   `rialto describe service` shows the policy";
    let (reason, text) = match why {
        HoldReason::Queue => ("pending", delayed),
        HoldReason::Delay | HoldReason::Loss => ("fault", delayed),
        HoldReason::Authorizer => ("timed_out", "the request timed out at its authorizer"),
        HoldReason::Keys => {
            ("timed_out", "the request timed out while the keys of its token were fetched")
        }
    };
    CallAbort::Rejected(Rejection::new(Code::UpstreamTimeout, reason, text))
}
