//! The demo's federation: three control plane nodes, three clusters and the bookstore.
//!
//! ```text
//! bridge-1 -> admin token -> join tokens -> bridge-2, bridge-3
//!                         -> clusters -> join tokens -> agents -> gateways, DNS proxies
//!                                                              -> further machines of vms
//! ```

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::cli_runner::{CliRunner, run_with_timeout};
use super::config_files::{
    DemoFiles, NAMESPACE, account, bridge_name, cluster_resource, gateway_id,
};
use super::fleet::{self, HOST_SERVICE};
use super::load::report::LoadReport;
use super::namespaces::{HUB, Namespaces};
use super::plan::{
    AddressPlan, App, BILLING_PORT, BOOKSTORE_PORT, BRIDGE_HOSTS, DemoSite, FLEET, HOST, Network,
    NetworkLocation, SECOND_MACHINE, WORKLOADS, Workload, link_hosts,
};
use super::process::{ProcessSpec, ReadinessProbe, Supervisor};
use super::{limits, link, teams};

/// Everything that a scenario step acts on.
#[derive(Debug)]
pub(crate) struct DemoFederation {
    pub(crate) plan: AddressPlan,
    pub(crate) supervisor: Supervisor,
    pub(crate) cli: CliRunner,
    pub(crate) files: DemoFiles,
    dir: PathBuf,
    loads_started: u32,
}

impl DemoFederation {
    pub(crate) fn new(
        exe: PathBuf,
        dir: &Path,
        plan: AddressPlan,
        namespaces: Option<Namespaces>,
        server: SocketAddr,
    ) -> Result<Self> {
        let files = DemoFiles::new(dir);
        let cli = CliRunner { exe: exe.clone(), server, token: files.admin_token_path() };
        let supervisor = Supervisor::new(exe, dir, namespaces)?;
        Ok(Self { plan, supervisor, cli, files, dir: dir.to_owned(), loads_started: 0 })
    }

    pub(crate) async fn start_link(&mut self, seed: u64) -> Result<()> {
        if self.plan.network == Network::Loopback {
            return Ok(());
        }
        let dir = self.dir.display().to_string();
        let arguments = ["demo", "switch", "--folder", &dir, "--seed", &seed.to_string()];
        let ready = ReadinessProbe::Line(link::READY_LINE.to_owned());
        let spec =
            ProcessSpec::new("link", &NetworkLocation::node(DemoSite::Control), &arguments, ready);
        self.supervisor.start(ProcessSpec { network: HUB.to_owned(), ..spec }).await
    }

    pub(crate) fn change_link(
        &self,
        between: (DemoSite, DemoSite),
        change: link::control::LinkChange,
    ) -> Result<()> {
        link::control::change_link(&self.dir, between, change).map(drop)
    }

    /// Starts everything, and waits until every service responds by name in every cluster.
    pub(crate) async fn start(&mut self) -> Result<()> {
        for workload in WORKLOADS {
            if let Some(spec) = app_spec(workload, self.plan) {
                self.supervisor.launch(spec)?;
            }
        }
        self.start_bridges().await?;
        // The fleet comes first, because its other machines wait for its agent.
        for site in DemoSite::CLUSTERS.into_iter().rev() {
            self.join_cluster(site).await?;
        }
        // The agents join meanwhile.
        teams::create(&self.cli, &self.dir).await?;
        for site in DemoSite::CLUSTERS {
            self.start_data_plane(site).await?;
        }
        let names: Vec<_> = self.supervisor.names().map(str::to_owned).collect();
        let machines = self.launch_machines().await?;
        for name in names {
            self.supervisor.wait_ready(&name).await?;
        }
        for site in DemoSite::CLUSTERS {
            for service in ["productpage", "details", "reviews", "ratings"] {
                self.wait_for_service(site, service).await?;
            }
        }
        for name in &machines {
            self.supervisor.wait_ready(name).await?;
        }
        if !machines.is_empty() {
            self.wait_for_service(DemoSite::East, HOST_SERVICE).await?;
        }
        self.cli.run_ok(&["shift", "books/reviews", "reviews-v1=100", "--wait"]).await?;
        Ok(())
    }

