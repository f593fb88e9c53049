//! The gRPC service between control plane nodes (Raft members). `observed` returns this node's
//! liveness report. `dismiss` stops this node after the control plane was recovered without it.

use std::sync::Arc;
use std::time::Instant;

use rialto_types::error::{Code, Problem};
use rialto_types::format::Format;
use rialto_types::id::{InstanceId, Role, ServiceName};
use rialto_types::resource::cluster::bridge_trust_domain;
use rialto_wire::grpc::members_server::Members;
use rialto_wire::grpc::{
    AddSealKeyReply, AddSealKeyRequest, DismissReply, DismissRequest, ExplainAnswer, ExplainRelay,
    Json, ObservedReply, ObservedRequest, QuotaReply, QuotaRequest, ServedReply, ServedRequest,
    TrafficReply, TrafficRequest, problem_to_status,
};
use rialto_wire::transport::PeerIdentity;
use tonic::{Request, Response, Status};

use super::control::Subscribers;
use super::imports::wait_until_served;
use super::rotation::add_seal_key;
use crate::authority::SealKey;
use crate::blocking::run_blocking;
use crate::callers::CallerStore;
use crate::node::Node;

#[derive(Debug)]
pub(super) struct MembersService {
    pub(super) node: Arc<Node>,
    pub(super) subscribers: Arc<Subscribers>,
    pub(super) callers: Arc<CallerStore>,
}

fn authenticate_member<T>(request: &Request<T>) -> Result<(), Status> {
    let is_member = match request.extensions().get::<PeerIdentity>() {
        Some(PeerIdentity(Some(id))) => {
            id.trust_domain() == bridge_trust_domain()
                && id.as_component().is_some_and(|(role, _)| role == Role::Member)
        }
        Some(PeerIdentity(None)) | None => false,
    };
    if is_member {
        return Ok(());
    }
    let text = "only control plane nodes may call this service";
    Err(problem_to_status(&Problem::new(Code::IdentityRefused, text)))
}

#[tonic::async_trait]
impl Members for MembersService {
    async fn observed(
        &self,
        request: Request<ObservedRequest>,
    ) -> Result<Response<ObservedReply>, Status> {
        authenticate_member(&request)?;
        let ObservedRequest { omit_report, api_of, callers_after } = request.into_inner();
        let observed = match (omit_report, api_of.parse::<ServiceName>()) {
            (true, Ok(service)) => {
                let apis = self.node.liveness.apis.of_service(&service, Instant::now());
                run_blocking(move || serde_json::to_vec(&apis).expect("text keys only")).await
            }
            (true, Err(_)) => match callers_after {
                Some(after) => {
                    let callers = self.callers.clone();
                    run_blocking(move || callers.encode_page(&after)).await
                }
                None => Vec::new(),
            },
            (false, _) => {
                let report = self.node.local_liveness();
                run_blocking(move || serde_json::to_vec(&report).expect("text keys only")).await
            }
        };
        let observed = observed.into();
        Ok(Response::new(ObservedReply { observed, format: Format::CURRENT.into() }))
    }

    async fn explain(
        &self,
        request: Request<ExplainRelay>,
    ) -> Result<Response<ExplainAnswer>, Status> {
        authenticate_member(&request)?;
        let relay = request.into_inner();
        let no_cluster = |_| Status::invalid_argument("the request names no cluster");
        let cluster = relay.cluster.parse().map_err(no_cluster)?;
        let gateway: Option<InstanceId> = relay.gateway.parse().ok();
        match self.subscribers.explain(&cluster, gateway.as_ref(), relay.request).await {
            Some(response) => Ok(Response::new(response)),
            None => Err(Status::not_found("no such gateway is subscribed here")),
        }
    }

    async fn tap(&self, request: Request<Json>) -> Result<Response<Json>, Status> {
        authenticate_member(&request)?;
        let poll = request.get_ref().parse()?;
        let poll = poll.ok_or_else(|| Status::invalid_argument("the request has no poll"))?;
        Ok(Response::new(Json::of(&self.subscribers.taps.poll(&poll).await)))
    }

    async fn served(
        &self,
        request: Request<ServedRequest>,
    ) -> Result<Response<ServedReply>, Status> {
        authenticate_member(&request)?;
        let ServedRequest { cluster, revision } = request.into_inner();
        let no_cluster = |_| Status::invalid_argument("the request names no cluster");
        let cluster = cluster.parse().map_err(no_cluster)?;
        wait_until_served(&self.node, &cluster, revision.unwrap_or_default().into()).await;
        Ok(Response::new(ServedReply {}))
    }

    async fn traffic(
        &self,
        request: Request<TrafficRequest>,
    ) -> Result<Response<TrafficReply>, Status> {
        authenticate_member(&request)?;
        Ok(Response::new(self.subscribers.traffic.next_page(request.get_ref(), Instant::now())))
    }

    async fn dismiss(
        &self,
        request: Request<DismissRequest>,
    ) -> Result<Response<DismissReply>, Status> {
        authenticate_member(&request)?;
        let DismissRequest { member_id, epoch } = request.into_inner();
        let is_target = self.node.raft.status().borrow().member.get() == member_id;
        if !is_target || epoch <= self.node.store.read().revision().epoch {
            return Err(Status::not_found("this is not the node that was lost"));
        }
        self.node.raft.report_removed();
        Ok(Response::new(DismissReply {}))
    }

    async fn add_seal_key(
        &self,
        request: Request<AddSealKeyRequest>,
    ) -> Result<Response<AddSealKeyReply>, Status> {
        authenticate_member(&request)?;
        let key = request.into_inner().key[..].try_into();
        let key = key.map_err(|_| Status::invalid_argument("a sealing key has 32 bytes"))?;
        let added = add_seal_key(&self.node, SealKey::from_bytes(key)).await;
        added.map(|()| Response::new(AddSealKeyReply {})).map_err(|it| problem_to_status(&it))
    }

    async fn quota(&self, request: Request<QuotaRequest>) -> Result<Response<QuotaReply>, Status> {
        authenticate_member(&request)?;
        let term = self.node.raft.status().borrow().term;
        let reply =
            self.subscribers.quotas.handle_request(request.into_inner(), term, Instant::now());
        Ok(Response::new(reply))
    }
}
