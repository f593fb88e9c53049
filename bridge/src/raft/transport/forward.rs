//! Proposes changes from any node: tries locally, then forwards to the leader, and retries while
//! the leader changes.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::limits::{RAFT_LEADER_RETRY_DELAY, RAFT_MESSAGE_BYTES_MAX};
use bytes::Bytes;
use rialto_wire::grpc::raft_client::RaftClient;
use rialto_wire::grpc::raft_request::Request;
use rialto_wire::grpc::{RaftReply, RaftRequest};
use rialto_wire::{starvation, transport};

use super::super::{AppliedEntry, Error, MemberId, MembershipChange, MembershipError, Raft};
use super::client::Dial;
use super::convert;

/// The write path of the control plane. It works on every node.
#[derive(Clone)]
pub struct LeaderForwarder {
    raft: Raft,
    dial: Dial,
}

impl LeaderForwarder {
    pub fn new(raft: Raft, dial: Dial) -> LeaderForwarder {
        LeaderForwarder { raft, dial }
    }

    /// Like `Raft::propose`, but from any node. On return, this node has applied the command too.
    pub async fn propose(&self, command: Bytes) -> Result<AppliedEntry, Error> {
        let request = Request::Command(command.clone());
        // Whether a leader has the command and may still commit it.
        let in_flight = AtomicBool::new(false);
        let write = async {
            let mut may_commit = false;
            loop {
                in_flight.store(true, Ordering::Relaxed);
                let leader = match self.raft.propose(command.clone()).await {
                    Err(Error::NotLeader { leader }) => leader,
                    ended => return ended,
                };
                let reply = self.call_leader(leader, &request).await?;
                match reply.map(|reply| convert::decode_applied(reply, command.len())) {
                    Some(Ok(applied)) => {
                        // The command is committed, even if this node stops before applying it.
                        let _ = self.raft.wait_applied(applied.index).await;
                        return Ok(applied);
                    }
                    ended @ (None | Some(Err(Error::NotLeader { .. } | Error::Shutdown))) => {
                        // A stopping leader may already have replicated the command.
                        may_commit |= matches!(ended, Some(Err(Error::Shutdown)));
                        in_flight.store(may_commit, Ordering::Relaxed);
                        self.wait_leader_change().await;
                    }
                    Some(Err(error)) => return Err(error),
                }
            }
        };
        within(self.raft.request_timeout(), write).await.unwrap_or_else(|| {
            let in_flight = in_flight.load(Ordering::Relaxed);
            Err(if in_flight { Error::Timeout } else { Error::NotLeader { leader: None } })
        })
    }

    /// Tries this node, then each of `others`. This is for a node that the leader may be unable to
    /// reach, and that therefore knows no leader. The caller retries until it succeeds.
    pub async fn propose_via(
        &self,
        others: impl IntoIterator<Item = MemberId>,
        command: Bytes,
    ) -> Result<(), Error> {
        let mut last = match self.raft.propose(command.clone()).await {
            Ok(_) => return Ok(()),
            Err(error) => error,
        };
        let request = Request::Command(command.clone());
        for member in others {
            let call =
                within(self.raft.request_timeout(), self.call_leader(Some(member), &request));
            let Some(Ok(Some(reply))) = call.await else { continue };
            match convert::decode_applied(reply, command.len()) {
                Ok(_) => return Ok(()),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    /// Like `Raft::change_membership`, but from any node.
    pub async fn change_membership(
        &self,
        change: MembershipChange,
    ) -> Result<u64, MembershipError> {
        let request = convert::change_request(&change);
        let attempts = async {
            loop {
                let leader = match self.raft.change_membership(change.clone()).await {
                    Err(MembershipError::Request(Error::NotLeader { leader })) => leader,
                    ended => return ended,
                };
                match self.call_leader(leader, &request).await?.map(convert::decode_membership) {
                    None
                    | Some(Err(MembershipError::Request(
                        Error::NotLeader { .. } | Error::Shutdown,
                    ))) => self.wait_leader_change().await,
                    Some(ended) => return ended,
                }
            }
        };
        let ended = within(self.raft.request_timeout(), attempts).await;
        ended.unwrap_or(Err(Error::Timeout.into()))
    }

    /// Returns `None` if the leader definitely did not receive the request.
    async fn call_leader(
        &self,
        leader: Option<MemberId>,
        request: &Request,
    ) -> Result<Option<RaftReply>, Error> {
        let Some(channel) = leader.and_then(|leader| (self.dial)(leader)) else { return Ok(None) };
        let request = RaftRequest { request: Some(request.clone()) };
        let client = RaftClient::new(channel);
        // The result of a revert can be large.
        let mut client = client.max_decoding_message_size(RAFT_MESSAGE_BYTES_MAX);
        match client.forward(request).await {
            Ok(reply) => Ok(Some(reply.into_inner())),
            Err(status) if never_sent(&status) => Ok(None),
            Err(status) => {
                tracing::debug!(%status, "the leader's response to a forwarded change was lost");
                Err(Error::Timeout)
            }
        }
    }

    /// Waits until the leader changes, or for a short delay.
    async fn wait_leader_change(&self) {
        let mut status = self.raft.status();
        let before = status.borrow_and_update().leader;
        let changed = status.wait_for(|status| status.leader != before);
        // In both cases the caller tries again.
        let _ = tokio::time::timeout(RAFT_LEADER_RETRY_DELAY, changed).await;
    }
}

impl fmt::Debug for LeaderForwarder {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("LeaderForwarder").finish_non_exhaustive()
    }
}

async fn within<T>(limit: Duration, future: impl Future<Output = T>) -> Option<T> {
    starvation::timeout(limit, future).await.ok()
}

/// Whether the connection was never established, as opposed to failing with the request in flight.
fn never_sent(status: &tonic::Status) -> bool {
    transport::Error::find(status).is_some()
}