    async fn start_bridges(&mut self) -> Result<()> {
        for host in BRIDGE_HOSTS {
            let name = bridge_name(host);
            self.files.write_control_plane_node(self.plan, host)?;
            if host != BRIDGE_HOSTS[0] {
                let token = self.cli.run_ok(&["join", "token", "--member"]).await?;
                self.write_token(&name, &token)?;
            }
            let admin = ReadinessProbe::Http(self.plan.bridge_admin(host), "/readyz");
            let spec = self.server_spec("bridge", &name, DemoSite::Control, admin);
            self.supervisor.start(spec).await?;
        }
        Ok(())
    }

    async fn join_cluster(&mut self, site: DemoSite) -> Result<()> {
        let resource = cluster_resource(site, self.plan);
        self.apply(site.name(), &resource, &[]).await?;
        let token = self.cli.run_ok(&["join", "token", "--cluster", site.name()]).await?;
        self.write_token(site.name(), &token)?;
        if site == FLEET && self.plan.network == Network::Namespaces {
            // With this token issued, the agent opens its port for other machines as it starts.
            let token =
                self.cli.run_ok(&["join", "token", "--cluster", site.name(), "--standby"]).await?;
            self.write_token(SECOND_MACHINE.name, &token)?;
        }
        self.files.write_agent(self.plan, site, site.name())?;
        let name = format!("{site}.agent");
        let admin = ReadinessProbe::Http(self.plan.agent_admin(site), "/readyz");
        let spec = self.server_spec("agent", &name, site, admin);
        self.supervisor.launch(spec)
    }

    async fn start_data_plane(&mut self, site: DemoSite) -> Result<()> {
        self.supervisor.wait_ready(&format!("{site}.agent")).await?;
        self.files.write_dns(self.plan, site)?;
        let admin = ReadinessProbe::Http(self.plan.dns_admin(site), "/readyz");
        let spec = self.server_spec("dns", &format!("{site}.dns"), site, admin);
        self.supervisor.launch(spec)?;
        for host in link_hosts(site) {
            self.files.write_gateway(self.plan, site, *host)?;
            let name = format!("{site}.{}", gateway_id(*host));
            let admin = ReadinessProbe::Http(self.plan.gateway_admin(site, *host), "/readyz");
            let spec = self.server_spec("gateway", &name, site, admin);
            self.supervisor.launch(spec)?;
        }
        Ok(())
    }

    /// Launches the fleet's further machines, and returns the names of their processes.
    async fn launch_machines(&mut self) -> Result<Vec<String>> {
        if self.plan.network == Network::Loopback {
            return Ok(Vec::new());
        }
        // The host cannot reach the control plane, so its token must have an agent's address.
        let begun = Instant::now();
        while self.cli.run_ok(&["get", "hosts", "-o", "name"]).await?.trim().is_empty() {
            ensure!(begun.elapsed() < limits::READY_TIMEOUT, "`{FLEET}` lists no gateway machine");
            sleep(limits::RETRY_DELAY).await;
        }
        let allowed = format!("{NAMESPACE}/{HOST_SERVICE}");
        let mut issue = vec!["join", "token", "--cluster", FLEET.name(), "--hosts"];
        issue.extend(["--identity", &allowed, "--service", &allowed]);
        self.write_token(HOST.name, &self.cli.run_ok(&issue).await?)?;
        let mut names = Vec::new();
        for spec in fleet::prepare(&self.files, self.plan)? {
            names.push(spec.name.clone());
            self.supervisor.launch(spec)?;
        }
        Ok(names)
    }

