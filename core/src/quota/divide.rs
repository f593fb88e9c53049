//! How the leader divides the federation's limits.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Instant;

use crate::limits;
use crate::traffic::Gateway;
use rialto_types::quota::{Demand, Demands, Quota, Round, Share, Shares, WHOLE};

use super::equal_part;
use super::pool::Pools;

/// What a gateway said, and when.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Told {
    pub heard: Instant,
    pub demands: Demands,
}

/// One leader's divisions.
#[derive(Debug)]
pub struct Divider {
    began: Instant,
    round: Round,
    /// How many gateways there are: none can make the others believe in more.
    sharers_max: u32,
    gateways: BTreeMap<Gateway, Known>,
    pools: Pools,
}

#[derive(Debug)]
struct Known {
    told: Told,
    /// What it was given and may not have yet.
    given: VecDeque<Shares>,
}

impl Divider {
    /// Of the leader of this term, which knows nothing yet.
    pub fn new(term: u64, now: Instant) -> Self {
        let round = Round { term, number: 0 };
        Self {
            began: now,
            round,
            sharers_max: u32::MAX,
            gateways: BTreeMap::new(),
            pools: Pools::default(),
        }
    }

    pub fn term(&self) -> u64 {
        self.round.term
    }

    /// So many gateways are known.
    pub fn expect(&mut self, gateways: u32) {
        self.sharers_max = gateways;
    }

    /// Takes what a gateway said; the newest counts.
    pub fn hear(&mut self, gateway: Gateway, mut told: Told) {
        told.demands.demands.truncate(limits::QUOTAS_MAX);
        told.demands.pooled.truncate(limits::QUOTAS_MAX);
        told.demands.demands.sort_unstable_by(|one, other| one.quota.cmp(&other.quota));
        let known = self.gateways.entry(gateway);
        let known = known.or_insert_with(|| Known { told: told.clone(), given: VecDeque::new() });
        if told.heard >= known.told.heard {
            let seen = told.demands.seen;
            known.given.retain(|shares| shares.round > seen);
            known.told = told;
        }
    }

    /// What each gateway that is heard gets from now on.
    pub fn divide(&mut self, now: Instant) -> BTreeMap<Gateway, Shares> {
        self.round.number += 1;
        let is_leased = |known: &Known| known.silence(now) < limits::LEASE + limits::QUOTA_SILENCE;
        self.gateways.retain(|_, known| is_leased(known));
        let demands = self.gateways.values().flat_map(|known| &known.told.demands.demands);
        let quotas: BTreeSet<Quota> = demands.map(|demand| demand.quota.clone()).collect();
        let mut divided: BTreeMap<Gateway, Shares> = BTreeMap::new();
        for quota in quotas {
            for (gateway, part) in self.shares_of(&quota, now) {
                let shares = divided.entry(gateway).or_default();
                shares.round = self.round;
                shares.shares.push(Share { quota: quota.clone(), part });
            }
        }
        for (gateway, shares) in &divided {
            let Some(known) = self.gateways.get_mut(gateway) else { continue };
            known.given.push_back(shares.clone());
            if known.given.len() > limits::QUOTA_ROUNDS_MAX {
                known.given.pop_front();
            }
        }
        let heard = self.gateways.iter().filter(|(_, it)| it.silence(now) < limits::QUOTA_SILENCE);
        let demands = heard.map(|(gateway, known)| (gateway, &known.told.demands.pooled[..]));
        for (gateway, pooled) in self.pools.divide(demands, self.sharers_max, now) {
            let shares = divided.entry(gateway.clone()).or_default();
            shares.round = self.round;
            shares.pooled = pooled;
        }
        divided
    }

