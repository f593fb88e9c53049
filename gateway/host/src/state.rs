//! What the tasks of a host proxy share.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use rialto_dns::HostDns;
use rialto_gateway_io::scratch::ScratchBuffer;
use rialto_gateway_relay::machine::MachineTls;
use rialto_types::finding::Finding;
use rialto_types::id::Revision;
use rialto_types::resource::host::{HostGrant, MachineAddresses};
use rialto_wire::identity::file;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio_util::task::TaskTracker;

use crate::admin::HostAdmin;
use crate::config::Config;
use crate::gateways::Gateways;
use crate::limits;
use crate::socket_user::SocketUsers;
use crate::workloads::Workloads;

pub(crate) struct HostState {
    pub(crate) config: Config,
    pub(crate) admin: Arc<HostAdmin>,
    pub(crate) tls: MachineTls,
    pub(crate) dns: HostDns,
    pub(crate) users: SocketUsers,
    pub(crate) scratch: ScratchBuffer,
    pub(crate) connections: TaskTracker,
    pub(crate) gateways: Gateways,
    pub(crate) fleet: watch::Sender<KnownFleet>,
    pub(crate) workloads: RefCell<Workloads>,
    pub(crate) grant: RefCell<Option<HostGrant>>,
    /// Why the last call failed, unless one has succeeded since.
    pub(crate) last_failure: RefCell<Option<(Instant, std::io::Error)>>,
    pub(crate) listener_finding: RefCell<Option<Finding>>,
}

/// Kept on disk, so that calls work after a restart without any agent.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct KnownFleet {
    pub(crate) revision: Revision,
    pub(crate) agents: Vec<SocketAddr>,
    pub(crate) gateways: Vec<SocketAddr>,
}

const FLEET_FILE: &str = "fleet.json";

impl KnownFleet {
    pub(crate) fn load(config: &Config) -> Self {
        let bytes = file::read_private(
            &config.data_folder.join(FLEET_FILE),
            limits::ADDRESS_FILE_BYTES_MAX,
        );
        serde_json::from_slice(&bytes.unwrap_or_default()).unwrap_or_default()
    }

    pub(crate) fn store(&self, config: &Config) -> Result<(), file::Error> {
        let bytes = serde_json::to_vec(self).expect("addresses are JSON");
        file::write_private(&config.data_folder.join(FLEET_FILE), &bytes)
    }
}

impl HostState {
    pub(crate) fn set_machines(&self, revision: Revision, machines: &[MachineAddresses]) {
        let (agents, gateways): (Vec<_>, Vec<_>) =
            machines.iter().map(|it| (it.agent, it.gateway)).unzip();
        self.fleet.send_if_modified(|known| {
            if revision < known.revision || machines.is_empty() {
                return false;
            }
            let is_changed = known.agents != agents || known.gateways != gateways;
            *known = KnownFleet { revision, agents, gateways };
            if is_changed {
                self.gateways.set_addresses(&known.gateways);
                self.tls.identity.disk_errors().record("gateway list", &known.store(&self.config));
            }
            is_changed
        });
    }
}
