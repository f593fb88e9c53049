//! Measures how long an attempt waits for its client, so that a stall is charged to the right side.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::Pin;
use std::time::{Duration, Instant};

use rialto_gateway_io::clock;
use rialto_routing::outcome::ClientDelay;

use super::ExchangeProgress;
use crate::http::exchange::{ExchangeError, ExchangeOptions, RequestOptions};
use crate::observe::Observer;

/// The waits of one direction. One that the attempt's end interrupts stays current.
#[derive(Default)]
pub(super) struct ClientWait {
    since: Cell<Option<Instant>>,
    earlier: Cell<Duration>,
    longest: Cell<Duration>,
}

impl ClientWait {
    fn begin(&self) {
        self.since.update(|since| since.or_else(|| Some(clock::coarse())));
    }

    fn end(&self) -> Duration {
        let waited = self.current();
        self.since.set(None);
        self.earlier.update(|earlier| earlier + waited);
        self.longest.update(|longest| longest.max(waited));
        waited
    }

    fn current(&self) -> Duration {
        self.since
            .get()
            .map(|since| clock::coarse().saturating_duration_since(since))
            .unwrap_or_default()
    }

    /// The sum of the waits, and the longest one.
    fn summary(&self, counts_current: bool) -> (Duration, Duration) {
        let current = if counts_current { self.current() } else { Duration::ZERO };
        (self.earlier.get() + current, self.longest.get().max(current))
    }
}

impl ExchangeProgress {
    pub(crate) fn begin_body_wait(&self, received_bytes: u64, options: &ExchangeOptions<'_>) {
        if options.request.may_pause && self.responded.get() {
            return;
        }
        self.sender.begin();
        self.awaits_continue.set(options.request.expects_continue && received_bytes == 0);
        if self.is_clients_turn(options) {
            options.observer.inspect(|observer| observer.on_client_wait());
        }
    }

    pub(crate) fn end_body_wait(&self, observer: Option<&Observer<'_>>) {
        self.awaits_continue.set(false);
        let waited = self.sender.end();
        observer.inspect(|observer| observer.on_client_data(waited));
    }

    /// After `100 Continue`, it is the client's turn.
    pub(crate) fn handle_interim_response(&self, observer: Option<&Observer<'_>>) {
        observer.filter(|_| self.awaits_continue.get()).inspect(|it| it.on_client_wait());
    }

    /// A gRPC client may be waiting for a response, so its pause counts only once it has sent more.
    fn is_clients_turn(&self, options: &ExchangeOptions<'_>) -> bool {
        !options.request.may_pause && (!self.awaits_continue.get() || self.responded.get())
    }

    pub(crate) fn wait_for_reader<F: Future>(
        &self,
        mut write: Pin<&mut F>,
    ) -> impl Future<Output = F::Output> {
        poll_fn(move |context| {
            let written = write.as_mut().poll(context);
            if written.is_pending() {
                self.reader.begin();
            } else if self.reader.since.get().is_some() {
                self.reader.end();
            }
            written
        })
    }

    /// The error for a client that has made no progress for too long. `idle` is the time without
    /// any in either direction, because a client may pause its request while a response flows.
    pub(crate) fn stalled_client(
        &self,
        idle: Duration,
        request: &RequestOptions<'_>,
    ) -> Option<ExchangeError> {
        let limits = &request.limits;
        let has_responded = self.response_started.get().is_some();
        let by_http1 =
            (self.is_http1_client.get() && !has_responded).then_some(limits.body_idle_timeout);
        let body_timeout =
            by_http1.into_iter().chain(limits.stall_timeout).min().filter(|_| !request.may_pause);
        let has_stalled = (self.sender.since.get().is_some()
            && body_timeout.is_some_and(|max| idle >= max))
            || limits.stall_timeout.is_some_and(|max| self.reader.current() >= max);
        has_stalled.then_some(if has_responded {
            ExchangeError::ClientGone
        } else {
            ExchangeError::SlowRequest
        })
    }

    /// Charges a failure to the client if its slowness explains it.
    pub(crate) fn assign_blame(
        &self,
        error: ExchangeError,
        options: &ExchangeOptions<'_>,
    ) -> ExchangeError {
        let has_timed_out = matches!(
            error,
            ExchangeError::TimedOut | ExchangeError::Interrupted { timed_out: true, .. }
        );
        let was_ended =
            matches!(error, ExchangeError::NoResponse | ExchangeError::Interrupted { .. });
        let (total, longest) =
            self.sender.summary(self.is_clients_turn(options)).max(self.reader.summary(true));
        let delay = ClientDelay { total, longest };
        let is_client_slow = (has_timed_out || was_ended)
            && options
                .observer
                .is_some_and(|observer| observer.blame_client_for(delay, has_timed_out));
        if is_client_slow && error == ExchangeError::TimedOut && !self.uploaded.get() {
            ExchangeError::SlowRequest
        } else {
            error
        }
    }
}
