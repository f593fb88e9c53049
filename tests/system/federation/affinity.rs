//! `sessionAffinity: ClientIP` sends all connections of one client to the same endpoint, across
//! clusters and across restarts of gateways.

use std::collections::BTreeSet;

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};

use crate::federation::demo::{demo_output, wait_until};
use crate::federation::manual_setup::ManualSetup;

const NAME: &str = "cart.shop.svc.clusterset.local";
const PORT: u16 = 8100;
/// The ports of the service's endpoints, which are all on one host.
const ENDPOINTS: [u16; 4] = [8101, 8102, 8103, 8104];
/// Enough calls that a random choice between two endpoints would not always pick the same one.
const CALLS: &str = "60";

#[test]
fn a_caller_sticks_to_one_endpoint_while_it_is_available() -> anyhow::Result<()> {
    let setup = ManualSetup::start()?;
    let _bridge = setup.start_bridge(&json!({}))?;
    let east = setup.start_node("east", 1)?;
    let west = setup.start_node("west", 2)?;
    let serve = |port: u16| {
        let port = port.to_string();
        setup.serve("west", &[], &["python3", "-c", SERVER, &port])
    };
    let mut servers = Vec::new();
    for port in ENDPOINTS {
        servers.push((port, serve(port)?));
    }

    setup.write("west.registry.yaml", &registry("None"))?;
    until_output(&setup, "without affinity all endpoints serve", |printed| {
        printed.len() == ENDPOINTS.len()
    })?;
    setup.write("west.registry.yaml", &registry("ClientIP"))?;
    let printed =
        until_output(&setup, "with affinity one endpoint serves", |printed| printed.len() == 1)?;
    let first = *printed.first().context("somebody served")?;

    // Affinity is stateless: new processes choose the same endpoint.
    drop((east, west));
    let _nodes = (setup.start_node_again("east")?, setup.start_node_again("west")?);
    until_output(&setup, "the new processes choose the same", |printed| {
        *printed == [first].into()
    })?;

    let at = servers.iter().position(|(port, _)| *port == first).context("one of ours")?;
    drop(servers.remove(at));
    until_output(&setup, "another endpoint serves, and no other", |printed| {
        printed.len() == 1 && !printed.contains(&first)
    })?;

    servers.push((first, serve(first)?));
    until_output(&setup, "the first endpoint serves again", |printed| *printed == [first].into())?;
    Ok(())
}

fn registry(affinity: &str) -> Value {
    let endpoint = |port: &u16| json!({ "address": "10.89.2.9", "ports": { "8100": port } });
    json!({ "services": [{
        "namespace": "shop",
        "name": "cart",
        "export": true,
        "sessionAffinity": affinity,
        "ports": [{ "port": PORT, "protocol": "tcp" }],
        "endpoints": ENDPOINTS.iter().map(endpoint).collect::<Vec<_>>(),
    }]})
}

fn until_output(
    setup: &ManualSetup,
    what: &str,
    is_wanted: impl Fn(&BTreeSet<u16>) -> bool,
) -> anyhow::Result<BTreeSet<u16>> {
    let mut printed = Ok(BTreeSet::new());
    let waited = wait_until(what, || {
        printed = calls(setup);
        Ok(printed.as_ref().is_ok_and(&is_wanted))
    });
    waited.with_context(|| format!("{printed:?}"))?;
    printed
}

/// The endpoints that serve the calls of east's workload. Fails unless all calls succeed.
fn calls(setup: &ManualSetup) -> anyhow::Result<BTreeSet<u16>> {
    let port = PORT.to_string();
    let exec = ["exec", "east", "--", "python3", "-c", CLIENT, NAME, &port, CALLS];
    let output = demo_output(&setup.dir, &exec)?;
    ensure!(output.status.success(), "{output:?}");
    let printed = String::from_utf8(output.stdout)?;
    printed.split_whitespace().map(|port| port.parse().context("a port")).collect()
}

const CLIENT: &str = "
import socket, sys
for _ in range(int(sys.argv[3])):
    told = socket.create_connection((sys.argv[1], int(sys.argv[2])), 5).makefile().read()
    sys.exit('no answer') if not told else print(told)
";

const SERVER: &str = "
import socketserver, sys
class Tell(socketserver.StreamRequestHandler):
    def handle(self):
        self.wfile.write(sys.argv[1].encode())
class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True
Server(('', int(sys.argv[1])), Tell).serve_forever()
";
