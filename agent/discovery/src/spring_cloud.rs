//! What Spring Cloud's clients expect of a published instance, in Eureka and in ZooKeeper.

use std::collections::BTreeMap;
use std::net::IpAddr;

use rialto_types::resource::service::AppProtocol;

use crate::adapter::{Instance, OWNER_KEY, PublishedService, RenderError};

/// With the value `true`, clients must speak TLS. Spring Cloud Consul reads the same key.
const SECURE_KEY: &str = "secure";

/// Marks an instance whose port speaks TLS, which gateways pass through.
pub(super) fn mark_secure(instance: &mut Instance) {
    instance.protocol = Some(AppProtocol::Tcp);
    instance.exported_metadata.insert(SECURE_KEY.into(), "true".into());
}

pub(super) fn is_secure(service: &PublishedService) -> bool {
    service.metadata.get(SECURE_KEY).is_some_and(|value| value == "true")
}

/// The start of the ID of each instance that `owner` publishes.
pub(super) fn id_prefix(owner: &str) -> String {
    format!("rialto:{owner}:")
}

pub(super) fn instance_id(owner: &str, service: &PublishedService) -> String {
    format!("{}{}", id_prefix(owner), service.service.to_string().replace('/', "."))
}

/// The published name, which becomes a path segment and the host of a client's URL.
pub(super) fn checked_name(service: &PublishedService) -> Result<&str, RenderError> {
    let name = &service.name;
    if name.starts_with(|first: char| first.is_ascii_alphanumeric()) && is_plain(name) {
        return Ok(name);
    }
    Err(RenderError::Name(name.clone()))
}

/// The address as a URL's host, because clients join host and port without looking at them.
pub(super) fn url_host(address: IpAddr) -> String {
    match address {
        IpAddr::V4(_) => address.to_string(),
        IpAddr::V6(_) => format!("[{address}]"),
    }
}

/// The service's metadata and the owner's mark. Eureka makes an XML element of each key, so one
/// key that is no XML name would make the whole registry unreadable for clients that ask for XML.
pub(super) fn metadata(owner: &str, service: &PublishedService) -> BTreeMap<String, String> {
    let mut metadata = service.metadata.clone();
    metadata.retain(|key, value| {
        key.starts_with(|first: char| first.is_ascii_alphabetic())
            && is_plain(key)
            && !value.contains(|letter: char| letter.is_control() || letter >= '\u{fffe}')
    });
    metadata.insert(OWNER_KEY.into(), owner.into());
    metadata
}

/// The entries of a JSON object whose values are text, without Jackson's type name.
pub(super) fn read_metadata(object: &serde_json::Value) -> BTreeMap<String, String> {
    let entries = object.as_object().into_iter().flatten().filter(|(key, _)| *key != "@class");
    entries.filter_map(|(key, value)| Some((key.clone(), scalar(value)?))).collect()
}

/// A string, number or boolean as text. Java's codecs write the last two in either form.
pub(super) fn scalar(value: &serde_json::Value) -> Option<String> {
    let other = || (value.is_number() || value.is_boolean()).then(|| value.to_string());
    value.as_str().map(str::to_owned).or_else(other)
}

pub(super) fn read_port(value: &serde_json::Value) -> Option<u16> {
    scalar(value)?.parse().ok().filter(|port| *port > 0)
}

pub(super) fn without_bom(document: &[u8]) -> &[u8] {
    document.strip_prefix("\u{feff}".as_bytes()).unwrap_or(document)
}

fn is_plain(text: &str) -> bool {
    text.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_.".contains(letter))
}

#[cfg(test)]
pub(super) fn example(name: &str, metadata: &[(&str, &str)]) -> PublishedService {
    PublishedService {
        name: name.into(),
        service: "books/reviews".parse().expect("a service name"),
        address: [246, 0, 0, 5].into(),
        port: 80,
        tags: Vec::new(),
        protocol: AppProtocol::Http,
        metadata: metadata.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect(),
    }
}
