use std::collections::VecDeque;
use std::fmt::Write as _;

use rialto_types::duration;
use rialto_types::id::ServiceName;
use rialto_types::snapshot::SnapshotEntry;
use serde_json::json;

use super::*;
use crate::authorize::{CallerInfo, Headers, Operation};
use crate::choose::HttpRequest;
use crate::testing::transcript;
use crate::testing::world::{World, parse};

#[test]
fn transcripts() {
    transcript::check("adapt", || {
        let mut queue = None;
        move |line| run(&mut queue, line)
    });
}

/// `service WORKERS TIME [GATEWAYS]`, `takes TIME`, `ask REQUESTS-A-SECOND`, `for TIME`,
/// `slow PERCENT TIME [WORKERS]` (some requests take longer, with workers of their own if named).
fn run(held: &mut Option<Queue>, line: &str) -> String {
    let words: Vec<&str> = line.split_whitespace().collect();
    if words[0] == "service" {
        let gateways = words.get(3).map_or(1, |count| parse::<usize>(count));
        *held = Some(Queue::new(parse(words[1]), time(words[2]), gateways));
        return String::new();
    }
    let queue = held.as_mut().expect("`service` comes first");
    match words[0] {
        "takes" => queue.takes = time(words[1]),
        "slow" => {
            queue.slow = (parse(words[1]), time(words[2]));
            queue.slow_workers = vec![queue.now; words.get(3).map_or(0, |count| parse(count))];
        }
        "ask" => queue.rate = parse(words[1]),
        "for" => return queue.pass(time(words[1])),
        other => panic!("`{other}`"),
    }
    String::new()
}

#[test]
fn a_header_sets_the_request_priority() {
    let entry = json!({
        "service": "b/reviews",
        "importance": { "policy": "load", "says": [
            { "class": "Low", "headers": [{ "name": "X-Batch", "value": "yes" }] },
        ]},
    });
    let entry: TrafficEntry = serde_json::from_value(entry).expect("an entry");
    let service = parse("b/reviews");
    let identity = None;
    let caller =
        CallerInfo { identity, cluster: parse("east"), address: None, has_certificate: false };
    let http = HttpRequest::new("GET", "/", None, &[]);
    let operation = Operation { service: &service, backend: &service, http: Some(http) };
    let with = |value: &'static str| {
        importance_percent(
            &entry,
            &Call { caller: &caller, operation, headers: Some(&Batch(value)) },
        )
    };
    assert_eq!(with("yes"), limits::IMPORTANCE_LOW_PERCENT);
    assert_eq!(with("no"), limits::IMPORTANCE_DEFAULT_PERCENT);
}

