//! Verifies the audit log of one node, line by line, without I/O or a clock.
//!
//! A line is verified if its signature holds, it names the hash of the line before, and a given CA
//! issued its certificate to a control plane node. Through those hashes, a verified line also
//! vouches for all lines before it, so the current CA is enough after a rotation.

use std::collections::{BTreeSet, HashSet};
use std::fmt;

use rialto_types::id::{Revision, Role, SpiffeId, Timestamp};
use rialto_types::resource::cluster::bridge_trust_domain;
use rialto_wire::identity::{ExpectedPeer, Fingerprint, TrustBundle, peer};
use rustls::pki_types::CertificateDer;
use serde::Serialize;

use super::{AuditRecord, SignedLine, trim_line};
use crate::limits;

/// What the log must contain. Only such outside knowledge can show that its end was cut off.
#[derive(Debug, Clone, Default)]
pub struct Expectations {
    /// The hash of a line, or of the line just before the first one.
    pub checkpoint: Option<Fingerprint>,
    /// A revision that the log must reach.
    pub through: Option<Revision>,
}

/// The result of a verification.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Verification {
    pub verdict: AuditVerdict,
    /// The number of lines that are as a control plane node wrote them.
    pub verified_lines: u64,
    pub signers: BTreeSet<SpiffeId>,
    pub first_revision: Option<Revision>,
    pub last_revision: Option<Revision>,
    pub last_time: Option<Timestamp>,
    /// The hash of the last verified line, as the checkpoint of a later verification.
    pub last_hash: Option<String>,
    pub errors: Vec<AuditFinding>,
    /// What the log cannot prove.
    pub warnings: Vec<AuditFinding>,
    /// Irregularities that hide nothing.
    pub notes: Vec<AuditFinding>,
    /// The number of findings beyond the limit of those lists.
    pub omitted: u64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum AuditVerdict {
    Verified,
    /// Nothing was found to be changed, but there are warnings.
    Incomplete,
    #[default]
    Failed,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct AuditFinding {
    /// `None` if it concerns the whole log.
    pub at: Option<LinePlace>,
    pub text: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct LinePlace {
    pub file: String,
    /// Counted from 1.
    pub line: u64,
}

impl fmt::Display for AuditFinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.at {
            Some(LinePlace { file, line }) => write!(f, "{file}:{line}: {}", self.text),
            None => f.write_str(&self.text),
        }
    }
}

/// Takes the lines of a log, oldest first.
#[derive(Debug, Default)]
pub struct Verifier {
    anchors: Vec<TrustBundle>,
    expected: Expectations,
    result: Verification,
    /// The last line of the chain so far.
    head: Option<SignedLine>,
    /// Whether the line before was changed, so that the next cannot be expected to name its hash.
    is_after_changed_line: bool,
    seen: HashSet<Fingerprint>,
    /// Consecutive lines without a signature.
    unsigned: Option<LineRun>,
    /// Consecutive lines that no given CA vouches for yet.
    untrusted: Option<LineRun>,
    /// Lines that are not JSON. They are harmless if the next line repeats them in full.
    partial: Vec<(LinePlace, Vec<u8>)>,
    /// The last certificate, since checking one costs as much as checking a line.
    signer: Option<LineSigner>,
}

#[derive(Debug)]
struct LineRun {
    start: LinePlace,
    revision: Revision,
    count: u64,
}

#[derive(Debug)]
struct LineSigner {
    certificate: Vec<u8>,
    /// `None` unless a given CA issued the certificate to a control plane node.
    id: Option<SpiffeId>,
    /// `None` once a line after that time has been reported.
    not_after: Option<Timestamp>,
}

#[derive(Debug, Clone, Copy)]
enum FindingKind {
    Error,
    Warning,
    Note,
}

impl Verifier {
    pub fn new(anchors: Vec<TrustBundle>, expected: Expectations) -> Self {
        Self { anchors, expected, ..Self::default() }
    }

