//! The gRPC service that receives Raft traffic from the other nodes.

use std::pin::Pin;
use std::sync::Arc;

use crate::limits::{RAFT_MESSAGE_BYTES_MAX, RAFT_SNAPSHOT_BYTES_MAX};
use bytes::{Bytes, BytesMut};
use futures::{Stream, stream};
use rialto_wire::grpc::raft_request::Request as Wanted;
use rialto_wire::grpc::raft_server::{Raft as RaftRpc, RaftServer};
use rialto_wire::grpc::raft_snapshot_part::Part;
use rialto_wire::grpc::{
    RaftAccepted, RaftMessage, RaftReply, RaftRequest, RaftSnapshotPart, RaftSnapshotTaken,
};
use tonic::{Extensions, Request, Response, Status, Streaming};

use super::super::{MemberId, MembershipChange, Raft, SnapshotError};
use super::{MEMBER_HEADER, convert};

/// Returns the authenticated member that sent a request, or `None` for any other client.
pub type Identify = Arc<dyn Fn(&Extensions) -> Option<MemberId> + Send + Sync>;

/// Returns whether a member was permanently removed.
pub type IsRemoved = Arc<dyn Fn(MemberId) -> bool + Send + Sync>;

pub struct RaftService {
    raft: Raft,
    identify: Identify,
    is_removed: IsRemoved,
}

impl RaftService {
    pub fn server(
        raft: Raft,
        identify: Identify,
        is_removed: IsRemoved,
    ) -> RaftServer<RaftService> {
        RaftServer::new(RaftService { raft, identify, is_removed })
            .max_decoding_message_size(RAFT_MESSAGE_BYTES_MAX)
    }

    fn authenticate<T>(&self, request: &Request<T>) -> Result<MemberId, Status> {
        (self.identify)(request.extensions()).ok_or_else(|| {
            Status::permission_denied("only control plane nodes may call this service")
        })
    }
}

type Accepted = Pin<Box<dyn Stream<Item = Result<RaftAccepted, Status>> + Send>>;

#[tonic::async_trait]
impl RaftRpc for RaftService {
    type MessagesStream = Accepted;

    async fn messages(
        &self,
        request: Request<Streaming<RaftMessage>>,
    ) -> Result<Response<Accepted>, Status> {
        let claimed = request.metadata().get(MEMBER_HEADER).and_then(|id| id.to_str().ok());
        let claimed = claimed.and_then(|id| MemberId::new(id.parse().ok()?));
        if claimed.is_some_and(|id| (self.is_removed)(id)) {
            return Err(Status::failed_precondition("this member was removed"));
        }
        let from = self.authenticate(&request)?;
        let incoming =
            InboundMessages { from, raft: self.raft.clone(), messages: request.into_inner() };
        // Polling the response stream drives the reads, so no separate task is needed.
        let accepted = stream::once(async { Ok(RaftAccepted {}) });
        let reading = stream::once(incoming.read());
        let reading = futures::StreamExt::filter_map(reading, async |end| end.err().map(Err));
        Ok(Response::new(Box::pin(futures::StreamExt::chain(accepted, reading))))
    }

    async fn forward(&self, request: Request<RaftRequest>) -> Result<Response<RaftReply>, Status> {
        self.authenticate(&request)?;
        let Some(wanted) = request.into_inner().request else {
            return Err(Status::invalid_argument("the request is empty"));
        };
        let change = match wanted {
            Wanted::Command(command) => {
                let applied = self.raft.propose(command).await;
                return Ok(Response::new(convert::applied_reply(applied)));
            }
            Wanted::AddLearner(learner) => MembershipChange::AddLearner(parse_member_id(learner)?),
            Wanted::Promote(promotion) => {
                let members: Result<_, _> =
                    promotion.members.into_iter().map(parse_member_id).collect();
                MembershipChange::Promote(members?)
            }
            Wanted::Remove(removed) => MembershipChange::Remove(parse_member_id(removed)?),
        };
        Ok(Response::new(convert::membership_reply(self.raft.change_membership(change).await)))
    }

    async fn snapshot(
        &self,
        request: Request<Streaming<RaftSnapshotPart>>,
    ) -> Result<Response<RaftSnapshotTaken>, Status> {
        let from = self.authenticate(&request)?;
        let (message, file) = read_snapshot(request.into_inner()).await?;
        match self.raft.step_snapshot(from, message, file).await {
            Ok(()) => Ok(Response::new(RaftSnapshotTaken {})),
            Err(error @ SnapshotError::Damaged { .. }) => Err(Status::data_loss(error.to_string())),
            Err(error @ SnapshotError::Refused) => {
                Err(Status::failed_precondition(error.to_string()))
            }
            Err(error @ SnapshotError::Unavailable) => Err(Status::unavailable(error.to_string())),
        }
    }
}

struct InboundMessages {
    from: MemberId,
    raft: Raft,
    messages: Streaming<RaftMessage>,
}

impl InboundMessages {
    /// Reads until the stream ends or Raft stops. A stream that outlived Raft would delay the
    /// shutdown.
    async fn read(mut self) -> Result<(), Status> {
        loop {
            tokio::select! {
                message = self.messages.message() => {
                    let Some(RaftMessage { message }) = message? else { return Ok(()) };
                    self.raft.step(self.from, message);
                }
                () = self.raft.wait_stopped() => {
                    return Err(Status::unavailable("this node is shutting down"));
                }
            }
        }
    }
}

async fn read_snapshot(mut parts: Streaming<RaftSnapshotPart>) -> Result<(Bytes, Bytes), Status> {
    let mut message = None;
    let mut file = BytesMut::new();
    while let Some(RaftSnapshotPart { part }) = parts.message().await? {
        match part {
            Some(Part::Message(announced)) if message.is_none() => message = Some(announced),
            Some(Part::File(chunk)) if file.len() + chunk.len() <= RAFT_SNAPSHOT_BYTES_MAX => {
                file.extend_from_slice(&chunk);
            }
            Some(Part::File(_)) => {
                let limit = format!("the snapshot has more than {RAFT_SNAPSHOT_BYTES_MAX} bytes");
                return Err(Status::resource_exhausted(limit));
            }
            Some(Part::Message(_)) | None => {
                return Err(Status::invalid_argument("a part of the snapshot is out of order"));
            }
        }
    }
    let message = message.ok_or_else(|| Status::invalid_argument("the snapshot has no message"))?;
    Ok((message, file.freeze()))
}

fn parse_member_id(id: u64) -> Result<MemberId, Status> {
    MemberId::new(id).ok_or_else(|| Status::invalid_argument("member ids count from 1"))
}
