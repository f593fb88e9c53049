//! The filters of a tap that have a syntax of their own.

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;

use super::CallOutcome;
use crate::id::{self, AccountName, ClusterName, Namespace, SpiffeId, serde_as_text};
use crate::limits;
use crate::resource::policy::IdentityPattern;

/// Callers: `CLUSTER`, `NAMESPACE/ACCOUNT[@CLUSTER]`, or a SPIFFE ID as in an AccessPolicy. The
/// account may be `*`, or the name of an edge's Gateway.
#[derive(Debug, Clone, PartialEq, Eq, JsonSchema)]
#[schemars(with = "String")]
pub enum CallerFilter {
    Cluster(ClusterName),
    Workload { namespace: Namespace, account: Option<AccountName>, cluster: Option<ClusterName> },
    Identity(IdentityPattern),
}

impl CallerFilter {
    pub fn matches(&self, identity: Option<&SpiffeId>, of_cluster: &ClusterName) -> bool {
        match self {
            Self::Cluster(cluster) => cluster == of_cluster,
            Self::Identity(pattern) => identity.is_some_and(|it| pattern.matches(it)),
            Self::Workload { namespace, account, cluster } => {
                let path = identity.and_then(|it| it.path().strip_prefix("ns/"));
                let mut segments = path.unwrap_or_default().split('/');
                segments.next() == Some(namespace.as_str())
                    && account.as_ref().is_none_or(|it| segments.nth(1) == Some(it.as_str()))
                    && cluster.as_ref().is_none_or(|it| it == of_cluster)
            }
        }
    }

    fn parse(text: &str) -> Option<Self> {
        if text.starts_with("spiffe://") {
            let pattern = IdentityPattern::try_from(text.to_owned()).ok();
            return pattern
                .filter(|_| text.len() <= limits::TAP_TEXT_BYTES_MAX)
                .map(Self::Identity);
        }
        let Some((namespace, rest)) = text.split_once('/') else {
            return text.parse().ok().map(Self::Cluster);
        };
        let (account, cluster) = rest.split_once('@').map_or((rest, None), |(a, b)| (a, Some(b)));
        Some(Self::Workload {
            namespace: namespace.parse().ok()?,
            account: if account == "*" { None } else { Some(account.parse().ok()?) },
            cluster: cluster.map(str::parse).transpose().ok()?,
        })
    }
}

impl FromStr for CallerFilter {
    type Err = id::Error;
    fn from_str(text: &str) -> Result<Self, id::Error> {
        let expected = "CLUSTER, NAMESPACE/ACCOUNT[@CLUSTER], NAMESPACE/* or a SPIFFE ID";
        Self::parse(text).ok_or_else(|| id::invalid("caller", text, expected))
    }
}

impl fmt::Display for CallerFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cluster(cluster) => f.write_str(cluster.as_str()),
            Self::Identity(pattern) => f.write_str(pattern.as_str()),
            Self::Workload { namespace, account, cluster } => {
                write!(f, "{namespace}/{}", account.as_ref().map_or("*", AccountName::as_str))?;
                cluster.iter().try_for_each(|cluster| write!(f, "@{cluster}"))
            }
        }
    }
}

serde_as_text!(CallerFilter);

/// A status such as `503`, a class such as `5xx`, `failed`, `refused`, or `error` for every call
/// that did not succeed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, JsonSchema)]
#[schemars(with = "String")]
pub enum StatusFilter {
    Exact(u16),
    /// The first digit.
    Class(u16),
    Failed,
    Refused,
    Error,
}

impl StatusFilter {
    /// For a gRPC call, `status` is the HTTP equivalent of its gRPC status.
    pub fn matches(self, status: Option<u16>, outcome: CallOutcome) -> bool {
        match self {
            Self::Exact(wanted) => status == Some(wanted),
            Self::Class(wanted) => status.is_some_and(|it| it / 100 == wanted),
            Self::Failed => outcome == CallOutcome::Failed,
            Self::Refused => outcome == CallOutcome::Refused,
            Self::Error => outcome != CallOutcome::Served || status >= Some(400),
        }
    }
}

impl FromStr for StatusFilter {
    type Err = id::Error;
    fn from_str(text: &str) -> Result<Self, id::Error> {
        let digit = |byte: &u8| u16::from(byte - b'0');
        match text.to_ascii_lowercase().as_bytes() {
            b"failed" => Ok(Self::Failed),
            b"refused" => Ok(Self::Refused),
            b"error" => Ok(Self::Error),
            [class @ b'1'..=b'5', b'x', b'x'] => Ok(Self::Class(digit(class))),
            [a @ b'1'..=b'5', b @ b'0'..=b'9', c @ b'0'..=b'9'] => {
                Ok(Self::Exact(100 * digit(a) + 10 * digit(b) + digit(c)))
            }
            _ => {
                let expected = "a code such as `503`, a class such as `5xx`, `failed`, `refused` \
                                or `error`";
                Err(id::invalid("status", text, expected))
            }
        }
    }
}

impl fmt::Display for StatusFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exact(status) => write!(f, "{status}"),
            Self::Class(class) => write!(f, "{class}xx"),
            Self::Failed => f.write_str("failed"),
            Self::Refused => f.write_str("refused"),
            Self::Error => f.write_str("error"),
        }
    }
}

serde_as_text!(StatusFilter);