    /// Returns the spec of a Rialto server that uses the configuration file `name`.
    pub(crate) fn server_spec(
        &self,
        component: &str,
        name: &str,
        site: DemoSite,
        ready: ReadinessProbe,
    ) -> ProcessSpec {
        let config = self.files.config_path(name).display().to_string();
        let arguments = [component, "--config", &config];
        let spec = ProcessSpec::new(name, &NetworkLocation::node(site), &arguments, ready);
        // Servers resolve no names, so they can use the host's resolver files.
        ProcessSpec { resolver_of: None, ..spec }
    }

    fn write_token(&self, name: &str, token: &str) -> Result<()> {
        let path = self.files.join_token_path(name);
        let dir = path.parent().expect("tokens are in a folder");
        fs::create_dir_all(dir).context("could not create the directory for tokens")?;
        fs::write(&path, token).with_context(|| format!("could not write `{}`", path.display()))
    }

    pub(crate) async fn apply(
        &self,
        name: &str,
        resource: &Value,
        options: &[&str],
    ) -> Result<String> {
        let path = self.files.write_resources(name, resource)?.display().to_string();
        let mut arguments = vec!["apply", "-f", &path];
        arguments.extend(options);
        self.cli.run_ok(&arguments).await
    }

    /// Waits until a cluster's client gets a successful response from a service.
    pub(crate) async fn wait_for_service(&self, site: DemoSite, service: &str) -> Result<Duration> {
        let begun = Instant::now();
        loop {
            let report =
                self.run_load(site, "client", &url(service, "/about"), &["--count", "1"]).await?;
            if report.good == 1 {
                return Ok(begun.elapsed());
            }
            if begun.elapsed() > limits::FIRST_RESPONSE_TIMEOUT {
                bail!("`{service}` does not respond in `{site}`: {:?}", report.failed);
            }
            sleep(limits::RETRY_DELAY).await;
        }
    }

    /// Runs the load generator from a workload of a cluster until it finishes.
    pub(crate) async fn run_load(
        &self,
        site: DemoSite,
        workload: &str,
        url: &str,
        options: &[&str],
    ) -> Result<LoadReport> {
        let client_args = self.client_args(site, workload)?;
        let place = NetworkLocation::workload(site, workload);
        let file = self.cli.exe.display().to_string();
        let mut command = vec![file.as_str(), "demo", "load", url];
        command.extend(options);
        command.extend(client_args.iter().map(String::as_str));
        let output = self.run_at(&place, &command).await?;
        serde_json::from_str(&output).context("the load gave no report")
    }

    /// Starts a load generator that runs until `end_load`.
    pub(crate) fn begin_load(
        &mut self,
        site: DemoSite,
        workload: &str,
        url: &str,
        options: &[&str],
    ) -> Result<String> {
        self.loads_started += 1;
        let name = format!("load-{}", self.loads_started);
        let client_args = self.client_args(site, workload)?;
        let mut arguments = vec!["demo", "load", "--progress", url];
        arguments.extend(options);
        arguments.extend(client_args.iter().map(String::as_str));
        let place = NetworkLocation::workload(site, workload);
        let spec = ProcessSpec::new(&name, &place, &arguments, ReadinessProbe::Immediate);
        self.supervisor.launch(spec)?;
        Ok(name)
    }

    /// Lets the loads run for `time`, and until each has ended a request that it began after that.
    /// On a busy machine, a load may not even have started within a fixed time.
    pub(crate) async fn continue_loads(&self, names: &[&str], time: Duration) -> Result<()> {
        sleep(time).await;
        for name in names {
            let ended = || self.supervisor.read_log(name).map(|log| log.lines().count() as u64);
            let in_flight_ended = ended()? + limits::IN_FLIGHT_MAX;
            while ended()? <= in_flight_ended {
                sleep(limits::READY_POLL).await;
            }
        }
        Ok(())
    }

