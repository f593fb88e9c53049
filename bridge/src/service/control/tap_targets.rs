//! The gateways that subscribe at this node, as taps poll them. A node keeps nothing about the taps
//! of other nodes.

use std::collections::BTreeMap;
use std::sync::Mutex;

use bytes::Bytes;
use futures::future::join_all;
use rialto_control::liveness::SubscriberKey;
use rialto_insight::tap::TapRound;
use rialto_types::api::tap::TapPoll;
use rialto_types::error::Problem;
use rialto_types::id::{GatewayName, Role};
use rialto_wire::grpc::{ExplainAnswer, Json};
use rialto_wire::starvation::timeout;
use tokio::sync::{mpsc, oneshot};

use crate::limits;
use crate::mutex::lock;

/// A request to a gateway, and where its response goes.
pub(super) type GatewayCall = (Bytes, oneshot::Sender<ExplainAnswer>);

#[derive(Debug, Default)]
pub(in crate::service) struct TapTargets(Mutex<BTreeMap<SubscriberKey, TapTarget>>);

#[derive(Debug, Clone)]
struct TapTarget {
    polls: mpsc::Sender<GatewayCall>,
    edge: Option<GatewayName>,
    takes_taps: bool,
}

impl TapTargets {
    /// The subscriber is a target until it drops the receiver.
    pub(super) fn register(
        &self,
        key: &SubscriberKey,
        edge: Option<GatewayName>,
        takes_taps: bool,
    ) -> mpsc::Receiver<GatewayCall> {
        let (polls, receiver) = mpsc::channel(limits::TAPS_MAX);
        if matches!(key.role, Role::Gateway | Role::Edge) {
            let mut targets = lock(&self.0);
            targets.retain(|_, target| !target.polls.is_closed());
            targets.insert(key.clone(), TapTarget { polls, edge, takes_taps });
        }
        receiver
    }

    pub(in crate::service) async fn poll(&self, poll: &TapPoll) -> TapRound {
        let request = Json::of(poll).json;
        let targets = lock(&self.0).clone();
        let open = targets.into_iter().filter(|(_, target)| !target.polls.is_closed());
        let polls = Vec::from_iter(open.map(|(key, target)| target.poll(key, request.clone())));
        TapRound::merge(join_all(polls).await)
    }
}

impl TapTarget {
    async fn poll(self, key: SubscriberKey, request: Bytes) -> TapRound {
        if !self.takes_taps {
            return TapRound::uncovered(key, "it runs an older release");
        }
        let (reply, response) = oneshot::channel();
        let asked = async {
            self.polls.send((request, reply)).await.ok()?;
            response.await.ok()
        };
        let Ok(Some(response)) = timeout(limits::TAP_POLL_TIMEOUT, asked).await else {
            return TapRound::uncovered(key, "it does not respond");
        };
        let is_bounded = response.answer.len() <= limits::TAP_BATCH_BYTES_MAX;
        let json: &[u8] = if is_bounded { &response.answer } else { &[] };
        let round = if response.failed {
            let problem = serde_json::from_slice::<Problem>(json);
            problem.map(|problem| TapRound::uncovered(key.clone(), &problem.detail))
        } else {
            let batch = serde_json::from_slice(json);
            batch.map(|batch| TapRound::covered(key.clone(), self.edge.as_ref(), batch))
        };
        round.unwrap_or_else(|_| TapRound::uncovered(key, "its response cannot be read"))
    }
}
