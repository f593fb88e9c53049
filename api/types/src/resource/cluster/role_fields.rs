//! A subscriber's role in JSON.
//!
//! Released clients reject a role that they do not know, so an edge is written as a gateway with
//! `edge: true`. They then also wait for it in `apply --wait`.

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::id::Role;

#[derive(Serialize, Deserialize, JsonSchema)]
pub(super) struct RoleFields {
    role: Role,
    /// Whether this gateway is a process of an edge gateway.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    edge: bool,
}

pub(super) fn serialize<S: Serializer>(role: &Role, serializer: S) -> Result<S::Ok, S::Error> {
    let edge = *role == Role::Edge;
    RoleFields { role: if edge { Role::Gateway } else { *role }, edge }.serialize(serializer)
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Role, D::Error> {
    let RoleFields { role, edge } = RoleFields::deserialize(deserializer)?;
    Ok(if edge { Role::Edge } else { role })
}
