//! A federation set up by hand as the manual describes: one control plane node, and one
//! `rialto node` for each cluster.
//!
//! It runs in the demo's networks, without the demo's processes.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::sync::MutexGuard;

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::federation::demo::{
    ChildGuard, PROGRAM, demo, demo_output, lock_demo, need_namespaces, wait_until,
};

const BRIDGE: &str = "10.88.0.11:7600";
/// Not the default address, which the demo uses in this network.
pub(crate) const REST: &str = "127.88.0.11:7601";
/// The port of the control plane's admin pages.
const BRIDGE_PORT: u16 = 7602;
/// The port of the echo service, in tests that run one.
pub(crate) const ECHO_PORT: u16 = 8001;
/// The admin ports of a node's agent, gateway and DNS proxy.
const NODE_PORTS: [u16; 3] = [9902, 9903, 9904];
const PAGE: &str = "a page that python serves";

#[test]
fn two_nodes_joined_by_hand_serve_each_other() -> anyhow::Result<()> {
    let setup = ManualSetup::start()?;

    let bridge = setup.start_bridge(&json!({}))?;
    let _east = setup.start_node("east", 1)?;
    let _west = setup.start_node("west", 2)?;
    setup.refuse_used_token()?;
    let _pages = (setup.serve_page("east")?, setup.serve_page("west")?);

    setup.until_page("east", "west")?;
    setup.until_page("west", "east")?;

    drop(bridge);
    wait_until("the bridge is gone", || Ok(!setup.is_ready("control", BRIDGE_PORT)?))?;
    // Gateways that stalled for a second on a busy machine consider each other unreachable for a
    // while.
    setup.until_page("east", "west")?;
    setup.until_page("west", "east")
}

/// The demo's networks without its processes. They end before their directory is removed.
pub(crate) struct ManualSetup {
    _networks: ChildGuard,
    /// The directory of the networks; the demo removes it.
    pub(crate) dir: PathBuf,
    parent: TempDir,
    _lock: MutexGuard<'static, ()>,
}

impl ManualSetup {
    pub(crate) fn start() -> anyhow::Result<Self> {
        need_namespaces()?;
        let _lock = lock_demo();
        let parent = tempfile::tempdir()?;
        // Components run as an unprivileged user.
        fs::set_permissions(parent.path(), fs::Permissions::from_mode(0o755))?;
        let dir = parent.path().join("demo");
        let networks = ChildGuard(demo(&dir, &["networks", "--rest", "127.0.0.1:0"]).spawn()?);
        wait_until("the networks", || Ok(demo_output(&dir, &["link"])?.status.success()))?;
        let setup = Self { _networks: networks, dir, parent, _lock };
        setup.need_programs()?;
        Ok(setup)
    }

    fn need_programs(&self) -> anyhow::Result<()> {
        for program in ["curl", "python3"] {
            let found = demo_output(&self.dir, &["exec", "east", "--", program, "--version"])?;
            ensure!(found.status.success(), "install `{program}`: apt-get install {program}");
        }
        Ok(())
    }

    pub(crate) fn path(&self, name: &str) -> String {
        self.parent.path().join(name).display().to_string()
    }

    pub(crate) fn write(&self, name: &str, settings: &Value) -> anyhow::Result<String> {
        let path = self.path(name);
        fs::write(&path, serde_saphyr::to_string(settings)?)?;
        Ok(path)
    }

    /// A program that runs until it is dropped, on the node of a site; its log is in a file.
    pub(crate) fn serve(
        &self,
        site: &str,
        place: &[&str],
        command: &[&str],
    ) -> anyhow::Result<ChildGuard> {
        let mut serving = demo(&self.dir, &[&["exec", site], place, &["--"], command].concat());
        let log = fs::File::options().create(true).append(true).open(self.path("log"))?;
        Ok(ChildGuard(serving.stdout(log.try_clone()?).stderr(log).spawn()?))
    }

    fn is_ready(&self, site: &str, port: u16) -> anyhow::Result<bool> {
        let url = format!("http://127.0.0.1:{port}/readyz");
        let curl = ["exec", site, "--as", "node", "--", "curl", "-sf", "-m", "5", &url];
        Ok(demo_output(&self.dir, &curl)?.status.success())
    }

    /// The body of `/readyz` of a cluster's agent; empty unless it is ready.
    pub(crate) fn agent_readiness(&self, cluster: &str) -> anyhow::Result<String> {
        let url = format!("http://127.0.0.1:{}/readyz", NODE_PORTS[0]);
        let curl = ["exec", cluster, "--as", "node", "--", "curl", "-sf", "-m", "5", &url];
        Ok(String::from_utf8(demo_output(&self.dir, &curl)?.stdout)?)
    }

    fn is_refused(&self, site: &str, port: u16) -> anyhow::Result<bool> {
        const REFUSED: i32 = 7;
        let url = format!("http://127.0.0.1:{port}/livez");
        let curl = ["exec", site, "--as", "node", "--", "curl", "-s", "-m", "5", &url];
        Ok(demo_output(&self.dir, &curl)?.status.code() == Some(REFUSED))
    }

