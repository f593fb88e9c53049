//! A simulated federation that enforces one rate limit: gateways, their messages to and from the
//! control plane, and time.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Write as _;
use std::time::Duration;

use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::local::LocalTable;
use rialto_types::quota::{Demands, QuotaShares, WHOLE};
use rialto_types::snapshot::{Snapshot, SnapshotEntry};
use serde_json::{Value, json};

use crate::admission::quota::GatewayKey;
use crate::admission::quota::{DemandReport, QuotaAllocator, QuotaClient};
use crate::admission::rate;
use crate::authorize::{Call, CallerInfo, Operation};
use crate::choose::HttpRequest;
use crate::limits;
use crate::runtime::{GatewayView, Runtime};
use crate::testing::world::{World, parse};

const STEP: Duration = Duration::from_millis(50);
/// The message delay, in steps.
const WAY: u32 = 1;

pub(in crate::admission::quota) struct Federation {
    world: World,
    limit: Value,
    steps: u32,
    gateways: BTreeMap<String, Member>,
    leader: Option<QuotaAllocator>,
    term: u64,
    /// The last report that the control plane nodes received from each gateway.
    reported: BTreeMap<String, DemandReport>,
    /// When each message arrives.
    to_members: VecDeque<(u32, String, Demands)>,
    to_gateways: VecDeque<(u32, String, QuotaShares)>,
    /// The peak total quota of all gateways since this was last read.
    pub(in crate::admission::quota) most: u32,
}

struct Member {
    snapshot: Snapshot,
    runtime: Runtime,
    /// None while the process is down.
    holder: Option<QuotaClient>,
    part: u32,
    is_cut: bool,
    /// By the caller's cluster: requests per second, and the requests that are due, in thousandths.
    asked: BTreeMap<ClusterName, (u32, u32)>,
    served: u32,
    refused: u32,
}

impl Federation {
    /// `gateways` as CLUSTER/ID.
    pub(in crate::admission::quota) fn new(requests: u32, gateways: &[&str]) -> Self {
        let burst = requests / 5;
        let limit =
            json!({ "requests": requests, "per": "1s", "burst": burst, "scope": "Federation" });
        Self::with_limit(limit, gateways)
    }

    pub(in crate::admission::quota) fn with_limit(limit: Value, gateways: &[&str]) -> Self {
        let mut federation = Self {
            world: World::new(),
            limit,
            steps: 0,
            gateways: BTreeMap::new(),
            leader: None,
            term: 0,
            reported: BTreeMap::new(),
            to_members: VecDeque::new(),
            to_gateways: VecDeque::new(),
            most: 0,
        };
        for name in gateways {
            let member = Member {
                snapshot: federation.snapshot(gateways),
                runtime: Runtime::default(),
                holder: None,
                part: 0,
                is_cut: false,
                asked: BTreeMap::new(),
                served: 0,
                refused: 0,
            };
            federation.gateways.insert((*name).into(), member);
        }
        federation.elect();
        gateways.iter().for_each(|name| federation.start(name));
        federation
    }

    fn snapshot(&self, gateways: &[&str]) -> Snapshot {
        let mut clusters: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for (at, name) in gateways.iter().enumerate() {
            let (cluster, id) = name.split_once('/').expect("CLUSTER/ID");
            clusters.entry(cluster).or_default().push(format!("{id}@10.0.0.{at}:1"));
        }
        let names = clusters.keys().copied().collect::<Vec<_>>().join(",");
        let clusters = clusters.iter().map(|(name, gateways)| {
            let gateways = gateways.join(",");
            format!("cluster {name} gateways={gateways}\n")
        });
        let clusters = clusters.collect::<String>();
        let service = format!("service b/reviews ports=80/http clusters={names}");
        let mut snapshot = World::from_script(&format!("{clusters}{service}")).snapshot;
        let limits = json!({ "policy": "limits", "says": [self.limit] });
        let entry = json!({ "service": "b/reviews", "limits": limits });
        snapshot.insert(SnapshotEntry::Traffic(serde_json::from_value(entry).expect("an entry")));
        snapshot
    }

    /// Changes the leader.
    pub(in crate::admission::quota) fn elect(&mut self) {
        self.term += 1;
        self.leader = Some(QuotaAllocator::new(self.term, self.world.now));
    }

    /// Removes the leader.
    pub(in crate::admission::quota) fn depose(&mut self) {
        self.leader = None;
    }

    pub(in crate::admission::quota) fn leads(&self) -> bool {
        self.leader.is_some()
    }

    pub(in crate::admission::quota) fn start(&mut self, name: &str) {
        let now = self.world.now;
        let member = self.gateways.get_mut(name).expect("a gateway");
        if member.holder.is_some() {
            return;
        }
        let mut holder = QuotaClient::new(now);
        // The consumed tokens are forgotten too.
        member.runtime = Runtime::default().for_snapshot(&member.snapshot);
        holder.handle_snapshot(&member.snapshot, &member.runtime, &cluster(name), now);
        member.part = holder.shares().map(|(_, part)| part).sum();
        member.holder = Some(holder);
    }

    pub(in crate::admission::quota) fn stop(&mut self, name: &str) {
        let member = self.gateways.get_mut(name).expect("a gateway");
        (member.holder, member.part) = (None, 0);
    }

    /// Whether the control plane and the gateway are connected.
    pub(in crate::admission::quota) fn connect(&mut self, name: &str, is_connected: bool) {
        self.gateways.get_mut(name).expect("a gateway").is_cut = !is_connected;
    }

