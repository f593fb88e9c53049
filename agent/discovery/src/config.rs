//! The agent's `discovery` configuration.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::num::NonZeroU16;
use std::path::Path;
use std::time::Duration;

use rialto_types::duration;
use rialto_types::id::{Namespace, ResourceName, ServiceName};
use rialto_types::resource::service::AppProtocol;
use serde::{Deserialize, Serialize};

use crate::adapter::{Adapter, SettingError};
use crate::consul::ConsulConfig;
use crate::eureka::EurekaConfig;
use crate::limits;
use crate::registration::config::{REGISTRATION_SOURCE, RegistrationConfig, RegistrationError};
use crate::zookeeper::ZookeeperConfig;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct DiscoveryConfig {
    /// Existing registries. If two have a service of the same name, the earlier one defines it.
    pub sources: Vec<SourceConfig>,
    /// `ADDRESS:PORT` of the servers that resolve endpoints' names. Defaults to the system's.
    pub name_servers: Vec<SocketAddr>,
    /// Lets workloads register themselves.
    pub registration: Option<RegistrationConfig>,
}

/// What is wrong with `discovery`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error(
        "`discovery.sources` and `discovery.registration` need `registry.static`; in Kubernetes \
         remove them"
    )]
    NotAFleet,
    #[error("`discovery.sources` has more than {}", limits::SOURCES_MAX)]
    TooManySources,
    #[error("`discovery.sources[{0}]`: the name `{1}` is taken; choose another")]
    NameTaken(usize, ResourceName),
    #[error(
        "`discovery.sources[{0}]`: it could delete the entries that `{1}` publishes; give one of \
         them its own `publish.owner`"
    )]
    SharedOwner(usize, ResourceName),
    #[error(
        "`discovery.sources[{0}]`: `restartGrace` is at most {most}",
        most = duration::format(limits::REGISTRY_RESTART_GRACE_MAX)
    )]
    RestartGrace(usize),
    #[error("`discovery.sources[{0}]`")]
    Source(usize, #[source] SettingError),
    #[error("`discovery.registration`")]
    Registration(#[from] RegistrationError),
}

impl DiscoveryConfig {
    /// Returns the first error, with the path of its field.
    pub fn check(&self, is_fleet: bool) -> Result<(), Error> {
        if !is_fleet && (!self.sources.is_empty() || self.registration.is_some()) {
            return Err(Error::NotAFleet);
        }
        if self.sources.len() > limits::SOURCES_MAX {
            return Err(Error::TooManySources);
        }
        for (at, source) in self.sources.iter().enumerate() {
            let earlier = &self.sources[..at];
            let is_taken = earlier.iter().any(|it| it.name == source.name);
            if is_taken || source.name.as_str() == REGISTRATION_SOURCE {
                return Err(Error::NameTaken(at, source.name.clone()));
            }
            if let Some(rival) = earlier.iter().find(|it| it.shares_owner(source)) {
                return Err(Error::SharedOwner(at, rival.name.clone()));
            }
            if source.restart_grace > limits::REGISTRY_RESTART_GRACE_MAX {
                return Err(Error::RestartGrace(at));
            }
            source.adapter("check").map_err(|error| Error::Source(at, error))?;
        }
        Ok(self.registration.iter().try_for_each(RegistrationConfig::check)?)
    }

    /// The files with credentials and certificates, each with the path of its field.
    pub fn files(&self) -> Vec<(String, &Path)> {
        let mut files = Vec::new();
        for (at, SourceConfig { consul, eureka, zookeeper, .. }) in self.sources.iter().enumerate()
        {
            let fields = [
                ("consul.tokenFile", consul.as_ref().and_then(|it| it.token_file.as_deref())),
                ("consul.caFile", consul.as_ref().and_then(|it| it.ca_file.as_deref())),
                (
                    "eureka.basicAuthFile",
                    eureka.as_ref().and_then(|it| it.basic_auth_file.as_deref()),
                ),
                ("eureka.caFile", eureka.as_ref().and_then(|it| it.ca_file.as_deref())),
                (
                    "zookeeper.digestFile",
                    zookeeper.as_ref().and_then(|it| it.digest_file.as_deref()),
                ),
            ];
            for (field, path) in fields {
                files.extend(path.map(|path| (format!("discovery.sources[{at}].{field}"), path)));
            }
        }
        for (at, token) in self.registration.iter().flat_map(|it| &it.tokens).enumerate() {
            let field = format!("discovery.registration.tokens[{at}].tokenFile");
            files.push((field, &token.token_file));
        }
        files
    }
}

/// One existing registry. Exactly one of the fields that name a kind of registry is set.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SourceConfig {
    /// Shown as the source of its services.
    pub name: ResourceName,
    /// The namespace of its services.
    pub namespace: Namespace,
    /// Further namespaces that an instance may choose with `rialto-namespace`.
    #[serde(default)]
    pub other_namespaces: Vec<Namespace>,
    #[serde(default)]
    pub export: ExportMode,
    /// The keys of instances' metadata that other clusters get with an export.
    #[serde(default)]
    pub export_metadata: Vec<String>,
    /// The protocol of instances that state none.
    #[serde(default)]
    pub protocol: AppProtocol,
    #[serde(default)]
    pub check: SourceCheck,
    /// Instances with one of these tags get no calls.
    #[serde(default)]
    pub exclude_tags: Vec<String>,
    /// Settings for single services, by their name in the registry.
    #[serde(default)]
    pub services: BTreeMap<String, ServiceOverride>,
    /// How long instances are kept that the registry does not list after a restart or an outage.
    #[serde(default = "restart_grace_default", with = "duration")]
    pub restart_grace: Duration,
    /// Writes other clusters' services into the registry.
    pub publish: Option<PublishConfig>,
    // The kinds of registry.
    pub consul: Option<ConsulConfig>,
    pub eureka: Option<EurekaConfig>,
    pub zookeeper: Option<ZookeeperConfig>,
}

