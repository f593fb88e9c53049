//! Decides which report to send next, and which base to compute its delta from. Pure.

use std::time::Instant;

use crate::limits;
use rialto_types::format::Format;
use rialto_types::report::ReportChange;

use crate::aggregate::VersionedReport;
use crate::aggregate::change::report_delta;

/// Tracks which report the control plane has.
#[derive(Debug)]
pub struct Uplink {
    epoch: u64,
    /// The control plane's position names either the committed report or the one in flight.
    committed: Option<VersionedReport>,
    in_flight: Option<(VersionedReport, Instant)>,
    /// The format that the control plane reads, in which reports are written.
    format: Format,
    /// The report in flight omits data that the control plane can now read.
    is_outdated: bool,
    /// Whether this session has received the control plane's position.
    is_open: bool,
    /// The rejected revision, and when to retry it if no newer report replaces it.
    refused: Option<(u64, Option<Instant>)>,
}

/// What to do next.
#[derive(Debug, PartialEq, Eq)]
pub enum UplinkAction {
    Nothing,
    Send(ReportChange),
    /// The report in flight timed out, and the session must end.
    TimedOut,
}

impl Uplink {
    /// `epoch` distinguishes this run of the agent from others. It may come from a wrong clock,
    /// because it is raised if the control plane has a report with a later one.
    pub fn new(epoch: u64) -> Self {
        Self {
            epoch,
            committed: None,
            in_flight: None,
            format: Format::FIRST,
            is_outdated: false,
            is_open: false,
            refused: None,
        }
    }

    pub fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Records the control plane's format, which arrives before its position and whenever it rises.
    /// A report that the older format truncated is resent in full.
    pub fn handle_format(&mut self, format: Format) {
        let previous = std::mem::replace(&mut self.format, format);
        let lacks =
            |report: &VersionedReport| previous < format && previous < report.report.format();
        self.committed.take_if(|report| lacks(report));
        self.is_outdated |= self.in_flight.as_ref().is_some_and(|(report, _)| lacks(report));
    }

    /// Records the control plane's position. If it matches no known report, the next report is sent
    /// in full.
    pub fn handle_position(&mut self, epoch: u64, revision: u64) {
        if self.is_open {
            return;
        }
        let is_outdated = std::mem::take(&mut self.is_outdated);
        let in_flight = self.in_flight.take().map(|(report, _)| report).filter(|_| !is_outdated);
        let known = [self.committed.take(), in_flight];
        let is_it = |report: &VersionedReport| epoch == self.epoch && report.revision == revision;
        self.committed = known.into_iter().flatten().find(is_it);
        self.is_open = true;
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
        // It is unknown whether any of it was applied.
        self.committed = None;
        self.is_outdated = false;
        if let Some((report, _)) = self.in_flight.take() {
            let again = is_retryable.then(|| now + limits::RECONNECT_BACKOFF_MAX);
            self.refused = Some((report.revision, again));
        }
    }

    pub fn handle_disconnected(&mut self) {
        self.is_open = false;
        self.refused = None;
    }

    /// What to send, given the newest report.
    pub fn poll(&mut self, report: Option<&VersionedReport>, now: Instant) -> UplinkAction {
        let Some(report) = report.filter(|_| self.is_open) else { return UplinkAction::Nothing };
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
        let change = report_delta(self.epoch, self.committed.as_ref(), report);
        UplinkAction::Send(change.for_reader(self.format))
    }
}

#[cfg(test)]
mod tests;
