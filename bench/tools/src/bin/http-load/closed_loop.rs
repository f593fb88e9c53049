//! Saturation: each connection sends its next request as soon as it has a response.

use std::time::{Duration, Instant};

use rialto_bench_tools::latency::Latencies;
use rialto_bench_tools::poll::Events;

use crate::client::{Client, Counters, Outcome};
use crate::message::Reuse;
use crate::report::Report;

/// Load before the measurement, if connections are kept alive. The kit corrects CPU time for it.
const WARM_UP: Duration = Duration::from_millis(500);

pub fn run(mut client: Client, duration: Duration) -> Report {
    let keep_alive = client.reuse == Reuse::KeepAlive;
    let begin = Instant::now() + if keep_alive { WARM_UP } else { Duration::ZERO };
    let end = begin + duration;
    client.indices().for_each(|index| client.connect(index));
    let mut latencies = Latencies::with_capacity(1 << 20);
    let mut events = Events::default();
    let mut is_measuring = false;
    let mut warm_up_done = 0;
    loop {
        let now = Instant::now();
        if now >= end {
            break;
        }
        if !is_measuring && now >= begin {
            is_measuring = true;
            warm_up_done = latencies.count().saturating_sub(client.counters.bad_status as usize);
            latencies.clear();
            client.counters = Counters::default();
        }
        for &event in client.wait(&mut events, Duration::from_millis(20)) {
            let index = event.token();
            match client.handle(event) {
                Outcome::Pending => {}
                Outcome::Connected if keep_alive => client.send(index, Instant::now()),
                // Without keep-alive, a request's latency includes connecting.
                Outcome::Connected => client.send(index, client.connections[index].started),
                Outcome::Response { .. } => {
                    latencies.record(client.connections[index].due.elapsed());
                    if keep_alive {
                        client.send(index, Instant::now());
                    } else {
                        client.connect(index);
                    }
                }
                Outcome::Failed => client.connect(index),
            }
        }
    }
    let extra = vec![("done_with_warm_up", (warm_up_done + latencies.count()) as f64, 0)];
    Report { duration: begin.elapsed(), latencies, counters: client.counters, extra }
}
