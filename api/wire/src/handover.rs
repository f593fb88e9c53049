//! Delays the shutdown of a DNS proxy or an edge until Kubernetes has stopped routing to its pod.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::timeout;

use crate::grpc::Routing;

/// Returns after `delay`, counted from when the last EndpointSlice has dropped this pod. While
/// gateways restart, Kubernetes can take minutes for that, and as long to lead to a new agent.
/// Without the agent's report, it waits until a `delay` passes without traffic.
///
/// `take_traffic` says whether any has arrived since it was last called.
pub async fn wait_until_unlisted(
    routing: &watch::Sender<Routing>,
    delay: Duration,
    mut take_traffic: impl FnMut() -> bool,
) {
    let mut routing = routing.subscribe();
    loop {
        take_traffic();
        if timeout(delay, routing.wait_for(|it| *it == Routing::Moving)).await.is_ok() {
            _ = routing.wait_for(|it| *it != Routing::Moving).await;
        } else if *routing.borrow() != Routing::Unknown || !take_traffic() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_delay_counts_from_when_no_endpoint_slice_lists_the_pod() {
        let delay = Duration::from_secs(15);
        let routing = watch::Sender::new(Routing::Unknown);
        let began = Instant::now();
        wait_until_unlisted(&routing, delay, || false).await;
        assert_eq!(began.elapsed(), delay, "without a report");

        let mut waiting = pin!(wait_until_unlisted(&routing, delay, || true));
        assert!(timeout(delay / 2, &mut waiting).await.is_err());
        routing.send_replace(Routing::Moving);
        assert!(timeout(delay * 10, &mut waiting).await.is_err(), "a slice still lists it");
        routing.send_replace(Routing::Moved);
        let dropped = Instant::now();
        waiting.await;
        assert_eq!(dropped.elapsed(), delay);
    }

    #[tokio::test(start_paused = true)]
    async fn without_the_agents_report_the_pod_stays_while_traffic_arrives() {
        let delay = Duration::from_secs(15);
        let routing = watch::Sender::new(Routing::Unknown);
        let began = Instant::now();
        wait_until_unlisted(&routing, delay, || began.elapsed().as_secs() <= 60).await;
        assert_eq!(began.elapsed(), Duration::from_secs(75));
    }
}
