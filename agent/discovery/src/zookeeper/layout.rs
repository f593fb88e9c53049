//! The nodes that Curator, Spring Cloud and Dubbo write, and those that the agent publishes.
//!
//! ```text
//! /services/NAME/ID                                              JSON of an instance
//! /dubbo/INTERFACE/providers/URL                                 no content
//! /dubbo/metadata/INTERFACE[/VERSION][/GROUP]/provider/APP       JSON of a definition
//! ```

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::adapter::{Instance, OWNER_KEY, PublishedService, Record, RenderError, SettingError};
use crate::dubbo::{self, ProviderUrl};
use crate::spring_cloud::{self, read_port};

const STATUS_KEY: &str = "instance_status";
const SPRING_CLASS: &str = "org.springframework.cloud.zookeeper.discovery.ZookeeperInstance";
const DUBBO_CLASS: &str = "org.apache.dubbo.registry.zookeeper.ZookeeperInstance";

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Payload {
    /// Spring Cloud's class, with the service's metadata.
    #[default]
    SpringCloud,
    /// For clients that use Curator alone and fail on a class that they lack.
    None,
}

#[derive(Debug, Clone)]
pub(super) struct Layout {
    pub(super) services: String,
    pub(super) dubbo: String,
    payload: Payload,
}

/// A directory that is read as a whole when a node in it changes. Each holds a node's name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Directory {
    Service(String),
    Providers(String),
    Definitions(String),
}

/// What one node holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Node {
    /// An instance of Curator or Spring Cloud.
    Instance(Instance),
    /// An instance of a Dubbo 3 application, with its protocols and their ports.
    Application(Instance, Vec<(String, u16)>),
    /// One interface of one instance.
    Provider(ProviderUrl),
    /// An interface that an application provides or once provided; it has no protocol or address.
    Definition(ProviderUrl),
    /// The node's path and what is wrong.
    Invalid(String),
}

impl Layout {
    pub(super) fn new(services: &str, dubbo: &str, payload: Payload) -> Result<Self, SettingError> {
        for (field, path) in [("servicesPath", services), ("dubboPath", dubbo)] {
            let is_segment = |it: &str| !["", ".", ".."].contains(&it);
            let is_path = path.strip_prefix('/').is_some_and(|it| it.split('/').all(is_segment));
            if !is_path || path.contains(char::is_control) {
                return Err(SettingError::ZookeeperPath { field, path: path.into() });
            }
        }
        if below(dubbo, services).is_some() || below(services, dubbo).is_some() || services == dubbo
        {
            return Err(SettingError::ZookeeperOverlap);
        }
        Ok(Self { services: services.into(), dubbo: dubbo.into(), payload })
    }

    pub(super) fn definitions(&self) -> String {
        format!("{}/metadata", self.dubbo)
    }

    pub(super) fn path_of(&self, directory: &Directory) -> String {
        match directory {
            Directory::Service(name) => format!("{}/{name}", self.services),
            Directory::Providers(interface) => format!("{}/{interface}/providers", self.dubbo),
            Directory::Definitions(interface) => format!("{}/{interface}", self.definitions()),
        }
    }

    /// The directory that a change of `path` affects. Consumers' nodes affect none.
    pub(super) fn directory_of(&self, path: &str) -> Option<Directory> {
        if let Some(rest) = below(&self.services, path) {
            return Some(Directory::Service(rest.split('/').next()?.into()));
        }
        let segments: Vec<&str> = below(&self.dubbo, path)?.split('/').collect();
        match segments[..] {
            ["metadata", interface, ref rest @ ..] if !rest.contains(&"consumer") => {
                Some(Directory::Definitions(interface.into()))
            }
            [interface, "providers", ..] if dubbo::is_interface_name(interface) => {
                Some(Directory::Providers(interface.into()))
            }
            _ => None,
        }
    }

    /// A Dubbo service is published by interface only. By application, a consumer would ask the
    /// virtual IP for the provider's metadata, and then dial the provider's own port.
    pub(super) fn render(
        &self,
        owner: &str,
        service: &PublishedService,
    ) -> Result<Vec<Record>, RenderError> {
        if !dubbo::is_dubbo(service) {
            return Ok(vec![self.render_instance(owner, service)?]);
        }
        let record = |url: ProviderUrl| {
            let directory = self.path_of(&Directory::Providers(dubbo::node_name(url.interface())));
            let name = dubbo::node_name(&url.to_string());
            Record { id: format!("{directory}/{name}"), content: Value::Null }
        };
        Ok(dubbo::published_urls(owner, service)?.into_iter().map(record).collect())
    }

