//! The views of the web UI. Collects the data of all nodes into one frame, from which
//! `insight::view` renders each view.
//!
//! ```text
//!  state, liveness of all nodes ──▶ ViewFrame (shared by all requests)
//!                                    ├──▶ each view once per frame ──▶ REST, live streams
//!                                    └──▶ ScopedFrame (one for each set of grants) ──▶ the same
//! ```

mod live;
mod scoped;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use futures::stream::BoxStream;
use rialto_control::state::State;
use rialto_control::traffic::MetricsWindow;
use rialto_insight::check::check_workloads;
use rialto_insight::view::{
    Catalog, ClusterPageQuery, FederationView, LevelHistory, ViewLiveness, ViewMetrics, add_checks,
    changes,
};
use rialto_insight::visibility::Visibility;
use rialto_rest::diff;
use rialto_rest::server::{ApiResult, LiveEvent, RenderedView, Topic, ViewApi};
use rialto_types::api::check::{CheckOutcome, CheckReport};
use rialto_types::object::{Kind, RoleKind};
use rialto_types::rbac::UserInfo;
use rialto_types::resource::cluster::ContactState;
use rialto_types::traffic::ReportingGap;
use rialto_types::view::{ViewQuery, ViewResponse};
use rialto_wire::identity::now;
use rialto_wire::ticks::tick;
use tokio::sync::watch;

use crate::blocking::{Priority, run_blocking};
use crate::callers::CallerStore;
use crate::members::LivenessReports;
use crate::mutex::lock;
use crate::node::Node;
use crate::traffic::TrafficStore;
use crate::{limits, trust};
use scoped::ScopedFrames;

/// The REST backend for views, with the caches that all requests share.
#[derive(Debug)]
pub(crate) struct Views {
    node: Arc<Node>,
    traffic: Arc<TrafficStore>,
    /// The failures and warnings of the last check.
    problems: watch::Receiver<Vec<CheckOutcome>>,
    /// Locked while a frame is built, so that concurrent requests share it.
    frame: Arc<tokio::sync::Mutex<Option<Arc<ViewFrame>>>>,
    scoped: ScopedFrames,
    catalog: Mutex<Arc<Catalog>>,
    level_history: Mutex<LevelHistory>,
    callers: Arc<CallerStore>,
}

/// The federation at one moment, and the views rendered from it.
#[derive(Debug)]
struct ViewFrame {
    federation: Arc<FederationView>,
    created: Instant,
    build_time: Duration,
    rendered: Mutex<BTreeMap<ViewQuery, Arc<RenderedView>>>,
}

impl ViewFrame {
    fn new(federation: Arc<FederationView>) -> Self {
        let (created, build_time) = (Instant::now(), Duration::ZERO);
        Self { federation, created, build_time, rendered: Mutex::default() }
    }

    fn get_or_render(
        &self,
        query: &ViewQuery,
        render: impl FnOnce() -> ApiResult<Arc<RenderedView>>,
    ) -> ApiResult<Arc<RenderedView>> {
        if let Some(rendered) = lock(&self.rendered).get(query) {
            return Ok(rendered.clone());
        }
        let rendered = render()?;
        let mut cache = lock(&self.rendered);
        if cache.len() < limits::VIEW_RENDERED_MAX {
            cache.insert(query.clone(), rendered.clone());
        }
        Ok(rendered)
    }
}

/// How fresh a view must be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Freshness {
    /// Reflects every write that this node has applied.
    Current,
    /// May be slightly stale, for clients that poll.
    Recent,
}

#[async_trait]
impl ViewApi for Views {
    async fn view(
        self: Arc<Self>,
        user: UserInfo,
        query: ViewQuery,
    ) -> ApiResult<Arc<RenderedView>> {
        self.render(&user, &query, Freshness::Current).await
    }

    fn subscribe(
        self: Arc<Self>,
        user: UserInfo,
        topics: Vec<Topic>,
    ) -> ApiResult<BoxStream<'static, LiveEvent>> {
        live::stream(self, user, topics)
    }
}

impl Views {
    pub(crate) fn new(
        node: Arc<Node>,
        traffic: Arc<TrafficStore>,
        callers: Arc<CallerStore>,
        problems: watch::Receiver<Vec<CheckOutcome>>,
    ) -> Self {
        Self {
            node,
            traffic,
            problems,
            frame: Arc::default(),
            scoped: ScopedFrames::default(),
            catalog: Mutex::default(),
            level_history: Mutex::default(),
            callers,
        }
    }

