//! An HTTP/1.1 load generator and its origin server, each on one thread.

mod burst;
mod client;
mod closed_loop;
mod message;
mod open_loop;
mod origin;
mod report;
mod response;
mod socket;

use std::time::Duration;

use rialto_bench_tools::arguments::Arguments;

use client::Client;
use message::Reuse;

const USAGE: &str = "\
http-load origin LISTEN                              serve /echo, /1k and /bytes/N
http-load closed TARGET CONNS SECS [METHOD PATH]     saturation, with keep-alive
http-load conn   TARGET CONNS SECS                   saturation, a new connection per request
http-load bulk   TARGET CONNS SECS [BYTES]           each connection downloads in a loop
http-load rate   TARGET CONNS SECS RPS [METHOD PATH] open loop with Poisson arrivals
http-load probe  TARGET SECS RPS                     like rate, with a timeout of 1 s
http-load burst  TARGET N ROUNDS GAP_MS              N requests at once on new connections
http-load kburst TARGET N ROUNDS GAP_MS              the same with keep-alive
http-load writes TARGET CONNS SECS FIRST TOKEN       change a control plane's Workspaces

Addresses are IPV4:PORT. The default request is POST /echo with a body of 1 KiB.
FB_HOST replaces the Host header. Each run prints one line of JSON.";

const PROBE_CONNECTIONS: usize = 64;
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

fn main() {
    let arguments = Arguments::from_env(USAGE);
    let mode: String = arguments.required(0);
    let address = arguments.required(1);
    let count = |index| arguments.optional(index);
    let number = |index, default: f64| arguments.optional(index).unwrap_or(default);
    let seconds = |index, default| Duration::from_secs_f64(number(index, default));
    let client = |connections, method: &str, path: &str, reuse| {
        Client::new(address, connections, message::repeated(method, path, reuse), reuse)
    };
    let echo = |connections, reuse| client(connections, "POST", "/echo", reuse);
    let custom = |connections, index| {
        let (method, path) = (arguments.text(index, "POST"), arguments.text(index + 1, "/echo"));
        client(connections, method, path, Reuse::KeepAlive)
    };
    let report = match mode.as_str() {
        "origin" => origin::serve(address),
        "closed" => closed_loop::run(custom(count(2).unwrap_or(64), 4), seconds(3, 5.0)),
        "conn" => closed_loop::run(echo(count(2).unwrap_or(16), Reuse::Close), seconds(3, 5.0)),
        "bulk" => {
            let path = format!("/bytes/{}", arguments.optional(4).unwrap_or(1u64 << 30));
            let client = client(count(2).unwrap_or(1), "GET", &path, Reuse::KeepAlive);
            closed_loop::run(client, seconds(3, 5.0))
        }
        "rate" => {
            let client = custom(count(2).unwrap_or(32), 5);
            open_loop::run(client, seconds(3, 5.0), number(4, 1000.0), None)
        }
        "probe" => {
            let client = echo(PROBE_CONNECTIONS, Reuse::KeepAlive);
            open_loop::run(client, seconds(2, 10.0), number(3, 200.0), Some(PROBE_TIMEOUT))
        }
        "burst" | "kburst" => {
            let reuse = if mode == "burst" { Reuse::Close } else { Reuse::KeepAlive };
            let gap = Duration::from_millis(arguments.optional(4).unwrap_or(200));
            burst::run(echo(count(2).unwrap_or(100), reuse), count(3).unwrap_or(10), gap)
        }
        "writes" => {
            let writes = message::workspace_writes(arguments.required(5), arguments.required(4));
            let client = Client::new(address, arguments.required(2), writes, Reuse::KeepAlive);
            closed_loop::run(client, seconds(3, 5.0))
        }
        _ => arguments.fail(&format!("unknown mode {mode:?}")),
    };
    println!("{}", report.into_json(&mode));
}
