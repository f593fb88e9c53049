//! Live view streams. Each view is checked once a second, and sent if it changed.

use std::collections::VecDeque;
use std::sync::Arc;

use futures::stream::{BoxStream, StreamExt};
use rialto_rest::server::{LiveEvent, Topic};
use rialto_types::error::Problem;
use rialto_types::rbac::UserInfo;
use tokio::time::{Instant, Interval, MissedTickBehavior};

use super::{Freshness, Views};
use crate::limits;
use crate::watch_permits::WatchPermit;

/// One stream: its topics, and what was last sent for each.
struct ViewStream {
    views: Arc<Views>,
    user: UserInfo,
    topics: Vec<TopicState>,
    pending_events: VecDeque<LiveEvent>,
    interval: Interval,
    _permit: WatchPermit,
}

struct TopicState {
    topic: Topic,
    sent: Option<LastSent>,
}

#[derive(Debug, Clone, PartialEq)]
struct LastSent {
    digest: ViewDigest,
    at: Instant,
}

#[derive(Debug, Clone, PartialEq)]
enum ViewDigest {
    View(u64),
    Problem(Box<Problem>),
}

pub(super) fn stream(
    views: Arc<Views>,
    user: UserInfo,
    topics: Vec<Topic>,
) -> Result<BoxStream<'static, LiveEvent>, Problem> {
    let permit = views.node.acquire_watch(&user)?;
    let mut interval = tokio::time::interval(limits::LIVE_INTERVAL);
    interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let topics = topics.into_iter().map(|topic| TopicState { topic, sent: None }).collect();
    let waiting = VecDeque::new();
    let stream =
        ViewStream { views, user, topics, pending_events: waiting, interval, _permit: permit };
    let events = futures::stream::unfold(stream, async |mut stream| {
        let event = stream.next().await;
        Some((event, stream))
    });
    Ok(events.boxed())
}

impl ViewStream {
    async fn next(&mut self) -> LiveEvent {
        loop {
            if let Some(event) = self.pending_events.pop_front() {
                return event;
            }
            self.interval.tick().await;
            let now = Instant::now();
            for state in &mut self.topics {
                let result =
                    self.views.render(&self.user, &state.topic.query, Freshness::Recent).await;
                let digest = match &result {
                    Ok(view) => ViewDigest::View(view.fingerprint()),
                    Err(problem) => ViewDigest::Problem(Box::new(problem.clone())),
                };
                if state.should_send(&digest, now) {
                    state.sent = Some(LastSent { digest, at: now });
                    let name = state.topic.name.clone();
                    let result = result.map_err(Box::new);
                    self.pending_events.push_back(LiveEvent { name, result });
                }
            }
        }
    }
}

impl TopicState {
    /// A change is sent immediately. An unchanged view is resent periodically, to refresh its ages.
    fn should_send(&self, digest: &ViewDigest, now: Instant) -> bool {
        self.sent.as_ref().is_none_or(|sent| {
            let is_old = now.saturating_duration_since(sent.at) >= limits::LIVE_RESEND_INTERVAL;
            sent.digest != *digest || is_old
        })
    }
}

#[cfg(test)]
mod tests;
