//! The admin endpoints of every component: `/livez`, `/readyz`, `/metrics`, `/debug/snapshot`,
//! `/source`, and on control plane nodes `/anchors`.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::extract::{ConnectInfo, RawQuery, State};
use axum::http::header::{ACCEPT, CONTENT_TYPE};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Json, Response};
use axum::routing::get;
use futures::future::BoxFuture;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use serde_json::Value;
use tokio::net::TcpListener;
use tokio::sync::watch;

use crate::identity::proof::{self, AnchorProof};
use crate::identity::{self, Identity};
use crate::reload;

/// The state that a component exposes on its admin endpoints.
pub trait Admin: Send + Sync + 'static {
    /// What the component is still waiting for; empty means ready.
    fn pending(&self) -> Vec<String>;

    /// Like `pending`, for `/readyz?peers=optional`: omits what depends on other instances of this
    /// component. An orchestrator that starts instances one by one waits for this.
    fn pending_without_peers(&self) -> Vec<String> {
        self.pending()
    }

    /// Problems that `/readyz` lists although the component is ready.
    fn warnings(&self) -> Vec<String> {
        Vec::new()
    }

    /// Only control plane nodes that serve the REST API over TLS have one.
    fn anchor_proof(&self, _nonce: &str) -> Option<AnchorProof> {
        None
    }

    /// The component's identity, once it has one.
    fn identity(&self) -> Option<Identity>;

    /// All metrics in OpenMetrics text form.
    fn metrics(&self) -> String;

    /// The component's current state, for debugging. Contains no secrets.
    fn debug(&self) -> Value;
}

/// Serves the admin endpoints while a component starts, and delegates to the component once it
/// runs.
#[derive(Debug)]
pub struct StartupAdmin<A> {
    running: OnceLock<Arc<A>>,
    /// What it waits for, and whether that is another instance of itself.
    waiting: watch::Sender<(String, bool)>,
}

impl<A> StartupAdmin<A> {
    pub fn new(waits_for: &str) -> Self {
        Self { running: OnceLock::new(), waiting: watch::Sender::new((waits_for.into(), false)) }
    }

    /// Set `only_peers` if the component needs nothing but another instance of itself.
    pub fn set_waiting(&self, what: &str, only_peers: bool) {
        self.waiting.send_replace((what.into(), only_peers));
    }

    pub fn set_running(&self, admin: Arc<A>) {
        self.running.get_or_init(|| admin);
    }
}

impl<A: Admin> Admin for StartupAdmin<A> {
    fn pending(&self) -> Vec<String> {
        self.running.get().map_or_else(|| vec![self.waiting.borrow().0.clone()], |it| it.pending())
    }

    fn pending_without_peers(&self) -> Vec<String> {
        match self.running.get() {
            Some(running) => running.pending_without_peers(),
            None if self.waiting.borrow().1 => Vec::new(),
            None => self.pending(),
        }
    }

    fn warnings(&self) -> Vec<String> {
        self.running.get().map(|running| running.warnings()).unwrap_or_default()
    }

    fn anchor_proof(&self, nonce: &str) -> Option<AnchorProof> {
        self.running.get()?.anchor_proof(nonce)
    }

    fn identity(&self) -> Option<Identity> {
        self.running.get()?.identity()
    }

    fn metrics(&self) -> String {
        self.running.get().map_or_else(|| "# EOF\n".into(), |it| it.metrics())
    }

    fn debug(&self) -> Value {
        self.running.get().map_or(Value::Null, |it| it.debug())
    }
}

/// Encodes a registry as OpenMetrics text.
pub fn encode_metrics(registry: &prometheus_client::registry::Registry) -> String {
    let mut text = String::new();
    if let Err(error) = prometheus_client::encoding::text::encode(&mut text, registry) {
        let _ = write!(text, "# metrics could not be encoded: {error}\n# EOF\n");
    }
    text
}

/// Exports an identity's metrics: `peers_refused` by reason, and the remaining lifetime of its
/// certificate.
#[derive(Debug)]
pub struct IdentityMetrics(pub Identity);

impl Collector for IdentityMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), std::fmt::Error> {
        let help = "Peers refused during authentication, by reason";
        let mut metric =
            encoder.encode_descriptor("peers_refused", help, None, MetricType::Counter)?;
        for (reason, count) in self.0.refusals() {
            ConstCounter::new(count).encode(metric.encode_family(&[("reason", reason)])?)?;
        }
        let help =
            "Seconds until this component's certificate expires; negative during the grace period";
        let name = "certificate_seconds_left";
        let end = self.0.svid().not_after().unix_ms;
        let now = identity::now().unix_ms;
        let left = (i128::from(end) - i128::from(now)) / 1_000;
        let left = ConstGauge::new(i64::try_from(left).unwrap_or(i64::MAX));
        left.encode(encoder.encode_descriptor(name, help, None, MetricType::Gauge)?)
    }
}

