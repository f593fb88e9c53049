//! Tests the `Raft` handle and its thread, with one node in a real directory.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::limits::RAFT_COMMAND_BYTES_MAX;
use bytes::Bytes;

use super::super::disk::RaftDir;
use super::super::disk::memory::MemoryDisk;
use super::super::inbox::Inbox;
use super::super::transport::NoPeers;
use super::super::transport::forward::LeaderForwarder;
use super::super::{
    Error, FatalError, Raft, RaftEvent, RaftOptions, RaftRole, RaftTiming, StartMode,
};
use super::cluster::{Words, id};

#[tokio::test]
async fn a_member_responds_stops_and_restarts() {
    let dir = tempfile::tempdir().expect("a temporary folder");
    let raft = start(dir.path(), StartMode::Bootstrap);
    let proposals = (0..100).map(|number| raft.propose(Bytes::from(format!("w{number}"))));
    for answer in futures::future::join_all(proposals).await {
        answer.expect("a leader");
    }
    let read = raft.read_index().await.expect("a leader");
    assert!(read >= 100);
    assert_eq!(raft.status().borrow().role, RaftRole::Leader);
    raft.stop().await;
    assert_eq!(raft.propose(Bytes::from("late")).await, Err(Error::Shutdown));

    let again = start(dir.path(), StartMode::Resume);
    let applied = again.propose(Bytes::from("more")).await.expect("a leader");
    assert!(applied.index > read);
    again.stop().await;
}

#[tokio::test]
async fn an_oversized_command_is_rejected() {
    let dir = tempfile::tempdir().expect("a temporary folder");
    let raft = start(dir.path(), StartMode::Bootstrap);
    let largest = raft.propose(Bytes::from(vec![b'x'; RAFT_COMMAND_BYTES_MAX])).await;
    largest.expect("a command of the largest size");
    let size = RAFT_COMMAND_BYTES_MAX + 1;
    let refused = raft.propose(Bytes::from(vec![b'x'; size])).await;
    assert_eq!(refused, Err(Error::TooLarge { size, max: RAFT_COMMAND_BYTES_MAX }));
    raft.stop().await;
}

#[tokio::test]
async fn a_failed_flush_is_reported_once_and_nothing_is_acknowledged() {
    let disk = MemoryDisk::default();
    let (failed, failure) = tokio::sync::oneshot::channel();
    let options = options(StartMode::Bootstrap);
    let on_failure = |failure| {
        // The test may be over.
        let _ = failed.send(failure);
    };
    let raft =
        Raft::start(Box::new(disk.clone()), options, Words::default(), |_| NoPeers, on_failure)
            .expect("an empty disk");
    raft.propose(Bytes::from("one")).await.expect("a leader");
    disk.fail_next_sync();
    assert_eq!(raft.propose(Bytes::from("two")).await, Err(Error::Timeout));
    assert!(matches!(failure.await.expect("a report"), FatalError::Log(_)));
}

#[tokio::test]
async fn a_proposal_in_flight_at_shutdown_has_an_unknown_outcome() {
    let dir = tempfile::tempdir().expect("a temporary folder");
    let (raft, inbox) = with_test_queue(&start(dir.path(), StartMode::Bootstrap));
    let forward = LeaderForwarder::new(raft, Arc::new(|_| None));
    let mut proposed = std::pin::pin!(forward.propose(Bytes::from("last")));
    assert!(futures::poll!(proposed.as_mut()).is_pending());
    // Takes the proposal and drops it without a response.
    assert!(matches!(inbox.receive(Duration::ZERO, 0)[..], [RaftEvent::Propose { .. }]));
    let answer = proposed.await;
    assert_eq!(answer, Err(Error::Timeout), "`Shutdown` would say that nothing happened");
}

#[tokio::test]
async fn the_report_of_a_failed_snapshot_waits_for_room_in_the_queue() {
    let dir = tempfile::tempdir().expect("a temporary folder");
    let (raft, inbox) = with_test_queue(&start(dir.path(), StartMode::Bootstrap));
    while inbox.try_send(RaftEvent::Stop).is_ok() {}
    let mut reported = std::pin::pin!(raft.report_snapshot(id(2), false));
    assert!(futures::poll!(reported.as_mut()).is_pending(), "the queue is full");
    while !inbox.receive(Duration::ZERO, 0).is_empty() {}
    reported.await;
    let events = inbox.receive(Duration::ZERO, 0);
    assert!(matches!(events[..], [RaftEvent::SnapshotSent { delivered: false, .. }]));
}

/// The same handle with a queue that the test reads in place of the thread.
fn with_test_queue(raft: &Raft) -> (Raft, Arc<Inbox>) {
    let inbox = Arc::<Inbox>::default();
    (Raft { events: inbox.clone(), ..raft.clone() }, inbox)
}

fn start(dir: &Path, start: StartMode) -> Raft {
    let on_failure = |failure| panic!("{failure}");
    let disk = Box::new(RaftDir::open(dir).expect("a folder of our own"));
    Raft::start(disk, options(start), Words::default(), |_| NoPeers, on_failure)
        .expect("a good log, or none")
}

fn options(start: StartMode) -> RaftOptions {
    let mut options = RaftOptions::new(id(1), start);
    options.timing = RaftTiming { tick: Duration::from_millis(5), ..RaftTiming::default() };
    options
}
