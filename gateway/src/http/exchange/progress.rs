//! What has happened of one attempt so far.

use std::cell::Cell;

use tokio::sync::Notify;

use super::{ExchangeError, Truncation};
use crate::http::error::CodecError;

/// What the directions of an attempt must know of each other.
#[derive(Debug, Default)]
pub(super) struct ExchangeProgress {
    pub(super) accepted: Cell<bool>,
    pub(super) acceptance: Notify,
    pub(super) uploaded: Cell<bool>,
    /// Whether all that was read of the request is kept.
    pub(super) can_replay: Cell<bool>,
    /// Both sides speak WebSocket now, for as long as they like.
    pub(super) upgraded: Cell<bool>,
    pub(super) upgrade: Notify,
    pub(super) responded: Cell<bool>,
    /// The response that has begun to reach the client.
    pub(super) started: Cell<Option<(u16, Truncation)>>,
    /// A read of the client's content waits.
    pub(super) awaits_body: Cell<bool>,
    /// Whether the request's body may stop for as long as its sender likes.
    pub(super) may_pause: Cell<bool>,
    /// The service was silent for a while: who asked may wait for a word, or have left meanwhile.
    pub(super) check_client: Cell<bool>,
    /// Nothing has moved for seconds, so the service's host should have acknowledged the request.
    pub(super) is_stalled: Cell<bool>,
    pub(super) activity: Cell<u64>,
}

impl ExchangeProgress {
    pub(super) fn record_activity(&self) {
        self.activity.set(self.activity.get() + 1);
    }

    pub(super) fn accept(&self) {
        self.accepted.set(true);
        self.acceptance.notify_one();
    }

    pub(super) fn upgrade(&self) {
        self.upgraded.set(true);
        self.upgrade.notify_one();
    }

    /// A client that breaks the rules in the middle of its answer cannot be told so.
    pub(super) fn bad_request(&self, error: CodecError) -> ExchangeError {
        if self.started.get().is_some() {
            ExchangeError::ClientGone
        } else {
            ExchangeError::BadRequest(error)
        }
    }

    pub(super) fn or_interrupted(&self, failure: ExchangeError) -> ExchangeError {
        match self.started.get() {
            Some((status, truncation)) => ExchangeError::Interrupted { status, truncation },
            None => failure,
        }
    }

    /// Whether everything waits for a client that owes more of its request. Other waits have no
    /// limit: a client may read as slowly as it likes, and the route limits the service's time.
    pub(super) fn is_client_late(&self) -> bool {
        !self.may_pause.get() && self.awaits_body.get() && self.started.get().is_none()
    }
}
