//! Turns nodes into instances. A Dubbo application is one service, whatever its interfaces, and
//! whether it registers by interface, by application or both.

use std::collections::{BTreeMap, BTreeSet};

use rialto_types::resource::service::AppProtocol;

use super::layout::Node;
use crate::adapter::{Instance, Listing};
use crate::dubbo::{PROTOCOLS, ProviderUrl, TAG_KEY};
use crate::spring_cloud;

/// A provider's parameter that names its service, instead of its application.
const SERVICE_KEY: &str = "rialto-service";

/// One port of one instance of a Dubbo application.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Server<'a> {
    application: &'a str,
    protocol: &'a str,
    host: &'a str,
    port: u16,
}

type Servers<'a> = BTreeMap<Server<'a>, Instance>;

fn server_of(url: &ProviderUrl) -> Option<Server<'_>> {
    let (host, port) = url.host_and_port()?;
    Some(Server { application: url.parameter("application")?, protocol: &url.protocol, host, port })
}

fn servers_of<'a>(
    instance: &'a Instance,
    endpoints: &'a [(String, u16)],
) -> impl Iterator<Item = Server<'a>> {
    let Instance { service: application, host, .. } = instance;
    endpoints.iter().map(|(protocol, port)| Server { application, protocol, host, port: *port })
}

/// The nodes by their kind.
#[derive(Default)]
pub(super) struct Nodes<'a> {
    listing: Listing,
    applications: Vec<(&'a Instance, &'a [(String, u16)])>,
    providers: BTreeMap<Server<'a>, Vec<&'a ProviderUrl>>,
    /// By application.
    definitions: BTreeMap<&'a str, Vec<&'a ProviderUrl>>,
}

impl<'a> Nodes<'a> {
    pub(super) fn new(nodes: impl IntoIterator<Item = &'a Node>) -> Self {
        let mut sorted = Self::default();
        for node in nodes {
            match node {
                Node::Instance(instance) => sorted.listing.instances.push(instance.clone()),
                Node::Invalid(reason) => sorted.listing.skipped.push(reason.clone()),
                Node::Application(it, endpoints) => sorted.applications.push((it, endpoints)),
                Node::Provider(url) => {
                    if let Some(server) = server_of(url) {
                        sorted.providers.entry(server).or_default().push(url);
                    }
                }
                Node::Definition(url) => {
                    let application = url.parameter("application").unwrap_or_default();
                    sorted.definitions.entry(application).or_default().push(url);
                }
            }
        }
        sorted
    }

    /// Whether an instance registers only by application, so that no URL names its interfaces.
    pub(super) fn need_definitions(&self) -> bool {
        let mut servers = self.applications.iter().flat_map(|(it, ports)| servers_of(it, ports));
        servers.any(|server| !self.providers.contains_key(&server))
    }

    pub(super) fn into_listing(self) -> Listing {
        let mut servers = Servers::new();
        let mut skipped = BTreeSet::new();
        for (server, urls) in &self.providers {
            let instance = servers.entry(*server).or_default();
            instance.is_down = urls.iter().all(|url| is_disabled(url));
            let tag = urls[0].parameter(TAG_KEY);
            let tag = tag.filter(|_| urls.iter().all(|url| url.parameter(TAG_KEY) == tag));
            instance.tags.extend(tag.map(str::to_owned));
            for url in urls {
                add_interface(instance, url);
                let ours = url.parameters.iter().filter(|(key, _)| key.starts_with("rialto-"));
                instance.metadata.extend(ours.map(|(key, value)| (key.clone(), value.clone())));
            }
        }
        for (registered, endpoints) in &self.applications {
            let mut is_known = false;
            for server in servers_of(registered, endpoints) {
                if !self.providers.contains_key(&server) {
                    for url in self.defined_interfaces(server, endpoints) {
                        add_interface(servers.entry(server).or_default(), &url);
                    }
                }
                if let Some(instance) = servers.get_mut(&server) {
                    instance.is_down |= registered.is_down;
                    instance.metadata.extend(registered.metadata.clone());
                    is_known = true;
                }
            }
            if !is_known {
                skipped.insert(format!(
                    "the interfaces of Dubbo application {:?} are not in ZooKeeper; set its \
                     `dubbo.application.register-mode` to `all`",
                    registered.service
                ));
            }
        }
        let mut listing = self.listing;
        listing.instances.extend(name_services(servers, &mut skipped));
        listing.skipped.extend(skipped);
        listing
    }

