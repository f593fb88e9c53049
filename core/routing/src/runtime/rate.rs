//! The token buckets of rate limits, kept as the time at which each is full again (GCRA).

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use rialto_types::snapshot::{LimitEntry, LimitKey};

use crate::limits;

#[derive(Debug, Default)]
pub(crate) struct RateLimiter {
    buckets: OnceLock<Buckets>,
    /// This gateway's share of the limit, out of `quota::WHOLE`; zero stands for an equal share.
    share: AtomicU32,
    /// The demand on a federation-wide limit, including rejected calls.
    demand: AtomicU64,
    began: OnceLock<Instant>,
    /// When the endpoints were last found busy, in milliseconds since `began`; zero is never.
    busy_ms: AtomicU64,
}

#[derive(Debug)]
struct Buckets {
    began: Instant,
    /// A full bucket holds no state, so another key may reuse its cell.
    cells: Box<[BucketCell]>,
}

#[derive(Debug, Default)]
struct BucketCell {
    key: AtomicU64,
    /// When the bucket is full again, in nanoseconds since `Buckets::began`.
    full_at: AtomicU64,
    /// This gateway's share of this bucket; zero stands for the limiter's.
    share: AtomicU32,
    /// The demand on this bucket, including rejected calls, in nanoseconds of the whole limit.
    demand_ns: AtomicU64,
}

/// The bucket of one caller, or of all callers, at one moment.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TokenBucket<'a> {
    cell: &'a BucketCell,
    now_ns: u64,
}

impl RateLimiter {
    pub(crate) fn share(&self) -> Option<NonZeroU32> {
        NonZeroU32::new(self.share.load(Relaxed))
    }

    /// Whether the endpoints are busy now or were within the last `within`.
    pub(crate) fn update_busy(&self, are_busy: bool, within: Duration, now: Instant) -> bool {
        let elapsed = now.saturating_duration_since(*self.began.get_or_init(|| now));
        let now_ms = u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX).saturating_add(1);
        if are_busy {
            self.busy_ms.store(now_ms, Relaxed);
            return true;
        }
        let last_ms = self.busy_ms.load(Relaxed);
        last_ms > 0 && u128::from(now_ms.saturating_sub(last_ms)) < within.as_millis()
    }

    pub(crate) fn add_demand(&self, amount: u64) {
        self.demand.fetch_add(amount, Relaxed);
    }

    /// The demand since this was last called.
    pub(crate) fn take_demand(&self) -> u64 {
        self.demand.swap(0, Relaxed)
    }

    /// Sets this gateway's share of a federated limit. A larger share gives no burst, and tokens
    /// spent under the smaller one come back at the new rate.
    pub(crate) fn set_share(&self, limit: &LimitEntry, share: u32, now: Instant) {
        let before = self.share.swap(share, Relaxed);
        if before == 0 || share <= before {
            return;
        }
        let full_ns = limit.per.as_nanos() * u128::from(limit.burst.get());
        let full_ns = u64::try_from(full_ns / u128::from(limit.amount.get())).unwrap_or(u64::MAX);
        let scaled = |ns: u64| {
            let scaled = u128::from(ns) * u128::from(before) / u128::from(share);
            u64::try_from(scaled).unwrap_or(u64::MAX)
        };
        let grown = |spent_ns: u64| match spent_ns.checked_sub(full_ns) {
            Some(owed_ns) => full_ns.saturating_add(scaled(owed_ns)),
            None => full_ns - scaled(full_ns - spent_ns),
        };
        if limit.each.is_none() {
            return self.bucket(limit, 0, now).update_spent(grown);
        }
        let Some(buckets) = self.buckets.get() else { return };
        let now_ns = nanos_since(buckets.began, now);
        for cell in &buckets.cells {
            let bucket = TokenBucket { cell, now_ns };
            bucket.update_spent(|spent_ns| if spent_ns == 0 { 0 } else { grown(spent_ns) });
        }
    }

    /// The demand on each bucket since this was last called, in nanoseconds of the whole limit.
    pub(crate) fn take_key_demands(&self) -> impl Iterator<Item = (u64, u64)> {
        let cells = self.buckets.get().into_iter().flat_map(|buckets| &buckets.cells);
        let used = cells.filter(|cell| cell.demand_ns.load(Relaxed) > 0);
        used.map(|cell| (cell.key.load(Relaxed), cell.demand_ns.swap(0, Relaxed)))
    }

    /// Sets this gateway's share of each bucket; a `default` of zero stands for an equal share.
    /// Spent tokens stay spent, so what a caller took beyond a smaller share is paid back.
    pub(crate) fn set_key_shares(
        &self,
        limit: &LimitEntry,
        default: u32,
        keys: &BTreeMap<u64, u32>,
        now: Instant,
    ) {
        let default_before = self.share.swap(default, Relaxed);
        let or = |share: u32, default: u32| if share == 0 { default } else { share };
        if let Some(buckets) = self.buckets.get() {
            let now_ns = nanos_since(buckets.began, now);
            for cell in &buckets.cells {
                let share = keys.get(&cell.key.load(Relaxed)).copied().unwrap_or(0);
                let before = or(cell.share.swap(share, Relaxed), default_before);
                let after = or(share, default);
                if before != after && before > 0 && after > 0 {
                    let scaled = |ns: u64| u128::from(ns) * u128::from(before) / u128::from(after);
                    let bucket = TokenBucket { cell, now_ns };
                    bucket.update_spent(|ns| u64::try_from(scaled(ns)).unwrap_or(u64::MAX));
                }
            }
        }
        // A caller that other gateways serve may come here next.
        for (key, share) in keys {
            let cell = self.bucket(limit, *key, now).cell;
            if cell.key.load(Relaxed) == *key {
                cell.share.store(*share, Relaxed);
            }
        }
    }

    /// The key of each bucket that is not full, and its [`TokenBucket::spent_ns`].
    pub(super) fn spent_buckets(&self, now: Instant) -> Vec<(u64, u64)> {
        let Some(buckets) = self.buckets.get() else { return Vec::new() };
        let now_ns = nanos_since(buckets.began, now);
        let spent =
            |cell: &BucketCell| (cell.key.load(Relaxed), TokenBucket { cell, now_ns }.spent_ns());
        buckets.cells.iter().map(spent).filter(|(_, spent_ns)| *spent_ns > 0).collect()
    }

    pub(crate) fn bucket(&self, limit: &LimitEntry, key: u64, now: Instant) -> TokenBucket<'_> {
        let is_common = matches!(limit.each, None | Some(LimitKey::Endpoint));
        // The second bucket is for outside clients.
        let count = if is_common { 2 } else { limits::RATE_BUCKETS_MAX };
        let buckets = self.buckets.get_or_init(|| Buckets {
            began: now,
            cells: (0..count).map(|_| BucketCell::default()).collect(),
        });
        let now_ns = nanos_since(buckets.began, now);
        TokenBucket { cell: buckets.find_or_claim(key, now_ns), now_ns }
    }
}

