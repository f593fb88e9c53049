//! The interface between the agent and one kind of registry. An adapter only translates: names,
//! exports, address checks, retries and what to publish are decided elsewhere.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::time::Duration;

use async_trait::async_trait;
use rialto_types::duration;
use rialto_types::id::ServiceName;
use rialto_types::resource::service::AppProtocol;
use serde::{Deserialize, Serialize};

use crate::limits;

/// The metadata key that marks a published entry. Its value names the publisher.
pub const OWNER_KEY: &str = "rialto-owner";
/// With the value `true`, an instance asks for its service to be exported.
pub const EXPORT_KEY: &str = "rialto-export";
/// The namespace of an instance's service, instead of the source's.
pub const NAMESPACE_KEY: &str = "rialto-namespace";
/// The port that callers dial, instead of the instance's own.
pub const PORT_KEY: &str = "rialto-port";
/// The protocol, as in the registry file.
pub const PROTOCOL_KEY: &str = "rialto-protocol";

/// One instance of a service, as a registry lists it.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Instance {
    /// The service's name in the registry, such as `ORDER_SERVICE`.
    pub service: String,
    /// An IP address or a host name.
    pub host: String,
    pub port: u16,
    /// `None` if the registry does not know it.
    pub protocol: Option<AppProtocol>,
    /// Whether the registry says that it must get no calls.
    pub is_down: bool,
    /// Consul's tags, or the tag that all interfaces of a Dubbo provider have.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tags: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// Relative to the service's other instances; `None` counts as 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub weight: Option<u32>,
    /// Stays in this cluster. The keys above are read from it.
    pub metadata: BTreeMap<String, String>,
    /// Sent to other clusters with the export, and given to their publishers. A service has the
    /// union over its instances. It is stored in Raft, so it must not change with each restart.
    pub exported_metadata: BTreeMap<String, String>,
}

impl Instance {
    /// The value of one of Rialto's metadata keys, which may be written in any case.
    pub fn mark(&self, key: &str) -> Option<&String> {
        self.metadata.iter().find(|(own, _)| own.eq_ignore_ascii_case(key)).map(|(_, value)| value)
    }

    /// Who published this entry, if an agent did. Such an entry is never read as a service.
    pub fn owner(&self) -> Option<&str> {
        self.metadata.get(OWNER_KEY).map(String::as_str)
    }
}

/// Everything that a registry has.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Listing {
    /// In any order, including published entries.
    pub instances: Vec<Instance>,
    /// Entries that cannot be read, each as a text that names the entry and the reason.
    pub skipped: Vec<String>,
    pub continuity: Continuity,
    /// Whether the registry says that its ACLs hide some entries.
    pub is_filtered: bool,
}

/// Whether the registry may have lost its contents since the previous listing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Continuity {
    /// A watch was open all the time, so a missing instance was deregistered.
    Unbroken,
    /// The registry is polled. The loss of most instances at once is taken for a restart.
    #[default]
    Unknown,
    /// The registry restarted, or the session is new.
    Broken,
}

/// Reads one registry. It runs in a task of its own, and calls are not cancelled.
#[async_trait]
pub trait RegistryReader: Send + 'static {
    /// Returns a complete listing, never a part. The first call, and the first after an error,
    /// reads at once; the others wait for a change or for the poll interval. The caller pauses
    /// after an error, and ignores a listing that equals the previous one.
    async fn next(&mut self) -> anyhow::Result<Listing>;
}

/// A federated service that this fleet's clients should find in the registry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PublishedService {
    /// The name to register: the configured one, the name in the registry that it came from, or
    /// else the service's own.
    pub name: String,
    pub service: ServiceName,
    /// The virtual IP in this cluster.
    pub address: IpAddr,
    pub port: u16,
    pub protocol: AppProtocol,
    /// The exporter's [`Instance::exported_metadata`], and what the configuration adds. It comes
    /// from another cluster: escape it.
    pub metadata: BTreeMap<String, String>,
    /// Only Consul has tags.
    pub tags: Vec<String>,
}

