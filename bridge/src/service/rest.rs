//! Implements the REST API's `ControlPlane` trait.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use crate::limits;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use futures::stream::{BoxStream, StreamExt};
use rialto_core::compile::{compile, problems};
use rialto_core::explain::explain;
use rialto_core::state::command::{Action, Put};
use rialto_core::state::{Command, State, Success};
use rialto_core::{liveness, members};
use rialto_types::api;
use rialto_types::api::{
    Convergence, DocumentList, DrainResult, ExplainRequest, Explanation, FederationStatus, History,
    HistoryEntry, MemberRemoved, ObjectChange, Precondition, ShiftRequest, TokenReplaced,
    TokenReplacement, WatchEvent, WriteResponse,
};
use rialto_types::backup::Backup;
use rialto_types::check::CheckReport;
use rialto_types::cluster::{
    JoinTokenIssued, JoinTokenRequest, JoinTokenSpec, bridge_trust_domain, trust_domain,
};
use rialto_types::command;
use rialto_types::error::{Code, Problem};
use rialto_types::fault::FaultRequest;
use rialto_types::format::Format;
use rialto_types::id::{ClusterName, InstanceId, Namespace, ResourceName, Revision, ServiceName};
use rialto_types::object::{Document, Key, Kind, Resource};
use rialto_types::rollout::{RolloutControl, RolloutRequest, Rollouts};
use rialto_types::rotation::{RotationRequest, RotationStatus, SealKeyReplaced};
use rialto_types::session::{BrowserSession, SignIn, SignInCode};
use rialto_types::snapshot::Snapshot;
use rialto_types::token::JoinToken;
use rialto_types::traffic::{self, TrafficHistory, TrafficHistoryQuery, TrafficSummary};
use rialto_types::upgrade::Upgrade;
use rialto_types::view;
use rialto_wire::digest::hex;
use rialto_wire::grpc::{ExplainAnswer, ExplainRelay};
use rialto_wire::identity::{Fingerprint, now, token};
use rialto_wire::rest::{
    ControlPlane, LiveEvent, NewSession, PageRequest, RenderedView, Topic, WriteContext,
};

use super::status;
use super::{ApiResult, NodeService, authority_problem, unexpected, watch};
use crate::authority::{self, TokenSecret, random_bytes};
use crate::blocking::run_blocking;
use crate::prometheus;
use crate::recovery;
use crate::store::CommandOutcome;
use crate::views::{self, Freshness};

/// A node's REST API handler.
#[derive(Debug, Clone)]
pub(crate) struct RestService(pub(crate) Arc<NodeService>);

impl NodeService {
    pub(super) async fn write(
        &self,
        action: Action,
        context: WriteContext,
    ) -> ApiResult<WriteResponse> {
        if context.dry_run {
            self.catch_up().await?;
            return self.preview(action, context, &mut self.store.copy()).await;
        }
        let outcome = self.commit(context.actor, context.reason, action).await?;
        let CommandOutcome::Written(written) = outcome else { return Err(unexpected(&outcome)) };
        Ok(self.with_warnings(*written, &self.store.copy()).await)
    }

    /// Adds warnings for settings that cannot take effect, and for gateways too old to apply the
    /// object.
    async fn with_warnings(&self, written: WriteResponse, state: &State) -> WriteResponse {
        let mut written = with_problems(written, state);
        let key = written.after.as_ref().and_then(Document::key);
        let format = key.and_then(|key| state.resource(&key)).map(Resource::format);
        if let Some(format) = format.filter(|format| *format > Format::FIRST) {
            let gathered = self.members.gather_cached(|| self.own_report()).await;
            written.warnings.extend(liveness::outdated(&gathered.merged.subscribers, format));
        }
        written
    }

    /// Performs a dry run on a copy of the state.
    async fn preview(
        &self,
        action: Action,
        context: WriteContext,
        copy: &mut State,
    ) -> ApiResult<WriteResponse> {
        self.check_format(&action).await?;
        let command = Command { now: now(), actor: context.actor, reason: context.reason, action };
        let (after, applied) = copy.preview(command);
        *copy = after;
        Ok(self.with_warnings(applied.into_written()?, copy).await)
    }

    /// Sends an `explain` request to a gateway of the cluster, at whichever node it is subscribed.
    async fn explain_at_gateway(&self, request: &ExplainRequest) -> Option<ExplainAnswer> {
        let bytes = bytes::Bytes::from(serde_json::to_vec(request).expect("text keys only"));
        let cluster = &request.from_cluster;
        let gateway = request.gateway.as_ref();
        if let Some(response) = self.subscribers.explain(cluster, gateway, bytes.clone()).await {
            return Some(response);
        }
        let gateway = gateway.map(ToString::to_string).unwrap_or_default();
        let relay = ExplainRelay { cluster: cluster.to_string(), gateway, request: bytes };
        self.members.explain(relay).await
    }
}

