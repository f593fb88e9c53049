//! Why a snapshot or local table stream ended.

use rialto_types::error::{Chain, Problem};
use tokio::sync::mpsc::error::SendError;

use crate::grpc::{MessageError, status_to_problem};
use crate::limits;

#[derive(Debug, thiserror::Error)]
pub(super) enum SubscriptionError {
    #[error("a reload has replaced this process")]
    Replaced,
    #[error("{0}")]
    Failed(Box<Problem>),
    #[error("{}", .0.message_with_hint())]
    Refused(Box<Problem>),
    #[error("the stream was closed")]
    Closed,
    #[error("{peer} ended the stream")]
    Ended { peer: &'static str },
    #[error("{peer} sent nothing for {} s", limits::STREAM_IDLE_TIMEOUT.as_secs())]
    Idle { peer: &'static str },
    #[error("received a delta without a base table")]
    NoBaseTable,
    #[error("{}", Chain(.0))]
    InvalidTable(MessageError),
    #[error("local table {offered:?} is older than {current:?}; refused")]
    OlderTable { offered: (u64, u64), current: (u64, u64) },
}

impl From<tonic::Status> for SubscriptionError {
    fn from(status: tonic::Status) -> Self {
        Self::Failed(status_to_problem(&status).into())
    }
}

impl<T> From<SendError<T>> for SubscriptionError {
    fn from(_: SendError<T>) -> Self {
        Self::Closed
    }
}
