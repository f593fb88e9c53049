//! The state of the agent's session with the control plane, which sources follow in an upgrade.

use rialto_types::format::Format;

/// The session's status, for `/readyz`, metrics and logs.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct LinkStatus {
    pub connected: bool,
    /// The control plane responds, but the agent of another machine has the session.
    pub is_standby: bool,
    /// The revision of the last committed report.
    pub committed: Option<u64>,
    /// Why the last report was refused, or the last session ended.
    pub problem: Option<String>,
    /// Why the latest report was rejected, if a retry cannot help.
    pub refusal: Option<String>,
    /// The format that the control plane stores.
    pub agreed: Format,
}
