//! Dubbo's provider URLs, and the form in which an interface crosses the federation.
//!
//! An export has one metadata entry for each interface, group and version. Its key starts with
//! `dubbo.rialto.dev/`, and its value is the provider's URL without an address:
//! `dubbo:///com.acme.Greeter?group=books&version=1.0.0`.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use rialto_types::resource::service::AppProtocol;
use siphasher::sip::SipHasher24;

use crate::adapter::{Instance, OWNER_KEY, PublishedService, RenderError};
use crate::limits;

const KEY_PREFIX: &str = "dubbo.rialto.dev/";

/// A provider with this parameter serves only the consumers that ask for its value.
pub(super) const TAG_KEY: &str = "dubbo.tag";

/// The protocols whose consumers need no address but the registered one, in order of preference.
pub(super) const PROTOCOLS: [&str; 2] = ["dubbo", "tri"];

/// The parameters that a consumer needs to call as it would call the provider itself. Others stay
/// behind: `token` is a secret, and `mock` or `reference.filter` would let one cluster choose code
/// that runs in another.
const CARRIED: [&str; 12] = [
    "cluster",
    "dubbo",
    TAG_KEY,
    "group",
    "interface",
    "methods",
    "prefer.serialization",
    "retries",
    "serialization",
    "ssl-enabled",
    "timeout",
    "version",
];

/// `PROTOCOL://HOST:PORT/PATH?KEY=VALUE&…`. Dubbo escapes nothing within a URL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ProviderUrl {
    pub(super) protocol: String,
    pub(super) authority: String,
    pub(super) path: String,
    pub(super) parameters: BTreeMap<String, String>,
}

impl ProviderUrl {
    fn parse(text: &str) -> Option<Self> {
        let (base, query) = text.split_once('?').unwrap_or((text, ""));
        let (protocol, rest) = base.split_once("://")?;
        let (authority, path) = rest.split_once('/')?;
        let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        Some(Self {
            protocol: protocol.into(),
            authority: authority.into(),
            path: path.into(),
            parameters: pairs.map(|(key, value)| (key.into(), value.into())).collect(),
        })
    }

    /// Reads the name of a node under `providers`.
    pub(super) fn from_node_name(name: &str) -> Option<Self> {
        Self::parse(&percent_decode_str(name).decode_utf8().ok()?)
    }

    pub(super) fn parameter(&self, key: &str) -> Option<&str> {
        self.parameters.get(key).map(String::as_str).filter(|value| !value.is_empty())
    }

    pub(super) fn interface(&self) -> &str {
        self.parameter("interface").unwrap_or(&self.path)
    }

    pub(super) fn host_and_port(&self) -> Option<(&str, u16)> {
        let (host, port) = self.authority.rsplit('@').next()?.rsplit_once(':')?;
        let host = host.trim_start_matches('[').trim_end_matches(']');
        Some((host, port.parse().ok()?)).filter(|(host, port)| !host.is_empty() && *port > 0)
    }

    /// The metadata entry that describes this interface to other clusters. The key is short,
    /// because the metadata of a service is limited.
    pub(super) fn exported(&self) -> (String, String) {
        let [group, version] = ["group", "version"].map(|key| self.parameter(key).unwrap_or(""));
        let identity = format!("{group}/{}:{version}", self.interface());
        let hash = SipHasher24::new().hash(identity.as_bytes());
        (format!("{KEY_PREFIX}{hash:016x}"), self.carried().to_string())
    }

    fn carried(&self) -> Self {
        let mut carried = Self { authority: String::new(), ..self.clone() };
        let is_of_method = |key: &String| key.ends_with(".retries") || key.ends_with(".timeout");
        carried.parameters.retain(|key, _| CARRIED.contains(&key.as_str()) || is_of_method(key));
        // The list is long, and consumers need it only to find a method's own parameters.
        if !carried.parameters.keys().any(is_of_method) {
            carried.parameters.remove("methods");
        }
        if self.interface() == self.path {
            carried.parameters.remove("interface");
        }
        carried
    }

