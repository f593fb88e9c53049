use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;

use super::*;

fn proposal(bytes: usize) -> RaftEvent {
    RaftEvent::Propose { command: vec![0; bytes].into(), reply: oneshot::channel().0 }
}

fn wakes<const N: usize>(deferrable_bytes: Option<u64>, events: [RaftEvent; N]) -> [bool; N] {
    let mut queue = EventQueue { deferrable_bytes, ..EventQueue::default() };
    events.map(|event| queue.push(event).expect("room"))
}

#[test]
fn a_sleeping_thread_is_woken_once_by_the_first_event_that_it_can_act_on() {
    assert_eq!(wakes(None, [proposal(1), RaftEvent::Stop]), [false, false]);
    assert_eq!(wakes(Some(0), [proposal(0), proposal(1)]), [true, false]);
    assert_eq!(wakes(Some(10), [proposal(9), proposal(1)]), [false, true]);
    assert_eq!(wakes(Some(10), [proposal(1), RaftEvent::Stop]), [false, true]);
}

#[test]
fn a_full_inbox_refuses_events_until_a_batch_is_taken() {
    let inbox = Inbox::default();
    for _ in 0..RAFT_EVENTS_MAX {
        inbox.try_send(proposal(1)).expect("room");
    }
    assert_eq!(inbox.try_send(proposal(1)), Err(InboxError::Full));
    assert_eq!(inbox.receive(Duration::ZERO, u64::MAX).len(), RAFT_EVENTS_PER_BATCH_MAX);
    assert_eq!(inbox.try_send(proposal(1)), Ok(()));
}

#[test]
fn closing_fails_queued_and_later_requests() {
    let inbox = Inbox::default();
    let (reply, mut response) = oneshot::channel();
    inbox.try_send(RaftEvent::Read { reply }).expect("room");
    inbox.close();
    assert_eq!(response.try_recv(), Err(TryRecvError::Closed));
    assert_eq!(inbox.try_send(RaftEvent::Stop), Err(InboxError::Closed));
}

#[test]
fn a_pause_ends_although_the_writers_do_not_return() {
    let inbox = Inbox::default();
    inbox.try_send(proposal(1)).expect("room");
    assert_eq!(inbox.receive_after_yielding(64).len(), 1);
}
