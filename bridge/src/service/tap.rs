//! The REST backend of taps. The watcher's node polls all gateways, and owns the tap's only state.
//!
//! ```text
//!   watcher <── updates ── this node ─┬─ poll ─> its own gateways
//!                                     └─ poll ─> other nodes ─ poll ─> their gateways
//! ```

use std::sync::{Arc, Mutex, Weak};

use async_trait::async_trait;
use futures::StreamExt as _;
use futures::future::join_all;
use futures::stream::{self, BoxStream};
use rialto_control::rbac::Permissions;
use rialto_control::state::command::Action;
use rialto_insight::tap::TapRound;
use rialto_rest::server::{ApiResult, TapApi, WriteContext};
use rialto_types::api::tap::{TapEnd, TapPoll, TapRequest, TapUpdate};
use rialto_types::error::{Code, Problem};
use rialto_types::id::ServiceName;
use rialto_types::object::{Kind, Permission};
use rialto_types::rbac::{Location, Scope, UserInfo, Verb};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until, timeout};
use tokio_stream::wrappers::ReceiverStream;

use super::control::Subscribers;
use crate::limits;
use crate::mutex::lock;
use crate::node::Node;

#[derive(Debug)]
pub(super) struct TapService {
    node: Arc<Node>,
    subscribers: Arc<Subscribers>,
    /// The scope that each open tap counts against.
    open: Mutex<Vec<Weak<Scope>>>,
}

#[async_trait]
impl TapApi for TapService {
    async fn open(
        &self,
        service: ServiceName,
        request: TapRequest,
        context: WriteContext,
    ) -> ApiResult<BoxStream<'static, TapUpdate>> {
        let WriteContext { user, reason, dry_run } = context;
        if dry_run {
            return Ok(stream::iter([TapUpdate::last(TapEnd::Expired)]).boxed());
        }
        let permit = self.acquire(&user, &service)?;
        self.audit(&user, reason, request.summary(&service)).await?;
        let calls_max = limits::TAP_CALLS_PER_POLL_MAX;
        let poll = TapPoll { id: rand::random(), service, request, calls_max, is_last: false };
        let tap =
            Tap { node: self.node.clone(), subscribers: self.subscribers.clone(), user, poll };
        // One more for the last update.
        let (updates, received) = mpsc::channel(limits::TAP_UPDATES_QUEUED_MAX + 1);
        // The task ends with its stream, and at the latest when the tap's time is over.
        tokio::spawn(tap.run(permit, updates));
        Ok(ReceiverStream::new(received).boxed())
    }
}

impl TapService {
    pub(super) fn new(node: Arc<Node>, subscribers: Arc<Subscribers>) -> Self {
        Self { node, subscribers, open: Mutex::default() }
    }

    /// The tap counts against the widest scope that allows it, until the result is dropped.
    fn acquire(&self, user: &UserInfo, service: &ServiceName) -> ApiResult<Arc<Scope>> {
        let state = self.node.store.copy();
        let (permission, location) = requirement(service);
        let grants = Permissions::of(&state, user).grants.into_iter();
        let scopes =
            grants.filter(|it| it.allows(&state, permission, &location)).map(|it| it.scope);
        let scope =
            scopes.min().ok_or_else(|| Problem::new(Code::Forbidden, "no role allows a tap"))?;
        let mut open = lock(&self.open);
        open.retain(|tap| tap.strong_count() > 0);
        let own = open.iter().filter_map(Weak::upgrade).filter(|it| **it == scope).count();
        let is_team = scope != Scope::Federation;
        let reserved = if is_team { limits::SCOPE_TAPS_MAX } else { 0 };
        let refusal = |text: String| {
            Problem::new(Code::Overloaded, text).with_hint("stop a tap that you no longer watch")
        };
        if is_team && own >= limits::SCOPE_TAPS_MAX {
            return Err(refusal(format!("{scope} has {own} open taps, which is its limit")));
        }
        if open.len() + reserved >= limits::TAPS_MAX {
            return Err(refusal(format!("{} taps are open already", open.len())));
        }
        let permit = Arc::new(scope);
        open.push(Arc::downgrade(&permit));
        Ok(permit)
    }