/// Adds a warning for each part of the written object that cannot take effect.
fn with_problems(written: WriteResponse, state: &State) -> WriteResponse {
    let key = written.after.as_ref().and_then(Document::key);
    let Some(resource) = key.as_ref().and_then(|key| state.resource(key)) else { return written };
    let warnings = problems::of(state, resource).into_iter().map(|problem| {
        let Problem { detail, field, hint, .. } = problem;
        let field = field.map(|field| format!("`{field}`: ")).unwrap_or_default();
        let hint = hint.map(|hint| format!("; {hint}")).unwrap_or_default();
        format!("{field}{detail}{hint}")
    });
    let warnings: Vec<String> = warnings.collect();
    WriteResponse {
        warnings: if warnings.is_empty() { written.warnings } else { warnings },
        ..written
    }
}

fn not_found(key: &Key) -> Problem {
    let hint = format!("`rialto get {}` lists what exists", key.kind.plural());
    Problem::new(Code::NotFound, format!("{key} does not exist")).with_subject(key).with_hint(hint)
}

/// Encodes a pagination token: the revision of the list, and the last key sent.
fn encode_continue(revision: Revision, key: &Key) -> String {
    let namespace = key.namespace.as_ref().map(ToString::to_string).unwrap_or_default();
    URL_SAFE_NO_PAD.encode(format!("{revision} {namespace} {}", key.name))
}

fn decode_continue(text: &str, kind: Kind) -> ApiResult<Key> {
    let parsed = URL_SAFE_NO_PAD.decode(text).ok().and_then(|bytes| {
        let text = String::from_utf8(bytes).ok()?;
        let (_, key) = text.split_once(' ')?;
        let (namespace, name) = key.split_once(' ')?;
        let namespace = if namespace.is_empty() { None } else { Some(namespace.parse().ok()?) };
        Some(Key { kind, namespace, name: name.parse().ok()? })
    });
    parsed.ok_or_else(|| {
        Problem::new(Code::BadQuery, "`continue` is not from a page of this list")
            .with_field("continue")
            .with_hint("start again without it")
    })
}

impl ControlPlane for RestService {
    fn authenticate(&self, token: &str) -> Option<String> {
        self.0.actor_of(token)
    }

    fn has_state(&self) -> bool {
        self.0.store.read().federation().is_some()
    }

    fn session(&self, sealed: &str) -> Option<BrowserSession> {
        self.0.verify_session(sealed, now())
    }

    fn sign_in(&self, proof: &SignIn, from: IpAddr) -> ApiResult<NewSession> {
        self.0.create_session(proof, from)
    }

    async fn sign_out(&self, session: &BrowserSession) -> ApiResult<()> {
        self.0.end_session(session).await
    }

