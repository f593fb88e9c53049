//! Validated names and identifiers. They are parsed once at the boundary and trusted afterwards.

use std::borrow::Borrow;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use ecow::EcoString;
use jiff::civil::{self, DateTime};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::limits;

mod endpoint;
mod gateway;
mod hostname;
mod pattern;
mod serde_text;

pub use endpoint::{EndpointName, VipKey};
pub use gateway::GatewayName;
pub use hostname::Hostname;
pub use pattern::NamespaceOwners;
pub(crate) use serde_text::{deserialize_text, serde_as_text};

/// A string is not a valid name or identifier.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("`{text}` is not a valid {what}: expected {expected}")]
    Invalid { what: &'static str, text: String, expected: &'static str },
}

pub(crate) fn invalid(what: &'static str, text: &str, expected: &'static str) -> Error {
    let text = text.chars().take(limits::ERROR_TEXT_CHARS_MAX).collect();
    Error::Invalid { what, text, expected }
}

const LABEL: &str =
    "1 to 63 lower-case letters, digits or dashes, with a letter or digit at both ends (RFC 1123)";

/// The same rule as a JSON schema pattern.
#[cfg(any(test, feature = "schemas"))]
const LABEL_PATTERN: &str = "^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$";

fn is_label(text: &str) -> bool {
    let bytes = text.as_bytes();
    let inner = |b: &u8| b.is_ascii_lowercase() || b.is_ascii_digit() || *b == b'-';
    let end = |b: Option<&u8>| b.is_some_and(|b| b.is_ascii_lowercase() || b.is_ascii_digit());
    bytes.len() <= 63 && end(bytes.first()) && end(bytes.last()) && bytes.iter().all(inner)
}

/// Defines a validated string type. Names are cloned and compared all the time, so up to 15 bytes
/// are stored inline, and clones share a longer text.
macro_rules! text_id {
    (
        $(#[$doc:meta])*
        $name:ident, $what:literal, $expected:expr, $valid:expr $(, $pattern:expr)?
    ) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, JsonSchema)]
        #[schemars(with = "String" $(, extend("pattern" = $pattern))?)]
        pub struct $name(EcoString);

        impl $name {
            /// The name as text.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl FromStr for $name {
            type Err = Error;
            fn from_str(text: &str) -> Result<Self, Error> {
                let valid: fn(&str) -> bool = $valid;
                if valid(text) {
                    Ok(Self(text.into()))
                } else {
                    Err(invalid($what, text, $expected))
                }
            }
        }

        impl From<$name> for String {
            fn from(name: $name) -> String {
                name.as_str().to_owned()
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                deserialize_text(deserializer)
            }
        }

        impl Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str(&self.0)
            }
        }

        impl Borrow<str> for $name {
            fn borrow(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }
    };
}

