//! What a gateway and a DNS proxy do alike from their first certificate on.

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use futures::FutureExt;
use rialto_types::error::Chain;
use rialto_types::id::Role;
use rialto_types::local::LocalTable;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::{AgentLink, Config, Dial, Receiver, State, TableConfig, follow_snapshot, follow_table};
use crate::bridges::Bridges;
use crate::enroll::{self, Contacts, Folder, Introducer};
use crate::identity::{Expected, Identity};
use crate::{limits, transport};

/// A part that has joined.
pub struct Part {
    pub identity: Identity,
    pub contacts: Contacts,
    /// Who issues another certificate if the agent no longer accepts this one.
    pub introducer: Introducer,
    /// Where the identity is kept.
    pub folder: Folder,
    /// Where the last good documents are kept.
    pub data_folder: PathBuf,
    /// The local table that is in service since the start.
    pub table: Option<Arc<LocalTable>>,
    /// Where other clusters reach a gateway's tunnel, and where over TCP if that is elsewhere.
    pub advertise: Option<SocketAddr>,
    pub advertise_tcp: Option<SocketAddr>,
    /// How the subscriptions stand.
    pub snapshot: watch::Sender<State>,
    pub agent: watch::Sender<bool>,
}

impl fmt::Debug for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Part").field("id", &self.identity.id()).finish_non_exhaustive()
    }
}

impl Part {
    /// Follows the bridge and the agent, and renews the certificate. Each task runs for ever; of
    /// one that ends, the name says which it was. What is returned says good-bye in the end.
    pub fn follow<R: Receiver>(
        self,
        receiver: &Arc<R>,
        tasks: &mut JoinSet<&'static str>,
    ) -> Bridges {
        let Self { identity, contacts, folder, data_folder, table: held, .. } = self;
        let domain = identity.id().trust_domain();
        let agent = Expected::Part { domain, role: Role::Agent };
        let first = rand::random_range(0..limits::MEMBERS_MAX);
        let bridges = Bridges::new(identity.clone(), folder.clone(), contacts.clone(), first);
        // The channel connects by itself, to the next address after each loss.
        let local = transport::connect(contacts.agent.iter().cloned().collect(), &identity, agent);
        let (renewing, channel) = (local.clone(), local);
        let dial: Dial = Arc::new(move || std::future::ready(Ok(channel.clone())).boxed());

        let link = AgentLink::default();
        let moving = follow_move(link.clone(), self.snapshot.subscribe(), bridges.clone());
        tasks.spawn(moving.map(|()| "the search for the control plane"));
        let rejoining = rejoin(link.clone(), self.introducer, identity.clone(), folder.clone());
        tasks.spawn(rejoining.map(|()| "the replacement of an untrusted certificate"));
        let snapshot =
            Config { bridges: bridges.clone(), folder: data_folder.clone(), agent: link.clone() };
        let (served, state) = (receiver.clone(), self.snapshot);
        tasks.spawn(async move {
            follow_snapshot(snapshot, served, state).await;
            "the snapshot subscription"
        });
        let (advertise, advertise_tcp) = (self.advertise, self.advertise_tcp);
        let own = identity.clone();
        let table = TableConfig {
            dial,
            identity: own,
            folder: data_folder,
            advertise,
            advertise_tcp,
            link,
        };
        let (served, connected) = (receiver.clone(), self.agent);
        tasks.spawn(async move {
            follow_table(table, held, served, connected).await;
            "the local table's subscription"
        });
        tasks.spawn(async move {
            let issue = |csr| enroll::renew_at_agent(renewing.clone(), csr);
            enroll::keep_renewed(identity, folder, contacts, issue).await;
            "the renewal of certificates"
        });
        bridges
    }
}

/// While the control plane does not answer, looks for it where the agent does: it may have been
/// restored at another address, or have replaced its CA while this component did not run.
async fn follow_move(link: AgentLink, snapshot: watch::Receiver<State>, bridges: Bridges) {
    let mut heartbeats = link.heartbeats();
    while heartbeats.changed().await.is_ok() {
        let heartbeat = heartbeats.borrow_and_update().clone();
        if !snapshot.borrow().connected {
            bridges.learn(&heartbeat.bridges);
            bridges.identity().expect_trust(&heartbeat.trust);
        }
    }
}

/// An agent that has joined again may have another CA, which neither side knows of the other. The
/// way to a first certificate still works then.
async fn rejoin(link: AgentLink, introducer: Introducer, identity: Identity, folder: Folder) {
    let Some((role, id)) = identity.id().as_part() else { return std::future::pending().await };
    loop {
        tokio::time::sleep(limits::AGENT_LOST_AFTER / 2).await;
        if !link.is_lost() {
            continue;
        }
        let enrolled = tokio::select! {
            enrolled = enroll::first(&introducer, role, &id) => enrolled,
            () = link.restored() => continue,
        };
        match enrolled {
            Ok(enrolled) if is_other_ca(&identity, &enrolled) => {
                identity.unkept().note("certificate", &folder.store(&enrolled));
                enroll::put_in_service(&identity, enrolled);
                tracing::info!("the cluster has another CA; joined again through the agent");
            }
            Ok(_) => {}
            Err(error) => tracing::warn!(error = %Chain(&error), "the agent issues no certificate"),
        }
    }
}

fn is_other_ca(identity: &Identity, enrolled: &enroll::Enrolled) -> bool {
    let held = identity.bundle();
    *enrolled.svid.id() == identity.id() && held.updated(enrolled.bundle.clone()) != *held
}
