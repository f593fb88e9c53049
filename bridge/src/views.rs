//! The views of the web UI. Collects the data of all nodes into one frame, from which `core::view`
//! renders each view.
//!
//! ```text
//!  state, liveness of all nodes ──▶ ViewFrame (shared by all requests)
//!                                    └──▶ each view once per frame ──▶ REST, live streams
//! ```

mod live;

pub(crate) use live::live;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use crate::limits;
use rialto_core::liveness;
use rialto_core::traffic::MetricsWindow;
use rialto_core::view::{
    Catalog, ClusterPageQuery, FederationView, LevelHistory, ViewLiveness, ViewMetrics, changes,
};
use rialto_types::api::ObjectChange;
use rialto_types::cluster::ContactState;
use rialto_types::error::Problem;
use rialto_types::traffic::ReportingGap;
use rialto_types::view;
use rialto_types::view::overview::Overview;
use rialto_types::view::services::ServiceRow;
use rialto_wire::diff;
use rialto_wire::identity::now;
use rialto_wire::rest::RenderedView;

use crate::blocking::run_blocking;
use crate::members::LivenessReports;
use crate::service::NodeService;

type ViewResult<T> = Result<T, Problem>;

/// The caches shared by all view requests.
#[derive(Debug, Default)]
pub(crate) struct ViewCache {
    /// Locked while a frame is built, so that concurrent requests share it.
    frame: Arc<tokio::sync::Mutex<Option<Arc<ViewFrame>>>>,
    catalog: Mutex<Arc<Catalog>>,
    since: Mutex<LevelHistory>,
}

/// The federation at one moment, and the views rendered from it.
#[derive(Debug)]
pub(crate) struct ViewFrame {
    picture: FederationView,
    created: Instant,
    rendered: Mutex<BTreeMap<view::ViewQuery, Arc<RenderedView>>>,
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// How fresh a view must be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Freshness {
    /// Reflects every write that this node has applied.
    Current,
    /// May be slightly stale, for clients that poll.
    Recent,
}

impl NodeService {
    /// Renders one view as JSON.
    pub(crate) async fn render(
        self: &Arc<Self>,
        query: &view::ViewQuery,
        freshness: Freshness,
    ) -> ViewResult<Arc<RenderedView>> {
        let frame = self.frame(freshness).await;
        if let Some(rendered) = locked(&frame.rendered).get(query) {
            return Ok(rendered.clone());
        }
        let service = self.clone();
        let shared = frame.clone();
        let request = query.clone();
        let rendered = run_blocking(move || -> ViewResult<RenderedView> {
            Ok(RenderedView::new(&service.build_view(&shared.picture, &request)?))
        });
        let rendered = Arc::new(rendered.await?);
        let mut cache = locked(&frame.rendered);
        if cache.len() < limits::VIEW_RENDERED_MAX {
            cache.insert(query.clone(), rendered.clone());
        }
        Ok(rendered)
    }

    /// CPU-heavy; call it on a blocking thread.
    fn build_view(
        &self,
        picture: &FederationView,
        query: &view::ViewQuery,
    ) -> ViewResult<view::ViewResponse> {
        let state = self.store.copy();
        Ok(match query {
            view::ViewQuery::Overview(query) => {
                let since = locked(&self.views.since);
                let overview = picture.overview(&state, &since, query)?;
                let checks = self.problems.borrow().clone();
                view::ViewResponse::Overview(Box::new(Overview { checks, ..overview }))
            }
            view::ViewQuery::Services(query) => {
                view::ViewResponse::Services(Box::new(picture.services(query)?))
            }
            view::ViewQuery::Service(service, query) => {
                let since = locked(&self.views.since);
                let page = picture.service(&state, &since, service, query)?;
                view::ViewResponse::Service(Box::new(page))
            }
            view::ViewQuery::Clusters(query) => {
                view::ViewResponse::Clusters(Box::new(picture.clusters(query)?))
            }
            view::ViewQuery::Cluster(name, query) => {
                let fingerprint = self.anchor_fingerprint(name);
                let request = ClusterPageQuery {
                    name,
                    anchor_fingerprint: fingerprint.as_deref(),
                    over: query.over,
                };
                view::ViewResponse::Cluster(Box::new(picture.cluster(&state, request)?))
            }
            view::ViewQuery::Topology(query) => {
                view::ViewResponse::Topology(Box::new(picture.topology(query)?))
            }
            view::ViewQuery::Changes(query) => {
                let found = changes(&state, query, now(), diff_of)?;
                view::ViewResponse::Changes(Box::new(found))
            }
        })
    }

    /// Returns the cached frame, or builds a new one: soon after a change, otherwise once a second.
    async fn frame(self: &Arc<Self>, freshness: Freshness) -> Arc<ViewFrame> {
        let mut cached = self.views.frame.clone().lock_owned().await;
        if let Some(frame) = cached.as_ref().filter(|frame| self.is_fresh(frame, freshness)) {
            return frame.clone();
        }
        let (gathered, window) = tokio::join!(self.gather(), self.traffic());
        let service = self.clone();
        let made = run_blocking(move || {
            let picture = service.picture(gathered, window);
            let made = Instant::now();
            let rendered = Mutex::default();
            let frame = Arc::new(ViewFrame { picture, created: made, rendered });
            // Cache the frame here, in case the requester has gone.
            *cached = Some(frame.clone());
            frame
        });
        made.await
    }

    /// CPU-heavy; call it on a blocking thread.
    fn picture(&self, gathered: LivenessReports, window: MetricsWindow) -> FederationView {
        let members = liveness::member_statuses(&self.members.all(), &gathered.members);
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
        let liveness = ViewLiveness {
            agents: gathered.merged.agents,
            subscribers: gathered.merged.subscribers,
            gaps: gaps.collect(),
            members,
        };
        let catalog = self.catalog();
        let stats = ViewMetrics::new(Arc::new(window), &catalog);
        let picture = FederationView::new(catalog, liveness, stats, now());
        locked(&self.views.since).observe(&picture);
        picture
    }

    fn is_fresh(&self, frame: &ViewFrame, freshness: Freshness) -> bool {
        let age = frame.created.elapsed();
        if frame.picture.revision() == self.store.read().revision() {
            return age < limits::VIEW_AGE_MAX;
        }
        freshness == Freshness::Recent && age < limits::VIEW_AGE_MIN
    }

    /// Returns the service catalog, built once per revision.
    fn catalog(&self) -> Arc<Catalog> {
        let mut cached = locked(&self.views.catalog);
        let state = self.store.copy();
        if cached.revision() != state.revision() {
            *cached = Arc::new(Catalog::new(&state, &cached));
        }
        cached.clone()
    }

    /// The services whose callers see failures.
    pub(crate) async fn failing_services(self: &Arc<Self>) -> Vec<ServiceRow> {
        self.frame(Freshness::Current).await.picture.failing_services()
    }

    /// Builds frames even without requests, to record when each health level last changed.
    pub(crate) async fn watch_levels(self: &Arc<Self>) {
        loop {
            self.frame(Freshness::Recent).await;
            let state = self.store.copy();
            self.liveness.lock().retain_clusters(|name| state.cluster(name).is_some());
            tokio::time::sleep(limits::HEARTBEAT_INTERVAL).await;
        }
    }
}

fn diff_of(change: &ObjectChange) -> String {
    diff::unified_or_error(&change.key.to_string(), change.before.as_ref(), change.after.as_ref())
}