    /// Renders one view as JSON.
    async fn render(
        self: &Arc<Self>,
        user: &UserInfo,
        query: &ViewQuery,
        freshness: Freshness,
    ) -> ApiResult<Arc<RenderedView>> {
        let frame = self.get_or_build_frame(freshness, Priority::Normal).await;
        let visibility = self.node.visibility(user);
        if visibility.is_unrestricted()
            && let Some(rendered) = lock(&frame.rendered).get(query)
        {
            return Ok(rendered.clone());
        }
        let views = self.clone();
        let query = query.clone();
        run_blocking(move || views.render_for(&visibility, &frame, query)).await
    }

    /// CPU-heavy; call it on a blocking thread.
    fn render_for(
        &self,
        visibility: &Visibility,
        whole: &Arc<ViewFrame>,
        query: ViewQuery,
    ) -> ApiResult<Arc<RenderedView>> {
        let build = |frame: &ViewFrame, state: &State| {
            let view = self.build_view(visibility, &frame.federation, state, &query)?;
            ApiResult::Ok(Arc::new(RenderedView::new(&view)))
        };
        if visibility.is_unrestricted() {
            return whole.get_or_render(&query, || build(whole, &visibility.state()));
        }
        if let ViewQuery::Changes(_) = query {
            // It has the user's own refused writes, so nobody shares it.
            return build(whole, &visibility.state());
        }
        let scoped = self.scoped.get_or_build(whole, visibility);
        scoped.frame.get_or_render(&query, || build(&scoped.frame, &scoped.state))
    }

    /// `picture` and `state` are already restricted to `visibility`.
    fn build_view(
        &self,
        visibility: &Visibility,
        picture: &FederationView,
        state: &State,
        query: &ViewQuery,
    ) -> ApiResult<ViewResponse> {
        Ok(match query {
            ViewQuery::Overview(query) => {
                let mut overview = picture.overview(state, &lock(&self.level_history), query)?;
                let problems = self.problems_for(visibility, picture, state);
                add_checks(&mut overview, problems, limits::CHECKS_SHOWN_MAX);
                if !visibility.reads_all(Kind::Service) {
                    // The level history has the overall level of the whole federation only.
                    (overview.since, overview.since_ms) = (None, None);
                }
                ViewResponse::Overview(Box::new(overview))
            }
            ViewQuery::Services(query) => {
                ViewResponse::Services(Box::new(picture.services(query)?))
            }
            ViewQuery::Service(service, query) => {
                let since = lock(&self.level_history);
                let mut page = picture.service_page(state, &since, service, query)?;
                if !visibility.reads_in(Kind::AccessPolicy, &service.namespace) {
                    // Without its policies the service would seem open to all callers.
                    page.access.open = false;
                    page.access.text = "unknown: you may not read its access policies".into();
                }
                if !visibility.reads_in(Kind::TrafficPolicy, &service.namespace) {
                    page.policies.clear();
                }
                ViewResponse::Service(Box::new(page))
            }
            ViewQuery::Clusters(query) => {
                ViewResponse::Clusters(Box::new(picture.clusters(query)?))
            }
            ViewQuery::Cluster(name, query) => {
                let fingerprint = trust::anchor_fingerprint(state, name);
                let anchor_fingerprint = fingerprint.as_deref();
                let request = ClusterPageQuery { name, anchor_fingerprint, over: query.over };
                ViewResponse::Cluster(Box::new(picture.cluster_page(state, request)?))
            }
            ViewQuery::Topology(query) => {
                ViewResponse::Topology(Box::new(picture.topology(query)?))
            }
            ViewQuery::Map(query) => ViewResponse::Map(Box::new(picture.map(query)?)),
            ViewQuery::Changes(query) => {
                let found = changes(state, query, now(), diff::of_change)?;
                ViewResponse::Changes(Box::new(found))
            }
        })
    }

    /// The failures and warnings of the periodic check, for those who may read all that it names.
    /// Others get those of their own services, routes and policies.
    fn problems_for(
        &self,
        visibility: &Visibility,
        picture: &FederationView,
        state: &State,
    ) -> Vec<CheckOutcome> {
        let mut named = Kind::with_problem_status().chain([Kind::Service, Kind::Cluster]);
        if visibility.reads_all(RoleKind::Federation) && named.all(|it| visibility.reads_all(it)) {
            return self.problems.borrow().clone();
        }
        let report = CheckReport { items: check_workloads(state, picture, now()) };
        report.problems().cloned().collect()
    }