impl Buckets {
    /// The key's own cell, or a full one. If all nearby cells are in use, the first is shared.
    fn find_or_claim(&self, key: u64, now_ns: u64) -> &BucketCell {
        let count = self.cells.len();
        let first = usize::try_from(key % count as u64).unwrap_or(0);
        let probe = || (0..limits::RATE_PROBES_MAX).map(|step| &self.cells[(first + step) % count]);
        if let Some(own) = probe().find(|cell| cell.key.load(Relaxed) == key) {
            return own;
        }
        let is_full = |cell: &&BucketCell| cell.full_at.load(Relaxed) <= now_ns;
        let is_unused = |cell: &&BucketCell| {
            is_full(cell) && cell.share.load(Relaxed) == 0 && cell.demand_ns.load(Relaxed) == 0
        };
        let free = probe().find(is_unused).or_else(|| probe().find(is_full));
        let Some(free) = free else { return &self.cells[first] };
        free.key.store(key, Relaxed);
        free.share.store(0, Relaxed);
        free.demand_ns.store(0, Relaxed);
        free
    }
}

impl TokenBucket<'_> {
    /// This gateway's share of this bucket, if it differs from that of the others.
    pub(crate) fn share(&self) -> Option<NonZeroU32> {
        NonZeroU32::new(self.cell.share.load(Relaxed))
    }

    pub(crate) fn add_demand(&self, whole_ns: u64) {
        self.cell.demand_ns.fetch_add(whole_ns, Relaxed);
    }

    /// How long the bucket takes to be full again, in nanoseconds.
    pub(crate) fn spent_ns(&self) -> u64 {
        self.cell.full_at.load(Relaxed).saturating_sub(self.now_ns)
    }

    /// Takes the tokens that come back in this time.
    pub(crate) fn spend(&self, interval_ns: u64) {
        self.update_spent(|spent_ns| spent_ns.saturating_add(interval_ns));
    }

    fn update_spent(&self, spent_ns: impl Fn(u64) -> u64) {
        let change =
            |at: u64| Some(self.now_ns.saturating_add(spent_ns(at.saturating_sub(self.now_ns))));
        let _ = self.cell.full_at.fetch_update(Relaxed, Relaxed, change);
    }
}

/// A single token bucket whose rate is passed with each call.
#[derive(Debug, Default)]
pub(crate) struct RateGate {
    began: OnceLock<Instant>,
    /// When the bucket is full again, in nanoseconds since `began`.
    full_at: AtomicU64,
}

impl RateGate {
    /// Spends one interval, unless more than `burst` is spent already.
    pub(crate) fn try_acquire(&self, interval: Duration, burst: Duration, now: Instant) -> bool {
        let now = nanos_since(*self.began.get_or_init(|| now), now);
        let spend = |full_at: u64| {
            let full_at = full_at.max(now);
            (full_at - now <= nanos(burst)).then(|| full_at.saturating_add(nanos(interval)))
        };
        self.full_at.fetch_update(Relaxed, Relaxed, spend).is_ok()
    }
}

fn nanos_since(began: Instant, now: Instant) -> u64 {
    nanos(now.saturating_duration_since(began))
}

fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}