    fn shares_of(&self, quota: &Quota, now: Instant) -> Vec<(Gateway, u32)> {
        let (mut heard, mut silent) = (Vec::new(), Vec::new());
        for (gateway, known) in &self.gateways {
            let Some(demand) = known.demand(quota) else { continue };
            let claim = Claim { asked: demand.asked, may_have: known.may_have(demand) };
            if known.silence(now) < limits::QUOTA_SILENCE {
                heard.push((gateway, claim, demand.sharers));
            } else {
                silent.push(claim);
            }
        }
        let sharers = heard.iter().map(|(_, _, sharers)| *sharers).max().unwrap_or(1);
        let sharers = sharers.min(self.sharers_max);
        let equal = equal_part(sharers);
        let missing = usize::try_from(sharers).unwrap_or(usize::MAX);
        let missing = missing.saturating_sub(heard.len() + silent.len());
        let kept: u64 = silent.iter().map(|claim| u64::from(claim.may_have.max(equal))).sum();
        let kept = kept + u64::from(equal) * u64::try_from(missing).unwrap_or(u64::MAX);
        let free = u64::from(WHOLE).saturating_sub(kept);

        // Who is not heard may have from another leader whatever that had to give.
        let is_all = missing == 0 && silent.is_empty();
        let wait = limits::QUOTA_SILENCE + if is_all { Default::default() } else { limits::LEASE };
        let is_settled = now.saturating_duration_since(self.began) >= wait;

        let claims: Vec<Claim> = heard.iter().map(|(_, claim, _)| *claim).collect();
        let parts = allot(free, &claims, is_settled);
        heard.into_iter().zip(parts).map(|((name, ..), part)| (name.clone(), part)).collect()
    }
}

impl Known {
    fn silence(&self, now: Instant) -> std::time::Duration {
        now.saturating_duration_since(self.told.heard)
    }

    fn demand(&self, quota: &Quota) -> Option<&Demand> {
        let demands = &self.told.demands.demands;
        let at = demands.binary_search_by(|demand| demand.quota.cmp(quota)).ok()?;
        Some(&demands[at])
    }

    /// The most that the gateway may let through at this moment.
    fn may_have(&self, demand: &Demand) -> u32 {
        let shares = self.given.iter().flat_map(|shares| &shares.shares);
        let given = shares.filter(|share| share.quota == demand.quota).map(|share| share.part);
        given.max().unwrap_or(0).max(demand.held)
    }
}

/// One gateway's claim on a limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Claim {
    asked: u32,
    may_have: u32,
}

/// Who is to have less gets that at once; the others get what is free already.
fn allot(free: u64, claims: &[Claim], may_grow: bool) -> Vec<u32> {
    let due = by_demand(free, claims);
    let taken: u64 = claims.iter().map(|claim| u64::from(claim.may_have)).sum();
    let room = if may_grow { free.saturating_sub(taken) } else { 0 };
    let lacks = |(due, claim): (&u64, &Claim)| due.saturating_sub(claim.may_have.into());
    let lacking: u64 = due.iter().zip(claims).map(lacks).sum();
    let parts = due.iter().zip(claims).map(|(due, claim)| {
        let lack = lacks((due, claim));
        let grown = u64::from(claim.may_have) + lack * room.min(lacking) / lacking.max(1);
        u32::try_from(grown.min(*due)).unwrap_or(WHOLE)
    });
    parts.collect()
}

/// Everybody gets what is asked of it and a quarter more; if that is more than there is, all get
/// the same share of it. A little is kept for each, so that a first caller is served.
fn by_demand(free: u64, claims: &[Claim]) -> Vec<u64> {
    let count = u64::try_from(claims.len()).unwrap_or(u64::MAX).max(1);
    let least = free / count / u64::from(limits::QUOTA_RESERVE);
    let wants = claims.iter().map(|claim| u64::from(claim.asked).max(least));
    let wanted = wants.clone().sum::<u64>().max(1);
    if wanted <= free {
        let headroom = (free - wanted).min(wanted / 4);
        return raise_lowest(wants.map(|want| want + headroom * want / wanted).collect(), free);
    }
    let asked: u64 = claims.iter().map(|claim| u64::from(claim.asked)).sum();
    let rest = free - least * count;
    claims.iter().map(|claim| least + rest * u64::from(claim.asked) / asked.max(1)).collect()
}

/// Gives what is left of `free` to those with least. So calls that fit an equal share can move to
/// any gateway at any moment, as they do when another one restarts.
fn raise_lowest(parts: Vec<u64>, free: u64) -> Vec<u64> {
    let mut descending = parts.clone();
    descending.sort_unstable_by(|one, other| other.cmp(one));
    let (mut left, mut count) = (free, descending.len() as u64);
    for part in descending {
        if part * count <= left {
            break;
        }
        left = left.saturating_sub(part);
        count -= 1;
    }
    let level = left.checked_div(count).unwrap_or(0);
    parts.into_iter().map(|part| part.max(level)).collect()
}