    /// Sets the requests per second that arrive at the gateway.
    pub(in crate::admission::quota) fn ask(&mut self, name: &str, requests: u32) {
        self.ask_as("callers", name, requests);
    }

    /// Sets the requests per second from callers of this cluster.
    pub(in crate::admission::quota) fn ask_as(&mut self, caller: &str, name: &str, requests: u32) {
        let member = self.gateways.get_mut(name).expect("a gateway");
        member.asked.entry(parse(caller)).or_default().0 = requests;
    }

    pub(in crate::admission::quota) fn pass(&mut self, time: Duration) {
        let until = self.world.now + time;
        while self.world.now < until {
            self.step();
        }
    }

    fn step(&mut self) {
        self.steps += 1;
        self.world.now += STEP;
        self.deliver();
        self.call();
        let every =
            u32::try_from(limits::QUOTA_INTERVAL.as_millis() / STEP.as_millis()).expect("few");
        let now = self.world.now;
        for (at, (name, member)) in (0..).zip(&mut self.gateways) {
            let Some(holder) = &mut member.holder else { continue };
            if (self.steps + at * 3).is_multiple_of(every) {
                let demands = holder.tick(now);
                member.part = holder.shares().map(|(_, part)| part).sum();
                self.to_members.push_back((self.steps + WAY, name.clone(), demands));
            }
        }
        if self.steps.is_multiple_of(every) {
            self.divide();
        }
        let held = self.gateways.values().map(|member| member.part).sum();
        self.most = self.most.max(held);
    }

    fn deliver(&mut self) {
        let steps = self.steps;
        let now = self.world.now;
        while self.to_members.front().is_some_and(|(at, ..)| *at <= steps) {
            let (_, name, demands) = self.to_members.pop_front().expect("seen");
            if !self.gateways[&name].is_cut {
                self.reported.insert(name, DemandReport { received_at: now, demands });
            }
        }
        while self.to_gateways.front().is_some_and(|(at, ..)| *at <= steps) {
            let (_, name, shares) = self.to_gateways.pop_front().expect("seen");
            let member = self.gateways.get_mut(&name).expect("a gateway");
            let Some(holder) = member.holder.as_mut().filter(|_| !member.is_cut) else { continue };
            holder.handle_shares(&shares, now);
            member.part = holder.shares().map(|(_, part)| part).sum();
        }
    }

    fn divide(&mut self) {
        let Some(leader) = &mut self.leader else { return };
        for (name, reported) in &self.reported {
            let (cluster, id) = name.split_once('/').expect("CLUSTER/ID");
            let gateway = GatewayKey { cluster: parse(cluster), id: parse(id) };
            leader.handle_report(gateway, reported.clone());
        }
        for (gateway, shares) in leader.allocate(self.world.now) {
            let name = format!("{}/{}", gateway.cluster, gateway.id);
            self.to_gateways.push_back((self.steps + WAY, name, shares));
        }
    }

    fn call(&mut self) {
        let now = self.world.now;
        let service = service();
        let step_ms = u32::try_from(STEP.as_millis()).expect("few");
        for (name, member) in &mut self.gateways {
            let mut callers = Vec::new();
            for (caller, (asked, due)) in &mut member.asked {
                *due += *asked * step_ms;
                callers.extend((0..*due / 1_000).map(|_| caller.clone()));
                *due %= 1_000;
            }
            if member.holder.is_none() {
                continue;
            }
            let calls = u32::try_from(callers.len()).expect("few");
            let http = HttpRequest::new("GET", "/", None, &[]);
            let operation = Operation { service: &service, backend: &service, http: Some(http) };
            let room = || Ok::<_, rate::RateLimited>(());
            let local = LocalTable { cluster: cluster(name), ..self.world.table.clone() };
            for (call, cluster) in (0..).zip(callers) {
                let caller =
                    CallerInfo { identity: None, cluster, address: None, has_certificate: false };
                let metered = Call { caller: &caller, operation, headers: None };
                let now = now + STEP * call / calls;
                let Member { snapshot, runtime, .. } = &*member;
                let taken = rate::acquire(
                    GatewayView { snapshot, local: &local, runtime },
                    &metered,
                    now,
                    room,
                );
                let count = if taken.is_ok() { &mut member.served } else { &mut member.refused };
                *count += 1;
            }
        }
    }

    /// The requests served since the last call.
    pub(in crate::admission::quota) fn served(&mut self) -> u32 {
        self.gateways.values_mut().map(|member| std::mem::take(&mut member.served)).sum()
    }

    /// Each gateway's quota, and what it served in the elapsed seconds.
    pub(in crate::admission::quota) fn show(&mut self, time: Duration) -> String {
        let rate = |count: &mut u32| f64::from(std::mem::take(count)) / time.as_secs_f64();
        let percent = |part: u32| 100.0 * f64::from(part) / f64::from(WHOLE);
        let mut text = String::new();
        let mut all = 0.0;
        for (name, member) in &mut self.gateways {
            let served = rate(&mut member.served);
            let refused = rate(&mut member.refused);
            all += served;
            let part = percent(member.part);
            let _ =
                writeln!(text, "{name} {part:.0} %: {served:.0}/s served, {refused:.0} refused");
        }
        let most = percent(std::mem::take(&mut self.most));
        let _ = writeln!(text, "all: {all:.0}/s served; they had {most:.0} % at most");
        text
    }
}

fn cluster(name: &str) -> ClusterName {
    parse(name.split_once('/').expect("CLUSTER/ID").0)
}

fn service() -> ServiceName {
    parse("b/reviews")
}
