//! The host proxy's configuration and its defaults.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use rialto_dns::HostDnsConfig;
use rialto_types::duration;
use rialto_types::id::{InstanceId, ZoneName};
use rialto_wire::identity::CertificateFiles;
use serde::Deserialize;

use crate::limits;

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Config {
    /// The beginning of the Host's name. Defaults to the machine's host name.
    pub id: Option<InstanceId>,
    pub data_folder: PathBuf,
    /// Read to join, and again if the fleet has forgotten this host.
    pub token_file: Option<PathBuf>,
    /// The file with this machine's callers and services.
    pub workloads: PathBuf,
    pub zone: Option<ZoneName>,
    /// Where gateways connect.
    #[serde(default = "listen_default")]
    pub listen: SocketAddr,
    #[serde(default)]
    pub dns: HostDnsConfig,
    #[serde(default = "admin_default")]
    pub admin: SocketAddr,
    /// Presented to servers under a BackendTLSPolicy.
    pub client_certificate: Option<CertificateFiles>,
    #[serde(default = "drain_default", with = "duration")]
    pub drain_time_max: Duration,
    #[serde(default = "reload_drain_default", with = "duration")]
    pub reload_drain_time_max: Duration,
}

impl Config {
    pub(crate) fn id(&self) -> InstanceId {
        self.id.clone().unwrap_or_else(|| "host".parse().expect("a label"))
    }
}

fn listen_default() -> SocketAddr {
    (Ipv4Addr::UNSPECIFIED, 9_910).into()
}

fn admin_default() -> SocketAddr {
    (Ipv4Addr::LOCALHOST, 9_903).into()
}

fn drain_default() -> Duration {
    limits::SHUTDOWN_GRACE
}

fn reload_drain_default() -> Duration {
    limits::RELOAD_DRAIN_TIME_DEFAULT
}
