//! Raft nodes in one process, connected by gRPC. Each pair has its own Unix socket, which
//! identifies the caller.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::limits::{RAFT_COMMAND_BYTES_MAX, RAFT_PEER_QUEUE_MAX};
use bytes::Bytes;
use rialto_wire::grpc::raft_client::RaftClient;
use rialto_wire::grpc::{RaftReply, RaftRequest};
use rialto_wire::transport::{bind_local, connect_local, serve_local};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::service::Routes;

use super::super::disk::RaftDir;
use super::super::tests::cluster::{Words, id};
use super::super::{
    AppliedEntry, Error, MembershipChange, MembershipError, Raft, RaftOptions, RaftTiming,
    StartMode,
};
use super::client::{Dial, GrpcPeers};
use super::forward::LeaderForwarder;
use super::server::RaftService;
use super::{NoPeers, Peers, Unreachable, convert};

const MEMBERS: [u64; 3] = [1, 2, 3];

#[tokio::test]
async fn three_members_over_grpc_survive_the_loss_of_their_leader() {
    let dir = tempfile::tempdir().expect("a temporary folder");
    let mut members = BTreeMap::new();
    for member in MEMBERS {
        let start = if member == 1 { StartMode::Bootstrap } else { StartMode::Join };
        members.insert(member, Running::start(dir.path(), member, start));
    }
    join(&members[&1], &[2, 3]).await;

    for member in MEMBERS {
        let word = format!("from-{member}");
        let applied = members[&member].forward.propose(Bytes::from(word.clone())).await;
        let AppliedEntry { index, result } = applied.expect("a majority");
        assert_eq!(result.encode(), format!("{word} at {index}"));
        // The write is applied on the member that received the request.
        assert!(members[&member].words.get().contains(&word));
    }
    let read = members[&3].raft.read_index().await.expect("a leader");
    members[&2].raft.wait_applied(read).await.expect("a running member");
    assert_eq!(members[&2].words.get(), members[&3].words.get());

    members.remove(&1).expect("member 1").stop().await;
    let applied = members[&2].forward.propose(Bytes::from("after")).await.expect("a majority");
    members[&3].raft.wait_applied(applied.index).await.expect("a running member");
    assert_eq!(members[&3].words.get().last().map(String::as_str), Some("after"));
    for (_, member) in members {
        member.stop().await;
    }
}

#[tokio::test]
async fn a_large_response_is_forwarded_through_a_follower() {
    const USUAL_MAX: usize = 4 * 1024 * 1024;
    let dir = tempfile::tempdir().expect("a temporary folder");
    let leader = Running::start(dir.path(), 1, StartMode::Bootstrap);
    let follower = Running::start(dir.path(), 2, StartMode::Join);
    join(&leader, &[2]).await;
    let command = Bytes::from(vec![b'x'; RAFT_COMMAND_BYTES_MAX]);
    let applied = follower.forward.propose(command).await.expect("a majority");
    assert!(applied.result.encode().len() > USUAL_MAX, "more than gRPC takes by itself");
    follower.stop().await;
    leader.stop().await;
}

#[tokio::test]
async fn only_members_may_call() {
    let dir = tempfile::tempdir().expect("a temporary folder");
    let member = Running::start(dir.path(), 1, StartMode::Bootstrap);
    let mut outsider = RaftClient::new(connect_local(socket(dir.path(), 0, 1)));
    let refused = outsider.forward(RaftRequest::default()).await.expect_err("a stranger");
    assert_eq!(refused.code(), tonic::Code::PermissionDenied);
    let mut peer = RaftClient::new(connect_local(socket(dir.path(), 2, 1)));
    let refused = peer.forward(RaftRequest::default()).await.expect_err("an empty request");
    assert_eq!(refused.code(), tonic::Code::InvalidArgument);
    member.stop().await;
}

#[tokio::test]
async fn a_proposal_that_no_leader_accepted_is_reported_as_not_applied() {
    let dir = tempfile::tempdir().expect("a temporary folder");
    let mut options = RaftOptions::new(id(2), StartMode::Join);
    options.timing.request_timeout = Duration::from_millis(50);
    let disk = Box::new(RaftDir::open(dir.path()).expect("a folder of our own"));
    let on_failure = |failure| panic!("{failure}");
    let raft = Raft::start(disk, options, Words::default(), |_| NoPeers, on_failure)
        .expect("an empty folder");
    let forward = LeaderForwarder::new(raft.clone(), Arc::new(|_| None));
    let refused = forward.propose(Bytes::from("lost")).await;
    assert_eq!(refused, Err(Error::NotLeader { leader: None }));
    raft.stop().await;
}

