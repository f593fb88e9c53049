//! Measures how long a write takes to reach many watchers of a gRPC API.

mod connection;
mod fan_out;

use std::time::Duration;

use rialto_bench_tools::arguments::Arguments;

use connection::Call;
use fan_out::FanOut;

const USAGE: &str = "\
grpc-watch TARGET CONNS STREAMS_PER_CONN ROUNDS GAP_MS [WATCH_PATH WATCH_HEX PUT_PATH PUT_HEX]

Opens the watch streams over cleartext HTTP/2 and waits for the first message of each.
Each round then sends one put on another connection and times every stream's next message.
Messages are protobuf in hex, without the gRPC prefix; the defaults are etcd's Watch and Put.
Prints one line of JSON.";

/// etcd's `WatchRequest` for the key "fed".
const ETCD_WATCH: &str = "0a050a03666564";
/// etcd's `PutRequest` for that key, up to its value of 256 bytes.
const ETCD_PUT_PREFIX: &str = "0a03666564128002";

fn main() {
    let arguments = Arguments::from_env(USAGE);
    let target: String = arguments.required(0);
    let connections = arguments.optional(1).unwrap_or(100);
    let streams = arguments.optional(2).unwrap_or(1);
    let rounds = arguments.optional(3).unwrap_or(50);
    let gap = Duration::from_millis(arguments.optional(4).unwrap_or(20));
    let call = |index, path, message: &str| {
        let message = decode_hex(arguments.text(index + 1, message))
            .unwrap_or_else(|| arguments.fail("a message is not valid hex"));
        Call::new(&target, arguments.text(index, path), &message)
    };
    let watch = call(5, "/etcdserverpb.Watch/Watch", ETCD_WATCH);
    let put = call(7, "/etcdserverpb.KV/Put", &format!("{ETCD_PUT_PREFIX}{}", "61".repeat(256)));

    let mut fan_out = FanOut::connect(&target, connections, streams);
    let setup = fan_out.subscribe(&watch).as_secs_f64();
    let mut samples = fan_out.measure(&put, rounds, gap);

    let (watchers, missed) = (connections * streams, samples.missed);
    print!(r#"{{"mode":"watch","watchers":{watchers},"conns":{connections},"rounds":{rounds},"#);
    print!(r#""missed":{missed},"setup_s":{setup:.3}"#);
    let series =
        [("put", &mut samples.put), ("deliver", &mut samples.deliver), ("last", &mut samples.last)];
    for (name, latencies) in series {
        let [p50, p99] = latencies.quantiles([0.5, 0.99]);
        print!(r#","{name}_p50_us":{p50:.0},"{name}_p99_us":{p99:.0}"#);
    }
    println!("}}");
}

fn decode_hex(text: &str) -> Option<Vec<u8>> {
    (0..text.len())
        .step_by(2)
        .map(|at| u8::from_str_radix(text.get(at..at + 2)?, 16).ok())
        .collect()
}