text_id!(
    /// A cluster or VM fleet of the federation (KEP-2149's cluster id: one RFC 1123 label).
    ClusterName, "cluster name", LABEL, is_label, LABEL_PATTERN
);
text_id!(
    /// A namespace; the same name means the same namespace in every cluster (namespace sameness).
    Namespace, "namespace", LABEL, is_label, LABEL_PATTERN
);
text_id!(
    /// A namespace, or `PREFIX*` for every namespace whose name starts with the prefix.
    NamespacePattern,
    "namespace",
    "1 to 63 lower-case letters, digits or dashes, with a letter or digit at both ends (RFC 1123), \
     or the start of such a name followed by `*`",
    |text| text.strip_suffix('*').map_or(is_label(text), |stem| is_label(&format!("{stem}a"))),
    "^([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?|([a-z0-9][a-z0-9-]{0,61})?[*])$"
);
text_id!(
    /// The name of a resource inside its kind and namespace.
    ResourceName, "resource name", LABEL, is_label, LABEL_PATTERN
);
text_id!(
    /// A workload's Kubernetes ServiceAccount, within its namespace.
    AccountName,
    "account name",
    "1 to 253 characters: RFC 1123 labels, with dots between them",
    |text| text.len() <= 253 && text.split('.').all(is_label)
);
text_id!(
    /// The name of a service port (an RFC 1123 label, as in Kubernetes).
    PortName, "port name", LABEL, is_label, LABEL_PATTERN
);
text_id!(
    /// A gateway, DNS proxy, agent or control plane node; unique within its cluster and role.
    InstanceId, "instance id", LABEL, is_label, LABEL_PATTERN
);
text_id!(
    /// What people call a federation, such as `Acme production`. It identifies nothing.
    FederationName,
    "federation name",
    "1 to 63 letters, digits, spaces or ASCII punctuation marks, without a space at either end",
    |text| {
        (1..=63).contains(&text.chars().count())
            && text.trim() == text
            && text.chars().all(|c| c.is_alphanumeric() || c.is_ascii_punctuation() || c == ' ')
    }
);
text_id!(
    /// An availability zone, as in the label `topology.kubernetes.io/zone`.
    ZoneName,
    "zone",
    "1 to 63 letters, digits, dots, dashes or underscores",
    |text| {
        (1..=63).contains(&text.len())
            && text.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'-' | b'_'))
    }
);
text_id!(
    /// A SPIFFE trust domain (SPIFFE ID specification, section 2.1).
    TrustDomain,
    "trust domain",
    "1 to 255 lower-case letters, digits, dots, dashes or underscores",
    |text| {
        !text.is_empty()
            && text.len() <= 255
            && text.bytes().all(|b| {
                b.is_ascii_lowercase() || b.is_ascii_digit() || matches!(b, b'.' | b'-' | b'_')
            })
    }
);
text_id!(
    /// A SPIFFE ID: `spiffe://TRUST-DOMAIN/PATH` with a non-empty path, no empty or dot segment,
    /// no query, fragment, port, user or percent-encoding, at most 2,048 bytes (SPIFFE ID, 2).
    SpiffeId,
    "SPIFFE ID",
    "`spiffe://TRUST-DOMAIN/PATH` with path segments of letters, digits, dots, dashes, underscores",
    is_spiffe_id
);

fn is_spiffe_id(text: &str) -> bool {
    let Some((domain, path)) = text.strip_prefix("spiffe://").and_then(|t| t.split_once('/'))
    else {
        return false;
    };
    let segment = |s: &str| {
        !s.is_empty()
            && s != "."
            && s != ".."
            && s.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'-' | b'_'))
    };
    text.len() <= 2048 && TrustDomain::from_str(domain).is_ok() && path.split('/').all(segment)
}

impl SpiffeId {
    /// The identity of a workload: `spiffe://TRUST-DOMAIN/ns/NAMESPACE/sa/ACCOUNT`.
    pub fn workload(domain: &TrustDomain, namespace: &Namespace, account: &AccountName) -> Self {
        Self(format!("spiffe://{domain}/ns/{namespace}/sa/{account}").into())
    }

    /// The identity of a Rialto component: `spiffe://TRUST-DOMAIN/rialto/ROLE/ID`.
    pub fn component(domain: &TrustDomain, role: Role, id: &InstanceId) -> Self {
        Self(format!("spiffe://{domain}/rialto/{role}/{id}").into())
    }

    /// The trust domain of this identity.
    pub fn trust_domain(&self) -> TrustDomain {
        TrustDomain(self.split().0.into())
    }

    /// Whether this identity belongs to `domain`.
    pub fn is_in(&self, domain: &TrustDomain) -> bool {
        self.split().0 == domain.as_str()
    }

    /// What follows the trust domain, without the leading slash.
    pub fn path(&self) -> &str {
        self.split().1
    }

    /// The trust domain and the path.
    pub(crate) fn split(&self) -> (&str, &str) {
        self.0["spiffe://".len()..].split_once('/').expect("a SPIFFE ID has a path")
    }

