//! An uninhabited `ControlPlane`: building the OpenAPI document needs a type but never a value.

use std::net::IpAddr;
use std::sync::Arc;

use super::super::{
    ApiResult, ControlPlane, LiveEvent, NewSession, PageRequest, RenderedView, Topic, WriteContext,
};
use super::NoControlPlane;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use rialto_types::api::{
    Convergence, DocumentList, DrainResult, ExplainRequest, Explanation, FederationStatus, History,
    HistoryEntry, MemberRemoved, Precondition, ShiftRequest, TokenReplaced, TokenReplacement,
    WatchEvent, WriteResponse,
};
use rialto_types::backup::Backup;
use rialto_types::check::CheckReport;
use rialto_types::cluster::{JoinTokenIssued, JoinTokenRequest};
use rialto_types::fault::FaultRequest;
use rialto_types::id::{ClusterName, InstanceId, Namespace, Revision, ServiceName};
use rialto_types::object::{Document, Key, Kind, Resource};
use rialto_types::rollout::{RolloutControl, RolloutRequest, Rollouts};
use rialto_types::rotation::{RotationRequest, RotationStatus, SealKeyReplaced};
use rialto_types::session::{BrowserSession, SignIn, SignInCode};
use rialto_types::traffic::{self, TrafficSummary};
use rialto_types::upgrade::Upgrade;
use rialto_types::view;

impl ControlPlane for NoControlPlane {
    fn authenticate(&self, _: &str) -> Option<String> {
        match *self {}
    }
    fn has_state(&self) -> bool {
        match *self {}
    }
    async fn check(&self) -> ApiResult<CheckReport> {
        match *self {}
    }
    async fn rotate(&self, _: RotationRequest, _: WriteContext) -> ApiResult<RotationStatus> {
        match *self {}
    }
    async fn replace_seal_key(&self, _: WriteContext) -> ApiResult<SealKeyReplaced> {
        match *self {}
    }
    fn session(&self, _: &str) -> Option<BrowserSession> {
        match *self {}
    }
    fn sign_in(&self, _: &SignIn, _: IpAddr) -> ApiResult<NewSession> {
        match *self {}
    }
    async fn sign_out(&self, _: &BrowserSession) -> ApiResult<()> {
        match *self {}
    }
    fn signed_out(&self, _: BrowserSession) -> BoxFuture<'static, ()> {
        match *self {}
    }
    fn create_code(&self, _: String) -> ApiResult<SignInCode> {
        match *self {}
    }
    async fn get(&self, _: Key) -> ApiResult<Document> {
        match *self {}
    }
    async fn list(&self, _: Kind, _: Option<Namespace>, _: PageRequest) -> ApiResult<DocumentList> {
        match *self {}
    }
    async fn put(&self, _: Resource, _: Precondition, _: WriteContext) -> ApiResult<WriteResponse> {
        match *self {}
    }
    async fn delete(&self, _: Key, _: Precondition, _: WriteContext) -> ApiResult<WriteResponse> {
        match *self {}
    }
    async fn watch(
        &self,
        _: Kind,
        _: Option<Namespace>,
        _: Option<Revision>,
    ) -> ApiResult<BoxStream<'static, WatchEvent>> {
        match *self {}
    }
    async fn history(&self, _: usize) -> ApiResult<History> {
        match *self {}
    }
    async fn revert(&self, _: Revision, _: WriteContext) -> ApiResult<HistoryEntry> {
        match *self {}
    }
    async fn undo(&self, _: Revision, _: WriteContext) -> ApiResult<HistoryEntry> {
        match *self {}
    }
    async fn create_token(
        &self,
        _: JoinTokenRequest,
        _: WriteContext,
    ) -> ApiResult<JoinTokenIssued> {
        match *self {}
    }
    async fn drain(&self, _: ClusterName, _: bool, _: WriteContext) -> ApiResult<DrainResult> {
        match *self {}
    }
    async fn shift(
        &self,
        _: ServiceName,
        _: ShiftRequest,
        _: WriteContext,
    ) -> ApiResult<WriteResponse> {
        match *self {}
    }
    async fn begin_rollout(
        &self,
        _: ServiceName,
        _: RolloutRequest,
        _: WriteContext,
    ) -> ApiResult<WriteResponse> {
        match *self {}
    }
    async fn set_fault(
        &self,
        _: ServiceName,
        _: Option<FaultRequest>,
        _: WriteContext,
    ) -> ApiResult<(Vec<WriteResponse>, Revision)> {
        match *self {}
    }
    async fn steer_rollout(
        &self,
        _: ServiceName,
        _: RolloutControl,
        _: WriteContext,
    ) -> ApiResult<WriteResponse> {
        match *self {}
    }
    async fn rollouts(&self) -> ApiResult<Rollouts> {
        match *self {}
    }
    async fn remove_member(&self, _: InstanceId, _: WriteContext) -> ApiResult<MemberRemoved> {
        match *self {}
    }
    async fn upgrade(&self) -> ApiResult<Upgrade> {
        match *self {}
    }
    async fn finish_upgrade(&self, _: WriteContext) -> ApiResult<Upgrade> {
        match *self {}
    }
    async fn replace_token(
        &self,
        _: TokenReplacement,
        _: WriteContext,
    ) -> ApiResult<TokenReplaced> {
        match *self {}
    }
    async fn backup(&self, _: String) -> ApiResult<Backup> {
        match *self {}
    }
    async fn status(&self) -> ApiResult<FederationStatus> {
        match *self {}
    }
    async fn convergence(&self, _: Option<Revision>) -> ApiResult<Convergence> {
        match *self {}
    }
    async fn view(&self, _: view::ViewQuery) -> ApiResult<Arc<RenderedView>> {
        match *self {}
    }
    fn live(&self, _: Vec<Topic>) -> ApiResult<BoxStream<'static, LiveEvent>> {
        match *self {}
    }
    async fn explain(&self, _: ExplainRequest) -> ApiResult<Explanation> {
        match *self {}
    }
    async fn past(&self, _: traffic::TrafficHistoryQuery) -> ApiResult<traffic::TrafficHistory> {
        match *self {}
    }

    async fn traffic(&self, _: traffic::TrafficQuery) -> ApiResult<TrafficSummary> {
        match *self {}
    }
}