    fn render_instance(
        &self,
        owner: &str,
        service: &PublishedService,
    ) -> Result<Record, RenderError> {
        let name = spring_cloud::checked_name(service)?;
        let id = spring_cloud::instance_id(owner, service);
        let mut metadata = spring_cloud::metadata(owner, service);
        metadata.insert(STATUS_KEY.into(), "UP".into());
        let payload = (self.payload == Payload::SpringCloud).then(
            || json!({ "@class": SPRING_CLASS, "id": id, "name": name, "metadata": metadata }),
        );
        let parts = ["scheme", "://", "address", ":", "port"]
            .map(|part| json!({ "value": part, "variable": !part.starts_with(':') }));
        let content = json!({
            "name": name,
            "id": id,
            "address": spring_cloud::url_host(service.address),
            "port": service.port,
            "sslPort": spring_cloud::is_secure(service).then_some(service.port),
            "payload": payload,
            "registrationTimeUTC": 0,
            "serviceType": "PERMANENT",
            "uriSpec": { "parts": parts },
        });
        Ok(Record { id: format!("{}/{name}/{id}", self.services), content })
    }
}

fn below<'a>(directory: &str, path: &'a str) -> Option<&'a str> {
    path.strip_prefix(directory)?.strip_prefix('/')
}

impl Directory {
    /// Who published the child `name`. The name alone says it, whatever became of the content.
    pub(super) fn owner_of(&self, name: &str) -> Option<String> {
        match self {
            Self::Service(_) => Some(name.strip_prefix("rialto:")?.split_once(':')?.0.into()),
            Self::Providers(_) => ProviderUrl::from_node_name(name)?.parameters.remove(OWNER_KEY),
            Self::Definitions(_) => None,
        }
    }

    /// Reads the node at `path`, which is in this directory.
    pub(super) fn read(&self, path: &str, data: &[u8]) -> Node {
        let name = path.rsplit('/').next().unwrap_or_default();
        let node = match self {
            Self::Service(service) => read_instance(service, self.owner_of(name), data),
            Self::Providers(_) => read_provider(name),
            Self::Definitions(_) => read_definition(data),
        };
        // A provider's name can hold its token.
        let shown = path.split("%3F").next().unwrap_or_default();
        node.unwrap_or_else(|reason| Node::Invalid(format!("node {shown:?} {reason}")))
    }
}

fn read_instance(service: &str, owner: Option<String>, data: &[u8]) -> Result<Node, &'static str> {
    let fields: Value =
        serde_json::from_slice(spring_cloud::without_bom(data)).map_err(|_| "is not JSON")?;
    let host = fields["address"].as_str().filter(|host| !host.is_empty());
    let secure_port = read_port(&fields["sslPort"]);
    let port = secure_port.or_else(|| read_port(&fields["port"]));
    let mut metadata = spring_cloud::read_metadata(&fields["payload"]["metadata"]);
    metadata.extend(owner.map(|owner| (OWNER_KEY.into(), owner)));
    let is_out_of_service =
        metadata.remove(STATUS_KEY).is_some_and(|it| !["UP", ""].contains(&&*it));
    let mut instance = Instance {
        service: service.into(),
        host: host.ok_or("has no `address`")?.trim_matches(['[', ']']).into(),
        port: port.ok_or("has no port between 1 and 65535")?,
        is_down: is_out_of_service || fields["enabled"] == false,
        metadata,
        ..Instance::default()
    };
    if fields["payload"]["@class"] == DUBBO_CLASS {
        return Ok(read_application(instance));
    }
    if secure_port.is_some() {
        spring_cloud::mark_secure(&mut instance);
    }
    Ok(Node::Instance(instance))
}

fn read_application(mut instance: Instance) -> Node {
    #[derive(Deserialize)]
    struct Endpoint {
        protocol: String,
        port: std::num::NonZeroU16,
    }
    let endpoints = instance.metadata.get("dubbo.endpoints").map_or("", String::as_str);
    let endpoints: Vec<Endpoint> = serde_json::from_str(endpoints).unwrap_or_default();
    instance.metadata.retain(|key, _| !key.starts_with("dubbo.") && key != "timestamp");
    let endpoints = endpoints.into_iter().map(|it| (it.protocol, it.port.get()));
    Node::Application(instance, endpoints.collect())
}

fn read_provider(name: &str) -> Result<Node, &'static str> {
    let url = ProviderUrl::from_node_name(name).ok_or("is not named by a Dubbo URL")?;
    url.host_and_port().ok_or("has no host and port")?;
    url.parameter("application").ok_or("has no parameter `application`")?;
    Ok(Node::Provider(url))
}

fn read_definition(data: &[u8]) -> Result<Node, &'static str> {
    #[derive(Deserialize)]
    struct Definition {
        parameters: Value,
    }
    let definition: Definition = serde_json::from_slice(spring_cloud::without_bom(data))
        .map_err(|_| "is not the definition of a Dubbo service")?;
    let mut parameters = spring_cloud::read_metadata(&definition.parameters);
    // All instances share a definition, which has the tag of its last writer.
    parameters.remove(dubbo::TAG_KEY);
    let path = parameters.get("interface").ok_or("has no parameter `interface`")?.clone();
    let (protocol, authority) = Default::default();
    Ok(Node::Definition(ProviderUrl { protocol, authority, path, parameters }))
}
