use super::*;

type Answer = oneshot::Receiver<Result<AppliedEntry, Error>>;

#[test]
fn a_reelected_leader_keeps_current_proposals_and_fails_stale_ones() {
    let mut requests = PendingRequests::new(MemberId::new(1).expect("an id"), 1);
    let mut before = [7, 8, 9].map(|index| propose(&mut requests, index, 1).1);
    let (id, mut now) = propose(&mut requests, 9, 3);
    let lost = || Err(Error::NotLeader { leader: None });
    assert_eq!(before[2].try_recv(), Ok(Err(Error::Timeout)), "another member may commit it");

    requests.complete_proposal(7, None, ProposalOutcome::without_result(), None);
    assert_eq!(before[0].try_recv(), Ok(lost()));
    assert_eq!(before[1].try_recv(), Ok(lost()));
    assert!(now.try_recv().is_err());
    requests.complete_proposal(9, Some(id), ProposalOutcome::without_result(), None);
    assert_eq!(now.try_recv(), Ok(Ok(AppliedEntry { index: 9, result: Box::new(Bytes::new()) })));
}

#[test]
fn a_proposal_of_an_earlier_term_can_outlive_one_of_a_later_term() {
    let mut requests = PendingRequests::new(MemberId::new(1).expect("an id"), 1);
    let [(first, _), (second, mut answer)] = [7, 8].map(|index| propose(&mut requests, index, 1));
    let _replacement = propose(&mut requests, 7, 3);
    // A member that kept the entries of term 1 has become leader.
    requests.complete_proposal(7, Some(first), ProposalOutcome::without_result(), None);
    requests.complete_proposal(8, Some(second), ProposalOutcome::without_result(), None);
    assert!(matches!(answer.try_recv(), Ok(Ok(AppliedEntry { index: 8, .. }))));
}

#[test]
fn the_leaders_commit_index_outlasts_a_read_that_timed_out() {
    let mut requests = PendingRequests::new(MemberId::new(1).expect("an id"), 1);
    requests.queue_read(oneshot::channel().0);
    let id = requests.start_read_batch().expect("a read waits");
    requests.confirm_reads(id, 5_000);
    requests.tick();
    requests.confirm_reads(id, 4_000);
    assert_eq!(requests.last_read_index(), 5_000);
}

fn propose(requests: &mut PendingRequests, index: u64, term: u64) -> (RequestId, Answer) {
    let (reply, answer) = oneshot::channel();
    let id = requests.next_id();
    requests.track_proposal(index, term, id, ProposalReply::Command(reply));
    (id, answer)
}