    /// The component's role and id, or `None` for a workload identity.
    pub fn as_component(&self) -> Option<(Role, InstanceId)> {
        let rest = self.path().strip_prefix("rialto/")?;
        let (role, id) = rest.split_once('/')?;
        match role.parse().ok()? {
            Role::Edge => self.as_edge().map(|(_, id)| (Role::Edge, id)),
            role @ (Role::Member | Role::Agent | Role::Gateway | Role::Dns | Role::Host) => {
                Some((role, id.parse().ok()?))
            }
        }
    }

    /// The identity of one process of an edge gateway:
    /// `spiffe://TRUST-DOMAIN/rialto/edge/NAMESPACE/GATEWAY/ID`.
    pub fn edge(domain: &TrustDomain, gateway: &GatewayName, id: &InstanceId) -> Self {
        Self(format!("spiffe://{domain}/rialto/edge/{gateway}/{id}").into())
    }

    /// The Gateway and the id of an edge gateway's process.
    pub fn as_edge(&self) -> Option<(GatewayName, InstanceId)> {
        let (gateway, id) = self.path().strip_prefix("rialto/edge/")?.rsplit_once('/')?;
        Some((gateway.parse().ok()?, id.parse().ok()?))
    }

    /// The caller of every call that enters through a Gateway:
    /// `spiffe://TRUST-DOMAIN/ns/NAMESPACE/gateway/NAME`.
    pub fn edge_caller(domain: &TrustDomain, gateway: &GatewayName) -> Self {
        let GatewayName { namespace, name } = gateway;
        Self(format!("spiffe://{domain}/ns/{namespace}/gateway/{name}").into())
    }

    /// Whether this identity comes from [`Self::edge_caller`].
    pub fn is_edge_caller(&self) -> bool {
        self.path().strip_prefix("ns/").is_some_and(|it| it.split('/').nth(1) == Some("gateway"))
    }

    /// The Gateway of an identity that comes from [`Self::edge_caller`].
    pub fn as_edge_caller(&self) -> Option<GatewayName> {
        let (namespace, name) = self.path().strip_prefix("ns/")?.split_once("/gateway/")?;
        Some(GatewayName { namespace: namespace.parse().ok()?, name: name.parse().ok()? })
    }

    /// The namespace and account of a workload's identity.
    pub fn as_workload(&self) -> Option<(Namespace, AccountName)> {
        let (namespace, account) = self.path().strip_prefix("ns/")?.split_once("/sa/")?;
        Some((namespace.parse().ok()?, account.parse().ok()?))
    }

    /// Whether the path is reserved for Rialto components, even if it is malformed.
    pub fn is_reserved(&self) -> bool {
        self.path().split('/').next() == Some("rialto")
    }
}

/// The role of a Rialto component, as it appears in its SPIFFE ID.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
// The schema `Role` is the kind of that name.
#[schemars(rename = "ComponentRole")]
pub enum Role {
    /// A control plane node.
    Member,
    Agent,
    Gateway,
    Dns,
    /// A process of an edge gateway.
    Edge,
    /// The host proxy of a fleet's machine.
    Host,
}

