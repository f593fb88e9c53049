//! Limits on the connections of each client address, and on request rates.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::{IpAddr, Ipv6Addr};
use std::time::{Duration, Instant};

use rialto_types::edge::{ClientRules, EdgeSettings, RequestRate};
use rialto_types::error::Code;

use crate::choose::CallError;
use crate::limits;

/// The counters of one edge process. An IPv6 client counts as its /64, which one host may own.
///
/// Memory is limited: connection counts exist only while a connection is open, and rates are kept
/// for the clients that sent most recently. A forgotten client starts with a full burst, so a flood
/// of addresses never locks out a new one.
#[derive(Debug, Default)]
pub struct ClientLimiter {
    connections: BTreeMap<IpAddr, u32>,
    /// When each token bucket will be full again.
    recent: BTreeMap<BucketKey, Instant>,
    /// The previous generation of `recent`, dropped when `recent` fills up again.
    older: BTreeMap<BucketKey, Instant>,
}

/// The hashed name of what has the limit, and the client if each has a bucket of its own.
type BucketKey = (u64, Option<IpAddr>);

/// Token buckets, each with the time until it is full again.
pub type ClientDebts = Vec<(BucketKey, Duration)>;

impl ClientLimiter {
    /// Counts a new connection or UDP flow. After `Ok`, call [`Self::close`] once when it ends.
    pub fn open(&mut self, settings: &EdgeSettings, address: IpAddr) -> Result<(), CallError> {
        let count = self.connections.entry(client_key(address)).or_default();
        if let Some(max) = settings.max_connections_per_address
            && *count >= max.get()
            // Its connections carry the requests of many clients.
            && !(settings.trusted_hops > 0 && settings.trusts(address))
        {
            let text = format!("this address has {max} connections open; close one first");
            return Err(CallError::new(Code::LimitReached, text));
        }
        *count += 1;
        Ok(())
    }

    pub fn close(&mut self, address: IpAddr) {
        if let Entry::Occupied(mut count) = self.connections.entry(client_key(address)) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
    }

    /// Counts a request. The error is the time until the client may send one.
    pub fn admit_request(
        &mut self,
        settings: &EdgeSettings,
        address: IpAddr,
        now: Instant,
    ) -> Result<(), Duration> {
        self.take((0, Some(client_key(address))), settings.rate_per_address(), 1, now)
    }

    /// Counts a request against [`super::EdgeRouter::client_rules`]. One that any limit refuses
    /// counts against none, so a client above its own limit does not use up the shared ones.
    pub fn admit_routed<'a>(
        &mut self,
        rules: impl Iterator<Item = (&'a str, &'a ClientRules)> + Clone,
        address: IpAddr,
        now: Instant,
    ) -> Result<(), Duration> {
        for tokens in [0, 1] {
            for (scope, rules) in rules.clone().filter(|(_, it)| it.limits_rate()) {
                let mut hasher = DefaultHasher::new();
                // All rules of a route share its limit.
                scope.rsplit_once(" rule ").map_or(scope, |(route, _)| route).hash(&mut hasher);
                let scope = hasher.finish();
                self.take((scope, Some(client_key(address))), rules.rate_per_address, tokens, now)?;
                self.take((scope, None), rules.rate, tokens, now)?;
            }
        }
        Ok(())
    }

    /// Fails if the bucket is empty, even for no `tokens`.
    fn take(
        &mut self,
        key: BucketKey,
        limit: RequestRate,
        tokens: u32,
        now: Instant,
    ) -> Result<(), Duration> {
        let Some(rate) = limit.per_second else { return Ok(()) };
        let burst = limit.burst.unwrap_or(rate);
        let interval = Duration::from_secs(1) / rate.get();
        if self.recent.len() >= limits::EDGE_CLIENTS_MAX / 2 && !self.recent.contains_key(&key) {
            self.older = std::mem::take(&mut self.recent);
        }
        let full_at =
            self.recent.entry(key).or_insert_with(|| self.older.remove(&key).unwrap_or(now));
        // A debt from an earlier, lower rate counts as an empty bucket.
        let debt = full_at.saturating_duration_since(now).min(interval * burst.get());
        let wait = debt.saturating_sub(interval * (burst.get() - 1));
        if !wait.is_zero() {
            *full_at = now + debt;
            return Err(wait);
        }
        *full_at = now + debt + interval * tokens;
        Ok(())
    }

    /// For the process that replaces this one.
    pub fn debts(&self, now: Instant) -> ClientDebts {
        let all = self.older.iter().chain(&self.recent);
        all.filter_map(|(key, full_at)| Some((*key, full_at.checked_duration_since(now)?)))
            .collect()
    }

    pub fn restore_debts(&mut self, debts: &ClientDebts, measured_at: Instant) {
        self.older.extend(debts.iter().map(|(key, debt)| (*key, measured_at + *debt)));
    }

    /// The number of entries in memory.
    pub fn entry_count(&self) -> usize {
        self.connections.len() + self.recent.len() + self.older.len()
    }
}

fn client_key(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V4(address) => address.into(),
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64)).into(),
    }
}