    /// No tap starts without its entry, except that the admin token must work without a quorum.
    async fn audit(
        &self,
        user: &UserInfo,
        reason: Option<String>,
        summary: String,
    ) -> ApiResult<()> {
        let (node, actor) = (self.node.clone(), user.actor.clone());
        if !user.is_admin_token() {
            let action = Action::Audit { summary, refused: None };
            return node.commit(actor, reason, action).await.map(drop);
        }
        let entry = async move { node.audit(&actor, reason, summary, None).await };
        let _ = timeout(limits::AUDIT_ENTRY_WAIT, tokio::spawn(entry)).await;
        Ok(())
    }
}

fn requirement(service: &ServiceName) -> (Permission, Location) {
    (Permission::new(Verb::Operate, Kind::Service), Location::Namespace(service.namespace.clone()))
}

struct Tap {
    node: Arc<Node>,
    subscribers: Arc<Subscribers>,
    user: UserInfo,
    poll: TapPoll,
}

impl Tap {
    async fn run(mut self, permit: Arc<Scope>, updates: mpsc::Sender<TapUpdate>) {
        let deadline = Instant::now() + self.poll.request.time();
        let (mut read_at, mut unsent) = (Instant::now(), 0_u64);
        let mut last = loop {
            let began = Instant::now();
            self.poll.is_last = began >= deadline;
            let Some(mut update) = self.next_update().await else {
                break TapUpdate::last(TapEnd::Forbidden);
            };
            if self.poll.is_last {
                break TapUpdate { end: Some(TapEnd::Expired), ..update };
            }
            update.dropped = update.dropped.saturating_add(std::mem::take(&mut unsent));
            if updates.capacity() > 1 {
                // A closed stream is noticed below.
                let _ = updates.try_send(update);
                read_at = Instant::now();
            } else {
                unsent = update.dropped.saturating_add(update.calls.len() as u64);
            }
            let next = deadline.min(began + limits::TAP_POLL_INTERVAL);
            let is_watched = tokio::select! {
                biased;
                () = updates.closed() => false,
                () = sleep_until(next) => read_at.elapsed() < limits::TAP_UNREAD_TIME_MAX,
            };
            if !is_watched {
                break TapUpdate::last(TapEnd::Unread);
            }
        };
        drop(permit);
        last.dropped = last.dropped.saturating_add(unsent);
        let _ = updates.try_send(last);
        // Otherwise the gateways would collect calls until their lease expires.
        if !std::mem::replace(&mut self.poll.is_last, true) {
            self.poll.calls_max = 0;
            self.poll_gateways().await;
        }
    }

    /// `None` if the user has lost the permission, for example because the namespace has moved to
    /// another workspace.
    async fn next_update(&mut self) -> Option<TapUpdate> {
        let (round, liveness) = tokio::join!(self.poll_gateways(), self.node.liveness_cached());
        self.poll.calls_max = round.next_calls_max();
        let state = self.node.store.copy();
        let user = Permissions::of(&state, &self.user);
        let (permission, location) = requirement(&self.poll.service);
        user.allows(&state, permission, &location)
            .then(|| round.into_update(&self.poll.service, &user, &state, &liveness.merged))
    }

    async fn poll_gateways(&self) -> TapRound {
        let members = &self.node.members;
        let others = members.others().into_iter();
        let relays =
            Vec::from_iter(others.map(|(member, _)| members.relay_tap(member, &self.poll)));
        let (own, others) = tokio::join!(self.subscribers.taps.poll(&self.poll), join_all(relays));
        let others = others.into_iter().map(|round| round.unwrap_or_else(TapRound::missing_node));
        TapRound::merge(others.chain([own]))
    }
}