    /// Returns the cached frame, or builds a new one: soon after a change, otherwise once a second.
    async fn get_or_build_frame(
        self: &Arc<Self>,
        freshness: Freshness,
        priority: Priority,
    ) -> Arc<ViewFrame> {
        let mut cached = self.frame.clone().lock_owned().await;
        if let Some(frame) = cached.as_ref().filter(|frame| self.is_fresh(frame, freshness)) {
            return frame.clone();
        }
        let (gathered, window) =
            tokio::join!(self.node.gather_liveness(), self.traffic.fetch_window(&self.node.store));
        let views = self.clone();
        let state = self.node.store.copy();
        let services = cached.as_ref().map_or(0, |frame| frame.federation.service_count());
        let is_large = services >= limits::VIEW_LOW_PRIORITY_SERVICES_MIN;
        let priority = if is_large { priority } else { Priority::Normal };
        let made = priority.run_blocking(move || {
            let began = Instant::now();
            let federation = views.build_federation_view(&state, gathered, window);
            let frame = ViewFrame::new(Arc::new(federation));
            let frame = Arc::new(ViewFrame { build_time: began.elapsed(), ..frame });
            // Cache the frame here, in case the requester has gone.
            *cached = Some(frame.clone());
            frame
        });
        made.await
    }

    /// CPU-heavy; call it on a blocking thread.
    fn build_federation_view(
        &self,
        state: &State,
        gathered: LivenessReports,
        window: MetricsWindow,
    ) -> FederationView {
        let members = gathered.statuses;
        let unreachable = members.iter().filter(|member| member.state != ContactState::Connected);
        let gaps = unreachable.map(|member| ReportingGap {
            member: Some(member.id.clone()),
            cluster: None,
            gateway: None,
            silent_ms: None,
            text: format!(
                "node {} does not respond: components connected only to it are missing",
                member.id
            ),
        });
        let starved = gathered.merged.standings.into_iter().filter(|it| it.starved_for().is_some());
        let liveness = ViewLiveness {
            starved: starved.map(|heartbeat| heartbeat.part).collect(),
            starved_members: gathered.starved,
            agents: gathered.merged.agents,
            subscribers: gathered.merged.subscribers,
            gaps: gaps.collect(),
            members,
        };
        let catalog = self.catalog(state);
        let refused = self.callers.history().observe(&window, &catalog, now());
        let mut stats = ViewMetrics::new(Arc::new(window), &catalog);
        stats.refused = refused;
        let picture = FederationView::new(catalog, liveness, stats, now());
        lock(&self.level_history).observe(&picture);
        picture
    }

    fn is_fresh(&self, frame: &ViewFrame, freshness: Freshness) -> bool {
        let age = frame.created.elapsed().saturating_sub(frame.build_time);
        if frame.federation.revision() == self.node.store.read().revision() {
            return age < limits::VIEW_AGE_MAX;
        }
        freshness == Freshness::Recent && age < limits::VIEW_AGE_MIN
    }

    /// Returns the service catalog, built once per revision.
    fn catalog(&self, state: &State) -> Arc<Catalog> {
        let mut cached = lock(&self.catalog);
        if cached.revision() != state.revision() {
            *cached = Arc::new(Catalog::new(state, &cached));
        }
        cached.clone()
    }

    /// The federation as the views show it now, for all users.
    pub(crate) async fn federation(self: &Arc<Self>, priority: Priority) -> Arc<FederationView> {
        self.get_or_build_frame(Freshness::Current, priority).await.federation.clone()
    }

    /// Builds a frame after a change even without requests, to record when each health level last
    /// changed. While the state stays the same, the frames of the periodic checks do that.
    pub(crate) async fn track_health_levels(self: &Arc<Self>) {
        let mut revision = self.node.store.watch();
        revision.mark_changed();
        loop {
            let is_changed = revision.borrow_and_update().has_changed();
            let work = match is_changed {
                true => self.get_or_build_frame(Freshness::Recent, Priority::Low).await.build_time,
                false => Duration::ZERO,
            };
            self.scoped.evict_idle();
            let state = self.node.store.copy();
            self.node.liveness.lock().retain_clusters(|name| state.cluster(name).is_some());
            let pause = (work * limits::CHECK_DUTY_DIVISOR).min(limits::VIEW_PAUSE_MAX);
            match pause > limits::HEARTBEAT_INTERVAL {
                true => tokio::time::sleep(pause).await,
                false => tick(limits::HEARTBEAT_INTERVAL).await,
            }
        }
    }
}
