//! The measurements, each printed with its goal.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use rialto_types::resource::cluster::ContactState;
use serde_json::json;
use tokio::time::{interval, sleep};

use super::caller::{self, Caller};
use super::control_plane::{ControlPlane, NODES};
use super::plan::{self, Plan};
use super::process::{self, Process, wait_for};
use super::real_clusters::{PORT, RealClusters};
use super::say;
use super::stand_in::Observations;

const PAUSE_BETWEEN_CHANGES: Duration = Duration::from_millis(300);
/// Longer than the nodes cache a view.
const PAUSE_BETWEEN_READS: Duration = Duration::from_millis(1_100);
const READS: usize = 5;

pub(crate) struct Federation {
    /// Dropped first, so that no call fails when the servers are killed at the end.
    pub(crate) caller: Caller,
    pub(crate) plan: Arc<Plan>,
    pub(crate) control_plane: ControlPlane,
    pub(crate) real: RealClusters,
    pub(crate) observations: Arc<Observations>,
}

impl Federation {
    pub(crate) async fn measure(mut self, steady: Duration, changes: usize) -> anyhow::Result<()> {
        let first_calls = spread(self.caller.first_calls.clone());
        say(&format!("first lookup and call of a service: {first_calls}"))?;
        let before = self.cpu_seconds()?;
        sleep(steady).await;
        self.report_cpu("at rest, in cores", before, steady.as_secs_f64())?;
        self.time_changes(changes).await?;
        self.time_reads().await?;
        self.report_memory()?;
        let leader = self.control_plane.leader().await?;
        self.time_recovery("the leader is killed", &[leader], false).await?;
        self.control_plane.start_node(leader)?;
        self.time_recovery("all nodes are killed and started", &[0, 1, 2], true).await?;
        self.report_memory()
    }

    /// Of each node, and then of this process.
    fn cpu_seconds(&self) -> anyhow::Result<Vec<f64>> {
        let nodes = self.control_plane.nodes.iter().flatten().map(Process::cpu_seconds);
        nodes.chain([process::cpu_seconds(std::process::id())]).collect()
    }

    fn report_cpu(&self, what: &str, before: Vec<f64>, divisor: f64) -> anyhow::Result<()> {
        let used = self.cpu_seconds()?.into_iter().zip(before).map(|(now, then)| now - then);
        let used: Vec<String> = used.map(|it| format!("{:.3}", it / divisor)).collect();
        say(&format!("CPU {what}: nodes {}; stand-ins {}", used[..NODES].join(", "), used[NODES]))
    }

    fn report_memory(&self) -> anyhow::Result<()> {
        let text = |process: &Process| {
            let [now, peak, files] = process.memory()?;
            anyhow::Ok(format!("{now:.0} (peak {peak:.0}, program files {files:.0})"))
        };
        let nodes: anyhow::Result<Vec<String>> =
            self.control_plane.nodes.iter().flatten().map(text).collect();
        say(&format!("memory of the nodes, MiB: {}; goal 1,024", nodes?.join(", ")))?;
        say(&format!(
            "memory of the real gateway, MiB: {}; goal 40",
            text(&self.real.calling_gateway)?
        ))
    }

    /// Each change is timed from before its request until the last gateway has it.
    async fn time_changes(&self, changes: usize) -> anyhow::Result<()> {
        let before = self.cpu_seconds()?;
        let mut times = Vec::new();
        for version in 0..changes {
            sleep(PAUSE_BETWEEN_CHANGES).await;
            let began = Instant::now();
            self.control_plane.put(route(version)).await?;
            let (real, stand_ins) = tokio::try_join!(served_at(version), self.last_arrival())?;
            times.push(real.max(stand_ins) - began);
        }
        say(&format!("a change is on all gateways: {}; goal 250 ms for p99", spread(times)))?;
        self.report_cpu("for each change and its pause, in seconds", before, changes as f64)
    }

    async fn last_arrival(&self) -> anyhow::Result<Instant> {
        let complete = async || {
            let mut arrivals = self.observations.route_arrivals.lock().expect("no panic");
            (arrivals.len() >= self.plan.stand_in_gateways()).then(|| arrivals.drain(..).max())
        };
        wait_for("a change", complete).await?.context("no gateway")
    }