    /// The URL that consumers dial, from an entry that another cluster sent.
    fn published(
        (key, entry): (&String, &String),
        owner: &str,
        service: &PublishedService,
    ) -> Result<Self, RenderError> {
        let url = Self::parse(entry.trim()).map(|url| url.carried());
        let mut url = url.ok_or_else(|| RenderError::DubboUrl(key.clone()))?;
        if !PROTOCOLS.contains(&url.protocol.as_str()) {
            return Err(RenderError::DubboProtocol(key.clone()));
        }
        let interface = url.interface().to_owned();
        if !is_interface_name(&interface) {
            return Err(RenderError::DubboInterface { key: key.clone(), interface });
        }
        url.parameters.insert("application".into(), service.name.clone());
        let parameters = url.parameters.iter().flat_map(|(key, value)| [key, value]);
        let texts: Vec<&String> = parameters.chain([&url.path]).collect();
        let is_reserved = |it: char| it.is_whitespace() || it.is_control() || "&?#%".contains(it);
        if let Some(text) = texts.iter().find(|text| text.contains(is_reserved)) {
            return Err(RenderError::DubboText { key: key.clone(), text: (*text).clone() });
        }
        url.authority = SocketAddr::new(service.address, service.port).to_string();
        let added = [
            ("interface", &*interface),
            ("side", "provider"),
            ("dynamic", "false"),
            (OWNER_KEY, owner),
        ];
        url.parameters.extend(added.map(|(key, value)| (key.into(), value.into())));
        // As TCP, a connection stays with one provider. A consumer gives up a URL for a minute
        // when the providers of all its connections have said that they stop.
        if url.protocol == "dubbo" && service.protocol == AppProtocol::Tcp {
            url.parameters.insert("shareconnections".into(), limits::DUBBO_CONNECTIONS.to_string());
        }
        Ok(url)
    }
}

impl std::fmt::Display for ProviderUrl {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}://{}/{}", self.protocol, self.authority, self.path)?;
        for (index, (key, value)) in self.parameters.iter().enumerate() {
            write!(f, "{}{key}={value}", if index == 0 { '?' } else { '&' })?;
        }
        Ok(())
    }
}

/// Dubbo keeps other data in three directories beside those of the interfaces.
pub(super) fn is_interface_name(name: &str) -> bool {
    !name.is_empty() && !name.starts_with('.') && !["config", "mapping", "metadata"].contains(&name)
}

/// Escapes a node's name as Java's `URLEncoder` does.
pub(super) fn node_name(text: &str) -> String {
    const ESCAPED: &AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'*');
    utf8_percent_encode(text, ESCAPED).to_string()
}

/// A gateway may choose any instance, so an interface is exported with a tag only if all have it.
pub(super) fn keep_common_tags(exported: &mut BTreeMap<String, String>, instances: &[&Instance]) {
    for (key, entry) in exported.iter_mut().filter(|(key, _)| key.starts_with(KEY_PREFIX)) {
        let Some(mut url) = ProviderUrl::parse(entry) else { continue };
        let Some(tag) = url.parameters.remove(TAG_KEY) else { continue };
        let entries = instances.iter().filter_map(|it| it.exported_metadata.get(key));
        if entries
            .filter_map(|it| ProviderUrl::parse(it))
            .any(|it| it.parameter(TAG_KEY) != Some(&tag))
        {
            *entry = url.to_string();
        }
    }
}

pub(super) fn is_dubbo(service: &PublishedService) -> bool {
    service.metadata.keys().any(|key| key.starts_with(KEY_PREFIX))
}

/// A URL at the virtual IP for each of the service's interfaces. An invalid entry is an error only
/// if no other is valid, so that it does not withdraw them.
pub(super) fn published_urls(
    owner: &str,
    service: &PublishedService,
) -> Result<Vec<ProviderUrl>, RenderError> {
    let mut urls = Vec::new();
    let mut first_error = None;
    for entry in service.metadata.iter().filter(|(key, _)| key.starts_with(KEY_PREFIX)) {
        match ProviderUrl::published(entry, owner, service) {
            Ok(url) if urls.contains(&url) => {}
            Ok(url) => urls.push(url),
            Err(error) => drop(first_error.get_or_insert(error)),
        }
    }
    first_error.filter(|_| urls.is_empty()).map_or(Ok(urls), Err)
}