impl Role {
    pub fn as_str(self) -> &'static str {
        match self {
            Role::Member => "member",
            Role::Agent => "agent",
            Role::Gateway => "gateway",
            Role::Dns => "dns",
            Role::Edge => "edge",
            Role::Host => "host",
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for Role {
    type Err = Error;
    fn from_str(text: &str) -> Result<Self, Error> {
        let roles = [Role::Member, Role::Agent, Role::Gateway, Role::Dns, Role::Edge, Role::Host];
        let found = roles.into_iter().find(|role| role.as_str() == text);
        found.ok_or_else(|| invalid("role", text, "member, agent, gateway, dns, edge or host"))
    }
}

const LOCAL_SUFFIX: &str = ".local";

#[cfg(any(test, feature = "schemas"))]
const SERVICE_PATTERN: &str =
    "^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?/[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$";

/// A service of the federation: `NAMESPACE/NAME`, the same in every cluster.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, JsonSchema)]
#[schemars(with = "String", extend("pattern" = SERVICE_PATTERN))]
pub struct ServiceName {
    pub namespace: Namespace,
    pub name: ResourceName,
}

impl ServiceName {
    pub fn new(namespace: Namespace, name: ResourceName) -> Self {
        Self { namespace, name }
    }

    /// The name under which an edge calls this cluster's Service rather than the import:
    /// `NAMESPACE/NAME.local`. It cannot be parsed, so it never equals an import's name, and it
    /// must not be sent to another component.
    #[must_use]
    pub fn to_local(&self) -> Self {
        let name = ResourceName(format!("{}{LOCAL_SUFFIX}", self.name).into());
        Self { namespace: self.namespace.clone(), name }
    }

    /// Undoes [`Self::to_local`].
    pub fn strip_local(&mut self) {
        if let Some(name) = self.name.as_str().strip_suffix(LOCAL_SUFFIX) {
            self.name = ResourceName(name.into());
        }
    }

    /// Whether the name comes from [`Self::to_local`].
    pub fn is_local(&self) -> bool {
        self.name.as_str().ends_with(LOCAL_SUFFIX)
    }
}

impl FromStr for ServiceName {
    type Err = Error;
    fn from_str(text: &str) -> Result<Self, Error> {
        let parts = text.split_once('/').and_then(|(namespace, name)| {
            Some(Self { namespace: namespace.parse().ok()?, name: name.parse().ok()? })
        });
        parts.ok_or_else(|| invalid("service name", text, "`NAMESPACE/NAME`, both RFC 1123 labels"))
    }
}

serde_as_text!(ServiceName);

impl fmt::Display for ServiceName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

impl fmt::Debug for ServiceName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A version of the desired state, ordered by federation epoch and then Raft index.
///
/// A restore starts a new epoch, so that subscribers do not reject the restored state as outdated.
/// Text form: `EPOCH.INDEX`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, JsonSchema)]
#[schemars(with = "String", extend("pattern" = "^[0-9]{1,19}\\.[0-9]{1,19}$"))]
pub struct Revision {
    pub epoch: u64,
    pub index: u64,
}

impl Revision {
    pub fn new(epoch: u64, index: u64) -> Self {
        Self { epoch, index }
    }
}

impl fmt::Display for Revision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.epoch, self.index)
    }
}

impl FromStr for Revision {
    type Err = Error;
    fn from_str(text: &str) -> Result<Self, Error> {
        let parts = text.split_once('.').and_then(|(epoch, index)| {
            Some(Self { epoch: epoch.parse().ok()?, index: index.parse().ok()? })
        });
        parts.ok_or_else(|| invalid("revision", text, "`EPOCH.INDEX`, two whole numbers"))
    }
}

serde_as_text!(Revision);

/// A point in wall-clock time, in milliseconds since the Unix epoch; JSON form is RFC 3339, UTC.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, JsonSchema)]
#[schemars(with = "String")]
pub struct Timestamp {
    pub unix_ms: u64,
}

const UNIX_EPOCH: DateTime = civil::datetime(1970, 1, 1, 0, 0, 0, 0);

/// The end of the year 9999, the last that RFC 3339 can express.
const LAST_UNIX_MS: u64 = 253_402_300_799_999;

impl Timestamp {
    pub fn from_unix_ms(unix_ms: u64) -> Self {
        Self { unix_ms }
    }

    /// How long ago `self` was at `now`; zero if it lies in the future (clocks differ).
    pub fn age(self, now: Timestamp) -> Duration {
        Duration::from_millis(now.unix_ms.saturating_sub(self.unix_ms))
    }

