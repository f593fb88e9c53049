//! Reads Consul's catalog and publishes into it, through its stable API (decisions 0109 and 0148).
//!
//! `catalog` has Consul's documents, and `cache` decides what `reader` must read again.

use std::path::PathBuf;
use std::time::Duration;

use rialto_types::duration;
use rialto_wire::web::{BaseUrl, ConnectionConfig, Connector};
use serde::{Deserialize, Serialize};

use crate::adapter::{Adapter, SettingError};
use crate::http::{Credentials, RegistryClient};
use crate::limits;
use client::ConsulClient;
use publisher::ConsulPublisher;
use reader::ConsulReader;

mod cache;
mod catalog;
mod client;
mod publisher;
mod reader;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ConsulConfig {
    /// Agents or servers of one datacenter, such as `http://127.0.0.1:8500`.
    pub urls: Vec<BaseUrl>,
    /// A file with an ACL token.
    pub token_file: Option<PathBuf>,
    /// CA certificates in PEM. Defaults to the system's.
    pub ca_file: Option<PathBuf>,
    #[serde(default)]
    pub connection: ConnectionConfig,
    /// Defaults to that of the agent that is asked.
    pub datacenter: Option<String>,
    /// Consul Enterprise's namespace and admin partition. They default to the token's.
    pub namespace: Option<String>,
    pub partition: Option<String>,
    /// How long published entries stay healthy after the last agent with a gateway is lost.
    #[serde(default = "check_ttl_default", with = "duration")]
    pub check_ttl: Duration,
}

fn check_ttl_default() -> Duration {
    limits::CONSUL_CHECK_TTL_DEFAULT
}

impl ConsulConfig {
    pub fn adapter(&self, owner: &str) -> Result<Adapter, SettingError> {
        if self.urls.is_empty() {
            let fix = "add one such as `http://127.0.0.1:8500`";
            return Err(SettingError::Empty { field: "consul.urls", fix });
        }
        SettingError::check_range(
            "consul.checkTtl",
            self.check_ttl,
            limits::CONSUL_CHECK_TTL_RANGE,
        )?;
        let credentials = self.token_file.clone().map_or(Credentials::None, Credentials::Bearer);
        let connector = Connector::new(&self.ca_file, &self.connection);
        let http = RegistryClient::new(self.urls.clone(), connector, credentials);
        let Self { datacenter, namespace, partition, .. } = self.clone();
        let client = ConsulClient {
            http: http.with_check(client::check_leader),
            datacenter,
            namespace,
            partition,
        };
        let publisher = ConsulPublisher::new(client.clone(), owner, self.check_ttl);
        Ok(Adapter { reader: Box::new(ConsulReader::new(client)), publisher: Box::new(publisher) })
    }
}

#[cfg(test)]
mod tests;