    fn until_ready(&self, site: &str, ports: &[u16]) -> anyhow::Result<()> {
        for port in ports {
            let ready =
                wait_until(&format!("{site} is ready on {port}"), || self.is_ready(site, *port));
            ready.with_context(|| fs::read_to_string(self.path("log")).unwrap_or_default())?;
        }
        Ok(())
    }

    pub(crate) fn start_bridge(&self, more: &Value) -> anyhow::Result<ChildGuard> {
        self.start_bridge_by(PROGRAM, more)
    }

    /// Starts a control plane node that another binary may have run before; its ports must be free
    /// again.
    pub(crate) fn start_bridge_by(
        &self,
        program: &str,
        more: &Value,
    ) -> anyhow::Result<ChildGuard> {
        let mut settings = json!({
            "listen": BRIDGE,
            "rest": REST,
            "admin": format!("127.0.0.1:{BRIDGE_PORT}"),
            "data": self.path("bridge"),
            "adminTokenFile": self.path("admin.token"),
        });
        let more = more.as_object().context("settings are an object")?.clone();
        settings.as_object_mut().context("as written")?.extend(more);
        let admin = settings["admin"].as_str().and_then(|address| address.rsplit(':').next());
        let admin: u16 = admin.context("a port")?.parse()?;
        let settings = self.write("bridge.yaml", &settings)?;
        wait_until("the member before is gone", || self.is_refused("control", admin))?;
        let bridge = self.serve("control", &[], &[program, "bridge", "--config", &settings])?;
        self.until_ready("control", &[admin])?;
        Ok(bridge)
    }

    /// Runs a client command in the control plane's network.
    pub(crate) fn rialto(&self, arguments: &[&str]) -> anyhow::Result<String> {
        self.rialto_at(REST, arguments)
    }

    /// Runs a client command against the control plane node at `rest`.
    pub(crate) fn rialto_at(&self, rest: &str, arguments: &[&str]) -> anyhow::Result<String> {
        let server = format!("http://{rest}");
        let token = self.path("admin.token");
        let connection = ["--server", &server, "--token-file", &token];
        let subcommand = [&["exec", "control", "--", PROGRAM], arguments, &connection[..]].concat();
        let output = demo_output(&self.dir, &subcommand)?;
        ensure!(output.status.success(), "{arguments:?}: {output:?}");
        Ok(String::from_utf8(output.stdout)?)
    }

    pub(crate) fn start_node(&self, cluster: &str, number: u8) -> anyhow::Result<ChildGuard> {
        self.start_node_by(PROGRAM, cluster, number, &json!({}))
    }

    /// `more` is additional configuration for the gateway's tunnel.
    pub(crate) fn start_node_by(
        &self,
        program: &str,
        cluster: &str,
        number: u8,
        more: &Value,
    ) -> anyhow::Result<ChildGuard> {
        let resource = json!({
            "apiVersion": "rialto.dev/v1alpha1",
            "kind": "Cluster",
            "metadata": { "name": cluster },
            "spec": { "vipRange": "246.0.0.0/16" },
        });
        let resource = self.write(&format!("{cluster}.cluster.yaml"), &resource)?;
        self.rialto(&["apply", "-f", &resource])?;
        let token = self.path(&format!("{cluster}.token"));
        fs::write(&token, self.rialto(&["join", "token", "--cluster", cluster])?)?;
        self.refuse_agents_token(&token)?;

        let mut settings = self.node_settings(cluster, number)?;
        let tunnel = settings["gateway"]["tunnel"].as_object_mut().context("as written")?;
        tunnel.extend(more.as_object().context("settings are an object")?.clone());
        self.write(&format!("{cluster}.yaml"), &settings)?;
        self.run_node(program, cluster, &["--token-file", &token])
    }

    /// Restarts a node with the identity and the cached state on its disk.
    pub(crate) fn start_node_again(&self, cluster: &str) -> anyhow::Result<ChildGuard> {
        self.start_node_again_by(PROGRAM, cluster)
    }

    pub(crate) fn start_node_again_by(
        &self,
        program: &str,
        cluster: &str,
    ) -> anyhow::Result<ChildGuard> {
        self.until_node_gone(cluster)?;
        self.run_node(program, cluster, &[])
    }

    /// Restarts a node without a control plane, for which its agent waits.
    pub(crate) fn start_node_alone(&self, cluster: &str) -> anyhow::Result<ChildGuard> {
        self.until_node_gone(cluster)?;
        self.run_node_until(PROGRAM, cluster, &[], &NODE_PORTS[1..])
    }

    /// Waits until the node's ports are free: they may stay bound briefly after its parent process
    /// exits.
    pub(crate) fn until_node_gone(&self, cluster: &str) -> anyhow::Result<()> {
        for port in NODE_PORTS {
            wait_until("the node before is gone", || self.is_refused(cluster, port))?;
        }
        Ok(())
    }

    fn run_node(&self, program: &str, cluster: &str, more: &[&str]) -> anyhow::Result<ChildGuard> {
        self.run_node_until(program, cluster, more, &NODE_PORTS)
    }