    /// Adds a duration, saturating at the end of the year 9999.
    pub fn plus(self, duration: Duration) -> Self {
        let ms = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        Self { unix_ms: self.unix_ms.saturating_add(ms).min(LAST_UNIX_MS) }
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = UNIX_EPOCH.saturating_add(Duration::from_millis(self.unix_ms));
        // Written in one piece, because every stored object and history entry has a timestamp.
        let mut text = *b"0000-00-00T00:00:00.000Z";
        let fields = [
            (0..4, time.year()),
            (5..7, time.month().into()),
            (8..10, time.day().into()),
            (11..13, time.hour().into()),
            (14..16, time.minute().into()),
            (17..19, time.second().into()),
            (20..23, time.millisecond()),
        ];
        for (place, mut value) in fields {
            for digit in text[place].iter_mut().rev() {
                *digit += (value % 10) as u8;
                value /= 10;
            }
        }
        f.write_str(str::from_utf8(&text).expect("ASCII"))
    }
}

impl fmt::Debug for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for Timestamp {
    type Err = Error;
    fn from_str(text: &str) -> Result<Self, Error> {
        parse_timestamp(text)
            .or_else(|| parse_with_offset(text))
            .ok_or_else(|| invalid("time", text, "RFC 3339, as `2026-11-24T16:00:00.000Z`"))
    }
}

/// A time that ends in `+HH:MM` or `-HH:MM`.
fn parse_with_offset(text: &str) -> Option<Timestamp> {
    let (local, offset) = text.split_at_checked(text.len().checked_sub(6)?)?;
    let (sign, offset) = offset.split_at_checked(1)?;
    let (hours, minutes) = offset.split_once(':').filter(|(hours, _)| hours.len() == 2)?;
    let hours = hours.parse::<u64>().ok()?;
    let minutes = minutes.parse::<u64>().ok()?;
    let offset_ms = (hours < 24 && minutes < 60).then_some((hours * 60 + minutes) * 60_000)?;
    let local_ms = parse_timestamp(&format!("{local}Z"))?.unix_ms;
    let unix_ms = match sign {
        "+" => local_ms.checked_sub(offset_ms)?,
        "-" => local_ms + offset_ms,
        _ => return None,
    };
    // An offset can push the time past the year 9999, which has no text form.
    Some(Timestamp { unix_ms }).filter(|time| time.unix_ms <= LAST_UNIX_MS)
}

/// A time that ends in `Z`. Unlike jiff's parser, it accepts all that earlier releases did: any
/// number of decimals, and a day beyond the end of a short month, which counts into the next.
fn parse_timestamp(text: &str) -> Option<Timestamp> {
    let (time, fraction) =
        text.strip_suffix('Z').filter(|it| it.is_ascii())?.split_at_checked(19)?;
    let marks = [(4, b'-'), (7, b'-'), (10, b'T'), (13, b':'), (16, b':')];
    if marks.iter().any(|(at, mark)| time.as_bytes()[*at] != *mark) {
        return None;
    }
    let number = |at: usize| i8::try_from(time[at..at + 2].parse::<u8>().ok()?).ok();
    let year = time[..4].parse().ok()?;
    let day = number(8).filter(|day| (1..=31).contains(day))?;
    let on_first = DateTime::new(year, number(5)?, 1, number(11)?, number(14)?, number(17)?, 0);
    let on_first_ms = u64::try_from(on_first.ok()?.duration_since(UNIX_EPOCH).as_millis()).ok()?;
    let decimals = if fraction.is_empty() { "" } else { fraction.strip_prefix('.')? };
    let ms: u64 = match decimals.get(..3) {
        Some(ms) => ms.parse().ok()?,
        None => format!("{decimals:0<3}").parse().ok()?,
    };
    let days = u64::try_from(day - 1).ok()?;
    Some(Timestamp { unix_ms: on_first_ms + days * 86_400_000 + ms })
}

serde_as_text!(Timestamp);

#[cfg(test)]
mod tests;
