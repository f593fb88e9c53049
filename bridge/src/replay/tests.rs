use std::fs;

use super::*;
use crate::store::tests::{reported, stored};

#[test]
fn a_replay_reaches_the_nodes_state_and_leaves_its_directory_unchanged() {
    for number in 1..=7 {
        let format = &format!("format-{number}");
        let dir = stored(format);
        let log = dir.path().join("raft/log-0000000001.wal");
        let before = fs::read(&log).expect("a log");
        let mut replay = LogReplay::open(dir.path()).expect("a member's folder");
        let steps: Vec<ReplayStep> = replay.by_ref().map(|step| step.expect("a command")).collect();
        assert!(steps.is_sorted_by_key(|step| step.index) && !steps.is_empty(), "{format}");
        let history = serde_json::to_value(replay.state().history(100)).expect("JSON");
        assert_eq!(history, reported(format), "{format}");
        assert_eq!(fs::read(&log).expect("a log"), before, "{format}");
    }
}

#[test]
fn a_directory_without_a_log_is_reported() {
    let dir = tempfile::tempdir().expect("a folder");
    let reported = LogReplay::open(dir.path()).expect_err("nothing to read").to_string();
    assert!(reported.contains("holds no log"), "{reported}");
}