    fn run_node_until(
        &self,
        program: &str,
        cluster: &str,
        more: &[&str],
        ready: &[u16],
    ) -> anyhow::Result<ChildGuard> {
        let settings = self.path(&format!("{cluster}.yaml"));
        let node = [&[program, "node", "--config", &settings], more].concat();
        let node = self.serve(cluster, &["--as", "node"], &node)?;
        self.until_ready(cluster, ready)?;
        Ok(node)
    }

    fn node_settings(&self, cluster: &str, number: u8) -> anyhow::Result<Value> {
        let registry = json!({ "services": [{
            "namespace": "pages",
            "name": cluster,
            "export": true,
            "ports": [{ "port": 80, "targetPort": 8000, "protocol": "http" }],
            "endpoints": [{ "address": format!("10.89.{number}.9") }],
        }, {
            "namespace": "pages",
            "name": format!("echo-{cluster}"),
            "export": true,
            "ports": [{ "port": ECHO_PORT, "protocol": "tcp" }],
            "endpoints": [{ "address": format!("10.89.{number}.9") }],
        }]});
        let registry = self.write(&format!("{cluster}.registry.yaml"), &registry)?;
        let socket = self.path(&format!("{cluster}.sock"));
        let dir = |part: &str| self.path(&format!("{cluster}.{part}"));
        Ok(json!({
            "agent": {
                "dataFolder": dir("agent"),
                "registry": { "static": registry },
                "socket": socket,
            },
            "gateway": {
                "id": "gateway",
                "dataFolder": dir("gateway"),
                "agentSocket": socket,
                "tunnel": { "listen": format!("10.88.{number}.11:7443") },
                "workers": 1,
            },
            "dns": {
                "id": "dns",
                "dataFolder": dir("dns"),
                "agentSocket": socket,
                "listen": [format!("10.89.{number}.1:53")],
                "upstreams": [],
            },
        }))
    }

    /// A control plane node tries to join with an agent's token, which stays valid.
    fn refuse_agents_token(&self, token: &str) -> anyhow::Result<()> {
        let any = "127.0.0.1:0";
        let settings = json!({
            "id": "bridge-2",
            "listen": any,
            "rest": any,
            "admin": any,
            "data": self.path("bridge-2"),
        });
        let settings = self.write("bridge-2.yaml", &settings)?;
        let bridge = [PROGRAM, "bridge", "--config", &settings, "--token-file", token];
        let exec = ["exec", "control", "--"];
        let output = demo_output(&self.dir, &[&exec[..], &bridge[..]].concat())?;
        let printed = String::from_utf8_lossy(&output.stderr);
        ensure!(!output.status.success() && printed.contains("join token --member"), "{printed}");
        Ok(())
    }

    /// A second machine tries to join with the token of the first.
    fn refuse_used_token(&self) -> anyhow::Result<()> {
        let settings = json!({
            "dataFolder": self.path("thief"),
            "registry": { "static": self.path("east.registry.yaml") },
            "socket": self.path("thief.sock"),
            "listen": "127.0.0.1:0",
            "admin": "127.0.0.1:0",
        });
        let settings = self.write("thief.yaml", &settings)?;
        let token = self.path("east.token");
        let agent = [PROGRAM, "agent", "--config", &settings, "--token-file", &token];
        let exec = ["exec", "east", "--as", "node", "--"];
        let output = demo_output(&self.dir, &[&exec[..], &agent[..]].concat())?;
        let printed = String::from_utf8_lossy(&output.stderr);
        ensure!(!output.status.success() && printed.contains("RIA1002"), "{printed}");
        Ok(())
    }

    pub(crate) fn serve_page(&self, cluster: &str) -> anyhow::Result<ChildGuard> {
        let pages = self.path("pages");
        fs::create_dir_all(&pages)?;
        fs::write(self.path("pages/page.txt"), PAGE)?;
        self.serve(cluster, &[], &["python3", "-m", "http.server", "8000", "-d", &pages])
    }

    /// The output of curl for the other cluster's page, requested by name.
    fn page(&self, caller: &str, home: &str) -> anyhow::Result<String> {
        let url = format!("http://{home}.pages.svc.clusterset.local/page.txt");
        let output = demo_output(
            &self.dir,
            &["exec", caller, "--", "curl", "-sS", "-m", "5", "--stderr", "-", &url],
        )?;
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Checks that the other cluster's page loads on the first attempt.
    pub(crate) fn expect_page(&self, caller: &str, home: &str) -> anyhow::Result<()> {
        let printed = self.page(caller, home)?;
        ensure!(printed == PAGE, "{caller} got from {home}: {printed}");
        Ok(())
    }

    pub(crate) fn until_page(&self, caller: &str, home: &str) -> anyhow::Result<()> {
        let mut printed = String::new();
        let answered = wait_until(&format!("{caller} gets the page of {home}"), || {
            printed = self.page(caller, home)?;
            Ok(printed == PAGE)
        });
        answered.with_context(|| printed.clone())
    }
}
