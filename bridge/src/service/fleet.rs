//! Fleets of several machines: the polls of their agents, and the admission of new machines.

use std::net::SocketAddr;
use std::time::Instant;

use rialto_control::join;
use rialto_control::liveness::SubscriberKey;
use rialto_control::liveness::fleets::{FleetReport, host_status};
use rialto_control::state::command::Action;
use rialto_control::state::hosts::{gateway_machine_name, host_name};
use rialto_rest::server::ApiResult;
use rialto_types::error::{Code, Problem};
use rialto_types::fleet::{FleetPoll, FleetTable};
use rialto_types::format::Format;
use rialto_types::id::{ClusterName, InstanceId};
use rialto_types::object::{Key, Resource, Spec};
use rialto_types::resource::cluster::JoinTokenSpec;
use rialto_types::resource::host::{HostSpec, HostState, MachineAddresses};
use rialto_types::token::FleetContacts;
use rialto_wire::digest::{hex, sha256};
use rialto_wire::grpc::{Json, RedeemRequest};
use rialto_wire::identity::now;
use rialto_wire::ticks::tick;
use tokio::time::timeout;

use crate::authority::random_bytes;
use crate::node::Node;
use crate::{limits, trust};

/// Returns the fleet's table, unless the agent has it.
pub(super) async fn serve_agent(
    node: &Node,
    cluster: &ClusterName,
    agent: InstanceId,
    poll: FleetPoll,
) -> ApiResult<Option<FleetTable>> {
    if poll.waits {
        let waiting = timeout(limits::FLEET_POLL_WAIT_MAX, wait_until_open(node, cluster));
        node.shutdown.grpc.run_until_cancelled(waiting).await;
    }
    let check = || {
        join::check_admitted(
            &node.store.read(),
            (cluster, &agent),
            &poll.joined_by,
            Format::CURRENT,
        )
    };
    // A node that lags must not refuse a new machine, or let a deleted one announce itself.
    if poll.addresses.is_some() || check().is_err() {
        node.read_barrier().await?;
    }
    check()?;
    let state = node.store.copy();
    let table = state.fleet_table(cluster, now());
    if let Some(addresses) = poll.addresses.filter(|_| table.is_open)
        && announce(node, (cluster, &agent), &poll.joined_by, addresses).await?
    {
        let mut sightings = poll.sightings;
        sightings.machines.retain(|it, _| {
            table.hosts.contains_key(it) || table.gateway_machines.contains_key(it)
        });
        let digests = sightings.trust.iter().take(limits::FLEET_DIGESTS_MAX);
        sightings.trust = digests.map(|digest| format!("{digest:.64}")).collect();
        let report = FleetReport { cluster: cluster.clone(), agent, sightings, age_ms: 0 };
        node.liveness.lock().record_fleet(report, Instant::now());
        let overdue = poll.overdue.into_iter().filter(|name| table.hosts.contains_key(name));
        forget(node, cluster, overdue.collect()).await?;
    }
    let digest = hex(&sha256(&Json::of(&table).json));
    Ok((digest != poll.digest).then(|| FleetTable { revision: state.revision(), digest, ..table }))
}

async fn wait_until_open(node: &Node, cluster: &ClusterName) {
    let mut changes = node.raft.status();
    changes.mark_unchanged();
    while !node.store.copy().fleet_table(cluster, now()).is_open && changes.changed().await.is_ok()
    {
        tick(limits::FLEET_POLL_INTERVAL).await;
    }
}

/// A host learns only where the gateway machines are.
pub(super) fn serve_host(
    node: &Node,
    cluster: &ClusterName,
    name: &InstanceId,
) -> ApiResult<FleetTable> {
    check_member(node, cluster, name)?;
    let state = node.store.copy();
    let gateway_machines =
        state.gateway_machines(cluster).map(|(name, it)| (name, it.addresses)).collect();
    Ok(FleetTable { revision: state.revision(), gateway_machines, ..FleetTable::default() })
}

pub(super) fn check_member(node: &Node, cluster: &ClusterName, name: &InstanceId) -> ApiResult<()> {
    if node.store.read().host(cluster, name).is_some_and(|it| !it.is_gateway_machine()) {
        return Ok(());
    }
    Err(Problem::new(Code::IdentityRefused, format!("`{cluster}` has no host {name}")))
}

/// Returns `false` while the machine is connected from another address. The table then tells a copy
/// where the original is.
async fn announce(
    node: &Node,
    (cluster, agent): (&ClusterName, &InstanceId),
    joined_by: &str,
    addresses: MachineAddresses,
) -> ApiResult<bool> {
    let name = gateway_machine_name(cluster, agent);
    let spec = HostSpec {
        cluster: cluster.clone(),
        token: joined_by.parse().ok(),
        grant: None,
        addresses: Some(addresses),
    };
    if node.store.read().host(cluster, &name) == Some(&spec) {
        return Ok(true);
    }
    let seen = host_status(&node.liveness_cached().await.merged.fleets, cluster, name.as_str());
    if seen.state == HostState::Connected && seen.address != Some(addresses.agent.ip()) {
        return Ok(false);
    }
    node.commit(format!("agent:{cluster}"), None, Action::PutHost { name, spec: spec.into() })
        .await
        .map(|_| true)
}

