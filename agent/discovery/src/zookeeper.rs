//! Reads and publishes in ZooKeeper, in the layouts of Curator, Spring Cloud and Dubbo.
//!
//! - `layout`: which nodes matter, and what they hold; `listing`: their instances
//! - `session`, `reader`, `publisher`: the I/O

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::adapter::{Adapter, SettingError};
use layout::Layout;
pub use layout::Payload;
use publisher::ZookeeperPublisher;
use reader::ZookeeperReader;
use session::Ensemble;

mod layout;
mod listing;
mod publisher;
mod reader;
mod session;
#[cfg(test)]
mod tests;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ZookeeperConfig {
    /// `HOST:PORT` of the servers of one ensemble.
    pub servers: Vec<String>,
    /// A file with `USER:PASSWORD` for the scheme `digest`.
    pub digest_file: Option<PathBuf>,
    /// Where Curator, Spring Cloud and Dubbo 3 register applications.
    #[serde(default = "services_path_default")]
    pub services_path: String,
    /// Where Dubbo registers interfaces.
    #[serde(default = "dubbo_path_default")]
    pub dubbo_path: String,
    /// The payload of published Curator instances.
    #[serde(default)]
    pub payload: Payload,
}

fn services_path_default() -> String {
    "/services".into()
}

fn dubbo_path_default() -> String {
    "/dubbo".into()
}

impl ZookeeperConfig {
    pub fn adapter(&self, owner: &str) -> Result<Adapter, SettingError> {
        let ensemble = Ensemble::new(&self.servers, self.digest_file.clone())?;
        let layout = Layout::new(&self.services_path, &self.dubbo_path, self.payload)?;
        let reader = ZookeeperReader::new(ensemble.clone(), layout.clone());
        let publisher = ZookeeperPublisher::new(ensemble, layout, owner);
        Ok(Adapter { reader: Box::new(reader), publisher: Box::new(publisher) })
    }
}
