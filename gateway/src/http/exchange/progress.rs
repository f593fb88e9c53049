//! What has happened of one attempt so far.

use std::cell::Cell;

use tokio::sync::Notify;

use super::{Failure, Gap};
use crate::http::defect::Defect;

/// What the directions of an attempt must know of each other.
#[derive(Debug, Default)]
pub(super) struct Progress {
    pub(super) accepted: Cell<bool>,
    pub(super) acceptance: Notify,
    pub(super) uploaded: Cell<bool>,
    /// Whether all that was read of the request is kept.
    pub(super) can_repeat: Cell<bool>,
    /// Both sides speak WebSocket now, for as long as they like.
    pub(super) switched: Cell<bool>,
    pub(super) switch: Notify,
    pub(super) answered: Cell<bool>,
    /// The response that has begun to reach the client.
    pub(super) begun: Cell<Option<(u16, Gap)>>,
    /// A read of the client's content waits.
    pub(super) awaits_content: Cell<bool>,
    /// Whether the request's body may stop for as long as its sender likes.
    pub(super) may_pause: Cell<bool>,
    /// The service was silent for a while: who asked may wait for a word, or have left meanwhile.
    pub(super) is_client_due: Cell<bool>,
    /// Nothing has moved for seconds, so the service's host should have acknowledged the request.
    pub(super) is_at_standstill: Cell<bool>,
    pub(super) moved: Cell<u64>,
}

impl Progress {
    pub(super) fn move_on(&self) {
        self.moved.set(self.moved.get() + 1);
    }

    pub(super) fn accept(&self) {
        self.accepted.set(true);
        self.acceptance.notify_one();
    }

    pub(super) fn switch(&self) {
        self.switched.set(true);
        self.switch.notify_one();
    }

    /// A client that breaks the rules in the middle of its answer cannot be told so.
    pub(super) fn bad_request(&self, defect: Defect) -> Failure {
        if self.begun.get().is_some() { Failure::ClientGone } else { Failure::BadRequest(defect) }
    }

    pub(super) fn or_interrupted(&self, failure: Failure) -> Failure {
        match self.begun.get() {
            Some((status, gap)) => Failure::Interrupted { status, gap },
            None => failure,
        }
    }

    /// Whether everything waits for a client that owes more of its request. Other waits have no
    /// limit: a client may read as slowly as it likes, and the route limits the service's time.
    pub(super) fn is_client_late(&self) -> bool {
        !self.may_pause.get() && self.awaits_content.get() && self.begun.get().is_none()
    }
}
