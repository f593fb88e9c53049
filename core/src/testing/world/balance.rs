//! The words about balancing and bounds: they state policies, and play who connects to endpoints.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::local::LocalTable;
use rialto_types::policy::{Algorithm, Balancing, Capacity};
use rialto_types::snapshot::{Entry, Stated, TrafficEntry};

use serde_json::Value;

use super::words::Words;
use super::{World, duration, parse};
use crate::authorize::{Call, Caller, Operation};
use crate::capacity::{self, Reserved};
use crate::choose::{self, Serving};
use crate::health::Outcome;
use crate::rate::{self, Exceeded};

#[derive(Default)]
pub(super) struct Held {
    serving: Vec<(SocketAddr, Serving)>,
    rooms: Vec<Reserved>,
    /// The last table that the gateway took in.
    table: Option<LocalTable>,
}

impl World {
    /// `balance NS/NAME ALGORITHM [header=NAME | cookie=NAME] [slow=T] [failback=T]`
    pub(super) fn balance(&mut self, words: &mut Words<'_>) {
        let service: ServiceName = parse(words.next());
        let algorithm = match words.next() {
            "Random" => Algorithm::Random,
            "RoundRobin" => Algorithm::RoundRobin,
            "LeastRequest" => Algorithm::LeastRequest,
            "PeakEwma" => Algorithm::PeakEwma,
            "ConsistentHash" => Algorithm::ConsistentHash,
            other => panic!("`{other}` is no algorithm"),
        };
        let says = Balancing {
            algorithm,
            header: words.option("header").map(Into::into),
            cookie: words.option("cookie").map(Into::into),
            slow_start: words.option("slow").map_or(Duration::ZERO, duration),
            failback: words.option("failback").map_or(Balancing::DEFAULT.failback, duration),
        };
        let entry = self.treatment(&service);
        let balancing = Some(Stated { policy: parse("balance"), says: Box::new(says) });
        self.snapshot.insert(Entry::Traffic(Box::new(TrafficEntry { balancing, ..entry })));
    }

    /// `capacity NS/NAME CLUSTER [rate=N] [flight=N]`
    pub(super) fn capacity(&mut self, words: &mut Words<'_>) {
        let service: ServiceName = parse(words.next());
        let cluster: ClusterName = parse(words.next());
        let capacity = Capacity {
            requests_per_second: words.option("rate").map(parse),
            requests_in_flight: words.option("flight").map(parse),
        };
        let entry = self.treatment(&service);
        let mut says = entry.capacity.clone().map(|stated| stated.says).unwrap_or_default();
        says.insert(cluster, capacity);
        let capacity = Some(Stated { policy: parse("capacity"), says });
        self.snapshot.insert(Entry::Traffic(Box::new(TrafficEntry { capacity, ..entry })));
    }

    /// `treat NS/NAME JSON`: all that the policies of a service say, as a snapshot has it.
    pub(super) fn treat(&mut self, words: &mut Words<'_>) {
        let service: ServiceName = parse(words.next());
        let mut says: Value = serde_json::from_str(words.next()).expect("JSON without spaces");
        says["service"] = service.to_string().into();
        self.snapshot.insert(Entry::Traffic(serde_json::from_value(says).expect("an entry")));
    }

    fn treatment(&self, service: &ServiceName) -> TrafficEntry {
        let held = self.snapshot.traffic.get(service).cloned();
        held.unwrap_or_else(|| TrafficEntry::new(service.clone()))
    }

    /// `table`: the gateway gets the endpoints as they are now.
    pub(super) fn take_table(&mut self) {
        if let Some(before) = self.balance.table.replace(self.table.clone()) {
            self.health.handle_table(&self.snapshot, (&before, &self.table), self.now);
        }
    }

    /// `serve NS/NAME PORT ADDRESS [times=N]`: calls that go on.
    pub(super) fn serve(&mut self, words: &mut Words<'_>) -> String {
        let times: usize = words.option("times").map_or(1, parse);
        let (service, port): (ServiceName, u16) = (parse(words.next()), parse(words.next()));
        let address: SocketAddr = parse(words.next());
        words.end();
        for _ in 0..times {
            let names = (&service, &service);
            let serving = choose::serve(self.view(), names, (port, address), self.now);
            self.balance.serving.extend(serving.map(|serving| (address, serving)));
        }
        String::new()
    }

    /// `sent ADDRESS`: the endpoint has all calls whole; `begins ADDRESS`: its answers begin.
    pub(super) fn tell_calls(
        &mut self,
        words: &mut Words<'_>,
        tell: impl Fn(&Serving, Instant),
    ) -> String {
        let address: SocketAddr = parse(words.next());
        words.end();
        let calls = self.balance.serving.iter().filter(|(at, _)| *at == address);
        calls.for_each(|(_, serving)| tell(serving, self.now));
        String::new()
    }

    /// `answered ADDRESS [5xx]`: all calls there end.
    pub(super) fn answered(&mut self, words: &mut Words<'_>) -> String {
        let outcome = if words.flag("5xx") { Outcome::ServerError } else { Outcome::Success };
        let address: SocketAddr = parse(words.next());
        words.end();
        let now = self.now;
        self.balance.serving.retain(|(at, serving)| {
            if *at == address {
                serving.end(outcome, now);
            }
            *at != address
        });
        String::new()
    }

    /// `stream NS/NAME COUNT T`: so many connections open and send all that they may for so long.
    pub(super) fn stream(&mut self, words: &mut Words<'_>) -> String {
        let (service, count): (ServiceName, usize) = (parse(words.next()), parse(words.next()));
        let end = self.now + duration(words.next());
        words.end();
        let caller = Caller { identity: None, cluster: self.table.cluster.clone(), address: None };
        let operation = Operation { service: &service, backend: &service, http: None };
        let call = Call { caller: &caller, operation, headers: None };
        let view = self.view();
        let (mut streams, mut refusal) = (Vec::new(), String::new());
        for _ in 0..count {
            match rate::take(view, &call, self.now, || Ok(())) {
                Ok(()) => streams.push((self.now, 0)),
                Err(Exceeded { refusal: said, .. }) => refusal = format!("\n{} {said}", said.code),
            }
        }
        let opened = format!("{} of {count} open", streams.len());
        if !rate::bytes::are_limited(view, &call) {
            streams.clear();
        }
        while let Some((at, sent)) = streams.iter_mut().min().filter(|(at, _)| *at < end) {
            let turn = rate::bytes::turn(view, &call, 65_536, *at);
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

    /// `offer NS/NAME CLUSTER COUNT [over=T] [end]`: as many requests of a caller there, evenly over
    /// the time; how many the own cluster takes. With `end`, all of before are over.
    pub(super) fn offer(&mut self, words: &mut Words<'_>) -> String {
        let over = words.option("over").map_or(Duration::ZERO, duration);
        if words.flag("end") {
            self.balance.rooms.clear();
        }
        let (service, from): (ServiceName, ClusterName) =
            (parse(words.next()), parse(words.next()));
        let count: u32 = parse(words.next());
        words.end();
        let (mut taken, mut refusal) = (0, None);
        for nth in 0..count {
            let now = self.now + over * nth / count;
            match capacity::enter(self.view(), (&service, &service), &from, now) {
                Ok(rooms) => {
                    taken += 1;
                    self.balance.rooms.push(rooms);
                }
                Err(error) => refusal = Some(format!("\n{} {error}", error.code)),
            }
        }
        self.now += over;
        format!("{taken} of {count}{}", refusal.unwrap_or_default())
    }
}
