//! Protobuf conversions for requests that are forwarded to the leader, and for their replies.

use crate::limits::RAFT_COMMAND_BYTES_MAX;
use rialto_wire::grpc::raft_refused::Reason;
use rialto_wire::grpc::raft_reply::Reply;
use rialto_wire::grpc::raft_request::Request;
use rialto_wire::grpc::{RaftApplied, RaftPromotion, RaftRefused, RaftReply};

use super::super::{AppliedEntry, Error, MemberId, MembershipChange, MembershipError};

pub(super) fn change_request(change: &MembershipChange) -> Request {
    match change {
        MembershipChange::AddLearner(learner) => Request::AddLearner(learner.get()),
        MembershipChange::Promote(learners) => {
            let members = learners.iter().map(|member| member.get()).collect();
            Request::Promote(RaftPromotion { members })
        }
        MembershipChange::Remove(member) => Request::Remove(member.get()),
    }
}

pub(super) fn applied_reply(result: Result<AppliedEntry, Error>) -> RaftReply {
    match result {
        Ok(AppliedEntry { index, result }) => {
            encode_applied(RaftApplied { index, result: result.encode() })
        }
        Err(error) => encode_refusal(&error.into()),
    }
}

pub(super) fn membership_reply(result: Result<u64, MembershipError>) -> RaftReply {
    match result {
        Ok(index) => encode_applied(RaftApplied { index, ..RaftApplied::default() }),
        Err(error) => encode_refusal(&error),
    }
}

/// `size` is the size of the command, needed for `Error::TooLarge`.
pub(super) fn decode_applied(reply: RaftReply, size: usize) -> Result<AppliedEntry, Error> {
    match decode_reply(reply, size) {
        Ok(RaftApplied { index, result }) => Ok(AppliedEntry { index, result: Box::new(result) }),
        Err(MembershipError::Request(error)) => Err(error),
        // These are not valid replies to a command, so its outcome is unknown.
        Err(
            MembershipError::ChangePending
            | MembershipError::AlreadyMember(_)
            | MembershipError::NotLearner(_)
            | MembershipError::NotMember(_)
            | MembershipError::Behind { .. }
            | MembershipError::Refused,
        ) => Err(Error::Timeout),
    }
}

pub(super) fn decode_membership(reply: RaftReply) -> Result<u64, MembershipError> {
    decode_reply(reply, 0).map(|applied| applied.index)
}

fn encode_applied(applied: RaftApplied) -> RaftReply {
    RaftReply { reply: Some(Reply::Applied(applied)) }
}

fn encode_refusal(error: &MembershipError) -> RaftReply {
    let (reason, member, entries) = match error {
        MembershipError::Request(Error::NotLeader { leader }) => (Reason::NotLeader, *leader, 0),
        MembershipError::Request(Error::Timeout) => (Reason::Timeout, None, 0),
        MembershipError::Request(Error::Overloaded) => (Reason::Overloaded, None, 0),
        MembershipError::Request(Error::TooLarge { .. }) => (Reason::TooLarge, None, 0),
        MembershipError::Request(Error::Shutdown) => (Reason::Shutdown, None, 0),
        MembershipError::ChangePending => (Reason::ChangePending, None, 0),
        MembershipError::AlreadyMember(member) => (Reason::AlreadyMember, Some(*member), 0),
        MembershipError::NotLearner(member) => (Reason::NotLearner, Some(*member), 0),
        MembershipError::NotMember(member) => (Reason::NotMember, Some(*member), 0),
        MembershipError::Behind { member, entries } => (Reason::Behind, Some(*member), *entries),
        MembershipError::Refused => (Reason::Refused, None, 0),
    };
    let member = member.map_or(0, MemberId::get);
    RaftReply {
        reply: Some(Reply::Refused(RaftRefused { reason: reason.into(), member, entries })),
    }
}

fn decode_reply(reply: RaftReply, size: usize) -> Result<RaftApplied, MembershipError> {
    let refused = match reply.reply {
        Some(Reply::Applied(applied)) => return Ok(applied),
        Some(Reply::Refused(refused)) => refused,
        None => return Err(Error::Timeout.into()),
    };
    let member = MemberId::new(refused.member);
    let entries = refused.entries;
    Err(match (refused.reason(), member) {
        (Reason::NotLeader, leader) => Error::NotLeader { leader }.into(),
        (Reason::Overloaded, _) => Error::Overloaded.into(),
        (Reason::TooLarge, _) => Error::TooLarge { size, max: RAFT_COMMAND_BYTES_MAX }.into(),
        (Reason::Shutdown, _) => Error::Shutdown.into(),
        (Reason::ChangePending, _) => MembershipError::ChangePending,
        (Reason::AlreadyMember, Some(member)) => MembershipError::AlreadyMember(member),
        (Reason::NotLearner, Some(member)) => MembershipError::NotLearner(member),
        (Reason::NotMember, Some(member)) => MembershipError::NotMember(member),
        (Reason::Behind, Some(member)) => MembershipError::Behind { member, entries },
        (Reason::Refused, _) => MembershipError::Refused,
        (Reason::AlreadyMember | Reason::NotLearner | Reason::NotMember | Reason::Behind, None)
        | (Reason::Timeout, _) => Error::Timeout.into(),
    })
}