    pub fn check_line(&mut self, at: &LinePlace, line: &[u8]) {
        let line = trim_line(line);
        if line.is_empty() {
            return;
        }
        let Some(signed) = SignedLine::parse(line) else { return self.check_unsigned(at, line) };
        self.end_unsigned(self.head.is_none() && signed.link.sequence == 1);
        let Some(certificate) = signed.signer(line) else {
            self.end_untrusted();
            self.is_after_changed_line = true;
            let text = "the line was changed: its signature does not match";
            return self.report(FindingKind::Error, Some(at), text);
        };
        if signed.hash.parse().is_ok_and(|hash| !self.seen.insert(hash)) {
            let text = format!("this is a copy of entry {}", signed.link.sequence);
            return self.report(FindingKind::Warning, Some(at), text);
        }
        self.end_partial(line);
        if !self.check_link(at, &signed) {
            return;
        }
        if signed.record.gap_through.is_some() {
            self.report(FindingKind::Warning, Some(at), signed.record.summary.clone());
        }
        self.check_signer(at, &signed, certificate);
        self.head = Some(signed);
    }

    pub fn finish(mut self) -> Verification {
        self.end_unsigned(self.head.is_none());
        self.end_untrusted();
        for (at, _) in std::mem::take(&mut self.partial) {
            let text = "the log ends in a partial line, which cannot be verified";
            self.report(FindingKind::Warning, Some(&at), text);
        }
        if self.head.is_none() {
            self.report(FindingKind::Error, None, "the log has no signed line");
        }
        let Expectations { checkpoint, through } = self.expected.clone();
        if let Some(hash) = checkpoint.filter(|hash| !self.seen.contains(hash)) {
            let text = format!("no line has the hash {hash}: the log was cut or replaced");
            self.report(FindingKind::Error, None, text);
        }
        if let Some(revision) = through.filter(|it| self.result.last_revision < Some(*it)) {
            let text = format!("the log ends before revision {revision}");
            self.report(FindingKind::Error, None, text);
        }
        let verdict = match (&self.result.errors[..], &self.result.warnings[..]) {
            ([], []) => AuditVerdict::Verified,
            ([], _) => AuditVerdict::Incomplete,
            ([_, ..], _) => AuditVerdict::Failed,
        };
        Verification { verdict, ..self.result }
    }

    fn check_unsigned(&mut self, at: &LinePlace, line: &[u8]) {
        let revision = serde_json::from_slice::<AuditRecord>(line).map(|record| record.revision);
        match revision {
            Ok(revision) => {
                // An earlier release did not repeat a partial line byte for byte.
                let earlier = std::mem::take(&mut self.partial);
                let start = earlier.first().map_or(at, |(at, _)| at);
                count_line(&mut self.unsigned, start, revision, 1 + earlier.len() as u64);
            }
            Err(_) if self.partial.len() < limits::AUDIT_PARTIAL_LINES_MAX => {
                self.partial.push((at.clone(), line.to_vec()));
            }
            Err(_) => self.report(FindingKind::Error, Some(at), "this is not an audit log entry"),
        }
    }

    /// Unsigned lines can be from an earlier release only if the chain begins after them.
    fn end_unsigned(&mut self, is_before_chain: bool) {
        let Some(LineRun { start, mut count, .. }) = self.unsigned.take() else { return };
        if is_before_chain {
            count += std::mem::take(&mut self.partial).len() as u64;
            let text = format!(
                "{} without a signature, as earlier releases wrote them, cannot be verified",
                lines(count)
            );
            return self.report(FindingKind::Warning, Some(&start), text);
        }
        let text = format!("{} without a signature: inserted, or changed", lines(count));
        self.report(FindingKind::Error, Some(&start), text);
    }

    fn end_partial(&mut self, next: &[u8]) {
        for (at, partial) in std::mem::take(&mut self.partial) {
            if next.starts_with(&partial) {
                let text = "a write was interrupted; the next entry repeats this line in full";
                self.report(FindingKind::Note, Some(&at), text);
            } else {
                let text = "this is not an audit log entry: it was inserted, or changed";
                self.report(FindingKind::Error, Some(&at), text);
            }
        }
    }

    fn end_untrusted(&mut self) {
        let Some(LineRun { start, count, .. }) = self.untrusted.take() else { return };
        let text = format!(
            "{} signed by no control plane node of the given CAs: forged, from another \
             federation, or from after a CA rotation",
            lines(count)
        );
        self.report(FindingKind::Error, Some(&start), text);
    }

