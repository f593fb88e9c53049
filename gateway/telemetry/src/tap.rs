//! One worker's taps: it keeps the calls that match until the control plane polls for them.
//!
//! A call never waits for a tap. A full buffer only counts further calls, and a tap that is not
//! polled expires, so a watcher that is slow or gone needs no message to stop it.

use std::cell::{Cell, RefCell};
use std::time::{Duration, Instant};

use rialto_routing::outcome::{Outcome, http_status_of_grpc};
use rialto_types::api::tap::{TapBatch, TapPoint, TapPoll, TapRequest, TappedAttempt};
use rialto_types::error::{Code, Problem};
use rialto_types::id::ServiceName;
use rialto_types::snapshot::Snapshot;

use crate::access_log::AccessRecord;
use crate::limits;
use crate::side::Side;

mod convert;

/// What a tap shows beyond the access log. It is only collected while a tap is open.
#[derive(Debug, Default)]
pub struct CallNotes {
    pub failed_attempts: Vec<TappedAttempt>,
    /// The text of the gateway's error.
    pub message: Option<String>,
}

#[derive(Debug, Default)]
pub struct Taps {
    is_active: Cell<bool>,
    open: RefCell<Vec<OpenTap>>,
}

#[derive(Debug)]
struct OpenTap {
    id: u64,
    /// The service, its subsets, and the name under which an edge calls it in its own cluster.
    names: Vec<ServiceName>,
    request: TapRequest,
    expires_at: Instant,
    batch: TapBatch,
}

impl Taps {
    /// This is all that a call costs while nobody watches.
    #[inline]
    pub fn is_active(&self) -> bool {
        self.is_active.get()
    }

    pub fn handle_poll(
        &self,
        poll: &TapPoll,
        snapshot: &Snapshot,
        now: Instant,
    ) -> Result<TapBatch, Problem> {
        let mut open = self.open.borrow_mut();
        let known = open.iter().position(|tap| tap.id == poll.id).map(|at| open.swap_remove(at));
        if !poll.is_last {
            if open.len() >= limits::TAPS_MAX {
                let text = format!("it has {} other taps", open.len());
                return Err(Problem::new(Code::Overloaded, text));
            }
            let subsets = snapshot.subsets.iter().filter(|(_, it)| it.service == poll.service);
            let mut names = vec![poll.service.clone(), poll.service.to_local()];
            names.extend(subsets.map(|(name, _)| name.clone()));
            open.push(OpenTap {
                id: poll.id,
                names,
                request: poll.request.clone(),
                expires_at: now + limits::TAP_LEASE,
                batch: TapBatch::default(),
            });
        }
        self.is_active.set(!open.is_empty());
        Ok(known.map(|tap| tap.batch).unwrap_or_default())
    }

    pub fn handle_timeout(&self, now: Instant) {
        let mut open = self.open.borrow_mut();
        open.retain(|tap| now < tap.expires_at);
        self.is_active.set(!open.is_empty());
    }

    pub fn handle_call(&self, record: &AccessRecord<'_>, end: Outcome, notes: Option<&CallNotes>) {
        for tap in self.open.borrow_mut().iter_mut().filter(|tap| tap.matches(record, end)) {
            if tap.batch.calls.len() < limits::TAP_CALLS_PER_POLL_MAX {
                tap.batch.calls.push(convert::to_call(record, end, notes));
            } else {
                tap.batch.dropped += 1;
            }
        }
    }
}

impl OpenTap {
    fn matches(&self, record: &AccessRecord<'_>, outcome: Outcome) -> bool {
        let TapRequest { from, to, status, method, path, min_duration, at, time: _ } =
            &self.request;
        let is_reporter = match at {
            TapPoint::Source => record.side == Side::Near,
            TapPoint::Destination => record.side == Side::Far || record.endpoint.is_some(),
        };
        let http = record.http.as_ref();
        let code = http.and_then(|it| it.grpc_status.map(http_status_of_grpc).or(it.status));
        let outcome = convert::to_outcome(outcome);
        is_reporter
            && self.names.iter().any(|it| it == record.service || Some(it) == record.backend)
            && from.as_ref().is_none_or(|it| it.matches(record.caller, record.caller_cluster))
            && to.as_ref().is_none_or(|it| Some(it) == record.cluster)
            && (status.is_empty() || status.iter().any(|it| it.matches(code, outcome)))
            && method
                .as_ref()
                .is_none_or(|m| http.is_some_and(|it| it.method.eq_ignore_ascii_case(m)))
            && path.as_deref().is_none_or(|start| http.is_some_and(|it| it.path.starts_with(start)))
            && min_duration.is_none_or(|min| Duration::from_micros(record.duration_us) >= min)
    }
}

#[cfg(test)]
mod tests;