/// Keeps the hosts that another agent sees, or might.
async fn forget(node: &Node, cluster: &ClusterName, mut names: Vec<InstanceId>) -> ApiResult<()> {
    if names.is_empty() {
        return Ok(());
    }
    let fleets = &node.liveness_cached().await.merged.fleets;
    names.retain(|name| {
        matches!(
            host_status(fleets, cluster, name.as_str()).state,
            HostState::Stopped | HostState::Unreachable
        )
    });
    names.truncate(limits::HOSTS_FORGOTTEN_MAX);
    if names.is_empty() {
        return Ok(());
    }
    let action = Action::ForgetHosts { cluster: cluster.clone(), names };
    node.commit(format!("agent:{cluster}"), None, action).await.map(drop)
}

/// The first token makes a fleet's agent open its port, so this waits a moment for the address.
pub(super) async fn contacts(node: &Node, cluster: &ClusterName) -> FleetContacts {
    let has_agent =
        node.store.read().cluster(cluster).is_some_and(|it| it.report_revision.is_some());
    let began = Instant::now();
    while has_agent
        && agent_addresses(node, cluster).is_empty()
        && began.elapsed() < limits::FLEET_OPEN_WAIT_MAX
    {
        tokio::time::sleep(limits::VACANCY_POLL_INTERVAL).await;
    }
    let fingerprint = trust::anchor_fingerprint(&node.store.copy(), cluster).unwrap_or_default();
    FleetContacts { agents: agent_addresses(node, cluster), fingerprint }
}

fn agent_addresses(node: &Node, cluster: &ClusterName) -> Vec<SocketAddr> {
    node.store
        .read()
        .gateway_machines(cluster)
        .filter_map(|(_, it)| Some(it.addresses?.agent))
        .collect()
}

/// A standby that has nobody to learn the fleet's services from would withdraw them.
pub(super) async fn check_standby(
    node: &Node,
    cluster: &ClusterName,
    agent: &InstanceId,
) -> ApiResult<()> {
    if agent_addresses(node, cluster).is_empty() {
        let text = format!("a standby needs a running agent of this release in `{cluster}`");
        return Err(Problem::new(Code::AgentSilent, text));
    }
    let (name, fleets) =
        (gateway_machine_name(cluster, agent), node.gather_liveness().await.merged.fleets);
    let is_listed = node.store.read().host(cluster, &name).is_some();
    if host_status(&fleets, cluster, name.as_str()).state == HostState::Connected && is_listed {
        let text = format!("`{cluster}` has a running agent with the id `{agent}`");
        return Err(Problem::new(Code::InUse, text)
            .with_hint("give this one another `id`, or join with `--name`"));
    }
    Ok(())
}

/// The name of a joining host.
pub(super) fn name_host(
    node: &Node,
    (cluster, token): (&ClusterName, &JoinTokenSpec),
    request: &RedeemRequest,
    id: &InstanceId,
) -> ApiResult<InstanceId> {
    if let Ok(previous) = request.previous.parse::<InstanceId>() {
        if token.revoked.contains(&previous) {
            let problem =
                Problem::new(Code::IdentityRefused, format!("host {previous} was revoked"));
            return Err(problem.with_hint("put a new token into its token file"));
        }
        if request.prefers_previous && check_member(node, cluster, &previous).is_ok() {
            return Err(Problem::new(Code::InUse, format!("host {previous} is still a member")));
        }
    }
    Ok(host_name(id, u32::from_be_bytes(random_bytes()?)))
}

/// Names the gateway machines that a revocation does not reach yet.
pub(super) async fn revocation_warnings(node: &Node, key: &Key) -> Vec<String> {
    let state = node.store.copy();
    let Some(Spec::Host(HostSpec { cluster, grant: Some(_), .. })) =
        state.resource(key).map(|it| &it.spec)
    else {
        return Vec::new();
    };
    let fleets = &node.liveness_cached().await.merged.fleets;
    let away = state.gateway_machines(cluster).filter(|(name, _)| {
        host_status(fleets, cluster, name.as_str()).state != HostState::Connected
    });
    away.map(|(name, _)| {
        format!("the gateway on {name} admits it until that machine's agent is back")
    })
    .collect()
}

/// Nobody misses the components of a deleted gateway machine that have its agent's id.
pub(super) async fn forget_components(node: &Node, machine: &Resource) {
    let Spec::Host(HostSpec { cluster, grant: None, .. }) = &machine.spec else { return };
    let liveness = node.gather_liveness().await.merged;
    for part in liveness.subscribers_of(cluster) {
        if gateway_machine_name(cluster, &part.id).as_str() == machine.metadata.name.as_str() {
            let key =
                SubscriberKey { cluster: cluster.clone(), role: part.role, id: part.id.clone() };
            node.liveness.lock().subscriber_left(key, Instant::now());
        }
    }
}
