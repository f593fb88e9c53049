//! The transcript commands for load balancing and limits. They set policies and simulate calls to
//! endpoints.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::local::LocalTable;
use rialto_types::resource::policy::{Algorithm, Capacity, LoadBalancing};
use rialto_types::snapshot::{FromPolicy, SnapshotEntry, TrafficEntry};
use serde_json::Value;

use super::words::Words;
use super::{World, duration, parse};
use crate::admission::capacity::{self, CapacityPermit};
use crate::admission::rate::{self, RateLimited};
use crate::authorize::{Call, CallerInfo, Operation};
use crate::choose::{self, LoadGuard};
use crate::health::EndpointOutcome;
use crate::load_report::LoadReport;

#[derive(Default)]
pub(super) struct BalanceState {
    in_flight: Vec<(SocketAddr, LoadGuard)>,
    permits: Vec<CapacityPermit>,
    /// The last table that the gateway received.
    table: Option<LocalTable>,
}

impl World {
    /// `balance NS/NAME ALGORITHM [header=NAME | cookie=NAME] [slow=T] [failback=T] [zones=MODE]`
    pub(super) fn balance(&mut self, words: &mut Words<'_>) {
        let service: ServiceName = parse(words.next());
        let algorithm = match words.next() {
            "Random" => Algorithm::Random,
            "RoundRobin" => Algorithm::RoundRobin,
            "LeastRequest" => Algorithm::LeastRequest,
            "PeakEwma" => Algorithm::PeakEwma,
            "BackendUtilization" => Algorithm::BackendUtilization,
            "ConsistentHash" => Algorithm::ConsistentHash,
            other => panic!("`{other}` is no algorithm"),
        };
        let value = LoadBalancing {
            algorithm,
            zones: words
                .option("zones")
                .map(|it| serde_json::from_value(it.into()).expect("a mode")),
            spillover_percent: None,
            header: words.option("header").map(Into::into),
            cookie: words.option("cookie").map(Into::into),
            slow_start: words.option("slow").map_or(Duration::ZERO, duration),
            failback: words.option("failback").map_or(LoadBalancing::DEFAULT.failback, duration),
        };
        let entry = self.traffic_entry(&service);
        let balancing = Some(FromPolicy { policy: parse("balance"), value: Box::new(value) });
        self.snapshot.insert(SnapshotEntry::Traffic(Box::new(TrafficEntry { balancing, ..entry })));
    }

    /// `capacity NS/NAME CLUSTER [rate=N] [flight=N]`
    pub fn capacity(&mut self, words: &mut Words<'_>) {
        let service: ServiceName = parse(words.next());
        let cluster: ClusterName = parse(words.next());
        let capacity = Capacity {
            requests_per_second: words.option("rate").map(parse),
            requests_in_flight: words.option("flight").map(parse),
        };
        let entry = self.traffic_entry(&service);
        let mut value = entry.capacity.clone().map(|stated| stated.value).unwrap_or_default();
        value.insert(cluster, capacity);
        let capacity = Some(FromPolicy { policy: parse("capacity"), value });
        self.snapshot.insert(SnapshotEntry::Traffic(Box::new(TrafficEntry { capacity, ..entry })));
    }

    /// `treat NS/NAME JSON`: sets a service's whole traffic entry, in snapshot format.
    pub(super) fn set_traffic_entry(&mut self, words: &mut Words<'_>) {
        let service: ServiceName = parse(words.next());
        let mut value: Value = serde_json::from_str(words.next()).expect("JSON without spaces");
        value["service"] = service.to_string().into();
        self.snapshot
            .insert(SnapshotEntry::Traffic(serde_json::from_value(value).expect("an entry")));
    }

    fn traffic_entry(&self, service: &ServiceName) -> TrafficEntry {
        let stored = self.snapshot.traffic.get(service).cloned();
        stored.unwrap_or_else(|| TrafficEntry::new(service.clone()))
    }

    /// `reports NS/NAME ADDRESS UTILIZATION REQUESTS_PER_SECOND`: a response with a load report.
    pub(super) fn report_load(&mut self, words: &mut Words<'_>) {
        let (service, address): (ServiceName, _) = (parse(words.next()), parse(words.next()));
        let text = format!("TEXT cpu_utilization={},rps_fractional={}", words.next(), words.next());
        let call = choose::track_load(self.view(), (&service, &service), (80, address), self.now);
        call.expect("a policy").record_report(&LoadReport::parse(text.as_bytes()), self.now);
    }

    /// `table`: delivers the current endpoints to the gateway.
    pub(super) fn apply_table(&mut self) {
        if let Some(before) = self.balance.table.replace(self.table.clone()) {
            self.health.handle_table(&self.snapshot, (&before, &self.table), self.now);
        }
    }

