//! When a gateway begins to serve after a reload, and when it gives up its flows.

use std::time::Duration;

use anyhow::Context as _;
use rialto_gateway_tunnel::quic::SocketGroup;
use rialto_wire::admin::Admin as _;
use rialto_wire::handover::wait_until_unlisted;
use rialto_wire::reload::{self, Phase};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::{GatewayControl, ReloadState};
use crate::config::Config;
use crate::worker::Worker;
use crate::workers::WorkerThreads;
use crate::{handover, limits};

#[derive(Debug, Clone, Copy)]
pub(super) struct DrainOptions {
    handover_time_max: Duration,
    pub(super) time_max: Duration,
    reload_time_max: Duration,
    /// Outside Kubernetes, the next process can start only after this one has exited.
    is_on_machine: bool,
}

impl DrainOptions {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            handover_time_max: config.handover_time_max,
            time_max: config.drain_time_max,
            reload_time_max: config.reload_drain_time_max,
            is_on_machine: config.agent.is_none(),
        }
    }
}

impl GatewayControl {
    /// The new process's part of a reload.
    pub(super) async fn take_over(
        &self,
        (old, received_at): (ReloadState, Instant),
        sockets: &SocketGroup,
    ) -> anyhow::Result<()> {
        if reload::phase() != Phase::Starting {
            return Ok(());
        }
        self.wait_until_ready().await;
        let deadline = Instant::now() + limits::RELOAD_CATCH_UP_TIME_MAX;
        while let Some(regression) = self.find_regression(&old).await {
            anyhow::ensure!(Instant::now() < deadline, regression);
            sleep(limits::WORKER_TICK).await;
        }
        let now = Instant::now().into_std();
        self.runtime.borrow().restore_spent_tokens(&old.spent_tokens, received_at.elapsed(), now);
        if let Some(edge) = &self.edge {
            edge.state.limiter.lock().restore_debts(&old.client_debts, received_at.into_std());
        }
        reload::report_ready();
        reload::owned().await;
        sockets.take_over().context("cannot steer new tunnel connections to this process")?;
        self.workers.notify_all(Worker::begin_serving).await;
        while reload::phase().is_owner() && !sockets.update_coalescing() {
            sleep(limits::LISTEN_RETRY).await;
        }
        Ok(())
    }

    /// Leaves everything to the old process, and returns the time that flows then have.
    pub(super) async fn abandon_reload(&self) -> Duration {
        self.step_aside().await;
        limits::UNSERVED_DRAIN_TIME
    }

    async fn step_aside(&self) {
        self.workers.notify_all(Worker::leave_listeners).await;
        // Peers dial again at once, and must find that the other process has taken over.
        sleep(limits::WORKER_TICK).await;
        self.workers.notify_all(|worker| worker.shared.pool.announce_replaced()).await;
    }

    async fn wait_until_ready(&self) {
        while !self.pending().is_empty() {
            sleep(limits::WORKER_TICK).await;
        }
        let connected = async {
            // These cannot fail, because `self` has the senders.
            let _ = self.snapshot_state.subscribe().wait_for(|state| state.connected).await;
            let _ = self.agent_connected.subscribe().wait_for(|it| *it).await;
            self.workers.wait_while_any(|worker| worker.shared.pool.is_dialling()).await;
        };
        if timeout(limits::RELOAD_CONNECT_TIME_MAX, connected).await.is_err() {
            tracing::warn!("still without the control plane, the agent or some peers");
        }
    }

    /// Resolves when the workers must stop accepting, with the time that their flows then have.
    pub(super) async fn wait_for_drain(
        &self,
        options: DrainOptions,
        stop: &CancellationToken,
    ) -> Duration {
        stop.run_until_cancelled(reload::replaced()).await;
        if reload::phase() == Phase::Starting {
            return self.abandon_reload().await;
        }
        if reload::phase().is_replaced() {
            self.step_aside().await;
            stop.run_until_cancelled(self.finish_flows(options.reload_time_max)).await;
            return options.time_max;
        }
        self.wait_for_handover(options).await;
        if options.is_on_machine && self.edge.is_none() && self.is_only_gateway().await {
            tracing::info!("the cluster's only gateway serves new calls until its open ones end");
            self.workers.notify_all(Worker::begin_stopping).await;
            let ended =
                self.workers.wait_while_any(|worker| worker.shared.flows.has_awaited_flows());
            let _ =
                timeout(options.time_max.saturating_sub(limits::UNSERVED_DRAIN_TIME), ended).await;
            return options.time_max.min(limits::UNSERVED_DRAIN_TIME);
        }
        options.time_max
    }

    async fn finish_flows(&self, time_max: Duration) {
        sleep(limits::RELOAD_DRAIN_TIME_MIN).await;
        self.workers.notify_all(Worker::end_handover).await;
        let time_left = time_max.saturating_sub(limits::RELOAD_DRAIN_TIME_MIN);
        if timeout(time_left, self.workers.wait_while_any(Worker::continue_draining)).await.is_err()
        {
            tracing::warn!("flows are still open after `reloadDrainTimeMax`");
        }
    }

    async fn is_only_gateway(&self) -> bool {
        let count = |worker: &Worker| {
            worker
                .shared
                .tables
                .with(|it| Some(it.snapshot.clusters.get(&it.local.cluster)?.gateways.len()))
        };
        self.workers.request_first(count).await == Ok(Some(1))
    }

    async fn wait_for_handover(&self, options: DrainOptions) {
        let time_max = options.handover_time_max;
        self.is_stopping.send_replace(true);
        if let Some(edge) = &self.edge {
            // Nobody reports when a load balancer has noticed, and its checks keep arriving.
            edge.state.begin_stopping();
            tracing::info!("edge fails its health path and keeps listening for `handoverTimeMax`");
            let take_arrivals = || self.metrics.arrivals.take() && !options.is_on_machine;
            return wait_until_unlisted(&self.routing, time_max, take_arrivals).await;
        }
        if time_max.is_zero() {
            return;
        }
        tracing::info!("gateway keeps listening until new connections go to other gateways");
        let waiting = handover::wait(self.routing.subscribe(), &self.metrics.arrivals);
        if timeout(time_max, waiting).await.is_err() {
            tracing::warn!("connections still arrive after `handoverTimeMax`; stopping anyway");
        }
    }

    pub(super) async fn drain(&self, threads: WorkerThreads, within: Duration) {
        self.workers.stop(within).await;
        let mut ended = std::pin::pin!(threads.join());
        tokio::select! {
            () = &mut ended => return,
            () = reload::wait_for(|phase| phase == Phase::Orphaned) => {}
        }
        self.workers.stop(limits::UNSERVED_DRAIN_TIME).await;
        ended.await;
    }
}
