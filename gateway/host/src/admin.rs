//! What the host proxy shows on its admin endpoints, and shares with its DNS threads.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::OnceLock;

use futures::future::BoxFuture;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use rand::seq::IteratorRandom as _;
use rialto_dns::ImportRelay;
use rialto_types::error::{Code, Problem};
use rialto_types::fleet::HostReport;
use rialto_types::id::{Revision, ServiceName};
use rialto_wire::admin::{self, Admin, IdentityMetrics};
use rialto_wire::grpc::fleet_client::FleetClient;
use rialto_wire::grpc::{ImportRequest, status_to_problem};
use rialto_wire::identity::Identity;
use tokio::sync::watch;
use tonic::transport::Channel;

pub(crate) type AgentClient = FleetClient<Channel>;

#[derive(Debug, Default)]
pub(crate) struct HostAdmin {
    /// The agents that have accepted this host.
    pub(crate) agents: watch::Sender<BTreeMap<SocketAddr, AgentClient>>,
    /// Why none has.
    pub(crate) problem: watch::Sender<String>,
    pub(crate) names: watch::Sender<Option<Revision>>,
    pub(crate) report: watch::Sender<HostReport>,
    joined: OnceLock<(Identity, Registry)>,
    connections: Family<[(&'static str, &'static str); 2], Counter>,
    agent_count: Gauge,
}

impl HostAdmin {
    pub(crate) fn set_joined(&self, identity: &Identity, mut registry: Registry) {
        let own = registry.sub_registry_with_prefix("rialto_host");
        own.register(
            "connections",
            "Connections by direction and result",
            self.connections.clone(),
        );
        own.register("agents", "Agents that this host is connected to", self.agent_count.clone());
        own.register_collector(Box::new(IdentityMetrics(identity.clone())));
        self.joined.get_or_init(|| (identity.clone(), registry));
    }

    pub(crate) fn count(&self, direction: &'static str, result: &'static str) {
        self.connections.get_or_create(&[("direction", direction), ("result", result)]).inc();
    }

    pub(crate) fn any_agent(&self) -> Result<AgentClient, Problem> {
        let chosen = self.agents.borrow().values().choose(&mut rand::rng()).cloned();
        chosen.ok_or_else(|| Problem::new(Code::AgentSilent, "no agent is connected"))
    }
}

impl ImportRelay for HostAdmin {
    fn import(&self, service: &ServiceName) -> BoxFuture<'static, Result<bool, Problem>> {
        let (agent, request) =
            (self.any_agent(), ImportRequest { services: vec![service.to_string()], wait: true });
        Box::pin(async move {
            let reply =
                agent?.import(request).await.map_err(|status| status_to_problem(&status))?;
            Ok(reply.get_ref().unknown.is_empty())
        })
    }
}

impl Admin for HostAdmin {
    fn pending(&self) -> Vec<String> {
        let agent = self
            .agents
            .borrow()
            .is_empty()
            .then(|| format!("an agent of the fleet: {}", *self.problem.borrow()));
        let names = self.names.borrow().is_none().then(|| "the names of services".into());
        let stopping =
            self.report.borrow().is_stopping.then(|| "nothing: this host is stopping".into());
        [agent, names, stopping].into_iter().flatten().collect()
    }

    fn warnings(&self) -> Vec<String> {
        self.report.borrow().findings.iter().map(|it| it.text.clone()).collect()
    }

    fn identity(&self) -> Option<Identity> {
        Some(self.joined.get()?.0.clone())
    }

    fn metrics(&self) -> String {
        self.agent_count.set(self.agents.borrow().len() as i64);
        admin::encode_metrics(self.joined.get().map_or(&Registry::default(), |it| &it.1))
    }

    fn debug(&self) -> serde_json::Value {
        serde_json::json!({
            "identity": self.identity().as_ref().map(Identity::id),
            "agents": Vec::from_iter(self.agents.borrow().keys()),
            "names": *self.names.borrow(),
            "report": *self.report.borrow(),
        })
    }
}
