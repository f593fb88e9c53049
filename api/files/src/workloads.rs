//! A host's workloads file, as it is written. The host proxy checks it and looks its users up.

use std::num::NonZeroU16;

use rialto_types::id::{AccountName, Namespace, PortName, ResourceName};
use rialto_types::labels::Labels;
use rialto_types::resource::service::AppProtocol;
use serde::Deserialize;

use crate::yaml::{Booleans, ParseError, deserialize};

/// Returns `None` for an empty text.
pub fn parse(text: &str) -> Result<Option<WorkloadsFile>, ParseError> {
    deserialize(text, Booleans::Lenient)
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WorkloadsFile {
    pub callers: Option<Vec<CallerItem>>,
    pub services: Option<Vec<ServiceItem>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CallerItem {
    pub user: String,
    pub namespace: Namespace,
    pub account: AccountName,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ServiceItem {
    pub namespace: Namespace,
    pub name: ResourceName,
    #[serde(default)]
    pub export: bool,
    #[serde(default)]
    pub labels: Labels,
    pub ports: Vec<PortItem>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PortItem {
    pub name: Option<PortName>,
    pub port: NonZeroU16,
    pub target_port: Option<NonZeroU16>,
    #[serde(default)]
    pub protocol: AppProtocol,
}
