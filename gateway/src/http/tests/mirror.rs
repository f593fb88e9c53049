//! Request mirroring.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use rialto_types::id::ServiceName;
use rialto_types::local::{EndpointHealth, LocalEndpoint};
use rialto_types::snapshot::MirrorEntry;

use super::*;
use crate::limits;
use crate::shared::Tables;
use crate::worker::tests::PORT;

fn shadow() -> ServiceName {
    "books/shadow".parse().expect("a service")
}

/// A route that mirrors all requests to the shadow service.
fn mirrored() -> RouteRule {
    let mirror = MirrorEntry { service: shadow(), port: None, numerator: 1, denominator: 1 };
    RouteRule { mirrors: vec![mirror], ..route() }
}

impl World {
    /// Serves the shadow service in `cluster`, in addition to the default test service.
    fn serve_shadow(&self, cluster: &str, server: &Server) {
        for (own, gateway) in &self.gateways {
            let tables = gateway.worker.shared.tables.current();
            let mut snapshot = (*tables.snapshot).clone();
            let mut entry = snapshot.services.get(&service()).expect("exported").clone();
            entry.name = shadow();
            entry.clusters = BTreeMap::from([(cluster.parse().expect("a cluster"), vec![PORT])]);
            snapshot.services.insert(shadow(), entry);
            let mut local = (*tables.local).clone();
            if *own == cluster {
                let address = server.origin.address;
                let endpoint = LocalEndpoint {
                    labels: Default::default(),
                    address: address.ip(),
                    ports: BTreeMap::from([(PORT, address.port())]),
                    udp_ports: BTreeMap::new(),
                    health: EndpointHealth::Healthy,
                    hostname: None,
                    zone: None,
                    weight: None,
                };
                local.services.insert(shadow(), vec![endpoint].into());
            }
            let runtime = tables.runtime.for_snapshot(&snapshot);
            let tables = Tables {
                snapshot: Arc::new(snapshot),
                local: Arc::new(local),
                runtime,
                frontend: None,
            };
            gateway.worker.shared.replace_tables(tables);
        }
    }

    /// Waits until `count` mirrored requests have ended with `reason`.
    async fn until_mirrored(&self, reason: &'static str, count: u64) {
        let counter = self.gateways["east"].metrics.mirrored.clone();
        until(reason, || counter.get_or_create(&ReasonLabel { reason }).get() >= count).await;
    }
}

#[tokio::test]
async fn a_mirror_gets_the_same_request_and_its_response_is_discarded() {
    local(async {
        for cluster in ["east", "west"] {
            let server = Server::start(|_| text("served")).await;
            let shadow = Server::start(|_| text("mirrored")).await;
            let mut world = World::with(&[("west", &server)]).await;
            world.rules = vec![mirrored()];
            world.apply();
            world.serve_shadow(cluster, &shadow);
            let mut client = Client::of(&world).await;
            let chunked = POST.replace("Content-Length: 2", "Transfer-Encoding: chunked");
            let chunked = chunked.replace("\r\n\r\nhi", "\r\n\r\n2\r\nhi\r\n0\r\n\r\n");
            for (count, request) in (1..).zip([GET, POST, &chunked]) {
                client.send(request).await;
                assert_eq!(client.response().await, (200, "served".into()));
                world.until_mirrored("answered", count).await;
            }
            assert_eq!(*shadow.requests.borrow(), *server.requests.borrow());
        }
    })
    .await;
}

#[tokio::test]
async fn a_dead_or_unresponsive_mirror_does_not_affect_requests() {
    local(async {
        let server = Server::start(|_| text("served")).await;
        let mut world = World::with(&[("west", &server)]).await;
        world.rules = vec![mirrored()];
        world.apply();
        let mut client = Client::of(&world).await;
        // The shadow service has no endpoints.
        client.send(GET).await;
        assert_eq!(client.response().await, (200, "served".into()));
        world.until_mirrored("failed", 1).await;

        let silent = Server::start(|_| String::new()).await;
        world.serve_shadow("east", &silent);
        // A slow machine could not send so many before the first ones time out.
        let slot = Rc::clone(&world.gateways["east"].worker.http.active_mirrors);
        let _taken = vec![slot; limits::MIRRORED_REQUESTS_MAX - 5];
        for _ in 0..15 {
            client.send(GET).await;
            assert_eq!(client.response().await, (200, "served".into()));
        }
        world.until_mirrored("too_many", 10).await;
    })
    .await;
}

#[tokio::test]
async fn a_body_over_the_replay_limit_is_not_mirrored() {
    local(async {
        let server = Server::start(|_| text("served")).await;
        let shadow = Server::start(|_| text("mirrored")).await;
        let mut world = World::with(&[("west", &server)]).await;
        world.rules = vec![mirrored()];
        world.apply();
        world.serve_shadow("east", &shadow);
        let mut client = Client::of(&world).await;
        let content = "x".repeat(limits::REPLAY_BYTES_MAX + 1);
        let head = POST.replace("h: 2\r\n\r\nhi", &format!("h: {}\r\n\r\n", content.len()));
        client.send(&format!("{head}{content}")).await;
        assert_eq!(client.response().await, (200, "served".into()));
        world.until_mirrored("not_kept", 1).await;
        assert_eq!(shadow.request_count(), 0);
    })
    .await;
}
