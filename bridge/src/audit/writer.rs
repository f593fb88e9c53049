//! Signs new history entries and delivers them, so that no crash forks the chain.
//!
//! Signed lines are stored in the data directory before they are delivered. After a crash or a full
//! disk, the same bytes are delivered again. The chain never continues from what is in the log
//! file, because whoever can edit that file could then have their lines vouched for.

use std::io::Write as _;
use std::path::PathBuf;

use rialto_control::state::State;
use rialto_rest::audit::{AuditRecord, ChainLink};
use rialto_types::id::Revision;
use rialto_wire::identity::{Identity, file, now};
use rialto_wire::log_file::LogFile;
use rialto_wire::otlp::{OtlpSender, Records};
use serde::{Deserialize, Serialize};

use super::otlp::to_otlp_log;
use crate::config::Config;

pub(super) enum AuditSink {
    File(LogFile),
    Collector(OtlpSender),
}

pub(super) struct ChainWriter {
    sink: AuditSink,
    identity: Identity,
    actor: String,
    position: ChainPosition,
    position_path: PathBuf,
    /// Where earlier releases keep the last logged revision, and read it after a downgrade.
    revision_path: PathBuf,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ChainPosition {
    /// The last revision that was signed.
    revision: Revision,
    next: ChainLink,
    /// Signed lines that may not have been delivered.
    pending: Vec<String>,
}

impl ChainWriter {
    /// Continues the stored chain, or begins one after what an earlier release has logged.
    pub(super) fn resume(config: &Config, identity: Identity, sink: AuditSink) -> Self {
        let (position_path, revision_path) =
            (config.data.join("audit-chain"), config.data.join("audit"));
        let stored = std::fs::read(&position_path).ok();
        let position = stored.and_then(|bytes| serde_json::from_slice(&bytes).ok());
        let logged = std::fs::read_to_string(&revision_path).ok();
        let revision = logged.and_then(|text| text.trim().parse().ok()).unwrap_or_default();
        let mut position = position.unwrap_or_else(|| {
            tracing::info!("the audit log begins a new chain");
            ChainPosition { revision, next: ChainLink::first(now()), pending: Vec::new() }
        });
        // After a downgrade, the earlier release has logged further.
        position.revision = position.revision.max(revision);
        let actor = format!("member:{}", config.id);
        Self { sink, identity, actor, position, position_path, revision_path }
    }

    pub(super) fn catch_up(&mut self, state: &State) -> anyhow::Result<()> {
        // Nothing new is signed while a delivery fails, which limits the pending lines.
        if !self.position.pending.is_empty() {
            self.deliver(self.count_delivered())?;
        }
        let last = self.position.revision;
        let entries = state.entries_to_log().take_while(|entry| entry.revision > last);
        let mut records: Vec<AuditRecord> = entries.map(AuditRecord::from_entry).collect();
        let gap = state.history_gap_after(last);
        let newest = records.first().map(|record| record.revision);
        let Some(revision) = newest.max(gap) else { return Ok(()) };
        records
            .extend(gap.map(|through| AuditRecord::gap(self.actor.clone(), last, through, now())));
        let (svid, mut next) = (self.identity.svid(), self.position.next.clone());
        let lines = records.into_iter().rev().map(|record| next.sign(record, &svid));
        let pending = lines.collect::<Result<_, _>>()?;
        self.store(ChainPosition { revision, next, pending })?;
        self.deliver(0)
    }

    /// How many of the pending lines an interrupted delivery has put into the file.
    fn count_delivered(&self) -> usize {
        let AuditSink::File(log) = &self.sink else { return 0 };
        let pending = &self.position.pending;
        // Twice their size leaves room for partial lines.
        let tail = log.tail(2 * pending.iter().map(String::len).sum::<usize>());
        let mut written = tail.rsplit(|byte| *byte == b'\n');
        let last = written.find_map(|line| pending.iter().position(|it| it.as_bytes() == line));
        last.map_or(0, |at| at + 1)
    }

    fn deliver(&mut self, skipped: usize) -> anyhow::Result<()> {
        let lines = self.position.pending[skipped..].iter();
        match &mut self.sink {
            AuditSink::File(log) => {
                let text: String = lines.flat_map(|line| [line.as_str(), "\n"]).collect();
                log.reopen_if_moved()?;
                log.write_all(text.as_bytes())?;
                log.sync()?;
            }
            AuditSink::Collector(sender) => {
                sender.send(Records::Logs(lines.filter_map(|line| to_otlp_log(line)).collect()));
            }
        }
        let (revision, next) = (self.position.revision, self.position.next.clone());
        self.store(ChainPosition { revision, next, pending: Vec::new() })?;
        Ok(file::write_private(&self.revision_path, revision.to_string().as_bytes())?)
    }

    fn store(&mut self, position: ChainPosition) -> anyhow::Result<()> {
        file::write_private(&self.position_path, &serde_json::to_vec(&position)?)?;
        self.position = position;
        Ok(())
    }
}