    /// `serve NS/NAME PORT ADDRESS [times=N]`: starts calls that stay in flight.
    pub(super) fn start_calls(&mut self, words: &mut Words<'_>) -> String {
        let times: usize = words.option("times").map_or(1, parse);
        let (service, port): (ServiceName, u16) = (parse(words.next()), parse(words.next()));
        let address: SocketAddr = parse(words.next());
        words.assert_consumed();
        for _ in 0..times {
            let names = (&service, &service);
            let guard = choose::track_load(self.view(), names, (port, address), self.now);
            self.balance.in_flight.extend(guard.map(|guard| (address, guard)));
        }
        String::new()
    }

    /// `sent ADDRESS`: all calls to the endpoint are fully sent. `begins ADDRESS`: their responses
    /// start.
    pub(super) fn update_calls(
        &mut self,
        words: &mut Words<'_>,
        update: impl Fn(&LoadGuard, Instant),
    ) -> String {
        let address: SocketAddr = parse(words.next());
        words.assert_consumed();
        let calls = self.balance.in_flight.iter().filter(|(at, _)| *at == address);
        calls.for_each(|(_, guard)| update(guard, self.now));
        String::new()
    }

    /// `answered ADDRESS [5xx]`: ends all calls to the endpoint.
    pub(super) fn end_calls(&mut self, words: &mut Words<'_>) -> String {
        let outcome =
            if words.flag("5xx") { EndpointOutcome::ServerError } else { EndpointOutcome::Success };
        let address: SocketAddr = parse(words.next());
        words.assert_consumed();
        let now = self.now;
        self.balance.in_flight.retain(|(at, guard)| {
            if *at == address {
                guard.record_outcome(outcome, now);
            }
            *at != address
        });
        String::new()
    }

    /// `stream NS/NAME COUNT T`: opens COUNT connections that send as fast as allowed for time T.
    pub fn stream(&mut self, words: &mut Words<'_>) -> String {
        let (service, count): (ServiceName, usize) = (parse(words.next()), parse(words.next()));
        let end = self.now + duration(words.next());
        words.assert_consumed();
        let caller = CallerInfo {
            identity: None,
            cluster: self.table.cluster.clone(),
            address: None,
            has_certificate: false,
        };
        let operation = Operation { service: &service, backend: &service, http: None };
        let call = Call { caller: &caller, operation, headers: None };
        let view = self.view();
        let mut streams = Vec::new();
        let mut refusal = String::new();
        for _ in 0..count {
            match rate::acquire(view, &call, self.now, || Ok(())) {
                Ok(()) => streams.push((self.now, 0)),
                Err(RateLimited { refusal: error, .. }) => {
                    refusal = format!("\n{} {error}", error.code)
                }
            }
        }
        let opened = format!("{} of {count} open", streams.len());
        if !rate::bytes::is_limited(view, &call) {
            streams.clear();
        }
        while let Some((at, sent)) = streams.iter_mut().min().filter(|(at, _)| *at < end) {
            let turn = rate::bytes::reserve(view, &call, 65_536, *at);
            *at += turn.wait;
            *sent += if *at <= end { turn.bytes } else { 0 };
        }
        self.now = end;
        let sent = || streams.iter().map(|(_, sent)| *sent);
        let bytes = sent().min().zip(sent().max()).map(|(least, most)| {
            format!(", {} bytes, each {least} to {most}", sent().sum::<usize>())
        });
        format!("{opened}{}{refusal}", bytes.unwrap_or_default())
    }

    /// `offer NS/NAME CLUSTER COUNT [over=T] [end]`: sends COUNT requests from a caller in CLUSTER,
    /// evenly over T, and prints how many the local cluster accepts. `end` first ends all earlier
    /// requests.
    pub fn offer(&mut self, words: &mut Words<'_>) -> String {
        let over = words.option("over").map_or(Duration::ZERO, duration);
        if words.flag("end") {
            self.balance.permits.clear();
        }
        let (service, from): (ServiceName, ClusterName) =
            (parse(words.next()), parse(words.next()));
        let count: u32 = parse(words.next());
        words.assert_consumed();
        let mut taken = 0;
        let mut refusal = None;
        for nth in 0..count {
            let now = self.now + over * nth / count;
            match capacity::acquire(self.view(), (&service, &service), &from, now) {
                Ok(permit) => {
                    taken += 1;
                    self.balance.permits.push(permit);
                }
                Err(error) => refusal = Some(format!("\n{} {error}", error.code)),
            }
        }
        self.now += over;
        format!("{taken} of {count}{}", refusal.unwrap_or_default())
    }
}
