use std::fs;

use super::*;
use crate::store::tests::{stored, told};

#[test]
fn a_replay_reaches_the_nodes_state_and_leaves_its_directory_unchanged() {
    for number in 1..=7 {
        let format = &format!("format-{number}");
        let folder = stored(format);
        let log = folder.path().join("raft/log-0000000001.wal");
        let before = fs::read(&log).expect("a log");
        let mut replay = LogReplay::open(folder.path()).expect("a member's folder");
        let steps: Vec<ReplayStep> = replay.by_ref().map(|step| step.expect("a command")).collect();
        assert!(steps.is_sorted_by_key(|step| step.index) && !steps.is_empty(), "{format}");
        let history = serde_json::to_value(replay.state().history(100)).expect("JSON");
        assert_eq!(history, told(format), "{format}");
        assert_eq!(fs::read(&log).expect("a log"), before, "{format}");
    }
}

#[test]
fn a_directory_without_a_log_is_reported() {
    let folder = tempfile::tempdir().expect("a folder");
    let told = LogReplay::open(folder.path()).expect_err("nothing to read").to_string();
    assert!(told.contains("holds no log"), "{told}");
}
