//! The leader's pause between two group commits.

use super::*;
use crate::limits::RAFT_PAUSE_WRITERS_MIN;

#[test]
fn answered_writers_join_the_batch_of_those_that_waited() {
    let mut cluster = paused_with_waiting(RAFT_PAUSE_WRITERS_MIN);
    assert_eq!(cluster.words(1), ["first"]);
    let flushes = |cluster: &Cluster| [1, 2, 3].map(|it| cluster.disks[&it].sync_count());
    let before = flushes(&cluster);
    cluster.submit(1, "again");
    cluster.holds_pauses = false;
    cluster.settle(1);
    assert_eq!(cluster.messages_to(2), 1, "the append also announces the commit");
    cluster.deliver();
    assert_eq!(flushes(&cluster), [before[0] + 1, before[1] + 1, before[2]]);
    assert_eq!(cluster.words(2).len(), RAFT_PAUSE_WRITERS_MIN + 2, "without a heartbeat");
}

#[test]
fn few_writers_cause_no_pause() {
    let cluster = paused_with_waiting(RAFT_PAUSE_WRITERS_MIN - 2);
    assert_eq!(cluster.words(2).len(), RAFT_PAUSE_WRITERS_MIN - 1);
}

#[test]
fn a_write_that_was_answered_in_a_pause_survives_the_leader() {
    let mut cluster = paused_with_waiting(RAFT_PAUSE_WRITERS_MIN);
    cluster.kill(1);
    cluster.heal();
    cluster.tick(60);
    assert_eq!([cluster.words(2), cluster.words(3)], [["first"], ["first"]]);
}

/// Commits one write while others arrive. Member 3 is cut off, or its response would end the pause.
fn paused_with_waiting(writers: usize) -> Cluster {
    let mut cluster = Cluster::of_three();
    cluster.isolate(3);
    cluster.holds_pauses = true;
    cluster.submit(1, "first");
    cluster.settle(1);
    for number in 0..writers {
        cluster.submit(1, &format!("w{number}"));
    }
    cluster.deliver();
    cluster
}
