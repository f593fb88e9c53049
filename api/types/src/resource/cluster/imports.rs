//! Which of the federation's services a cluster imports.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::id::ServiceName;
use crate::resource::validate::{FieldError, check_count, invalid};
use crate::{duration, limits};

/// Limits the services in a cluster's configuration. In every mode but `All`, the cluster's
/// gateways also open tunnels on first use.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ImportSettings {
    pub mode: ImportMode,
    /// How long a requested service stays imported after its last lookup or call.
    #[serde(with = "duration")]
    #[schemars(with = "duration::Text")]
    pub idle_timeout: Duration,
    /// Services that are imported in every mode, as `NAMESPACE/NAME`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub always: Vec<ServiceName>,
}

/// The services that a cluster imports, besides its own and those with other host names.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ImportMode {
    /// Every exported service of the cluster's namespaces.
    #[default]
    All,
    /// Those that access policies let some workload of the cluster call.
    Allowed,
    /// Those that its workloads have looked up. The first lookup needs the control plane.
    Requested,
}

impl Default for ImportSettings {
    fn default() -> Self {
        let idle_timeout = limits::IMPORT_IDLE_TIMEOUT_DEFAULT;
        Self { mode: ImportMode::All, idle_timeout, always: Vec::new() }
    }
}

impl ImportSettings {
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// Whether the cluster gets only some services, and opens tunnels on first use.
    pub fn is_on_demand(&self) -> bool {
        self.mode != ImportMode::All
    }

    /// The idle timeout, if the cluster imports on request.
    pub fn request_timeout(&self) -> Option<Duration> {
        (self.mode == ImportMode::Requested).then_some(self.idle_timeout)
    }

    pub(super) fn check(&self) -> Result<(), FieldError> {
        check_count("spec.imports.always", self.always.len(), 0, limits::IMPORTS_ALWAYS_MAX)?;
        let range = [limits::IMPORT_IDLE_TIMEOUT_MIN, limits::IMPORT_IDLE_TIMEOUT_MAX];
        if (range[0]..=range[1]).contains(&self.idle_timeout) {
            return Ok(());
        }
        let [least, most] = range.map(duration::format);
        invalid("spec.imports.idleTimeout", format!("must be between {least} and {most}"))
    }
}

#[cfg(test)]
mod tests;
