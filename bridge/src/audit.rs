//! The audit log: one signed JSON line or OTLP log record for each write, refused write and
//! sign-in. It outlives the bounded history.
//!
//! ```text
//!   state ──(new entries)──> sign ──> `audit-chain` in the data directory ──> file or collector
//! ```
//!
//! Each node with `auditLog` set writes its own chain of lines (`rialto_rest::audit`), and
//! continues it after a restart.

mod otlp;
mod writer;

use std::sync::{Arc, Mutex};
use std::thread;

use anyhow::Context as _;
use rialto_types::error::Chain;
use rialto_types::finding::{Finding, FindingLevel};
use rialto_wire::identity::Identity;
use rialto_wire::log_file::LogFile;
use rialto_wire::otlp::{ExportMetrics, Exporter, OtlpResource};
use tokio::sync::{oneshot, watch};
use tokio::time::timeout;

use crate::config::{AuditLogTarget, Config};
use crate::limits;
use crate::mutex::lock;
use crate::store::Store;
use writer::{AuditSink, ChainWriter};

pub(crate) struct AuditLog {
    /// `None` if the log is off.
    writer: Option<Arc<Mutex<ChainWriter>>>,
    exporter: Option<Exporter>,
    /// The Raft index of the last state whose entries were all written.
    logged_index: Option<u64>,
    /// Set if the last attempt failed.
    finding: Option<Finding>,
}

impl AuditLog {
    pub(crate) fn start(
        config: &Config,
        identity: &Identity,
        exported: &ExportMetrics,
    ) -> anyhow::Result<Self> {
        let mut exporter = None;
        let sink = match &config.audit_log {
            AuditLogTarget::Off => None,
            AuditLogTarget::File(path) => {
                let opened = LogFile::open(path.clone());
                let failed = || format!("cannot open the audit log `{}`", path.display());
                Some(AuditSink::File(opened.with_context(failed)?))
            }
            AuditLogTarget::Otlp => {
                let id = config.id.clone();
                let source = OtlpResource { component: "rialto-bridge", id, cluster: None };
                let collector = config.otlp.as_ref().context("`auditLog: otlp` needs `otlp`")?;
                let started = Exporter::start(collector, &source, exported.clone());
                let started = started.context("`otlp` does not name a usable collector")?;
                Some(AuditSink::Collector(exporter.insert(started).sender()))
            }
        };
        let writer = sink.map(|sink| ChainWriter::resume(config, identity.clone(), sink));
        let writer = writer.map(|writer| Arc::new(Mutex::new(writer)));
        Ok(Self { writer, exporter, logged_index: None, finding: None })
    }

    /// Logs every new entry, and reports a failure in `finding`. Never returns.
    pub(crate) async fn run(&mut self, store: &Store, finding: &watch::Sender<Option<Finding>>) {
        if self.writer.is_none() {
            return std::future::pending().await;
        }
        let mut revision = store.watch_history();
        loop {
            self.catch_up(store).await;
            finding.send_replace(self.finding.clone());
            // The timeout retries after a failure.
            let changed = match self.finding {
                Some(_) => timeout(limits::AUDIT_RETRY_INTERVAL, revision.changed()).await,
                None => Ok(revision.changed().await),
            };
            if let Ok(Err(_)) = changed {
                return std::future::pending().await;
            }
        }
    }

    /// Logs the new entries. After a failure, the next call retries them.
    async fn catch_up(&mut self, store: &Store) {
        let Err(error) = self.write_new_entries(store).await else {
            self.finding = None;
            return;
        };
        if self.finding.is_none() {
            tracing::warn!(error = %Chain(&*error), "the audit log cannot be written; retrying");
        }
        let text = format!("it cannot be written: {error:#}");
        let fix = "make the path in `auditLog` writable; the node then writes the missing entries";
        self.finding = Some(Finding::new("audit log", FindingLevel::Warning, text).with_fix(fix));
    }

    /// Writes on a separate thread, so that a hung disk blocks nothing else.
    async fn write_new_entries(&mut self, store: &Store) -> anyhow::Result<()> {
        let index = Some(store.read().applied_index());
        let Some(writer) = self.writer.clone().filter(|_| index != self.logged_index) else {
            return Ok(());
        };
        let state = store.copy();
        let (sender, written) = oneshot::channel();
        thread::Builder::new().name("audit".into()).spawn(move || {
            // The caller may be gone.
            let _ = sender.send(lock(&writer).catch_up(&state));
        })?;
        written.await??;
        self.logged_index = index;
        Ok(())
    }

    /// Logs and flushes the remaining entries.
    pub(crate) async fn finish(mut self, store: &Store) {
        if timeout(limits::AUDIT_FINISH_TIMEOUT, self.catch_up(store)).await.is_err() {
            tracing::warn!("the audit log is slow; its last entries follow at the next start");
        }
        if let Some(exporter) = self.exporter {
            exporter.flush_and_stop().await;
        }
    }
}

#[cfg(test)]
mod tests;