impl SourceConfig {
    /// Whether both publish under one owner into the same kind of registry.
    fn shares_owner(&self, other: &Self) -> bool {
        let kind = |it: &Self| (it.consul.is_some(), it.eureka.is_some(), it.zookeeper.is_some());
        let both = self.publish.as_ref().zip(other.publish.as_ref());
        kind(self) == kind(other) && both.is_some_and(|(own, other)| own.owner == other.owner)
    }

    /// The adapter of the one kind of registry that is set.
    pub fn adapter(&self, owner: &str) -> Result<Adapter, SettingError> {
        match <[_; 1]>::try_from(self.adapters(owner)) {
            Ok([adapter]) => adapter,
            Err(_) => Err(SettingError::Kind),
        }
    }

    /// One adapter for each kind of registry that is set. `owner` marks what they publish.
    pub fn adapters(&self, owner: &str) -> Vec<Result<Adapter, SettingError>> {
        let adapters = [
            self.consul.as_ref().map(|it| it.adapter(owner)),
            self.eureka.as_ref().map(|it| it.adapter(owner)),
            self.zookeeper.as_ref().map(|it| it.adapter(owner)),
        ];
        adapters.into_iter().flatten().collect()
    }
}

/// Which of a source's services are exported.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExportMode {
    /// Those with an instance that has `rialto-export`, and those listed with `export: true`.
    #[default]
    Marked,
    /// Only those listed with `export: true`.
    Listed,
    All,
}

/// The agent's own health check of a source's instances.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SourceCheck {
    #[default]
    Tcp,
    None,
}

/// Takes precedence over the naming rule and over instances' metadata.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ServiceOverride {
    pub name: Option<ResourceName>,
    pub namespace: Option<Namespace>,
    /// The port that callers dial.
    pub port: Option<NonZeroU16>,
    pub protocol: Option<AppProtocol>,
    pub export: Option<bool>,
    /// Only instances with all of these tags get calls.
    pub tags: Vec<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct PublishConfig {
    /// The namespaces whose services are all published. Defaults to the source's namespace.
    pub namespaces: Option<Vec<Namespace>>,
    /// Further services, and settings for single ones, by `NAMESPACE/NAME`.
    pub services: BTreeMap<ServiceName, PublishOverride>,
    pub when: PublishWhen,
    /// Appended to each name that `services` does not set, such as `-remote`.
    pub suffix: String,
    /// The tags of each entry in Consul.
    pub tags: Vec<String>,
    /// Marks this agent's entries. Defaults to the cluster's name.
    pub owner: Option<ResourceName>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct PublishOverride {
    /// The name in the registry.
    pub name: Option<String>,
    /// Which of the service's TCP ports. Defaults to the lowest.
    pub port: Option<NonZeroU16>,
    pub when: Option<PublishWhen>,
    /// Added to the tags of all entries.
    pub tags: Vec<String>,
    /// Added to the metadata that came with the export.
    pub metadata: BTreeMap<String, String>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum PublishWhen {
    /// While the registry has no other instance of that name that is up.
    #[default]
    NoLocalInstance,
    Always,
}

fn restart_grace_default() -> Duration {
    limits::REGISTRY_RESTART_GRACE
}
