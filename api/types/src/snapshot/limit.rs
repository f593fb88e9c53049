//! A rate limit as gateways keep it, with what was spent of it.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use super::CompiledSource;
use crate::format::Format;
use crate::id::{Namespace, ResourceName};
use crate::policy::{Scope, Unit};
use crate::quota::WHOLE;
use crate::usage::Usage;
use crate::{duration, limits};

/// As `policy::RateLimit`, with workspaces replaced by what they own.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct LimitEntry {
    #[serde(rename = "requests")]
    pub amount: NonZeroU32,
    #[serde(default, skip_serializing_if = "Unit::is_requests")]
    pub unit: Unit,
    #[serde(with = "duration")]
    pub per: Duration,
    pub burst: NonZeroU32,
    #[serde(default, skip_serializing_if = "Scope::is_cluster")]
    pub scope: Scope,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub each: Option<LimitKey>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub from: Vec<CompiledSource>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub paths: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub above: Option<Usage>,
    #[serde(skip)]
    pub spent: Spent,
    #[serde(skip)]
    pub shared: Shared,
}

/// By what callers are told apart.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum LimitKey {
    Identity,
    Cluster,
    /// The owner of each namespace that has one.
    Workspace(BTreeMap<Namespace, ResourceName>),
    /// The header's name.
    Header(String),
    /// Nobody is told apart: the limit is as many times as large.
    Endpoint,
}

/// What was spent of a limit, by all workers of a gateway together. It says nothing that the policy
/// does, so that all are equal.
#[derive(Debug, Clone, Default)]
pub struct Spent(Arc<OnceLock<Accounts>>);

impl PartialEq for Spent {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Spent {}

/// This gateway's share of a limit of the whole federation, and what is asked of it here; and
/// when the endpoints were busy last. It says nothing that the policy does, so that all are
/// equal.
#[derive(Debug, Clone, Default)]
pub struct Shared(Arc<Counts>);

#[derive(Debug, Default)]
struct Counts {
    /// Of `WHOLE`; zero until somebody says.
    part: AtomicU32,
    asked: AtomicU64,
    began: OnceLock<Instant>,
    /// When the endpoints were found busy last, in milliseconds since the beginning; zero is never.
    busy_ms: AtomicU64,
}

impl PartialEq for Shared {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Shared {}

impl Shared {
    pub fn part(&self) -> Option<NonZeroU32> {
        NonZeroU32::new(self.0.part.load(Ordering::Relaxed))
    }

    /// Whether the endpoints are busy, or were so within that time, as far as this was asked.
    pub fn were_busy(&self, are_busy: bool, within: Duration, now: Instant) -> bool {
        let passed = now.saturating_duration_since(*self.0.began.get_or_init(|| now));
        let now_ms = u64::try_from(passed.as_millis()).unwrap_or(u64::MAX).saturating_add(1);
        if are_busy {
            self.0.busy_ms.store(now_ms, Ordering::Relaxed);
            return true;
        }
        let last_ms = self.0.busy_ms.load(Ordering::Relaxed);
        last_ms > 0 && u128::from(now_ms.saturating_sub(last_ms)) < within.as_millis()
    }

    /// So much more was asked for, whatever becomes of it.
    pub fn count(&self, amount: u64) {
        self.0.asked.fetch_add(amount, Ordering::Relaxed);
    }

    /// What was asked for since this was read last.
    pub fn take_asked(&self) -> u64 {
        self.0.asked.swap(0, Ordering::Relaxed)
    }
}

#[derive(Debug)]
struct Accounts {
    began: Instant,
    /// Whose limit is whole again has no account, so that another may take its place.
    accounts: Box<[Account]>,
}

#[derive(Debug, Default)]
struct Account {
    key: AtomicU64,
    /// When the limit is whole again, in nanoseconds since the beginning.
    whole_at: AtomicU64,
}

/// What one caller, or all, have spent.
#[derive(Debug, Clone, Copy)]
pub struct Balance<'a> {
    account: &'a Account,
    pub now_ns: u64,
}

impl LimitEntry {
    /// The least format that reads it.
    pub(super) fn format(&self) -> Format {
        if !self.unit.is_requests() || self.above.is_some() || self.each == Some(LimitKey::Endpoint)
        {
            return Format::SEVENTH;
        }
        if self.scope.is_cluster() { Format::FIFTH } else { Format::SIXTH }
    }

