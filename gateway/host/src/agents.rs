//! A session with every agent of the fleet, so that losing one loses nothing.

use std::net::SocketAddr;

use anyhow::{Context as _, ensure};
use futures::future::join_all;
use rialto_types::fleet::HostUpdate;
use rialto_types::id::{Revision, Role};
use rialto_wire::grpc::{Json, status_to_problem};
use rialto_wire::heartbeat::{HeartbeatTick, HeartbeatTimer};
use rialto_wire::identity::ExpectedPeer;
use rialto_wire::subscribe::Backoff;
use rialto_wire::transport;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use crate::admin::AgentClient;
use crate::limits;
use crate::names::Names;
use crate::state::HostState;

/// Runs until dropped.
pub(crate) async fn attend_all(host: &HostState, names: &Names) {
    let mut fleet = host.fleet.subscribe();
    loop {
        let agents = fleet.borrow_and_update().agents.clone();
        host.admin.agents.send_modify(|all| all.retain(|it, _| agents.contains(it)));
        let sessions = join_all(agents.iter().map(|agent| keep_attending(host, names, *agent)));
        tokio::select! {
            _ = sessions, if !agents.is_empty() => {}
            _ = fleet.changed() => {}
        }
    }
}

async fn keep_attending(host: &HostState, names: &Names, agent: SocketAddr) {
    let mut backoff = Backoff::default();
    // A host that the agent has never accepted has no endpoints to keep, and may be one of a crowd.
    let mut pause_max = limits::RECONNECT_BACKOFF_MAX;
    loop {
        let Err(error) = attend(host, names, agent).await else { continue };
        let reason = error
            .downcast_ref()
            .map_or_else(|| error.to_string(), |it| status_to_problem(it).message_with_hint());
        if host.admin.agents.send_if_modified(|all| all.remove(&agent).is_some()) {
            tracing::warn!(%agent, reason, "disconnected from an agent");
            backoff.reset();
            pause_max = limits::AGENT_RECONNECT_MAX;
        }
        host.admin.problem.send_replace(format!("{agent}: {reason}"));
        tokio::time::sleep(backoff.next(rand::random()).min(pause_max)).await;
    }
}

async fn attend(host: &HostState, names: &Names, agent: SocketAddr) -> anyhow::Result<()> {
    let identity = &host.tls.identity;
    let expected =
        ExpectedPeer::Component { domain: identity.id().trust_domain(), role: Role::Agent };
    let mut client =
        AgentClient::new(transport::connect(vec![agent.to_string()], identity, expected))
            .max_decoding_message_size(limits::LOCAL_TABLE_BYTES_MAX);
    let (sender, outgoing) = mpsc::channel(limits::SUBSCRIBER_QUEUE);
    let mut updates = client.attend(ReceiverStream::new(outgoing)).await?.into_inner();
    let mut report = host.admin.report.subscribe();
    sender.try_send(Json::of(&*report.borrow_and_update()))?;
    let mut following = Box::pin(names.follow(client.clone()));
    let (mut beat, mut offered) = (HeartbeatTimer::client(), Revision::default());
    loop {
        tokio::select! {
            failed = &mut following => return failed,
            Ok(()) = report.changed() => sender.try_send(Json::of(&*report.borrow_and_update()))?,
            due = beat.next() => {
                ensure!(due == HeartbeatTick::Send, "the agent sends no heartbeat");
                sender.try_send(Json::default())?;
            }
            message = updates.message() => {
                beat.record_activity();
                let message = message?.context("the agent ended the session")?;
                if let Some(update) = message.parse::<HostUpdate>()? {
                    offered = update.names;
                    apply(host, (agent, &client), update);
                }
                names.offered.update(|newest| newest.max(offered));
            }
        }
    }
}

fn apply(host: &HostState, (agent, client): (SocketAddr, &AgentClient), update: HostUpdate) {
    host.set_machines(update.revision, &update.gateway_machines);
    if let Some(machine) = update.gateway_machines.iter().find(|it| it.agent == agent) {
        host.gateways
            .set_in_zone(machine.gateway, update.zone.is_some() && update.zone == host.config.zone);
    }
    if !update.trust.is_empty() {
        host.tls.identity.set_expected_trust(&update.trust);
    }
    host.grant.replace(Some(update.grant));
    if host.admin.agents.send_if_modified(|all| all.insert(agent, client.clone()).is_none()) {
        tracing::info!(%agent, "connected to an agent");
    }
}