/// One thing that is written into a registry, such as an instance or a ZooKeeper node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    /// Unique among one owner's records.
    pub id: String,
    /// In a form of the adapter's choice. A record is written again if this differs.
    pub content: serde_json::Value,
}

/// Why a registry cannot have a service.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RenderError {
    #[error("the name `consul` belongs to Consul's servers")]
    ConsulName,
    #[error(
        "the name {0:?} may have only letters, digits, `-`, `_` and `.`; set another in \
         `publish.services`"
    )]
    Name(String),
    #[error("{0:?}: write `dubbo:///INTERFACE?group=GROUP&version=VERSION`")]
    DubboUrl(String),
    #[error("{0:?}: the protocol must be `dubbo` or `tri`")]
    DubboProtocol(String),
    #[error("{key:?}: {interface:?} is not the name of an interface")]
    DubboInterface { key: String, interface: String },
    #[error("{key:?}: {text:?} has white space or one of `&?#%`")]
    DubboText { key: String, text: String },
}

/// Writes one owner's records into a registry. Each record has the owner under [`OWNER_KEY`].
#[async_trait]
pub trait RegistryPublisher: Send + Sync + 'static {
    /// The records for a service, or why this registry cannot have it. Pure.
    fn render(&self, service: &PublishedService) -> Result<Vec<Record>, RenderError>;

    /// The form in which the registry's clients compare names.
    fn normalize(&self, name: &str) -> String {
        name.to_ascii_lowercase()
    }

    /// All records of this owner and no others. An unchanged one equals what `render` returned.
    async fn list(&self) -> anyhow::Result<Vec<Record>>;

    /// Creates or replaces a record.
    async fn put(&self, record: &Record) -> anyhow::Result<()>;

    /// Deletes a record that `list` returned. One that is already gone is no error.
    async fn delete(&self, record: &Record) -> anyhow::Result<()>;

    /// Extends a record's lease, and registers it again if the registry has forgotten it. Called
    /// for each wanted record once in every [`Self::sync_interval`].
    async fn renew(&self, _record: &Record) -> anyhow::Result<()> {
        Ok(())
    }

    /// A weakness of the records that the operator should know of, and its remedy.
    fn warning(&self) -> Option<(&'static str, &'static str)> {
        None
    }

    /// How often records are listed, repaired and renewed when nothing changes.
    fn sync_interval(&self) -> Duration {
        limits::PUBLISH_RESYNC
    }
}

/// Why a source's settings give no adapter.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SettingError {
    #[error("set exactly one of `consul`, `eureka` and `zookeeper`")]
    Kind,
    #[error("`{field}` is empty; {fix}")]
    Empty { field: &'static str, fix: &'static str },
    #[error("`{field}` must be between {min} and {max}")]
    Range { field: &'static str, min: String, max: String },
    #[error("`zookeeper.servers[{0}]` must be one `HOST:PORT`")]
    ZookeeperServer(usize),
    #[error("`zookeeper.{field}` is {path:?}; write a path like `/a/b`")]
    ZookeeperPath { field: &'static str, path: String },
    #[error("`zookeeper.servicesPath` and `dubboPath` must not overlap")]
    ZookeeperOverlap,
}

impl SettingError {
    pub(crate) fn check_range(
        field: &'static str,
        value: Duration,
        range: RangeInclusive<Duration>,
    ) -> Result<(), Self> {
        let (min, max) = (duration::format(*range.start()), duration::format(*range.end()));
        range.contains(&value).then_some(()).ok_or(Self::Range { field, min, max })
    }
}

/// Both directions of one registry. Creating them does no I/O.
pub struct Adapter {
    pub reader: Box<dyn RegistryReader>,
    pub publisher: Box<dyn RegistryPublisher>,
}

impl std::fmt::Debug for Adapter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Adapter").finish_non_exhaustive()
    }
}
