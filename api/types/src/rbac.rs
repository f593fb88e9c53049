//! The vocabulary of role-based access control: who asks, to do what, and where.
//!
//! This concerns users of the API. [`crate::resource::policy::AccessPolicySpec`] concerns calls
//! between workloads.

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::id::{self, ClusterName, Namespace, ResourceName, Revision, serde_as_text};
use crate::limits;

/// What a role allows on a kind. Every verb includes `read`.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum Verb {
    /// Get, list and watch.
    Read,
    /// Create and replace.
    Write,
    Delete,
    /// Shift, roll out, tap or inject faults for a Service; drain a Cluster; manage the
    /// Federation's nodes, keys, upgrades and backups.
    Operate,
}

impl Verb {
    pub const ALL: [Verb; 4] = [Verb::Read, Verb::Write, Verb::Delete, Verb::Operate];

    pub fn as_str(self) -> &'static str {
        match self {
            Verb::Read => "read",
            Verb::Write => "write",
            Verb::Delete => "delete",
            Verb::Operate => "operate",
        }
    }
}

impl fmt::Display for Verb {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for Verb {
    type Err = id::Error;
    fn from_str(text: &str) -> Result<Self, id::Error> {
        let verb = Verb::ALL.into_iter().find(|verb| verb.as_str() == text);
        verb.ok_or_else(|| id::invalid("verb", text, "`read`, `write`, `delete` or `operate`"))
    }
}

/// Where a grant applies: `federation`, `tenant:NAME`, `workspace:NAME` or `cluster:NAME`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, JsonSchema)]
#[schemars(with = "String")]
pub enum Scope {
    Federation,
    Tenant(ResourceName),
    Workspace(ResourceName),
    Cluster(ClusterName),
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Scope::Federation => f.write_str("federation"),
            Scope::Tenant(name) => write!(f, "tenant:{name}"),
            Scope::Workspace(name) => write!(f, "workspace:{name}"),
            Scope::Cluster(name) => write!(f, "cluster:{name}"),
        }
    }
}

impl FromStr for Scope {
    type Err = id::Error;
    fn from_str(text: &str) -> Result<Self, id::Error> {
        match text.split_once(':') {
            None if text == "federation" => Ok(Scope::Federation),
            Some(("tenant", name)) => name.parse().map(Scope::Tenant),
            Some(("workspace", name)) => name.parse().map(Scope::Workspace),
            Some(("cluster", name)) => name.parse().map(Scope::Cluster),
            Some(_) | None => {
                let expected = "`federation`, `tenant:NAME`, `workspace:NAME` or `cluster:NAME`";
                Err(id::invalid("scope", text, expected))
            }
        }
    }
}

serde_as_text!(Scope);

/// Where an object is: a scope, or `namespace:NAME`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, JsonSchema)]
#[schemars(with = "String")]
pub enum Location {
    Scope(Scope),
    Namespace(Namespace),
}

impl Location {
    pub const FEDERATION: Self = Self::Scope(Scope::Federation);
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Location::Scope(scope) => scope.fmt(f),
            Location::Namespace(name) => write!(f, "namespace:{name}"),
        }
    }
}

impl FromStr for Location {
    type Err = id::Error;
    fn from_str(text: &str) -> Result<Self, id::Error> {
        match text.strip_prefix("namespace:") {
            Some(name) => name.parse().map(Location::Namespace),
            None => text.parse().map(Location::Scope),
        }
    }
}

serde_as_text!(Location);

/// Who a role is bound to: `user:NAME`, `group:NAME` or `agent:CLUSTER`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, JsonSchema)]
#[schemars(with = "String")]
pub enum Subject {
    /// A user, as the identity provider names them.
    User(String),
    Group(String),
    /// The agent of a cluster.
    Agent(ClusterName),
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Subject::User(name) => write!(f, "user:{name}"),
            Subject::Group(name) => write!(f, "group:{name}"),
            Subject::Agent(cluster) => write!(f, "agent:{cluster}"),
        }
    }
}

impl FromStr for Subject {
    type Err = id::Error;
    fn from_str(text: &str) -> Result<Self, id::Error> {
        let is_name = |name: &str| {
            (1..=limits::SUBJECT_BYTES_MAX).contains(&name.len())
                && name.trim() == name
                && !name.chars().any(char::is_control)
        };
        match text.split_once(':') {
            Some(("user", name)) if is_name(name) => Ok(Subject::User(name.into())),
            Some(("group", name)) if is_name(name) => Ok(Subject::Group(name.into())),
            Some(("agent", cluster)) => cluster.parse().map(Subject::Agent),
            Some(_) | None => {
                Err(id::invalid("subject", text, "`user:NAME`, `group:NAME` or `agent:CLUSTER`"))
            }
        }
    }
}

serde_as_text!(Subject);

/// The name of the administrator's token. No API token can have it.
pub const ADMIN_TOKEN_NAME: &str = "admin";

/// An authenticated user of the API.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct UserInfo {
    /// `user:NAME` or `token:NAME`, as the audit log shows it.
    pub actor: String,
    /// The groups that the identity provider reported.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<String>,
    /// The revision that created the API token. It tells the token from a later one of its name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token_revision: Option<Revision>,
}

impl UserInfo {
    /// The holder of the administrator's token.
    pub fn admin() -> Self {
        Self { actor: format!("token:{ADMIN_TOKEN_NAME}"), ..Self::default() }
    }

    pub fn is_admin_token(&self) -> bool {
        self.token_name() == Some(ADMIN_TOKEN_NAME)
    }

    /// The name of the token; `None` for a person or an agent.
    pub fn token_name(&self) -> Option<&str> {
        self.actor.strip_prefix("token:")
    }

    /// The subjects that role bindings can name to reach this user.
    pub fn subjects(&self) -> impl Iterator<Item = Subject> {
        self.actor.parse().into_iter().chain(self.groups.iter().cloned().map(Subject::Group))
    }
}
