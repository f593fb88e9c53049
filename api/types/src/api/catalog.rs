//! The API catalog: the operations that a service's endpoints describe, and who may call each.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::api::access_review::CallAccess;
use crate::id::{ClusterName, Revision, ServiceName};
use crate::limits;
use crate::ordered::SharedSort as _;
use crate::resource::api_source::ApiSource;

/// What the control plane asks one cluster's agent to fetch.
pub type ApiSources = BTreeMap<ServiceName, ApiSource>;

/// What an agent has fetched. It always sends all of it.
pub type FetchedApis = BTreeMap<ServiceName, FetchedApi>;

/// The result of an agent's last attempt for one service. It has ages, because clocks differ.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct FetchedApi {
    pub source: ApiSource,
    /// From the last attempt that succeeded.
    pub listing: Option<ApiListing>,
    /// The age of `listing`.
    pub age_ms: u64,
    /// Why the last attempt failed.
    pub error: Option<String>,
}

/// What is kept of an OpenAPI document, or of a server's reflection.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ApiListing {
    /// With the API's version; may be empty.
    pub title: String,
    pub operations: Vec<ApiOperation>,
    /// Operations that are left out, because they exceed a limit or have no valid path.
    pub omitted: u32,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ApiOperation {
    pub method: String,
    pub path: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub summary: String,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub deprecated: bool,
}

impl ApiListing {
    /// Applies the limits, and makes every text safe to print. A path is never altered, because
    /// access is reviewed for it: an operation with a bad one is omitted.
    #[must_use]
    pub fn bounded(mut self) -> Self {
        let count = self.operations.len();
        self.operations.retain(ApiOperation::is_valid);
        self.operations.shared_sort_by(|a, b| (&a.path, &a.method).cmp(&(&b.path, &b.method)));
        self.operations.truncate(limits::API_OPERATIONS_MAX);
        self.operations.shrink_to_fit();
        let omitted = u32::try_from(count - self.operations.len()).unwrap_or(u32::MAX);
        self.omitted = self.omitted.saturating_add(omitted);
        self.operations.dedup_by(|a, b| (&a.path, &a.method) == (&b.path, &b.method));
        for operation in &mut self.operations {
            operation.summary = plain_line(&operation.summary, limits::API_TEXT_CHARS_MAX);
        }
        Self { title: plain_line(&self.title, limits::API_TEXT_CHARS_MAX), ..self }
    }
}

impl ApiOperation {
    pub fn is_valid(&self) -> bool {
        let Self { method, path, .. } = self;
        (1..=limits::API_METHOD_BYTES_MAX).contains(&method.len())
            && method.bytes().all(|byte| byte.is_ascii_uppercase())
            && path.len() <= limits::API_PATH_BYTES_MAX
            && path.starts_with('/')
            && path.chars().all(is_visible)
    }
}

/// One line of at most `chars_max` characters, none of which controls a terminal, hides text or
/// changes its direction.
pub fn plain_line(text: &str, chars_max: usize) -> String {
    let words = text.split(|it| !is_visible(it)).filter(|word| !word.is_empty());
    let mut chars = words.flat_map(|word| std::iter::once(' ').chain(word.chars())).skip(1);
    let mut line: String = chars.by_ref().take(chars_max).collect();
    if chars.next().is_some() {
        line.pop();
        line.push('…');
    }
    line
}

fn is_visible(character: char) -> bool {
    let is_formatting = matches!(
        u32::from(character),
        0xad | 0x61c | 0x180e | 0x200b..=0x200f | 0x202a..=0x202e | 0x2060..=0x206f | 0xfeff
            | 0xfff9..=0xfffb | 0xe_0000..=0xe_007f
    );
    !character.is_control() && !character.is_whitespace() && !is_formatting
}

/// A service's operations, and who may call each. Texts from its documents are plain text.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServiceApi {
    pub service: ServiceName,
    pub revision: Revision,
    /// The clusters whose export names an API source. Empty if none does.
    pub clusters: Vec<ClusterApi>,
    /// The operations of all these clusters, by path and method.
    pub operations: Vec<CatalogOperation>,
    /// What limits the answer, one sentence each.
    pub notes: Vec<String>,
}

/// What one cluster's agent has fetched.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterApi {
    pub cluster: ClusterName,
    /// In words, such as `OpenAPI at /openapi.json`.
    pub source: String,
    pub state: ApiState,
    /// Milliseconds since the list was fetched; absent without a list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub age_ms: Option<u64>,
    /// Why the list is stale or missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The document's title and version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub title: Option<String>,
    /// Operations that are left out, because they exceed a limit or have no valid path.
    pub omitted: u32,
}

/// `Current`: the last fetch succeeded, and was recent. `Stale`: the list is from an earlier fetch.
/// `Missing`: there is no list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ApiState {
    Current,
    Stale,
    Missing,
}

/// An HTTP operation or a gRPC method.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CatalogOperation {
    /// `POST` for gRPC.
    pub method: String,
    /// May be a template, such as `/books/{id}`. For gRPC, `/PACKAGE.SERVICE/METHOD`.
    pub path: String,
    /// The document's summary, or a gRPC method's message types. May be empty.
    pub summary: String,
    pub deprecated: bool,
    /// The clusters whose list has it.
    pub clusters: Vec<ClusterName>,
    /// Whether only stale lists have it.
    pub stale: bool,
    /// Absent if the user may not read the namespace's AccessPolicies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access: Option<OperationAccess>,
}

/// Who may call one operation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OperationAccess {
    /// The answer in one line.
    pub summary: String,
    /// The callers whose access differs from that of all others, and last all others.
    pub callers: Vec<OperationCallers>,
}

/// The access of a group of callers to one operation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OperationCallers {
    /// In words, such as `namespace shop`.
    pub name: String,
    pub access: CallAccess,
    pub reason: String,
}
