//! The audit log: one JSON line or OTLP log record per revision, including rejected writes. It
//! outlives the bounded history.
//!
//! ```text
//!   state ──(new revision)──> entries after the last one logged ──> file or collector
//!                                                 └──> `audit` in the data directory
//! ```
//!
//! Each node with `auditLog` set writes its own log, and resumes at its last position after a
//! restart.

use std::io::Write as _;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;

use anyhow::Context as _;
use rialto_types::api::HistoryEntry;
use rialto_types::error::Chain;
use rialto_types::id::{Revision, Timestamp};
use rialto_wire::identity::file;
use rialto_wire::log_file::LogFile;
use rialto_wire::otlp::{
    Attributes, ExportMetrics, Exporter, OtlpLog, OtlpResource, Records, Severity,
};
use serde::Serialize;
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::config::{AuditLogTarget, Config};
use crate::limits;
use crate::store::Store;

pub(crate) struct AuditLog {
    output: AuditSink,
    /// The last revision that was logged. It is persisted at `position_path`.
    last_logged: Option<Revision>,
    position_path: PathBuf,
    /// Whether the last attempt failed.
    is_broken: bool,
}

enum AuditSink {
    Off,
    File(Arc<Mutex<LogFile>>),
    Collector(Exporter),
}

/// A history entry without the changed documents. `rialto history REVISION` shows those.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct AuditRecord<'a> {
    time: Timestamp,
    revision: Revision,
    actor: &'a str,
    reason: Option<&'a str>,
    summary: &'a str,
    /// The kind and name of each changed object.
    objects: Vec<String>,
    refused: Option<&'a str>,
}

impl AuditLog {
    pub(crate) fn start(config: &Config, exported: &ExportMetrics) -> anyhow::Result<Self> {
        let output = match &config.audit_log {
            AuditLogTarget::Off => AuditSink::Off,
            AuditLogTarget::File(path) => {
                let opened = LogFile::open(path.clone());
                let failed = || format!("cannot open the audit log `{}`", path.display());
                AuditSink::File(Arc::new(Mutex::new(opened.with_context(failed)?)))
            }
            AuditLogTarget::Otlp => {
                let id = config.id.clone();
                let source = OtlpResource { component: "rialto-bridge", id, cluster: None };
                let collector = config.otlp.as_ref().context("`auditLog: otlp` needs `otlp`")?;
                let exporter = Exporter::start(collector, &source, exported.clone());
                AuditSink::Collector(exporter.context("`otlp` does not name a usable collector")?)
            }
        };
        let position_path = config.data.join("audit");
        let persisted = std::fs::read_to_string(&position_path).ok();
        let last_logged = persisted.and_then(|text| text.trim().parse().ok());
        Ok(Self { output, last_logged, position_path, is_broken: false })
    }

    /// Logs every new revision. Never returns.
    pub(crate) async fn run(&mut self, store: &Store) {
        if matches!(self.output, AuditSink::Off) {
            return std::future::pending().await;
        }
        let mut revision = store.watch();
        loop {
            self.catch_up(store).await;
            // Also poll, because a rejected write does not notify the revision watch.
            if let Ok(Err(_)) = timeout(limits::AUDIT_POLL_INTERVAL, revision.changed()).await {
                return std::future::pending().await;
            }
        }
    }

    /// Logs the new entries. After a failure, the next call retries them.
    async fn catch_up(&mut self, store: &Store) {
        let result = self.write_new_entries(store).await;
        let was_broken = std::mem::replace(&mut self.is_broken, result.is_err());
        if let Err(error) = &result
            && !was_broken
        {
            tracing::warn!(error = %Chain(&**error), "the audit log cannot be written; retrying");
        }
    }

    async fn write_new_entries(&mut self, store: &Store) -> anyhow::Result<()> {
        let pending = entries_after(store, self.last_logged);
        let Some(newest) = pending.last().map(|entry| entry.revision) else { return Ok(()) };
        match &mut self.output {
            AuditSink::Off => {}
            AuditSink::File(file) => {
                let mut lines = Vec::new();
                for entry in &pending {
                    serde_json::to_writer(&mut lines, &AuditRecord::from_entry(entry))?;
                    lines.push(b'\n');
                }
                write_on_thread(file, lines).await?;
            }
            AuditSink::Collector(exporter) => {
                exporter.sender().send(Records::Logs(pending.iter().map(to_otlp_log).collect()));
            }
        }
        self.last_logged = Some(newest);
        file::write_private(&self.position_path, newest.to_string().as_bytes())?;
        Ok(())
    }

    /// Flushes the remaining records.
    pub(crate) async fn finish(self) {
        if let AuditSink::Collector(exporter) = self.output {
            exporter.flush_and_stop().await;
        }
    }
}

/// Writes on a separate thread, so that a hung disk blocks nothing else.
async fn write_on_thread(file: &Arc<Mutex<LogFile>>, lines: Vec<u8>) -> anyhow::Result<()> {
    let (sender, written) = oneshot::channel();
    let file = Arc::clone(file);
    thread::Builder::new().name("audit".into()).spawn(move || {
        let mut file = file.lock().unwrap_or_else(PoisonError::into_inner);
        // The caller may be gone.
        let _ = sender.send(file.write_all(&lines));
    })?;
    Ok(written.await??)
}

/// Returns the history entries after `last`, oldest first.
fn entries_after(store: &Store, last: Option<Revision>) -> Vec<HistoryEntry> {
    let state = store.read();
    let entries = state.history_entries();
    let later = entries.take_while(|entry| last.is_none_or(|last| entry.revision > last));
    let mut pending: Vec<HistoryEntry> = later.cloned().collect();
    pending.reverse();
    pending
}

impl<'a> AuditRecord<'a> {
    fn from_entry(entry: &'a HistoryEntry) -> Self {
        Self {
            time: entry.time,
            revision: entry.revision,
            actor: &entry.actor,
            reason: entry.reason.as_deref(),
            summary: &entry.summary,
            objects: entry.changes.iter().map(|change| change.key.to_string()).collect(),
            refused: entry.refused.as_deref(),
        }
    }
}

fn to_otlp_log(entry: &HistoryEntry) -> OtlpLog {
    let line = AuditRecord::from_entry(entry);
    let mut attributes: Attributes = vec![
        ("rialto.revision", line.revision.to_string().into()),
        ("user.id", line.actor.into()),
        ("rialto.objects", line.objects.join(", ").into()),
    ];
    attributes.extend(line.reason.map(|reason| ("rialto.reason", reason.into())));
    attributes.extend(line.refused.map(|refused| ("rialto.refused", refused.into())));
    OtlpLog {
        unix_ns: line.time.unix_ms * 1_000_000,
        severity: if line.refused.is_some() { Severity::Warn } else { Severity::Info },
        event: "rialto.change",
        text: line.summary.to_owned(),
        attributes,
        context: None,
    }
}

#[cfg(test)]
mod tests;
