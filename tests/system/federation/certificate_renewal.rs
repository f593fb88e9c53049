//! Certificate renewal with a lifetime of half a minute: connections and DNS keep working after the
//! first certificates expire.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{ChildStdin, ChildStdout, Stdio};

use anyhow::{Context as _, ensure};
use rialto_types::duration;
use rialto_types::id::Timestamp;
use rialto_wire::identity::now;
use serde_json::{Value, json};

use crate::federation::demo::{ChildGuard, demo, demo_output, wait_until};
use crate::federation::manual_setup::{ECHO_PORT, ManualSetup};

/// Half of the lifetime is slack for a busy machine.
const LIFETIME: &str = "30s";

#[test]
fn certificates_are_renewed_while_a_flow_is_open() -> anyhow::Result<()> {
    let setup = ManualSetup::start()?;

    let _bridge = setup.start_bridge(&json!({ "certificateLifetime": LIFETIME }))?;
    let _east = setup.start_node("east", 1)?;
    let first = certificates(&setup, "east")?;
    let _west = setup.start_node("west", 2)?;
    let first: BTreeMap<_, _> = first.into_iter().chain(certificates(&setup, "west")?).collect();
    let _page = setup.serve_page("west")?;
    let _echo = setup.serve("west", &[], &["python3", "-c", SERVER, &ECHO_PORT.to_string()])?;
    setup.until_page("east", "west")?;
    let mut flow = None;
    wait_until("a flow across clusters", || {
        flow = Flow::open(&setup, "east", "west").ok();
        Ok(flow.is_some())
    })?;
    let mut flow = flow.context("it was opened")?;

    let mut logged = 0;
    wait_until("the first certificates have expired", || {
        logged += 1;
        flow.say(&format!("line {logged}"))?;
        Ok(first.values().all(|until| *until < now()))
    })?;
    for cluster in ["east", "west"] {
        for (part, until) in certificates(&setup, cluster)? {
            ensure!(until > now(), "the certificate of {part} is still the one until {until}");
            ensure!(Some(&until) != first.get(&part), "{part} has no new certificate");
        }
    }
    flow.say("well")?;
    Flow::open(&setup, "east", "west")?.say("well")?;
    setup.until_page("east", "west")?;
    for cluster in ["east", "west"] {
        let gateway = page(&setup, cluster, GATEWAY, "metrics")?;
        ensure!(!gateway.contains("reason=\"expired\""), "{cluster}: {gateway}");
        wait_until("old connections end, but for the one that the flow holds", || {
            let page = page(&setup, cluster, GATEWAY, "debug/snapshot")?;
            let debug: Value = serde_json::from_str(&page)?;
            // A busy worker does not report its connections.
            let Some(connections) = debug["worker"]["connections"].as_array() else {
                return Ok(false);
            };
            let retired = connections.iter().filter(|connection| connection["retired"] == true);
            Ok(retired.count() == 1)
        })?;
    }
    flow.say("still well")
}

/// The minimum lifetime.
const SHORT_LIFETIME: &str = "10s";
const LIVES_AWAY: u32 = 3;

#[test]
fn calls_survive_a_control_plane_outage_of_three_certificate_lifetimes() -> anyhow::Result<()> {
    let setup = ManualSetup::start()?;
    let settings = json!({ "certificateLifetime": SHORT_LIFETIME });
    let bridge = setup.start_bridge(&settings)?;
    let _east = setup.start_node("east", 1)?;
    let west = setup.start_node("west", 2)?;
    let _pages = (setup.serve_page("east")?, setup.serve_page("west")?);
    setup.until_page("east", "west")?;
    setup.until_page("west", "east")?;

    drop(bridge);
    let away = duration::parse(SHORT_LIFETIME).map_err(anyhow::Error::msg)? * LIVES_AWAY;
    let last = now().plus(away);
    while now() < last {
        setup.expect_page("east", "west")?;
        setup.expect_page("west", "east")?;
    }
    let ready = page(&setup, "east", GATEWAY, "readyz")?;
    ensure!(ready.contains("warning: certificate"), "{ready}");
    // A node that starts now has only its old certificate.
    drop(west);
    let _west = setup.start_node_alone("west")?;
    setup.until_page("east", "west")?;

    let _bridge = setup.start_bridge(&settings)?;
    let back = now();
    for cluster in ["east", "west"] {
        wait_until("every certificate is a new one", || {
            Ok(certificates(&setup, cluster)?.values().all(|until| *until > now()))
        })?;
    }
    writeln!(std::io::stderr(), "all was renewed after {:?}", back.age(now()))?;
    setup.expect_page("east", "west")
}

const AGENT: u16 = 9902;
const GATEWAY: u16 = 9903;
const DNS: u16 = 9904;

/// The certificate expiry time of each component of a node.
fn certificates(setup: &ManualSetup, cluster: &str) -> anyhow::Result<BTreeMap<String, Timestamp>> {
    let mut certificates = BTreeMap::new();
    for port in [AGENT, GATEWAY, DNS] {
        let debug: Value = serde_json::from_str(&page(setup, cluster, port, "debug/snapshot")?)?;
        let until = debug["certificateUntil"].as_str().context("a time")?.parse()?;
        certificates.insert(debug["identity"].to_string(), until);
    }
    Ok(certificates)
}

/// An admin page of a node.
fn page(setup: &ManualSetup, cluster: &str, port: u16, path: &str) -> anyhow::Result<String> {
    let url = format!("http://127.0.0.1:{port}/{path}");
    let curl = ["exec", cluster, "--as", "node", "--", "curl", "-sS", "-m", "5", &url];
    let output = demo_output(&setup.dir, &curl)?;
    ensure!(output.status.success(), "{url} of {cluster}: {output:?}");
    Ok(String::from_utf8(output.stdout)?)
}

/// A TCP connection of a workload that knows nothing of Rialto, held open between two lines.
struct Flow {
    _client: ChildGuard,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

impl Flow {
    fn open(setup: &ManualSetup, caller: &str, home: &str) -> anyhow::Result<Self> {
        let name = format!("echo-{home}.pages.svc.clusterset.local");
        let port = ECHO_PORT.to_string();
        let exec = ["exec", caller, "--", "python3", "-c", CLIENT, &name, &port];
        let mut command = demo(&setup.dir, &exec);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut client = ChildGuard(command.spawn()?);
        let input = client.0.stdin.take().context("it is piped")?;
        let output = BufReader::new(client.0.stdout.take().context("it is piped")?);
        let mut flow = Self { _client: client, input, output };
        flow.say("hello")?;
        Ok(flow)
    }

    /// Sends a line and checks that it is echoed.
    fn say(&mut self, text: &str) -> anyhow::Result<()> {
        writeln!(self.input, "{text}")?;
        let mut line = String::new();
        self.output.read_line(&mut line)?;
        ensure!(line.trim_end() == text, "{line:?} came back for {text:?}");
        Ok(())
    }
}

const CLIENT: &str = "
import socket, sys
flow = socket.create_connection((sys.argv[1], int(sys.argv[2])), 20).makefile('rw')
for line in sys.stdin:
    flow.write(line)
    flow.flush()
    print(flow.readline(), end='', flush=True)
";

const SERVER: &str = "
import socketserver, sys
class Echo(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            self.wfile.write(line)
class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True
Server(('', int(sys.argv[1])), Echo).serve_forever()
";
