//! Tells `rialto check` when the process lacks file descriptors, or a reader of its access log.

use std::fs::File;

use nix::errno::Errno;
use rialto_types::finding::{Finding, FindingLevel};

use crate::metrics::Metrics;

/// Opens a file, because accepts and connects fail in too many places to report from each.
pub(super) fn check_open_files(metrics: &Metrics) {
    let error = File::open("/").err().and_then(|it| it.raw_os_error()).map(Errno::from_raw);
    if matches!(error, Some(Errno::EMFILE | Errno::ENFILE)) {
        let text = "no file descriptor is free, so new connections wait or fail";
        let finding = Finding::new("open files", FindingLevel::Failed, text)
            .with_fix("raise the hard limit (`LimitNOFILE` in systemd), or add gateways");
        metrics.recent_failures.record("open files".into(), finding);
    }
}

pub(super) fn report_dropped_lines(metrics: &Metrics) {
    let text = "lines are dropped, because the output is full or too slow";
    let finding = Finding::new("access log", FindingLevel::Warning, text)
        .with_fix("check the disk, or the program that reads standard output");
    metrics.recent_failures.record("access log".into(), finding);
}
