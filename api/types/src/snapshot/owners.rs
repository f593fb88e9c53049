//! What gateways know about whole namespaces.

use serde::{Deserialize, Serialize};

use crate::format::Format;
use crate::id::{NamespaceOwners, NamespacePattern};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct OwnersEntry {
    /// The workspace that owns each namespace.
    pub workspaces: NamespaceOwners,
    /// The namespaces in which a Guardrail gives every service an access entry. A service without
    /// one is not yet known to the control plane.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub guarded: Vec<NamespacePattern>,
}

impl OwnersEntry {
    pub(super) fn format(&self) -> Format {
        if !self.guarded.is_empty() {
            return Format::NINTH;
        }
        if self.workspaces.has_patterns() { Format::EIGHTH } else { Format::SEVENTH }
    }

    pub(super) fn for_reader(&self, reader: Format) -> Option<Self> {
        let mut workspaces = self.workspaces.clone();
        if reader < Format::EIGHTH {
            workspaces.drop_patterns();
        }
        (reader >= Format::SEVENTH).then_some(Self { workspaces, guarded: Vec::new() })
    }
}
