//! The ListenerSet object (`gateway.networking.k8s.io/v1`), which adds listeners to a Gateway.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::gateway::{Listener, check_listeners};
use super::object::{GATEWAY_GROUP, ObjectMeta, ObjectName, parse_field};
use super::route::GatewayParentRef;
use crate::resource::validate::{FieldError, invalid};

/// A ListenerSet whose parent is a Gateway of any class.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListenerSet {
    pub meta: ObjectMeta,
    pub gateway: ObjectName,
    /// The error becomes the ListenerSet's status.
    pub listeners: Result<Vec<Listener>, FieldError>,
}

impl ListenerSet {
    pub const KIND: &str = "ListenerSet";

    /// Parses and validates a `spec`. Fails only if it names no Gateway.
    pub fn parse(meta: ObjectMeta, spec: &Value) -> Result<Self, FieldError> {
        #[derive(Serialize, Deserialize)]
        #[serde(deny_unknown_fields)]
        struct ListenerSetSpec {
            #[serde(rename = "parentRef")]
            _parent: Value,
            listeners: Vec<Listener>,
        }
        let parent: GatewayParentRef = parse_field("spec.parentRef", &spec["parentRef"])?;
        let is_whole = parent.section_name.is_none() && parent.port.is_none();
        if parent.group != GATEWAY_GROUP || parent.kind != "Gateway" || !is_whole {
            invalid("spec.parentRef", "must name a Gateway, without `sectionName` and `port`")?;
        }
        let listeners = parse_field::<ListenerSetSpec>("spec", spec)
            .and_then(|spec| check_listeners(&spec.listeners).map(|()| spec.listeners));
        Ok(Self { gateway: parent.target(&meta.name.namespace), meta, listeners })
    }
}