    fn signed_out(&self, session: BrowserSession) -> BoxFuture<'static, ()> {
        self.0.clone().session_ended(session).boxed()
    }

    fn create_code(&self, actor: String) -> ApiResult<SignInCode> {
        self.0.new_code(actor)
    }

    async fn get(&self, key: Key) -> ApiResult<Document> {
        self.0.catch_up().await?;
        let found = problems::document(&self.0.store.copy(), &key);
        let mut document = found.ok_or_else(|| not_found(&key))?;
        if status::has_live_status(key.kind) {
            let gathered = self.0.gather().await;
            self.0.add_status(&mut document, &gathered);
        }
        Ok(document)
    }

    async fn list(
        &self,
        kind: Kind,
        namespace: Option<Namespace>,
        page: PageRequest,
    ) -> ApiResult<DocumentList> {
        self.0.catch_up().await?;
        let after =
            page.continue_token.as_deref().map(|text| decode_continue(text, kind)).transpose()?;
        let (mut items, remaining, revision, last) = {
            let state = self.0.store.copy();
            let mut keys: Vec<Key> = state
                .keys(kind, namespace.as_ref())
                .filter(|key| after.as_ref().is_none_or(|after| key > after))
                .collect();
            keys.sort();
            let remaining = keys.len().saturating_sub(page.limit);
            keys.truncate(page.limit);
            let items: Vec<Document> =
                keys.iter().filter_map(|key| problems::document(&state, key)).collect();
            (items, remaining, state.revision(), keys.pop())
        };
        let mut warnings = Vec::new();
        if status::has_live_status(kind) {
            let gathered = self.0.gather().await;
            for document in &mut items {
                self.0.add_status(document, &gathered);
            }
            warnings = gathered.warnings;
        }
        let last = last.filter(|_| remaining > 0);
        let continue_token = last.map(|key| encode_continue(revision, &key));
        let remaining = u64::try_from(remaining).unwrap_or(u64::MAX);
        Ok(DocumentList { items, revision, continue_token, remaining, warnings })
    }

    async fn put(
        &self,
        resource: Resource,
        precondition: Precondition,
        context: WriteContext,
    ) -> ApiResult<WriteResponse> {
        let key = resource.key();
        let mut fresh_issuer = None;
        if key.kind == Kind::Cluster {
            let name: ClusterName = key.name.as_str().parse().map_err(|error| {
                Problem::new(Code::Invalid, format!("{error}")).with_field("metadata.name")
            })?;
            let state = self.0.store.copy();
            if state.cluster(&name).is_none() {
                let made =
                    self.0.authority.create_issuer(&trust_domain(&name), state.seal(), now());
                fresh_issuer = Some(made.map_err(|error| authority_problem(&error))?);
            }
        }
        self.0
            .write(Action::Put(Box::new(Put { resource, precondition, fresh_issuer })), context)
            .await
    }

    async fn delete(
        &self,
        key: Key,
        precondition: Precondition,
        context: WriteContext,
    ) -> ApiResult<WriteResponse> {
        self.0.write(Action::Delete { key, precondition }, context).await
    }

    async fn watch(
        &self,
        kind: Kind,
        namespace: Option<Namespace>,
        since: Option<Revision>,
    ) -> ApiResult<BoxStream<'static, WatchEvent>> {
        self.0.catch_up().await?;
        let permit = self.0.metrics.acquire_watch();
        let Some(permit) = permit else {
            let text = format!("{} watches are open already", limits::REST_WATCHES_MAX);
            return Err(Problem::new(Code::Overloaded, text));
        };
        let events = watch::events(self.0.clone(), kind, namespace, since);
        let events = events.take_until(self.0.shutdown.stop.clone().cancelled_owned());
        Ok(events
            .map(move |event| {
                let _permit = &permit;
                event
            })
            .boxed())
    }

    async fn history(&self, count: usize) -> ApiResult<History> {
        self.0.catch_up().await?;
        Ok(self.0.store.read().history(count))
    }

    async fn revert(&self, to: Revision, context: WriteContext) -> ApiResult<HistoryEntry> {
        let summary = format!("revert to {to}");
        let actor = context.actor.clone();
        let reason = context.reason.clone();
        let entry = |revision, changes| HistoryEntry {
            revision,
            time: now(),
            actor,
            reason,
            summary,
            changes,
            refused: None,
        };
        let action = Action::Revert { to };
        if context.dry_run {
            self.0.catch_up().await?;
            let actor = context.actor;
            let reason = context.reason;
            let command = Command { now: now(), actor, reason, action };
            let (_, applied) = self.0.store.copy().preview(command);
            let changes = match applied.outcome.map_err(Problem::from)? {
                Success::Reverted(changes) => changes,
                Success::Written(_) | Success::Redeemed(_) | Success::Accepted => Vec::new(),
            };
            return Ok(entry(applied.revision, changes));
        }
        let outcome = self.0.commit(context.actor, context.reason, action).await?;
        let CommandOutcome::Reverted { revision, changes } = outcome else {
            return Err(unexpected(&outcome));
        };
        Ok(entry(revision, changes))
    }

    async fn undo(&self, revision: Revision, context: WriteContext) -> ApiResult<HistoryEntry> {
        self.0.catch_up().await?;
        let action = self.0.store.read().undo(revision)?;
        let summary = format!("undo {revision}");
        let reason = context.reason.clone().unwrap_or_else(|| summary.clone());
        let context = WriteContext { reason: Some(reason), ..context };
        let actor = context.actor.clone();
        let reason = context.reason.clone();
        let written = self.0.write(action, context).await?;
        let key = written.before.as_ref().or(written.after.as_ref()).and_then(Document::key);
        let WriteResponse { revision, before, after, .. } = written;
        let changes = key.map(|key| ObjectChange { key, before, after }).into_iter().collect();
        Ok(HistoryEntry { revision, time: now(), actor, reason, summary, changes, refused: None })
    }

    async fn create_token(
        &self,
        request: JoinTokenRequest,
        context: WriteContext,
    ) -> ApiResult<JoinTokenIssued> {
        self.0.catch_up().await?;
        let bridges = match self.0.shared_address.clone().filter(|_| request.cluster.is_some()) {
            Some(address) => vec![address],
            None => members::advertised_addresses(&self.0.members.all())?,
        };
        let problem = |error: authority::Error| authority_problem(&error);
        let secret = TokenSecret::join_token(random_bytes().map_err(problem)?);
        let suffix = hex(&random_bytes::<4>().map_err(problem)?);
        let prefix = request.cluster.as_ref().map_or("bridge", ClusterName::as_str);
        let name: ResourceName =
            format!("{}-{suffix}", prefix.chars().take(50).collect::<String>())
                .parse()
                .map_err(|error| Problem::new(Code::Internal, format!("{error}")))?;
        let expires_at = now().plus(request.ttl);
        let spec = JoinTokenSpec {
            role: request.role,
            cluster: request.cluster.clone(),
            secret_hash: secret.hash(),
            expires_at,
            used_at: None,
        };
        let anchor = {
            let state = self.0.store.read();
            let federation = state.federation().ok_or_else(super::not_bootstrapped)?;
            let domain = bridge_trust_domain();
            authority::trust_anchor(&domain, &federation.issuer).map_err(problem)?
        };
        let install = self.0.install_command(&request)?;
        let action = Action::CreateToken { name: name.clone(), spec };
        self.0.commit(context.actor, context.reason, action).await?;
        let text = token::encode(&JoinToken {
            name,
            secret: secret.reveal().to_string(),
            role: request.role,
            cluster: request.cluster,
            bridges,
            fingerprint: Fingerprint::of(&anchor).to_string(),
        });
        let command = install.with_token(&text);
        Ok(JoinTokenIssued { token: text, expires_at, command })
    }

    async fn drain(
        &self,
        cluster: ClusterName,
        drained: bool,
        context: WriteContext,
    ) -> ApiResult<DrainResult> {
        let command = command::drain(&cluster, drained, context.reason.as_deref());
        let written =
            self.0.write(Action::SetDrained { cluster: cluster.clone(), drained }, context).await?;
        let (moved, kept) = self.0.store.copy().drain_effect(&cluster);
        let unchanged = written.outcome == api::WriteOutcome::Unchanged;
        let revision = written.revision;
        Ok(DrainResult { cluster, drained, revision, moved, kept, unchanged, command })
    }

    async fn shift(
        &self,
        parent: ServiceName,
        request: ShiftRequest,
        context: WriteContext,
    ) -> ApiResult<WriteResponse> {
        self.0.catch_up().await?;
        let ShiftRequest { weights, header, force, reason: _ } = request;
        let is_moving = self.0.has_open_rollout(&parent);
        let names_clusters = self.0.store.read().names_clusters(&parent, &weights);
        if !names_clusters && !force {
            self.0.store.read().check_shift(&parent, &weights).map_err(Problem::from)?;
        }
        if let Some(header) = header {
            let state = self.0.store.copy();
            let proposal = state.propose_shift_by_header(&parent, &weights, header);
            return self.0.write_proposal(proposal.map_err(Problem::from)?, context).await;
        }
        let proposal = self.0.store.read().propose_shift(&parent, &weights, self.0.store.format());
        let mut written = self.0.write_proposal(proposal, context).await?;
        if is_moving && written.outcome != api::WriteOutcome::Unchanged {
            written.warnings.push("this ends the rollout that is in progress".into());
        }
        Ok(written)
    }

    async fn begin_rollout(
        &self,
        parent: ServiceName,
        request: RolloutRequest,
        context: WriteContext,
    ) -> ApiResult<WriteResponse> {
        self.0.begin_rollout(parent, request, context).await
    }

    async fn steer_rollout(
        &self,
        parent: ServiceName,
        steer: RolloutControl,
        context: WriteContext,
    ) -> ApiResult<WriteResponse> {
        self.0.steer_rollout(parent, steer, context).await
    }

    async fn rollouts(&self) -> ApiResult<Rollouts> {
        self.0.rollouts().await
    }

    async fn set_fault(
        &self,
        service: ServiceName,
        request: Option<FaultRequest>,
        context: WriteContext,
    ) -> ApiResult<(Vec<WriteResponse>, Revision)> {
        self.0.catch_up().await?;
        let mut state = self.0.store.copy();
        let read = state.revision();
        let actions = match request {
            Some(request) => state.start_fault(&service, &request, now())?,
            None => state.stop_faults(&service)?,
        };
        let mut written = Vec::new();
        for action in actions {
            written.push(match context.dry_run {
                true => self.0.preview(action, context.clone(), &mut state).await?,
                false => self.0.write(action, context.clone()).await?,
            });
        }
        let revision = written.last().filter(|_| !context.dry_run).map_or(read, |it| it.revision);
        Ok((written, revision))
    }

    async fn remove_member(
        &self,
        name: InstanceId,
        context: WriteContext,
    ) -> ApiResult<MemberRemoved> {
        self.0.remove_member(name, context).await
    }

    async fn replace_token(
        &self,
        replacement: TokenReplacement,
        context: WriteContext,
    ) -> ApiResult<TokenReplaced> {
        self.0.replace_token(replacement, context).await
    }

    async fn upgrade(&self) -> ApiResult<Upgrade> {
        self.0.upgrade().await
    }

    async fn finish_upgrade(&self, context: WriteContext) -> ApiResult<Upgrade> {
        self.0.finish_upgrade(context).await
    }

    async fn backup(&self, actor: String) -> ApiResult<Backup> {
        self.0.catch_up().await?;
        tracing::info!(actor, "a backup is taken; it holds the key that unseals all CAs");
        let state = self.0.store.copy();
        let service = self.0.clone();
        let backup =
            run_blocking(move || recovery::create_backup(&state, service.authority.keys(), now()))
                .await;
        backup.ok_or_else(super::not_bootstrapped)
    }

    async fn status(&self) -> ApiResult<FederationStatus> {
        let gathered = self.0.gather().await;
        Ok(self.0.status(&self.0.store.copy(), &gathered))
    }

    async fn check(&self) -> ApiResult<CheckReport> {
        self.0.check().await
    }

    async fn rotate(
        &self,
        request: RotationRequest,
        context: WriteContext,
    ) -> ApiResult<RotationStatus> {
        self.0.rotate(request, context).await
    }

    async fn replace_seal_key(&self, context: WriteContext) -> ApiResult<SealKeyReplaced> {
        self.0.replace_seal_key(context).await
    }

    async fn convergence(&self, revision: Option<Revision>) -> ApiResult<Convergence> {
        let revision = revision.unwrap_or_else(|| self.0.store.read().revision());
        let gathered = self.0.gather().await;
        let state = self.0.store.read();
        Ok(rialto_core::status::convergence(&state, &gathered.merged, revision, gathered.warnings))
    }

    async fn view(&self, query: view::ViewQuery) -> ApiResult<Arc<RenderedView>> {
        self.0.render(&query, Freshness::Current).await
    }

    fn live(&self, topics: Vec<Topic>) -> ApiResult<BoxStream<'static, LiveEvent>> {
        let events = views::live(self.0.clone(), topics)?;
        Ok(events.take_until(self.0.shutdown.stop.clone().cancelled_owned()).boxed())
    }

    async fn explain(&self, request: ExplainRequest) -> ApiResult<Explanation> {
        if self.0.store.read().cluster(&request.from_cluster).is_none() {
            let text = format!("no cluster `{}`", request.from_cluster);
            return Err(Problem::new(Code::ClusterUnknown, text).with_field("fromCluster"));
        }
        if let Some(response) = self.0.explain_at_gateway(&request).await {
            let unreadable = |error: serde_json::Error| {
                Problem::new(Code::Internal, format!("the gateway's response: {error}"))
            };
            if response.failed {
                let problem: Problem =
                    serde_json::from_slice(&response.answer).map_err(unreadable)?;
                return Err(problem);
            }
            return serde_json::from_slice(&response.answer).map_err(unreadable);
        }
        if let Some(gateway) = &request.gateway {
            let text = format!("gateway `{gateway}` of {} does not respond", request.from_cluster);
            return Err(Problem::new(Code::GatewaySilent, text));
        }
        let state = self.0.store.copy();
        let (entries, _) = compile(&state, &request.from_cluster);
        let snapshot = Snapshot::from_entries(state.revision(), entries);
        let now = (Instant::now(), now());
        Ok(explain(&snapshot, None, &request, now, rand::random()))
    }

    async fn traffic(&self, query: traffic::TrafficQuery) -> ApiResult<TrafficSummary> {
        // Like the status, this works without a leader.
        let over = query.over()?;
        let window = self.0.traffic().await;
        Ok(run_blocking(move || window.query(&query, over)).await)
    }

    async fn past(&self, query: TrafficHistoryQuery) -> ApiResult<TrafficHistory> {
        prometheus::history(self.0.prometheus.as_ref(), &query).await
    }
}