/// Serves the admin endpoints while this process owns them, until the future is dropped.
pub fn serve(
    listener: TcpListener,
    admin: Arc<dyn Admin>,
) -> BoxFuture<'static, std::io::Result<()>> {
    let router = Router::new()
        .route("/livez", get(async || "ok\n"))
        .route("/readyz", get(ready))
        .route("/metrics", get(metrics))
        .route("/debug/snapshot", get(debug))
        .route("/source", get(source))
        .route(proof::PATH, get(anchors))
        .with_state(admin);
    let service = router.into_make_service_with_connect_info::<SocketAddr>();
    Box::pin(async move {
        reload::owned().await;
        axum::serve(listener, service).with_graceful_shutdown(reload::replaced()).await?;
        std::future::pending().await
    })
}

/// Returns the caller's source address, which reveals NAT on the path.
async fn source(ConnectInfo(caller): ConnectInfo<SocketAddr>) -> String {
    format!("{}\n", caller.ip().to_canonical())
}

async fn anchors(
    State(admin): State<Arc<dyn Admin>>,
    RawQuery(query): RawQuery,
) -> Result<Json<AnchorProof>, StatusCode> {
    let nonce = query.as_deref().and_then(|query| query.strip_prefix("nonce="));
    admin.anchor_proof(nonce.unwrap_or_default()).map(Json).ok_or(StatusCode::NOT_FOUND)
}

async fn ready(State(admin): State<Arc<dyn Admin>>, RawQuery(query): RawQuery) -> Response {
    let ignores_peers = query.as_deref() == Some("peers=optional");
    let pending = if ignores_peers { admin.pending_without_peers() } else { admin.pending() };
    let warning = admin.identity().and_then(|identity| identity.renewal_warning(identity::now()));
    if pending.is_empty() {
        let renewal = warning.map(|it| format!("{}: {}", it.about, it.text));
        let mut text = String::from("ok\n");
        for warning in renewal.into_iter().chain(admin.warnings()) {
            let _ = writeln!(text, "warning: {warning}");
        }
        return text.into_response();
    }
    let mut text = String::from("not ready; waiting for:\n");
    for what in pending {
        let _ = writeln!(text, "- {what}");
    }
    (StatusCode::SERVICE_UNAVAILABLE, text).into_response()
}

async fn metrics(State(admin): State<Arc<dyn Admin>>, headers: HeaderMap) -> Response {
    let accepts = |kind: &str| {
        let accepted = headers.get_all(ACCEPT).iter().filter_map(|value| value.to_str().ok());
        accepted.into_iter().any(|value| value.contains(kind))
    };
    let (kind, text) = if accepts("text/plain") && !accepts("application/openmetrics-text") {
        ("text/plain; version=0.0.4; charset=utf-8", to_prometheus_text(&admin.metrics()))
    } else {
        ("application/openmetrics-text; version=1.0.0; charset=utf-8", admin.metrics())
    };
    ([(CONTENT_TYPE, kind)], text).into_response()
}

/// Converts OpenMetrics to the Prometheus text format, which names a counter like its samples and
/// has no exemplars and no `# EOF`.
fn to_prometheus_text(text: &str) -> String {
    let counter = |line: &str| {
        line.strip_prefix("# TYPE ").and_then(|it| it.strip_suffix(" counter")).map(str::to_owned)
    };
    let counters: BTreeSet<String> = text.lines().filter_map(counter).collect();
    let mut plain = String::with_capacity(text.len());
    for line in text.lines().filter(|line| *line != "# EOF") {
        let mut words = line.splitn(4, ' ');
        match (words.next(), words.next(), words.next()) {
            (Some("#"), Some(what), Some(name)) if counters.contains(name) => {
                let rest = words.next().unwrap_or_default();
                let _ = writeln!(plain, "# {what} {name}_total {rest}");
            }
            _ => {
                let line = line.split_once(" # {trace_id=").map_or(line, |(sample, _)| sample);
                let _ = writeln!(plain, "{line}");
            }
        }
    }
    plain
}

async fn debug(State(admin): State<Arc<dyn Admin>>) -> Json<Value> {
    Json(admin.debug())
}

#[cfg(test)]
mod tests;
