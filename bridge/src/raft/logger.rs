//! Forwards the `raft` crate's logs to `tracing`, with info and debug lowered by one level.

use slog::{Drain, KV, Level, Logger, Never, OwnedKVList, Record, o};
use std::fmt::{Arguments, Write};

pub(super) fn logger() -> Logger {
    Logger::root(ToTracing, o!())
}

struct ToTracing;

impl Drain for ToTracing {
    type Ok = ();
    type Err = Never;

    fn log(&self, record: &Record<'_>, values: &OwnedKVList) -> Result<(), Never> {
        let detail = || format_record(record, values);
        match record.level() {
            Level::Critical | Level::Error => tracing::error!(detail = detail(), "raft"),
            Level::Warning => tracing::warn!(detail = detail(), "raft"),
            Level::Info => tracing::debug!(detail = detail(), "raft"),
            Level::Debug | Level::Trace => tracing::trace!(detail = detail(), "raft"),
        }
        Ok(())
    }
}

fn format_record(record: &Record<'_>, values: &OwnedKVList) -> String {
    let mut line = LineSerializer(record.msg().to_string());
    // Writing to a string cannot fail, and a value that cannot be printed is left out.
    let _ = record.kv().serialize(record, &mut line);
    let _ = values.serialize(record, &mut line);
    line.0
}

struct LineSerializer(String);

impl slog::Serializer for LineSerializer {
    fn emit_arguments(&mut self, key: slog::Key, value: &Arguments<'_>) -> slog::Result {
        write!(self.0, " {key}={value}").map_err(slog::Error::from)
    }
}
