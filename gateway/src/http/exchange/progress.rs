//! The progress of one attempt.

use std::cell::Cell;
use std::future::poll_fn;
use std::task::{Poll, Waker};

use rialto_gateway_http::error::CodecError;
use rialto_gateway_http::head::ResponseHead;

use super::{ExchangeError, ExchangeOptions, Truncation};

mod client_wait;

use client_wait::ClientWait;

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
    /// The response is complete, and the upload continues.
    pub(super) downloaded: Cell<bool>,
    pub(super) may_upload_on: Cell<bool>,
    pub(super) is_upload_stopped: Cell<bool>,
    /// It was upgraded to a protocol in which only the FIN may show that the data is complete.
    pub(super) is_opaque: Cell<bool>,
    pub(super) is_http1_client: Cell<bool>,
    /// The waits for the client's body, and for the client to read.
    sender: ClientWait,
    reader: ClientWait,
    /// The client has asked for `100 Continue` and got nothing, so it waits for the service.
    awaits_continue: Cell<bool>,
    /// Asks the download to flush a deferred acceptance and to check that the client is still
    /// connected.
    pub(super) check_client: Cell<bool>,
    /// Nothing was transferred for seconds, so the endpoint's host should have acknowledged the
    /// request.
    pub(super) is_stalled: Cell<bool>,
    pub(super) activity: Cell<u64>,
    /// Set while the upload waits for a flag.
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

    /// Suspends the upload until `flag` is set.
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

    /// Whether a connection stays open after a response that precedes the end of its request.
    /// Clients would stop their upload at `connection: close`.
    pub(super) fn expects_rest_of_body(
        &self,
        head: &ResponseHead,
        options: &ExchangeOptions<'_>,
    ) -> bool {
        let request = options.request;
        self.is_http1_client.get()
            && head.status() < 300
            && !request.expects_continue
            && !request.may_pause
    }
}
