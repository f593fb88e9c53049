//! Replacing a CA or the sealing key.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::id::{ClusterName, Revision, Timestamp};

/// One step of the rotation of a CA.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RotationRequest {
    /// The cluster whose CA is replaced; the control plane's CA if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<ClusterName>,
    pub step: RotationStep,
    /// For `import`: the signed CA certificate, in PEM.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
    /// For `continue`: do not wait for components that are unreachable or of an earlier release.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum RotationStep {
    /// Report where the rotation stands, and change nothing.
    Show,
    /// Create a self-signed CA and distribute it.
    Start,
    /// Create a key and a certificate request for the organisation's own CA to sign.
    Request,
    /// Distribute the certificate that was signed for that request.
    Import,
    /// Go to the next phase if no component is in the way.
    Continue,
    /// Discard the new CA. Possible until it signs.
    Abort,
}

/// How far a rotation has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum RotationPhase {
    /// The new key waits for its certificate.
    Requested,
    /// Both CAs are trusted, and the old one signs.
    Distributing,
    /// Both CAs are trusted, and the new one signs.
    Renewing,
}

/// A CA and its rotation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RotationStatus {
    /// Absent if no rotation is under way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<RotationPhase>,
    /// SHA-256 of the certificate of the CA that signs, in hex.
    pub fingerprint: String,
    pub not_after: Timestamp,
    /// The trusted CA certificates of this trust domain, in PEM.
    pub anchors: String,
    /// In the phase `requested`: the certificate request, in PEM.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate_request: Option<String>,
    /// The components that the next phase waits for, each with the reason.
    pub waiting_for: Vec<String>,
}

/// The sealing key was replaced.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SealKeyReplaced {
    pub revision: Revision,
    /// How many CA keys were sealed again.
    pub keys: u32,
}
