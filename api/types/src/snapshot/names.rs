//! What a snapshot says about its own cluster.

use serde::{Deserialize, Serialize};

use crate::format::Format;
use crate::id::{ClusterName, Namespace};
use crate::resource::cluster::ImportSettings;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct NamesEntry {
    pub cluster: ClusterName,
    /// The namespaces that exist in this cluster; `None` means all.
    pub namespaces: Option<Vec<Namespace>>,
    #[serde(default, skip_serializing_if = "ImportSettings::is_default")]
    pub imports: ImportSettings,
    /// Whether the upgrade to format 9 is finished. Until then, gateways refuse no call that
    /// earlier releases serve.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub upgraded: bool,
}

impl NamesEntry {
    /// The entry of a cluster that imports every service of its namespaces.
    pub fn new(cluster: ClusterName, namespaces: Option<Vec<Namespace>>) -> Self {
        Self { cluster, namespaces, imports: ImportSettings::default(), upgraded: false }
    }

    pub(super) fn format(&self) -> Format {
        if self.upgraded {
            return Format::NINTH;
        }
        if self.imports.is_default() { Format::FIRST } else { Format::EIGHTH }
    }

    pub(super) fn for_reader(&self, reader: Format) -> Self {
        let first = Self::new(self.cluster.clone(), self.namespaces.clone());
        if reader < Format::EIGHTH {
            first
        } else {
            Self { imports: self.imports.clone(), ..first }
        }
    }
}
