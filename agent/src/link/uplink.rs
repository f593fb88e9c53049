//! Which report to send, and on top of what. Pure.

use std::time::Instant;

use crate::limits;
use rialto_types::format::Format;
use rialto_types::report::ReportChange;

use crate::aggregate::VersionedReport;
use crate::aggregate::change::change;

/// What the bridge has, as far as we know.
#[derive(Debug)]
pub struct Uplink {
    epoch: u64,
    /// The reports that the bridge may name: the one it has, and the one under way.
    committed: Option<VersionedReport>,
    in_flight: Option<(VersionedReport, Instant)>,
    /// What the members read: reports are written so.
    format: Format,
    /// The report under way lacks what they read by now.
    is_outdated: bool,
    phase: UplinkPhase,
    /// A refused report is not sent again before this, unless another one came.
    refused: Option<(u64, Option<Instant>)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum UplinkPhase {
    /// The bridge has not said yet what it has.
    Handshake,
    Open,
}

/// What to do next.
#[derive(Debug, PartialEq, Eq)]
pub enum UplinkAction {
    Nothing,
    Send(ReportChange),
    /// The report under way is not decided in time: the session is of no use.
    TimedOut,
}

impl Uplink {
    /// `epoch` tells this run of the agent from others. It is raised if the control plane holds a
    /// report of a later one, so it may come from a clock that is wrong.
    pub fn new(epoch: u64) -> Self {
        Self {
            epoch,
            committed: None,
            in_flight: None,
            format: Format::FIRST,
            is_outdated: false,
            phase: UplinkPhase::Handshake,
            refused: None,
        }
    }

    pub fn epoch(&self) -> u64 {
        self.epoch
    }

    /// What the members read, said before their position and whenever it is more. A report that
    /// said less than it could now is sent again, whole.
    pub fn handle_format(&mut self, format: Format) {
        let previous = std::mem::replace(&mut self.format, format);
        let lacks =
            |report: &VersionedReport| previous < format && previous < report.report.format();
        self.committed.take_if(|report| lacks(report));
        self.is_outdated |= self.in_flight.as_ref().is_some_and(|(report, _)| lacks(report));
    }

    /// What the bridge has. If it is none of ours, everything is sent.
    pub fn handle_position(&mut self, epoch: u64, revision: u64) {
        if self.phase == UplinkPhase::Open {
            return;
        }
        let is_outdated = std::mem::take(&mut self.is_outdated);
        let in_flight = self.in_flight.take().map(|(report, _)| report).filter(|_| !is_outdated);
        let known = [self.committed.take(), in_flight];
        let is_it = |report: &VersionedReport| epoch == self.epoch && report.revision == revision;
        self.committed = known.into_iter().flatten().find(is_it);
        self.phase = UplinkPhase::Open;
        if epoch > self.epoch {
            self.epoch = epoch.saturating_add(1 + self.epoch % limits::EPOCH_STEP_MAX);
        }
    }

    pub fn handle_committed(&mut self, revision: u64) {
        if let Some((report, _)) = self.in_flight.take_if(|(sent, _)| sent.revision == revision) {
            self.committed = Some(report).filter(|_| !std::mem::take(&mut self.is_outdated));
            self.refused = None;
        }
    }

    pub fn handle_need_full(&mut self) {
        self.committed = None;
        self.in_flight = None;
        self.is_outdated = false;
    }

    pub fn handle_refused(&mut self, is_retryable: bool, now: Instant) {
        // Whether anything of it was taken is not known.
        self.committed = None;
        self.is_outdated = false;
        if let Some((report, _)) = self.in_flight.take() {
            let again = is_retryable.then(|| now + limits::RECONNECT_BACKOFF_MAX);
            self.refused = Some((report.revision, again));
        }
    }

    pub fn handle_disconnected(&mut self) {
        self.phase = UplinkPhase::Handshake;
        self.refused = None;
    }

    /// What to send, given the newest report.
    pub fn poll(&mut self, report: Option<&VersionedReport>, now: Instant) -> UplinkAction {
        let Some(report) = report else { return UplinkAction::Nothing };
        if self.phase == UplinkPhase::Handshake {
            return UplinkAction::Nothing;
        }
        if let Some((_, since)) = &self.in_flight {
            let is_late = now.duration_since(*since) > limits::REPORT_TIMEOUT;
            return if is_late { UplinkAction::TimedOut } else { UplinkAction::Nothing };
        }
        if self.committed.as_ref().is_some_and(|has| has.revision == report.revision) {
            return UplinkAction::Nothing;
        }
        if let Some((revision, again)) = self.refused
            && revision == report.revision
            && again.is_none_or(|again| now < again)
        {
            return UplinkAction::Nothing;
        }
        self.in_flight = Some((report.clone(), now));
        let change = change(self.epoch, self.committed.as_ref(), report);
        UplinkAction::Send(change.for_reader(self.format))
    }
}

#[cfg(test)]
mod tests;