    /// Checks that the line follows the head. Returns whether it becomes the new head.
    fn check_link(&mut self, at: &LinePlace, line: &SignedLine) -> bool {
        let sequence = line.link.sequence;
        if std::mem::take(&mut self.is_after_changed_line) {
            return true;
        }
        let Some(head) = &self.head else {
            let checkpoint = self.expected.checkpoint.map(|hash| hash.to_string());
            if checkpoint.is_some() && checkpoint == line.link.previous {
                self.expected.checkpoint = None;
            } else if sequence > 1 {
                let text = format!("the log starts at entry {sequence}; earlier ones are not here");
                self.report(FindingKind::Warning, Some(at), text);
            }
            return true;
        };
        if line.link.previous.as_ref() == Some(&head.hash) {
            return true;
        }
        let last = head.link.sequence;
        let is_same_chain = head.link.chain_started == line.link.chain_started;
        let is_earlier = is_same_chain && sequence <= last;
        let (kind, text) = if is_earlier {
            (FindingKind::Error, format!("entry {sequence} is out of order, after entry {last}"))
        } else if sequence == 1 {
            let text = "a new chain starts, as after the loss of a data directory; entries may be \
                        missing before it";
            (FindingKind::Warning, text.into())
        } else if is_same_chain && sequence - last > 1 {
            let missing = lines(sequence - last - 1);
            let text = format!("{missing} removed or moved, between entries {last} and {sequence}");
            (FindingKind::Error, text)
        } else {
            let text = "does not continue the entry before it; is it from another node's log?";
            (FindingKind::Error, format!("entry {sequence} {text}"))
        };
        self.end_untrusted();
        self.report(kind, Some(at), text);
        !is_earlier
    }

    fn check_signer(&mut self, at: &LinePlace, line: &SignedLine, certificate: Vec<u8>) {
        let known = self.signer.take().filter(|signer| signer.certificate == certificate);
        let mut signer = known.unwrap_or_else(|| LineSigner::check(certificate, &self.anchors));
        let AuditRecord { time, revision, gap_through, .. } = line.record;
        if let Some(expired) = signer.not_after.take_if(|not_after| time > *not_after) {
            let text = format!("the certificate that signed this line had expired at {expired}");
            self.report(FindingKind::Warning, Some(at), text);
        }
        if let Some(id) = &signer.id {
            let earlier = self.untrusted.take();
            let result = &mut self.result;
            result.verified_lines += 1 + earlier.as_ref().map_or(0, |run| run.count);
            result.signers.insert(id.clone());
            result.first_revision.get_or_insert(earlier.map_or(revision, |run| run.revision));
            result.last_revision = result.last_revision.max(Some(revision)).max(gap_through);
            (result.last_time, result.last_hash) = (Some(time), Some(line.hash.clone()));
        } else {
            count_line(&mut self.untrusted, at, revision, 1);
        }
        self.signer = Some(signer);
    }

    fn report(&mut self, kind: FindingKind, at: Option<&LinePlace>, text: impl Into<String>) {
        let findings = match kind {
            FindingKind::Error => &mut self.result.errors,
            FindingKind::Warning => &mut self.result.warnings,
            FindingKind::Note => &mut self.result.notes,
        };
        if findings.len() < limits::AUDIT_FINDINGS_MAX {
            findings.push(AuditFinding { at: at.cloned(), text: text.into() });
        } else {
            self.result.omitted += 1;
        }
    }
}

impl LineSigner {
    /// Checks a certificate as of its last valid moment, because a log outlives its certificates.
    fn check(certificate: Vec<u8>, anchors: &[TrustBundle]) -> Self {
        let chain = [CertificateDer::from(certificate.clone())];
        let node = ExpectedPeer::Component { domain: bridge_trust_domain(), role: Role::Member };
        let not_after = peer::not_after(&chain).ok();
        let verify = |bundle: &TrustBundle| peer::verify(&chain, bundle, &node, not_after?).ok();
        Self { id: anchors.iter().find_map(verify), certificate, not_after }
    }
}

fn count_line(run: &mut Option<LineRun>, at: &LinePlace, revision: Revision, count: u64) {
    run.get_or_insert_with(|| LineRun { start: at.clone(), revision, count: 0 }).count += count;
}

fn lines(count: u64) -> String {
    if count == 1 { "1 line".into() } else { format!("{count} lines") }
}
