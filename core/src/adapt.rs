//! A bound on requests that follows what the endpoints of a service can bear.
//!
//! ```text
//!  answers take long ──▶ fewer may wait at once ──▶ the line gets shorter ──▶ they take less
//!  refused, though answers are quick ──▶ a few more may
//! ```
//!
//! Twice the usual time is fine: endpoints have something to do at every moment, and nobody stands
//! in line for long. What is usual is learned from answers while nobody is refused. Under a load
//! that does not end it is tried from time to time whether fewer at once are answered sooner.
//!
//! A higher average alone is no overload: more of the requests may be of a slow kind. It is one if
//! the fastest responses are delayed too, as in a queue, or if waiting requests keep piling up.

use std::cell::{Cell, RefCell};
use std::time::{Duration, Instant};

use rialto_types::error::Code;
use rialto_types::policy::{Adaptive, Class};
use rialto_types::route::HeaderMatch;
use rialto_types::snapshot::TrafficEntry;
use rialto_types::traffic::Histogram;

use crate::authorize::{Call, comes_from, is_path_certainly_within, is_path_within};
use crate::choose::Refusal;
use crate::limits;
use crate::runtime::{AdaptiveLimit, AwaitedResponse, GatewayView, SampleWindow, Slowdown};

/// The place of a request among those that wait for their answers.
#[derive(Debug, Default)]
pub struct Awaited {
    of_backend: RefCell<Option<(Adaptive, AwaitedResponse)>>,
    of_service: RefCell<Option<(Adaptive, AwaitedResponse)>>,
    is_sent: Cell<bool>,
}

/// Counts a request in, if it can be answered in time.
pub(crate) fn enter(
    view: GatewayView<'_>,
    call: &Call<'_>,
    now: Instant,
) -> Result<Awaited, Refusal> {
    let enter = |name| match view.policy(name) {
        Some((entry, state)) => wait(entry, &state.adaptive, percent(entry, call), now),
        None => Ok(None),
    };
    let operation = &call.operation;
    let of_backend = RefCell::new(enter(operation.backend)?);
    let is_routed = operation.service != operation.backend;
    let of_service = RefCell::new(if is_routed { enter(operation.service)? } else { None });
    Ok(Awaited { of_backend, of_service, is_sent: Cell::default() })
}

/// How much of a bound a request may fill: what matters less leaves room for what matters more.
pub(crate) fn percent(entry: &TrafficEntry, call: &Call<'_>) -> u32 {
    let Call { caller, operation, headers } = call;
    let (Some(importance), Some(http)) = (&entry.importance, &operation.http) else { return 100 };
    let header = |name: &str| headers.and_then(|headers| headers.value(name));
    let has = |it: &HeaderMatch| header(&it.name) == Some(it.value.as_bytes());
    let fits = importance.says.iter().find(|rule| {
        comes_from(&rule.from, caller)
            && match rule.class {
                Class::High => is_path_certainly_within(&rule.paths, http.path),
                Class::Low => is_path_within(&rule.paths, http.path),
            }
            && rule.headers.iter().all(has)
    });
    match fits.map(|rule| rule.class) {
        Some(Class::High) => 100,
        None => limits::IMPORTANCE_USUAL_PERCENT,
        Some(Class::Low) => limits::IMPORTANCE_LOW_PERCENT,
    }
}

fn wait(
    entry: &TrafficEntry,
    limit: &AdaptiveLimit,
    percent: u32,
    now: Instant,
) -> Result<Option<(Adaptive, AwaitedResponse)>, Refusal> {
    let Some(adaptive) = &entry.adaptive else { return Ok(None) };
    let bounds = adaptive.says;
    let most = bound(limit, &bounds);
    let waiting = limit.acquire((most.saturating_mul(percent) / 100).max(1), now);
    let waiting = waiting.ok_or_else(|| {
        let (service, policy) = (&entry.service, &adaptive.policy);
        let text = format!(
            "`{service}` has as many requests as it can answer in time, {most} in this gateway \
             (TrafficPolicy `{}/{policy}`); try again later",
            service.namespace
        );
        Refusal::new(Code::Overloaded, text)
    })?;
    Ok(Some((bounds, waiting)))
}

fn bound(limit: &AdaptiveLimit, bounds: &Adaptive) -> u32 {
    let (least, most) = (bounds.min_requests.get(), bounds.max_requests.get());
    limit.max().unwrap_or(most).clamp(least, most)
}

impl Awaited {
    /// The endpoint has all of the request: a slow upload is not its doing.
    pub fn sent(&self, now: Instant) {
        self.is_sent.set(true);
        for place in [&self.of_backend, &self.of_service] {
            if let Some((_, waiting)) = &mut *place.borrow_mut() {
                waiting.since = now;
            }
        }
    }

    /// The answer begins. Later words count no more.
    pub fn answered(&self, now: Instant) {
        self.end(now, |_, _| true);
    }

    /// It begins with an error, or nobody waits for it any longer. That may have come sooner than
    /// any answer, and tells something only if it took longer.
    pub fn failed(&self, now: Instant) {
        let is_sent = self.is_sent.get();
        self.end(now, |window, waited| is_sent && !window.usual.is_zero() && waited > window.usual);
    }

