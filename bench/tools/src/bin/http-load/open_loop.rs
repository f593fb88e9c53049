//! Requests at a given rate with Poisson arrivals. Latency counts from when a request was due,
//! so a stall shows in every request that it delays.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use rialto_bench_tools::latency::Latencies;
use rialto_bench_tools::poll::{self, Event, Events};
use rialto_bench_tools::random::Random;

use crate::client::{Client, Outcome, State};
use crate::report::Report;

const SEED: u64 = 0x9E37_79B9_7F4A_7C15;
/// For connecting, before the first request.
const LEAD_TIME: Duration = Duration::from_millis(500);
/// For responses, after the last request.
const DRAIN_TIME: Duration = Duration::from_secs(2);
const SLOW: Duration = Duration::from_millis(500);

struct Load {
    client: Client,
    idle: Vec<usize>,
    in_flight: usize,
    latencies: Latencies,
    timeouts: u64,
    slow: u64,
    last_ok: Instant,
    /// The longest time without a successful response.
    longest_gap: Duration,
}

pub fn run(mut client: Client, duration: Duration, rate: f64, timeout: Option<Duration>) -> Report {
    poll::minimize_timer_slack();
    client.indices().for_each(|index| client.connect(index));
    let begin = Instant::now() + LEAD_TIME;
    let end = begin + duration;
    let mut load = Load::new(client, begin);
    let (mut random, mut events) = (Random::new(SEED), Events::default());
    let mut waiting = VecDeque::new();
    let (mut next, mut sent) = (begin, 0);
    loop {
        let now = Instant::now();
        while next <= now && next < end {
            waiting.push_back(next);
            sent += 1;
            next += Duration::from_secs_f64(-random.fraction().ln() / rate);
        }
        load.dispatch(&mut waiting);
        let is_drained = waiting.is_empty() && load.in_flight == 0;
        if now >= end && (is_drained || now >= end + DRAIN_TIME) {
            break;
        }
        if let Some(timeout) = timeout {
            load.expire(timeout);
        }
        let pause = if next < end {
            next.saturating_duration_since(Instant::now()).min(Duration::from_millis(20))
        } else {
            Duration::from_millis(5)
        };
        for &event in load.client.wait(&mut events, pause) {
            load.handle(event);
        }
    }
    let longest_gap = load.longest_gap.max(end.saturating_duration_since(load.last_ok));
    let extra = vec![
        ("offered", rate, 0),
        ("sent", sent as f64, 0),
        ("unanswered", sent as f64 - load.latencies.count() as f64, 0),
        ("timeouts", load.timeouts as f64, 0),
        ("slow_500ms", load.slow as f64, 0),
        ("max_gap_ms", longest_gap.as_secs_f64() * 1e3, 1),
    ];
    Report { duration, latencies: load.latencies, counters: load.client.counters, extra }
}

impl Load {
    fn new(client: Client, begin: Instant) -> Self {
        Self {
            client,
            idle: Vec::new(),
            in_flight: 0,
            latencies: Latencies::with_capacity(1 << 18),
            timeouts: 0,
            slow: 0,
            last_ok: begin,
            longest_gap: Duration::ZERO,
        }
    }

    /// Sends waiting requests while there are idle connections.
    fn dispatch(&mut self, waiting: &mut VecDeque<Instant>) {
        while let Some(&due) = waiting.front()
            && let Some(index) = self.idle.pop()
        {
            waiting.pop_front();
            self.client.send(index, due);
            self.in_flight += 1;
        }
    }

    fn expire(&mut self, timeout: Duration) {
        for index in self.client.indices() {
            let connection = &self.client.connections[index];
            if connection.state == State::Busy && connection.started.elapsed() > timeout {
                self.timeouts += 1;
                self.in_flight -= 1;
                self.client.connect(index);
            }
        }
    }

    fn handle(&mut self, event: Event) {
        let index = event.token();
        let was_busy = self.client.connections[index].state == State::Busy;
        match self.client.handle(event) {
            Outcome::Pending => {}
            Outcome::Connected => self.idle.push(index),
            Outcome::Response { is_ok, server_closed } => {
                let latency = self.client.connections[index].due.elapsed();
                self.latencies.record(latency);
                self.slow += u64::from(latency > SLOW);
                if is_ok {
                    self.longest_gap = self.longest_gap.max(self.last_ok.elapsed());
                    self.last_ok = Instant::now();
                }
                self.in_flight -= 1;
                if server_closed {
                    self.client.connect(index);
                } else {
                    self.client.connections[index].state = State::Idle;
                    self.idle.push(index);
                }
            }
            Outcome::Failed => {
                self.in_flight -= usize::from(was_busy);
                self.idle.retain(|&other| other != index);
                self.client.connect(index);
            }
        }
    }
}
