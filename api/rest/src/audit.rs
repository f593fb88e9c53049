//! The lines of the audit log, which a control plane node writes and `rialto audit verify` reads.
//!
//! ```text
//!   {"time":…,"actor":…,"sequence":7,"previous":HASH,"certificate":LEAF  ,"signature":SIGNATURE}
//!   └──────────── hashed for the next line, and signed ───────────────┘
//! ```
//!
//! The signature covers bytes, so there is no canonical JSON to agree on. Every line has its
//! certificate, so a file can be cut or rotated anywhere and still be checked.

mod verify;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rialto_types::api::{HistoryEntry, ObjectChange};
use rialto_types::id::{Revision, Timestamp};
use rialto_types::object::Document;
use rialto_wire::digest::{hex, sha256};
use rialto_wire::identity::{Svid, signature};
use serde::{Deserialize, Serialize};
use serde_json::json;

pub use verify::{AuditFinding, AuditVerdict, Expectations, LinePlace, Verification, Verifier};

const SIGNATURE_CONTEXT: &str = "rialto audit log 1\n";
const SIGNATURE_START: &str = ",\"signature\":\"";
const SIGNATURE_END: &str = "\"}";

/// What a line says: a history entry with digests in place of its documents, or a gap.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AuditRecord {
    pub time: Timestamp,
    pub revision: Revision,
    pub actor: String,
    pub reason: Option<String>,
    pub summary: String,
    /// The kind and name of each changed object.
    pub objects: Vec<String>,
    pub refused: Option<String>,
    /// In the order of `objects`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub digests: Vec<ChangeDigests>,
    /// Entries after `revision`, up to this one, may have left the history before they were logged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gap_through: Option<Revision>,
}

/// The digests of an object around a change; `None` where it did not exist.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeDigests {
    pub before: Option<String>,
    pub after: Option<String>,
}

/// A line's place in its chain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ChainLink {
    /// When the node began the chain. A node that loses its data directory begins another.
    pub chain_started: Timestamp,
    /// Counts the chain's lines, from 1.
    pub sequence: u64,
    /// The hash of the line before; `None` in the first.
    pub previous: Option<String>,
}

/// A signed line, and what it says.
#[derive(Debug, Clone)]
pub struct SignedLine {
    pub record: AuditRecord,
    pub link: ChainLink,
    /// The SHA-256 of the signed bytes, in hex.
    pub hash: String,
    /// The signer's certificate, in base64 DER.
    certificate: String,
}

#[derive(Serialize, Deserialize)]
struct SignedFields {
    #[serde(flatten)]
    record: AuditRecord,
    #[serde(flatten)]
    link: ChainLink,
    certificate: String,
}

impl AuditRecord {
    pub fn from_entry(entry: &HistoryEntry) -> Self {
        let digests = |change: &ObjectChange| ChangeDigests {
            before: change.before.as_deref().map(document_digest),
            after: change.after.as_deref().map(document_digest),
        };
        Self {
            time: entry.time,
            revision: entry.revision,
            actor: entry.actor.clone(),
            reason: entry.reason.clone(),
            summary: entry.summary.clone(),
            objects: entry.changes.iter().map(|change| change.key.to_string()).collect(),
            refused: entry.refused.clone(),
            digests: entry.changes.iter().map(digests).collect(),
            gap_through: None,
        }
    }

    /// Records that entries after `after`, up to `through`, may be missing.
    pub fn gap(actor: String, after: Revision, through: Revision, now: Timestamp) -> Self {
        let summary = format!(
            "entries after revision {after}, up to {through}, may have left the history before \
             this node logged them"
        );
        Self {
            time: now,
            revision: after,
            actor,
            reason: None,
            summary,
            objects: Vec::new(),
            refused: None,
            digests: Vec::new(),
            gap_through: Some(through),
        }
    }
}

/// The SHA-256 of what `jq -cjS '{metadata, spec}'` prints for the document.
fn document_digest(document: &Document) -> String {
    let mut value = json!({ "metadata": document.metadata, "spec": document.spec });
    value.sort_all_objects();
    hex(&sha256(value.to_string().as_bytes()))
}

impl ChainLink {
    /// The link for the first line of a new chain.
    pub fn first(now: Timestamp) -> Self {
        Self { chain_started: now, sequence: 1, previous: None }
    }

    /// Makes `record` the line at this link, without a line break, and advances to the next link.
    pub fn sign(&mut self, record: AuditRecord, svid: &Svid) -> Result<String, signature::Error> {
        let certificate = STANDARD.encode(&svid.chain()[0]);
        let fields = SignedFields { record, link: self.clone(), certificate };
        let mut signed = serde_json::to_string(&fields).expect("a line has text keys only");
        // The closing brace follows the signature.
        signed.pop();
        let signature = signature::sign(svid, SIGNATURE_CONTEXT, signed.as_bytes())?;
        self.sequence += 1;
        self.previous = Some(hex(&sha256(signed.as_bytes())));
        Ok([&signed, SIGNATURE_START, &STANDARD.encode(signature), SIGNATURE_END].concat())
    }
}

impl SignedLine {
    /// Parses a line without checking its signature; `None` if it is not a signed line.
    pub fn parse(line: &[u8]) -> Option<Self> {
        let (signed, _) = split_signature(line)?;
        let SignedFields { record, link, certificate } = serde_json::from_slice(line).ok()?;
        Some(Self { record, link, hash: hex(&sha256(signed.as_bytes())), certificate })
    }

    /// Returns the certificate (DER) in `line`, which this was parsed from, if its key signed it.
    fn signer(&self, line: &[u8]) -> Option<Vec<u8>> {
        let (signed, encoded) = split_signature(line)?;
        let (certificate, made) = (STANDARD.decode(&self.certificate), STANDARD.decode(encoded));
        let (certificate, made) = (certificate.ok()?, made.ok()?);
        let is_valid =
            signature::is_valid(&certificate, SIGNATURE_CONTEXT, signed.as_bytes(), &made);
        is_valid.then_some(certificate)
    }
}

/// Splits a line into its signed text and its signature.
fn split_signature(line: &[u8]) -> Option<(&str, &str)> {
    std::str::from_utf8(line).ok()?.strip_suffix(SIGNATURE_END)?.rsplit_once(SIGNATURE_START)
}

/// Removes what Windows programs, and a power failure, add to a line.
pub fn trim_line(line: &[u8]) -> &[u8] {
    let line = line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(line);
    let end = line.iter().rposition(|byte| !b"\r\n\0".contains(byte));
    &line[..end.map_or(0, |last| last + 1)]
}

#[cfg(test)]
mod tests;
