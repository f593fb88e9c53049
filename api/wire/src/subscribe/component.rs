//! The background tasks that gateways and DNS proxies share: subscriptions, certificate renewal and
//! rejoining.

use std::path::PathBuf;
use std::sync::Arc;

use futures::FutureExt;
use rialto_types::error::Chain;
use rialto_types::id::{Role, ZoneName};
use rialto_types::local::LocalTable;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::advertise::AdvertisedAddress;
use super::imports::renew_imports;
use super::{
    AgentLink, Config, ConfigHandler, SubscriptionStatus, TableConfig, watch_snapshot, watch_table,
};
use crate::control_plane::ControlPlaneNodes;
use crate::enroll::{self, BootstrapSource, IdentityDir, LocalComponent, PeerAddresses};
use crate::identity::{ExpectedPeer, Identity};
use crate::{limits, transport};

/// A gateway or DNS proxy that has its identity.
#[derive(Debug)]
pub struct JoinedComponent {
    pub identity: Identity,
    pub contacts: PeerAddresses,
    /// Where to get a new certificate if the agent no longer accepts this one.
    pub bootstrap: BootstrapSource,
    /// Where the identity is stored.
    pub identity_dir: IdentityDir,
    /// Where the last good documents are persisted.
    pub data_dir: PathBuf,
    /// The local table restored at startup.
    pub table: Option<Arc<LocalTable>>,
    /// Where other clusters reach a gateway's tunnel, and where over TCP if that is elsewhere.
    pub advertise: Option<AdvertisedAddress>,
    pub advertise_tcp: Option<AdvertisedAddress>,
    /// A gateway's configured zone.
    pub zone: Option<ZoneName>,
    /// The status of the two subscriptions.
    pub snapshot_status: watch::Sender<SubscriptionStatus>,
    pub agent_connected: watch::Sender<bool>,
}

impl JoinedComponent {
    /// Spawns the subscriptions and certificate renewal. Each task runs forever, and returns its
    /// name if it exits. Use the result to notify the control plane at shutdown.
    pub fn start(
        self,
        receiver: Arc<dyn ConfigHandler>,
        tasks: &mut JoinSet<&'static str>,
    ) -> ControlPlaneNodes {
        let Self { identity, contacts, identity_dir: dir, data_dir, table: restored, .. } = self;
        let domain = identity.id().trust_domain();
        let agent = ExpectedPeer::Component { domain, role: Role::Agent };
        let bridges = ControlPlaneNodes::new(identity.clone(), dir.clone(), contacts.clone());
        // The channel connects lazily and moves to the next address after each failure.
        let local = transport::connect(contacts.agent.iter().cloned().collect(), &identity, agent);
        let link = AgentLink::default();
        let moving = rediscover(link.clone(), self.snapshot_status.subscribe(), bridges.clone());
        tasks.spawn(moving.map(|()| "control plane discovery"));
        let rejoining = rejoin(link.clone(), self.bootstrap, identity.clone(), dir.clone());
        tasks.spawn(rejoining.map(|()| "the replacement of an untrusted certificate"));
        let renewing =
            renew_imports(bridges.clone(), receiver.clone(), self.snapshot_status.subscribe());
        tasks.spawn(renewing.map(|()| "the renewal of imports"));
        let snapshot =
            Config { bridges: bridges.clone(), dir: data_dir.clone(), agent: link.clone() };
        let snapshots = watch_snapshot(snapshot, receiver.clone(), self.snapshot_status);
        tasks.spawn(snapshots.map(|()| "the snapshot subscription"));
        let table = TableConfig {
            channel: local.clone(),
            identity: identity.clone(),
            dir: data_dir,
            advertise: self.advertise,
            advertise_tcp: self.advertise_tcp,
            zone: self.zone.clone(),
            link,
        };
        let tables = watch_table(table, restored, receiver, self.agent_connected);
        tasks.spawn(tables.map(|()| "the local table's subscription"));
        tasks.spawn(async move {
            let issue = |csr| enroll::renew_at_agent(local.clone(), csr);
            enroll::keep_renewed(identity, dir, contacts, issue).await;
            "certificate renewal"
        });
        bridges
    }
}

/// While the control plane is unreachable, adopts the addresses and CAs that the agent reports. The
/// control plane may have been restored elsewhere, or rotated its CA while this component was down.
async fn rediscover(
    link: AgentLink,
    snapshot: watch::Receiver<SubscriptionStatus>,
    bridges: ControlPlaneNodes,
) {
    let mut heartbeats = link.heartbeats();
    while heartbeats.changed().await.is_ok() {
        let heartbeat = heartbeats.borrow_and_update().clone();
        if !snapshot.borrow().connected {
            bridges.set_addresses(&heartbeat.bridges);
            bridges.identity().set_expected_trust(&heartbeat.trust);
        }
    }
}

/// Bootstraps again while the agent is unreachable. An agent that rejoined may have a new CA, so
/// that neither side trusts the other, but the first-certificate path still works.
async fn rejoin(link: AgentLink, source: BootstrapSource, identity: Identity, dir: IdentityDir) {
    let Some(component) = LocalComponent::of(&identity.id()) else {
        return std::future::pending().await;
    };
    loop {
        link.wait_down().await;
        tokio::time::sleep(limits::AGENT_LOST_AFTER / 2).await;
        if !link.is_lost() {
            continue;
        }
        let enrolled = tokio::select! {
            enrolled = enroll::bootstrap(&source, &component) => enrolled,
            () = link.wait_connected() => continue,
        };
        match enrolled {
            Ok(enrolled) if is_other_ca(&identity, &enrolled) => {
                identity.disk_errors().record("certificate", &dir.store(&enrolled));
                enroll::install(&identity, enrolled);
                tracing::info!("the cluster has another CA; joined again through the agent");
            }
            Ok(_) => {}
            Err(error) => tracing::warn!(error = %Chain(&error), "the agent issues no certificate"),
        }
    }
}

fn is_other_ca(identity: &Identity, enrolled: &enroll::Enrolled) -> bool {
    let current = identity.bundle();
    *enrolled.svid.id() == identity.id() && current.merged_with(enrolled.bundle.clone()) != *current
}
