//! The progress of one attempt.

use std::cell::Cell;
use std::future::poll_fn;
use std::task::{Poll, Waker};

use rialto_gateway_http::error::CodecError;

use super::{ExchangeError, Truncation};

/// State shared by an attempt's upload, download and timeouts.
#[derive(Default)]
pub(super) struct ExchangeProgress {
    pub(super) accepted: Cell<bool>,
    pub(super) uploaded: Cell<bool>,
    /// Whether everything read of the request is still in the replay buffer.
    pub(super) can_replay: Cell<bool>,
    /// The connection was upgraded, so request timeouts no longer apply.
    pub(super) upgraded: Cell<bool>,
    pub(super) responded: Cell<bool>,
    /// Set once the response has started to reach the client.
    pub(super) response_started: Cell<Option<(u16, Truncation)>>,
    /// The upload is waiting for the client's body.
    pub(super) awaits_body: Cell<bool>,
    /// Whether the request body has no idle timeout.
    pub(super) may_pause: Cell<bool>,
    /// Asks the download to flush a deferred acceptance and to check that the client is still
    /// connected.
    pub(super) check_client: Cell<bool>,
    /// Nothing was transferred for seconds, so the endpoint's host should have acknowledged the
    /// request.
    pub(super) is_stalled: Cell<bool>,
    pub(super) activity: Cell<u64>,
    /// Set while the upload waits for `accepted` or `upgraded`.
    upload_waker: Cell<Option<Waker>>,
}

impl ExchangeProgress {
    pub(super) fn record_activity(&self) {
        self.activity.set(self.activity.get() + 1);
    }

    pub(super) fn mark_accepted(&self) {
        self.accepted.set(true);
        self.wake_upload();
    }

    pub(super) fn mark_upgraded(&self) {
        self.upgraded.set(true);
        self.wake_upload();
    }

    /// Suspends the upload until `flag`, which is `accepted` or `upgraded`, is set.
    pub(super) fn wait_for(&self, flag: &Cell<bool>) -> impl Future<Output = ()> {
        poll_fn(|context| {
            if flag.get() {
                return Poll::Ready(());
            }
            self.upload_waker.set(Some(context.waker().clone()));
            Poll::Pending
        })
    }

    fn wake_upload(&self) {
        if let Some(waker) = self.upload_waker.take() {
            waker.wake();
        }
    }

    /// Once the response has started, the client can no longer get an error response.
    pub(super) fn bad_request(&self, error: CodecError) -> ExchangeError {
        if self.response_started.get().is_some() {
            ExchangeError::ClientGone
        } else {
            ExchangeError::BadRequest(error)
        }
    }

    pub(super) fn or_interrupted(&self, failure: ExchangeError) -> ExchangeError {
        match self.response_started.get() {
            Some((status, truncation)) => {
                ExchangeError::Interrupted { status, truncation, timed_out: false }
            }
            None => failure,
        }
    }

    /// Whether the attempt is waiting for more of the client's request. Other waits have no idle
    /// timeout: a client may read slowly, and the route's timeout limits the service.
    pub(super) fn is_client_late(&self) -> bool {
        !self.may_pause.get() && self.awaits_body.get() && self.response_started.get().is_none()
    }
}
