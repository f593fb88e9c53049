//! Rounds in which all connections send one request at once, with a pause between the rounds.

use std::time::{Duration, Instant};

use rialto_bench_tools::latency::Latencies;
use rialto_bench_tools::poll::Events;

use crate::client::{Client, Outcome, State};
use crate::message::Reuse;
use crate::report::Report;

const ROUND_TIMEOUT: Duration = Duration::from_secs(10);

pub fn run(mut client: Client, rounds: usize, gap: Duration) -> Report {
    let (mut latencies, mut round_times) = (Latencies::default(), Latencies::default());
    let mut events = Events::default();
    let mut duration = Duration::ZERO;
    for _ in 0..rounds {
        let elapsed = round(&mut client, &mut events, &mut latencies);
        round_times.record(elapsed);
        duration += elapsed;
        std::thread::sleep(gap);
    }
    let [median, longest] = round_times.quantiles([0.5, 1.0]);
    let extra = vec![("round_p50_us", median, 0), ("round_max_us", longest, 0)];
    Report { duration, latencies, counters: client.counters, extra }
}

fn round(client: &mut Client, events: &mut Events, latencies: &mut Latencies) -> Duration {
    let begin = Instant::now();
    for index in client.indices() {
        if client.connections[index].state == State::Idle {
            client.send(index, begin);
        } else {
            client.connect(index);
        }
    }
    let mut pending = client.connections.len();
    while pending > 0 && begin.elapsed() < ROUND_TIMEOUT {
        for &event in client.wait(events, Duration::from_millis(50)) {
            let index = event.token();
            match client.handle(event) {
                Outcome::Pending => {}
                Outcome::Connected => client.send(index, begin),
                Outcome::Response { server_closed, .. } => {
                    latencies.record(begin.elapsed());
                    pending -= 1;
                    if client.reuse == Reuse::KeepAlive && !server_closed {
                        client.connections[index].state = State::Idle;
                    } else {
                        client.close(index);
                    }
                }
                Outcome::Failed => {
                    pending -= usize::from(client.connections[index].state != State::Idle);
                    client.close(index);
                }
            }
        }
    }
    for index in client.indices() {
        if matches!(client.connections[index].state, State::Busy | State::Connecting) {
            client.counters.errors += 1;
            client.close(index);
        }
    }
    begin.elapsed()
}
