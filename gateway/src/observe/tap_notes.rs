//! Collects what only a tap shows of a call, and only while one is open.

use rialto_gateway_telemetry::tap::CallNotes;
use rialto_types::api::tap::TappedAttempt;
use rialto_types::error::Code;
use rialto_types::id::ClusterName;

use super::FlowInfo;
use crate::limits;
use crate::shared::WorkerState;

impl FlowInfo {
    /// `target` names an endpoint or a gateway of the cluster.
    pub(crate) fn note_failed_attempt(
        &mut self,
        (cluster, target): (&ClusterName, &dyn std::fmt::Display),
        reason: &str,
        shared: &WorkerState,
    ) {
        let (status, started) = (self.timing.retried_status.take(), self.started);
        let Some(notes) = self.notes_if_tapped(shared) else { return };
        if notes.failed_attempts.len() < limits::TAP_ATTEMPTS_MAX {
            notes.failed_attempts.push(TappedAttempt {
                cluster: cluster.clone(),
                target: Some(target.to_string()),
                reason: reason.into(),
                status,
                after_us: u64::try_from(started.elapsed().as_micros()).unwrap_or(u64::MAX),
            });
        }
    }

    /// Like [`Self::record_failure`], with the error's text.
    pub(crate) fn record_error(
        &mut self,
        (code, reason): (Code, &'static str),
        text: &str,
        shared: &WorkerState,
    ) {
        if self.failure.is_none()
            && let Some(notes) = self.notes_if_tapped(shared)
        {
            notes.message = Some(text.into());
        }
        self.record_failure(code, reason);
    }

    fn notes_if_tapped(&mut self, shared: &WorkerState) -> Option<&mut CallNotes> {
        if !shared.telemetry.taps.is_active() {
            return None;
        }
        Some(self.tap_notes.get_or_insert_default().as_mut())
    }
}