    fn end(&self, now: Instant, counts: impl Fn(&SampleWindow, Duration) -> bool) {
        for place in [&self.of_backend, &self.of_service] {
            let Some((bounds, waiting)) = place.take() else { continue };
            let limit = waiting.limit();
            let since = waiting.since;
            limit.measure(|window| {
                if counts(window, now.saturating_duration_since(since)) {
                    measure(window, limit, &bounds, (since, now));
                }
            });
        }
    }
}

/// One more answer; after enough of them the bound is set anew.
fn measure(
    window: &mut SampleWindow,
    limit: &AdaptiveLimit,
    bounds: &Adaptive,
    (since, now): (Instant, Instant),
) {
    if window.lowered.is_some_and(|lowered| since < lowered) {
        return;
    }
    let began = *window.began.get_or_insert(since);
    window.answers += 1;
    window.waited += now.saturating_duration_since(since);
    window.latencies.add(now.saturating_duration_since(since));
    window.peak = window.peak.max(limit.waiting());
    let passed = now.saturating_duration_since(began);
    if passed < limits::ADAPTIVE_LOOK || window.answers < limits::ADAPTIVE_ANSWERS_MIN {
        return;
    }
    let seen = Seen {
        held: bound(limit, bounds),
        took: window.waited / window.answers,
        fast: Duration::from_secs_f64(window.latencies.quantile_ms(0.1).unwrap_or(0.0) / 1e3),
        concurrency: window.waited.div_duration_f64(passed),
        peak: window.peak,
        has_refused: limit.take_refused() > 0,
    };
    let next = next(window, &seen, bounds.min_requests.get(), now);
    let next = next.clamp(bounds.min_requests.get(), bounds.max_requests.get());
    if next < seen.held {
        window.lowered = Some(now);
    }
    limit.set_max(next);
    *window = SampleWindow {
        began: Some(now),
        answers: 0,
        waited: Duration::ZERO,
        latencies: Histogram::default(),
        peak: 0,
        ..window.clone()
    };
}

/// What was seen of a service since its bound was set.
struct Seen {
    held: u32,
    /// What an answer took on average.
    took: Duration,
    /// What the fastest tenth of the answers took at most.
    fast: Duration,
    /// How many of the answered requests waited at once, on average.
    concurrency: f64,
    peak: u32,
    has_refused: bool,
}

fn next(window: &mut SampleWindow, seen: &Seen, least: u32, now: Instant) -> u32 {
    let Seen { held, took, fast, peak, has_refused, .. } = *seen;
    window.usual_fast = window.usual_fast.min(fast);
    if let Some(before) = window.trying {
        if took < before * 4 / 5 && held > least {
            (window.usual, window.trying) = (took, Some(took));
            return held / 2;
        }
        (window.usual, window.trying) = (took.min(before), None);
        return held.saturating_mul(2);
    }
    if window.usual.is_zero() {
        window.usual = took;
        window.usual_fast = fast;
    }
    let bearable = window.usual * 2;
    if took < window.usual {
        window.usual -= (window.usual - took) * 3 / 10;
    } else if !has_refused && took <= bearable {
        window.usual += (took - window.usual) / 10;
    }
    if !has_refused && took <= bearable {
        window.usual_fast += (fast - window.usual_fast) / 10;
    }
    let is_due = |tried| now.saturating_duration_since(tried) >= limits::ADAPTIVE_TRY_EVERY;
    window.refusing = if has_refused { window.refusing.saturating_add(1) } else { 0 };
    if window.refusing >= limits::ADAPTIVE_TRY_AFTER && window.tried.is_none_or(is_due) {
        (window.trying, window.tried) = (Some(took), Some(now));
        return held.min(peak) / 2;
    }
    let bearable = window.usual * 2;
    if took <= bearable {
        window.slowdown = None;
    } else if is_overloaded(window, seen, least, now) {
        let waits = held.min(peak);
        let share = bearable.as_nanos() * 1_000 / took.as_nanos();
        let share = u32::try_from(share).unwrap_or(1_000).max(100);
        return waits.saturating_mul(share) / 1_000 + waits.isqrt();
    }
    if has_refused { held + held.isqrt() } else { held }
}

/// Whether a high average latency comes from too many requests. If it stays high for another
/// reason, it becomes the usual one.
fn is_overloaded(window: &mut SampleWindow, seen: &Seen, least: u32, now: Instant) -> bool {
    let delay = seen.took.saturating_sub(window.usual);
    let is_queueing = seen.fast.saturating_sub(window.usual_fast) >= delay / 4;
    let is_busy = seen.concurrency >= f64::from(least) / 2.0;
    if is_busy && (is_queueing || window.backlog_until.is_some_and(|until| now < until)) {
        window.slowdown = None;
        return true;
    }
    let slowdown = window.slowdown.get_or_insert(Slowdown { since: now, early_peak: seen.peak });
    let watched = now.saturating_duration_since(slowdown.since);
    if watched <= limits::ADAPTIVE_BACKLOG_WATCH {
        slowdown.early_peak = slowdown.early_peak.max(seen.peak);
    }
    if watched < 2 * limits::ADAPTIVE_BACKLOG_WATCH {
        return false;
    }
    let is_piling_up =
        seen.peak > (slowdown.early_peak.saturating_mul(3) / 2).saturating_add(least);
    window.slowdown = None;
    if is_piling_up {
        window.backlog_until = Some(now + limits::ADAPTIVE_TRY_EVERY);
    } else {
        window.usual = seen.took;
        window.usual_fast = seen.fast;
    }
    is_piling_up
}

#[cfg(test)]
mod tests;
