//! Tests what happens while a snapshot is being encoded.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::oneshot;

use super::super::disk::memory::MemoryDisk;
use super::super::transport::NoPeers;
use super::super::{
    BoxError, CommandResult, MembershipChange, Raft, RaftOptions, StartMode, StateEncoder,
    StateMachine,
};
use super::cluster::{Cluster, Words, id};

/// A leader that has just started a snapshot, which takes it 100 ticks.
fn encoding_leader() -> Cluster {
    let mut cluster = Cluster::new();
    (cluster.snapshot_interval, cluster.snapshot_ticks) = (10, 100);
    cluster.start(1, StartMode::Bootstrap).expect("an empty disk");
    for number in 0..12 {
        cluster.propose(1, &format!("w{number}"));
    }
    assert_eq!(cluster.status(1).snapshot_index, 1);
    cluster
}

#[test]
fn a_restart_applies_the_entries_that_followed_the_copy_once() {
    let mut cluster = encoding_leader();
    let words = cluster.words(1);
    cluster.tick(100);
    assert_eq!(cluster.status(1).snapshot_index, 11);
    assert!(cluster.status(1).applied > 11);
    cluster.kill(1);
    cluster.start(1, StartMode::Resume).expect("its own disk");
    assert_eq!(cluster.words(1), words);
}

#[test]
fn a_slow_snapshot_does_not_replace_a_later_one() {
    let mut cluster = encoding_leader();
    cluster.start(2, StartMode::Join).expect("an empty disk");
    cluster.add_learner(1, 2);
    cluster.tick(10);
    let for_the_learner = cluster.status(1).snapshot_index;
    assert!(for_the_learner > 11);
    cluster.tick(100);
    assert_eq!(cluster.status(1).snapshot_index, for_the_learner);
    cluster.kill(1);
    cluster.start(1, StartMode::Resume).expect("its own disk");
    assert_eq!(cluster.words(1), cluster.words(2));
}

/// Three voters with a short interval, led by member 1. Member 3 is down.
fn restarted_with_short_interval() -> Cluster {
    let mut cluster = Cluster::of_three();
    (1..=3).for_each(|member| cluster.kill(member));
    cluster.snapshot_interval = 10;
    for member in [1, 2] {
        cluster.start(member, StartMode::Resume).expect("its own disk");
    }
    cluster.tick(40);
    cluster
}

#[test]
fn a_slow_snapshot_does_not_replace_one_from_the_leader() {
    let mut cluster = restarted_with_short_interval();
    cluster.start(3, StartMode::Resume).expect("its own disk");
    cluster.tick(5);
    cluster.snapshot_ticks = 100;
    for number in 0..12 {
        cluster.propose(1, &format!("early{number}"));
    }
    cluster.isolate(3);
    cluster.snapshot_ticks = 0;
    for number in 0..2_200 {
        cluster.propose(1, &format!("w{number}"));
    }
    // Members 1 and 2 finish their slow snapshots, and compact their logs with the next ones.
    for member in [1, 2] {
        cluster.finish_snapshot(member);
        cluster.settle(member);
    }
    cluster.heal();
    cluster.tick(20);
    let received = cluster.status(3).snapshot_index;
    assert!(received > 2_000);
    assert!(cluster.finish_snapshot(3), "its own snapshot was still being encoded");
    assert_eq!(cluster.status(3).snapshot_index, received);
    cluster.kill(3);
    cluster.start(3, StartMode::Resume).expect("its own disk");
    cluster.tick(5);
    assert_eq!(cluster.words(3), cluster.words(1));
}

#[test]
fn a_slow_snapshot_does_not_bring_back_a_removed_member() {
    let mut cluster = restarted_with_short_interval();
    cluster.snapshot_ticks = 100;
    for number in 0..12 {
        cluster.propose(1, &format!("w{number}"));
    }
    let mut removed = cluster.change(1, MembershipChange::Remove(id(3)));
    let removed_at = removed.try_recv().expect("an answer").expect("a member");
    assert!(cluster.finish_snapshot(1));
    assert!(cluster.status(1).snapshot_index < removed_at);
    cluster.kill(1);
    cluster.start(1, StartMode::Resume).expect("its own disk");
    assert_eq!(cluster.voters(1), [1, 2]);
}

/// Its next snapshot is not encoded until the sender of `release` is dropped.
#[derive(Clone, Default)]
struct Blocking {
    words: Words,
    release: Arc<Mutex<Option<oneshot::Receiver<()>>>>,
}

impl StateMachine for Blocking {
    fn apply(&mut self, index: u64, command: &[u8]) -> Result<Box<dyn CommandResult>, BoxError> {
        self.words.apply(index, command)
    }

    fn snapshot(&self) -> StateEncoder {
        let release = self.release.lock().expect("no panic").take();
        let encode = self.words.snapshot();
        Box::new(move || {
            let _closed = release.map(oneshot::Receiver::blocking_recv);
            encode()
        })
    }

    fn restore(&mut self, index: u64, state: &[u8]) -> Result<(), BoxError> {
        self.words.restore(index, state)
    }
}

#[tokio::test]
async fn writes_are_answered_while_a_snapshot_is_encoded() {
    let mut options = RaftOptions::new(id(1), StartMode::Bootstrap);
    options.snapshot_interval_entries = 10;
    let machine = Blocking::default();
    let disk = Box::new(MemoryDisk::default());
    let on_failure = |failure| panic!("{failure}");
    let raft = Raft::start(disk, options, machine.clone(), |_| NoPeers, on_failure);
    let raft = raft.expect("an empty disk");
    let (blocker, release) = oneshot::channel();
    *machine.release.lock().expect("no panic") = Some(release);

    for number in 0..30 {
        raft.propose(Bytes::from(format!("w{number}"))).await.expect("an answer");
    }
    assert!(machine.release.lock().expect("no panic").is_none(), "a snapshot has started");
    let mut status = raft.status();
    assert_eq!(status.borrow().snapshot_index, 1);

    drop(blocker);
    let saved = status.wait_for(|status| status.snapshot_index > 1);
    drop(tokio::time::timeout(Duration::from_secs(60), saved).await.expect("a snapshot"));
    raft.stop().await;
}