#[tokio::test]
async fn a_full_queue_drops_messages_and_reports_it() {
    let dir = tempfile::tempdir().expect("a temporary folder");
    let mut options = RaftOptions::new(id(1), StartMode::Bootstrap);
    options.timing = RaftTiming { tick: Duration::from_millis(20), ..RaftTiming::default() };
    let disk = Box::new(RaftDir::open(dir.path()).expect("a folder of our own"));
    let on_failure = |failure| panic!("{failure}");
    let raft = Raft::start(disk, options, Words::default(), |_| NoPeers, on_failure)
        .expect("an empty folder");
    let peers = GrpcPeers::new(raft.clone(), Arc::new(|_| None));
    // The peer's task has not run yet.
    for _ in 0..RAFT_PEER_QUEUE_MAX {
        assert_eq!(peers.send(id(2), Bytes::from("message")), Ok(()));
    }
    assert_eq!(peers.send(id(2), Bytes::from("message")), Err(Unreachable(id(2))));
    assert_eq!(peers.send(id(3), Bytes::from("message")), Ok(()));
    raft.stop().await;
}

#[test]
fn every_error_round_trips_over_the_wire() {
    let errors = [
        MembershipError::Request(Error::NotLeader { leader: Some(id(3)) }),
        MembershipError::Request(Error::NotLeader { leader: None }),
        MembershipError::Request(Error::Timeout),
        MembershipError::Request(Error::Overloaded),
        MembershipError::Request(Error::Shutdown),
        MembershipError::ChangePending,
        MembershipError::AlreadyMember(id(2)),
        MembershipError::NotLearner(id(2)),
        MembershipError::NotMember(id(2)),
        MembershipError::Behind { member: id(2), entries: 7 },
        MembershipError::Refused,
    ];
    for error in errors {
        let reply = convert::membership_reply(Err(error.clone()));
        assert_eq!(convert::decode_membership(reply), Err(error));
    }
    let nothing = convert::decode_membership(RaftReply::default());
    assert_eq!(nothing, Err(MembershipError::Request(Error::Timeout)));
}

struct Running {
    raft: Raft,
    forward: LeaderForwarder,
    words: Words,
    shutdown: CancellationToken,
    servers: TaskTracker,
}

impl Running {
    fn start(dir: &Path, member: u64, start: StartMode) -> Running {
        let disk = RaftDir::open(&dir.join(format!("member-{member}")));
        let disk = Box::new(disk.expect("a folder of our own"));
        let mut options = RaftOptions::new(id(member), start);
        options.timing = RaftTiming {
            tick: Duration::from_millis(20),
            // A busy machine must not fail the test.
            request_timeout: Duration::from_secs(60),
            ..RaftTiming::default()
        };
        let sockets = dir.to_owned();
        let dial: Dial =
            Arc::new(move |to| Some(connect_local(socket(&sockets, member, to.get()))));
        let words = Words::default();
        let peers = |raft: &Raft| GrpcPeers::new(raft.clone(), dial.clone());
        let raft = Raft::start(disk, options, words.clone(), peers, |failure| panic!("{failure}"))
            .expect("an empty folder");
        let shutdown = CancellationToken::new();
        let servers = TaskTracker::new();
        // Caller 0 is not a member.
        for caller in (0..=3).filter(|caller| *caller != member) {
            let listener = bind_local(&socket(dir, caller, member)).expect("a path of our own");
            let identify =
                Arc::new(move |_: &tonic::Extensions| super::super::MemberId::new(caller));
            let is_removed = Arc::new(|_| false);
            let routes = Routes::new(RaftService::server(raft.clone(), identify, is_removed));
            servers.spawn(serve_local(listener, routes, shutdown.clone()));
        }
        let forward = LeaderForwarder::new(raft.clone(), dial);
        Running { raft, forward, words, shutdown, servers }
    }

    async fn stop(self) {
        self.raft.stop().await;
        self.shutdown.cancel();
        self.servers.close();
        self.servers.wait().await;
    }
}

async fn join(first: &Running, learners: &[u64]) {
    for learner in learners {
        first
            .forward
            .change_membership(MembershipChange::AddLearner(id(*learner)))
            .await
            .expect("a new member");
    }
    let ids: Vec<_> = learners.iter().map(|learner| id(*learner)).collect();
    let mut status = first.raft.status();
    loop {
        match first.forward.change_membership(MembershipChange::Promote(ids.clone())).await {
            Ok(_) => return,
            Err(MembershipError::Behind { .. } | MembershipError::ChangePending) => {
                status.changed().await.expect("a running member");
            }
            Err(error) => panic!("{error}"),
        }
    }
}

fn socket(dir: &Path, from: u64, to: u64) -> PathBuf {
    dir.join(format!("{from}-{to}.sock"))
}