    /// Whether it is about nothing where bytes are not taken for HTTP.
    pub fn looks_at_requests(&self) -> bool {
        let has_header = matches!(self.each, Some(LimitKey::Header(_)));
        self.unit.is_requests() || has_header || !self.paths.is_empty()
    }

    /// Has this gateway let through another part of the limit. A greater one gives no burst, and
    /// what was spent of the smaller one costs no longer than it does now.
    pub fn resize(&self, part: u32, now: Instant) {
        let before = self.shared.0.part.swap(part, Ordering::Relaxed);
        if before == 0 || part <= before {
            return;
        }
        let full_ns = self.per.as_nanos() * u128::from(self.burst.get());
        let full_ns = u64::try_from(full_ns / u128::from(self.amount.get())).unwrap_or(u64::MAX);
        let scaled = |ns: u64| {
            let scaled = u128::from(ns) * u128::from(before) / u128::from(part);
            u64::try_from(scaled).unwrap_or(u64::MAX)
        };
        let grown = |ahead_ns: u64| match ahead_ns.checked_sub(full_ns) {
            Some(owed_ns) => full_ns.saturating_add(scaled(owed_ns)),
            None => full_ns - scaled(full_ns - ahead_ns),
        };
        if self.each.is_none() {
            return self.balance(0, now).change(grown);
        }
        // Who has spent nothing has no account.
        let Some(accounts) = self.spent.0.get() else { return };
        let now_ns = accounts.since_began(now);
        for account in &accounts.accounts {
            let balance = Balance { account, now_ns };
            balance.change(|ahead_ns| if ahead_ns == 0 { 0 } else { grown(ahead_ns) });
        }
    }

    /// The part of the limit that so much in a time is.
    pub fn part_of(&self, amount: u64, time: Duration) -> u32 {
        let asked = u128::from(amount) * self.per.as_nanos() * u128::from(WHOLE);
        let whole = u128::from(self.amount.get()) * time.as_nanos().max(1);
        u32::try_from(asked / whole).unwrap_or(u32::MAX)
    }

    /// What the callers with this key have spent.
    pub fn balance(&self, key: u64, now: Instant) -> Balance<'_> {
        let is_common = matches!(self.each, None | Some(LimitKey::Endpoint));
        let count = if is_common { 1 } else { limits::RATE_ACCOUNTS_MAX };
        let accounts = self.spent.0.get_or_init(|| Accounts {
            began: now,
            accounts: (0..count).map(|_| Account::default()).collect(),
        });
        let now_ns = accounts.since_began(now);
        Balance { account: accounts.find(key, now_ns), now_ns }
    }
}

impl Accounts {
    fn since_began(&self, now: Instant) -> u64 {
        let now = now.saturating_duration_since(self.began).as_nanos();
        u64::try_from(now).unwrap_or(u64::MAX)
    }

    /// The key's own account, or one that nobody needs. Where all near it are in use the first one
    /// is shared.
    fn find(&self, key: u64, now_ns: u64) -> &Account {
        let count = self.accounts.len();
        let first = usize::try_from(key % count as u64).unwrap_or(0);
        let near =
            || (0..limits::RATE_PROBES_MAX).map(|step| &self.accounts[(first + step) % count]);
        if let Some(own) = near().find(|account| account.key.load(Ordering::Relaxed) == key) {
            return own;
        }
        let is_free = |it: &&Account| it.whole_at.load(Ordering::Relaxed) <= now_ns;
        let Some(free) = near().find(is_free) else { return &self.accounts[first] };
        free.key.store(key, Ordering::Relaxed);
        free
    }
}

impl Balance<'_> {
    /// When the limit is whole again, in nanoseconds as `now_ns`.
    pub fn whole_at_ns(&self) -> u64 {
        self.account.whole_at.load(Ordering::Relaxed).max(self.now_ns)
    }

    fn change(&self, ahead_ns: impl Fn(u64) -> u64) {
        let change = |at: u64| {
            let ahead_ns = ahead_ns(at.saturating_sub(self.now_ns));
            Some(self.now_ns.saturating_add(ahead_ns))
        };
        let _ = self.account.whole_at.fetch_update(Ordering::Relaxed, Ordering::Relaxed, change);
    }

    /// Has the limit take so much longer to be whole.
    pub fn spend(&self, interval_ns: u64) {
        let add = |at: u64| Some(at.max(self.now_ns).saturating_add(interval_ns));
        let _ = self.account.whole_at.fetch_update(Ordering::Relaxed, Ordering::Relaxed, add);
    }
}