    /// A definition has no protocol. It is taken to be served on the port that its writer bound,
    /// or else on all of the instance's ports.
    fn defined_interfaces(&self, server: Server<'_>, ports: &[(String, u16)]) -> Vec<ProviderUrl> {
        let is_served = |url: &&&ProviderUrl| {
            let bound = url.parameter("bind.port").and_then(|port| port.parse().ok());
            bound == Some(server.port) || ports.iter().all(|(_, port)| bound != Some(*port))
        };
        let definitions = self.definitions.get(server.application).into_iter().flatten();
        let url =
            |it: &&ProviderUrl| ProviderUrl { protocol: server.protocol.into(), ..(*it).clone() };
        definitions.filter(is_served).map(url).collect()
    }
}

fn is_disabled(url: &ProviderUrl) -> bool {
    url.parameter("enabled") == Some("false") || url.parameter("disabled") == Some("true")
}

fn add_interface(instance: &mut Instance, url: &ProviderUrl) {
    instance.exported_metadata.extend([url.exported()]);
    instance.protocol =
        Some(if url.protocol == "tri" { AppProtocol::Http2 } else { AppProtocol::Tcp });
    if url.parameter("ssl-enabled") == Some("true") {
        spring_cloud::mark_secure(instance);
    }
}

/// One virtual IP cannot route by tag. As in Dubbo, untagged providers may serve any consumer,
/// while tagged ones beside them must not get the calls of untagged consumers.
fn separate_tags(instances: &mut Vec<Instance>, skipped: &mut BTreeSet<String>) {
    let mut tags: BTreeMap<String, BTreeSet<Option<String>>> = BTreeMap::new();
    for instance in instances.iter().filter(|it| it.owner().is_none()) {
        tags.entry(instance.service.clone()).or_default().insert(instance.tags.first().cloned());
    }
    tags.retain(|_, tags| tags.len() > 1);
    skipped.extend(tags.iter().map(|(service, tags)| {
        let effect =
            if tags.contains(&None) { "only untagged ones get calls" } else { "tags are ignored" };
        format!(
            "providers of {service:?} differ in `{TAG_KEY}`, so {effect}; give those of each tag \
             their own `{SERVICE_KEY}`"
        )
    }));
    let has_untagged = |it: &Instance| tags.get(&it.service).is_some_and(|it| it.contains(&None));
    instances.retain(|it| it.tags.is_empty() || it.owner().is_some() || !has_untagged(it));
}

/// A service has one port, so an application with both protocols is also the service `NAME-tri`.
fn name_services(servers: Servers<'_>, skipped: &mut BTreeSet<String>) -> Vec<Instance> {
    let local = servers.iter().filter(|(_, instance)| instance.owner().is_none());
    let with_dubbo = local.filter(|(server, _)| server.protocol == PROTOCOLS[0]);
    let with_dubbo: BTreeSet<&str> = with_dubbo.map(|(server, _)| server.application).collect();
    let mut instances = Vec::new();
    for (Server { application, protocol, host, port }, instance) in servers {
        if !PROTOCOLS.contains(&protocol) {
            skipped.insert(format!(
                "Dubbo application {application:?} has providers with the protocol {protocol:?}; \
                 only `dubbo` and `tri` are read"
            ));
            continue;
        }
        let is_second = protocol != PROTOCOLS[0] && with_dubbo.contains(application);
        let name = instance.mark(SERVICE_KEY).map_or(application, String::as_str);
        let service = if is_second { format!("{name}-{protocol}") } else { name.into() };
        instances.push(Instance { service, host: host.into(), port, ..instance });
    }
    separate_tags(&mut instances, skipped);
    instances
}