    pub(crate) async fn end_load(&mut self, name: &str) -> Result<LoadReport> {
        self.supervisor.stop(name).await?;
        let log = self.supervisor.read_log(name)?;
        let report = log.lines().rev().find_map(|line| serde_json::from_str(line).ok());
        self.supervisor.forget(name);
        report.with_context(|| format!("the load gave no report: {}", log.trim()))
    }

    /// Returns the source address and resolver options that a client needs without namespaces.
    fn client_args(&self, site: DemoSite, workload: &str) -> Result<Vec<String>> {
        if self.plan.network == Network::Namespaces {
            return Ok(Vec::new());
        }
        let known = WORKLOADS.iter().find(|it| it.site == site && it.name == workload);
        let host = known.with_context(|| format!("`{site}` has no workload `{workload}`"))?.host;
        let source = self.plan.workload_ip(site, host).to_string();
        let resolver = self.plan.resolver(site).to_string();
        Ok(vec!["--source".to_owned(), source, "--resolver".to_owned(), resolver])
    }

    /// Runs a program at a location and returns its stdout.
    pub(crate) async fn run_at(&self, place: &NetworkLocation, command: &[&str]) -> Result<String> {
        let mut running = self.supervisor.command_at(&place.to_string(), Some(place.site));
        let shown = command.join(" ");
        let output =
            run_with_timeout(running.args(command), &shown, limits::PROGRAM_TIMEOUT).await?;
        if !output.status.success() {
            let errors = String::from_utf8_lossy(&output.stderr);
            bail!("`{shown}` failed ({}): {}", output.status, errors.trim());
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }
}

pub(crate) fn host_name(service: &str) -> String {
    format!("{service}.{NAMESPACE}.svc.clusterset.local")
}

pub(crate) fn url(service: &str, path: &str) -> String {
    format!("http://{}:{BOOKSTORE_PORT}{path}", host_name(service))
}

/// A policy that allows only `productpage` to call `reviews`.
pub(crate) fn reviews_policy() -> Value {
    let rules = json!([{ "from": [{ "identities": ["spiffe://*/ns/books/sa/productpage"] }] }]);
    policy("AccessPolicy", REVIEWS_POLICY, "reviews", json!({ "action": "ALLOW", "rules": rules }))
}

/// A policy of any kind for a service of the bookstore.
pub(crate) fn policy(kind: &str, name: &str, service: &str, mut spec: Value) -> Value {
    spec["targetRefs"] =
        json!([{ "group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": service }]);
    json!({
        "apiVersion": "rialto.dev/v1alpha1",
        "kind": kind,
        "metadata": { "namespace": NAMESPACE, "name": name },
        "spec": spec,
    })
}

pub(crate) const REVIEWS_POLICY: &str = "reviews-callers";

/// Returns the spec of a workload's server, if it has one.
fn app_spec(workload: &Workload, plan: AddressPlan) -> Option<ProcessSpec> {
    let version = match workload.app {
        App::Reviews(version) => version,
        App::ProductPage | App::Details | App::Ratings => "v1",
        App::Console | App::Client => return None,
    };
    let place = NetworkLocation::workload(workload.site, workload.name);
    let address = plan.workload_ip(workload.site, workload.host);
    let listen = SocketAddr::from((address, BOOKSTORE_PORT));
    let listen_text = listen.to_string();
    let source = address.to_string();
    let resolver = plan.resolver(workload.site).to_string();
    let mut arguments = vec!["demo", "app", account(workload), "--listen", &listen_text];
    arguments.extend(["--version", version, "--cluster", workload.site.name()]);
    arguments.extend(["--instance", workload.name]);
    let billing = SocketAddr::from((address, BILLING_PORT)).to_string();
    if workload.app == App::ProductPage {
        arguments.extend(["--also-listen", billing.as_str()]);
    }
    if plan.network == Network::Loopback {
        arguments.extend(["--source", &source, "--resolver", &resolver]);
    }
    let ready = ReadinessProbe::Http(listen, "/health");
    Some(ProcessSpec::new(&place.to_string(), &place, &arguments, ready))
}
