//! Converts a line of the audit log to an OpenTelemetry log record.

use rialto_rest::audit::SignedLine;
use rialto_wire::otlp::{Attributes, OtlpLog, Severity, Value};

pub(super) fn to_otlp_log(line: &str) -> Option<OtlpLog> {
    let SignedLine { record, link, hash, .. } = SignedLine::parse(line.as_bytes())?;
    let is_warning = record.refused.is_some() || record.gap_through.is_some();
    let mut attributes: Attributes = vec![
        ("rialto.revision", record.revision.to_string().into()),
        ("user.id", record.actor.into()),
        ("rialto.objects", record.objects.join(", ").into()),
        ("rialto.audit.chain_started", link.chain_started.to_string().into()),
        ("rialto.audit.sequence", Value::Number(link.sequence.try_into().unwrap_or(i64::MAX))),
        ("rialto.audit.hash", hash.into()),
        // Not truncated like other texts: these are the signed bytes.
        ("log.record.original", Value::Text(line.to_owned())),
    ];
    let optional = [
        ("rialto.reason", record.reason),
        ("rialto.refused", record.refused),
        ("rialto.audit.previous", link.previous),
        ("rialto.audit.gap_through", record.gap_through.map(|through| through.to_string())),
    ];
    attributes.extend(optional.into_iter().filter_map(|(name, text)| Some((name, text?.into()))));
    Some(OtlpLog {
        unix_ns: record.time.unix_ms * 1_000_000,
        severity: if is_warning { Severity::Warn } else { Severity::Info },
        event: "rialto.change",
        text: record.summary,
        attributes,
        context: None,
    })
}