    async fn time_reads(&self) -> anyhow::Result<()> {
        let client = self.control_plane.client()?;
        let check = async || Ok(client.check().await.map(drop)?);
        say(&format!("check: {}; goal 2 s", time_read(check).await?))?;
        for problem in client.check().await?.problems().take(5) {
            say(&format!("  check reports: {}", problem.text))?;
        }
        let service = plan::common_service();
        let service = format!("namespaces/{}/services/{}", service.namespace, service.name);
        for view in ["overview", "services", "clusters", "topology", &service] {
            let read = async || self.control_plane.get_view(view).await;
            say(&format!("view {view}: {}; goal 2 s", time_read(read).await?))?;
        }
        Ok(())
    }

    /// Timed until every stream has a snapshot again, and the nodes have a leader.
    async fn time_recovery(
        &mut self,
        what: &str,
        nodes: &[usize],
        restart: bool,
    ) -> anyhow::Result<()> {
        let (calls, failures) = self.caller.counts();
        let (began, streams) = (Instant::now(), self.plan.stand_in_streams());
        nodes.iter().for_each(|node| self.control_plane.nodes[*node] = None);
        for node in nodes.iter().filter(|_| restart) {
            self.control_plane.start_node(*node)?;
        }
        let observations = &self.observations;
        let has_noticed = async || (observations.connected_streams() < streams).then_some(());
        wait_for("the stand-ins to notice", has_noticed).await?;
        observations.wait_until_connected(streams).await?;
        self.control_plane.leader().await?;
        let client = self.control_plane.client()?;
        let is_complete = async || {
            let subscribers = client.status().await.ok()?.subscribers;
            subscribers.iter().all(|it| it.contact.state == ContactState::Connected).then_some(())
        };
        wait_for("the real components", is_complete).await?;
        let (calls, failures) = (self.caller.counts().0 - calls, self.caller.counts().1 - failures);
        say(&format!(
            "{what}: all have reconnected after {:.1} s, and {failures} of {calls} calls have \
             failed; goal 15 s and none",
            began.elapsed().as_secs_f64()
        ))
    }
}

/// A route of the common service that adds its version to each response.
fn route(version: usize) -> serde_json::Value {
    let service = plan::common_service();
    let import = json!({
        "group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": service.name, "port": PORT,
    });
    let modifier = json!({ "set": [{ "name": "x-version", "value": version.to_string() }] });
    let filter = json!({ "type": "ResponseHeaderModifier", "responseHeaderModifier": modifier });
    json!({
        "apiVersion": "gateway.networking.k8s.io/v1",
        "kind": "HTTPRoute",
        "metadata": { "namespace": service.namespace, "name": service.name },
        "spec": {
            "parentRefs": [import],
            "rules": [{ "filters": [filter], "backendRefs": [import] }],
        },
    })
}

/// When the real gateway first serves this version of the route.
async fn served_at(version: usize) -> anyhow::Result<Instant> {
    let header = format!("x-version: {version}\r\n");
    let mut tick = interval(Duration::from_millis(10));
    while !caller::call(0).await?.contains(&header) {
        tick.tick().await;
    }
    Ok(Instant::now())
}

async fn time_read(read: impl AsyncFn() -> anyhow::Result<()>) -> anyhow::Result<String> {
    let mut times = Vec::new();
    for _ in 0..READS {
        sleep(PAUSE_BETWEEN_READS).await;
        let began = Instant::now();
        read().await?;
        times.push(began.elapsed());
    }
    times.sort();
    let [median, longest] = [READS / 2, READS - 1].map(|at| times[at].as_millis());
    Ok(format!("median {median} ms, longest of {READS} {longest} ms"))
}

fn spread(mut times: Vec<Duration>) -> String {
    times.sort();
    let at = |percent: usize| times.get((times.len() * percent).div_ceil(100).saturating_sub(1));
    let [p50, p99, longest] = [50, 99, 100].map(|it| at(it).map_or(0, Duration::as_millis));
    format!("p50 {p50} ms, p99 {p99} ms, longest of {} {longest} ms", times.len())
}