struct Batch(&'static str);

impl Headers for Batch {
    fn value(&self, name: &str) -> Option<&[u8]> {
        (name == "X-Batch").then_some(self.0.as_bytes())
    }
}

fn time(text: &str) -> Duration {
    duration::parse(text).expect("a time")
}

/// A service with a fixed number of workers, which queues all other requests.
struct Queue {
    now: Instant,
    gateways: Vec<World>,
    /// When each worker is free again.
    workers: Vec<Instant>,
    takes: Duration,
    /// The percentage of slow requests, and their latency.
    slow: (u64, Duration),
    /// If there are any, slow requests use only these workers.
    slow_workers: Vec<Instant>,
    rate: u32,
    due: Instant,
    /// The requests and their properties, in order of completion.
    under_way: VecDeque<(Instant, Instant, &'static str, AdaptivePermit)>,
    random: u64,
}

/// A third of the requests each.
const PATHS: [&str; 3] = ["/buy", "/see", "/tidy"];

impl Queue {
    fn new(workers: usize, takes: Duration, gateways: usize) -> Self {
        let now = World::new().now;
        let entry = json!({
            "service": "b/reviews",
            "adaptive": { "policy": "load", "says": {} },
            "importance": { "policy": "load", "says": [
                { "class": "High", "paths": ["/buy"] },
                { "class": "Low", "paths": ["/tidy"] },
            ]},
        });
        let gateway = || {
            let entry = serde_json::from_value(entry.clone()).expect("an entry");
            let mut world = World::new();
            world.insert(SnapshotEntry::Traffic(entry));
            world
        };
        Self {
            now,
            gateways: (0..gateways).map(|_| gateway()).collect(),
            workers: vec![now; workers],
            takes,
            slow: (0, takes),
            slow_workers: Vec::new(),
            rate: 0,
            due: now,
            under_way: VecDeque::new(),
            random: 88_172_645_463_325_252,
        }
    }

    fn draw(&mut self) -> u64 {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        self.random >> 11
    }

    /// The completion time of a request that arrives now.
    fn work(&mut self, is_slow: bool, now: Instant) -> Instant {
        let is_apart = is_slow && !self.slow_workers.is_empty();
        let workers = if is_apart { &mut self.slow_workers } else { &mut self.workers };
        let free = workers.iter_mut().min().expect("a worker");
        *free = now.max(*free) + if is_slow { self.slow.1 } else { self.takes };
        *free
    }

    fn pass(&mut self, time: Duration) -> String {
        let (until, service): (_, ServiceName) = (self.now + time, parse("b/reviews"));
        let mut waits = Vec::new();
        let mut served = [0; 3];
        let mut refused = [0; 3];
        let place = |path| PATHS.iter().position(|known| *known == path).expect("one of them");
        self.due = self.due.max(self.now);
        loop {
            let answered = self.under_way.front().map(|(at, ..)| *at);
            if let Some(at) = answered.filter(|at| *at <= self.due.min(until)) {
                let (_, since, path, awaited) = self.under_way.pop_front().expect("seen");
                awaited.record_response(at);
                served[place(path)] += 1;
                waits.push(at - since);
                continue;
            }
            if self.due >= until {
                break;
            }
            let now = self.due;
            let draw = self.draw();
            let path = PATHS[usize::try_from(draw % 3).expect("few")];
            let gateway = usize::try_from(draw / 3).expect("64 bits") % self.gateways.len();
            // At most twice the mean, so that requests arrive irregularly.
            let gap = Duration::from_secs(2) / self.rate;
            let share = u32::try_from(self.draw() % 1_000).expect("few");
            self.due += gap * share / 1_000;
            let caller = CallerInfo {
                identity: None,
                cluster: parse("east"),
                address: None,
                has_certificate: false,
            };
            let http = HttpRequest::new("GET", path, None, &[]);
            let operation = Operation { service: &service, backend: &service, http: Some(http) };
            let call = Call { caller: &caller, operation, headers: None };
            match acquire(self.gateways[gateway].view(), &call, now) {
                Ok(awaited) => {
                    let at = self.work(draw / 1_000 % 100 < self.slow.0, now);
                    let place = self.under_way.partition_point(|(other, ..)| *other <= at);
                    self.under_way.insert(place, (at, now, path, awaited));
                }
                Err(_) => refused[place(path)] += 1,
            }
        }
        self.now = until;
        show(time, waits, served, refused)
    }
}

fn show(time: Duration, mut waits: Vec<Duration>, served: [u32; 3], refused: [u32; 3]) -> String {
    waits.sort();
    let quantile = |percent: usize| waits[(waits.len() - 1) * percent / 100].as_millis();
    let all = f64::from(served.iter().sum::<u32>()) / time.as_secs_f64();
    let middle = quantile(50);
    let late = quantile(99);
    let mut text = format!("{all:.0}/s served, half within {middle} ms, 99 % within {late} ms\n");
    for (class, (served, refused)) in
        ["high", "usual", "low"].into_iter().zip(served.into_iter().zip(refused))
    {
        let percent = 100.0 * f64::from(served) / f64::from((served + refused).max(1));
        let _ = writeln!(text, "{class}: {percent:.0} % served");
    }
    text
}
