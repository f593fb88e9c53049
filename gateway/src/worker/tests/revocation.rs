//! Open connections that a new snapshot forbids.

use super::*;
use crate::shared::CallerValidity;

pub(crate) async fn echoes(client: &mut TcpStream) -> std::io::Result<u8> {
    client.write_all(b"1").await?;
    client.read_u8().await
}

#[tokio::test]
async fn only_a_deny_or_a_removed_export_resets_open_connections() {
    local(async {
        let deny: fn(&mut World, &'static str) =
            |world, _| world.allow("spiffe://east.rialto/ns/books/sa/someone-else");
        for (cluster, forbid) in
            [("east", deny), ("west", deny), ("east", World::unserve), ("west", World::unserve)]
        {
            let mut world = World::new(&["east", "west"]);
            let echo = Origin::echo().await;
            world.serve(cluster, &echo);
            world.start().await;
            let mut client = world.connect("east").await;
            echoes(&mut client).await.expect("served");
            world.allow("spiffe://east.rialto/ns/books/sa/productpage");
            world.apply();
            echoes(&mut client).await.expect("still allowed");

            forbid(&mut world, cluster);
            world.apply();
            let error = client.read_u8().await.expect_err("closed without another byte");
            assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset, "{cluster}");
        }
    })
    .await;
}

#[tokio::test]
async fn a_policy_in_audit_mode_resets_nothing_and_counts_each_new_connection_once() {
    local(async {
        for cluster in ["east", "west"] {
            let mut world = World::new(&["east", "west"]);
            let echo = Origin::echo().await;
            world.serve(cluster, &echo);
            world.start().await;
            let mut earlier = world.connect("east").await;
            echoes(&mut earlier).await.expect("served");

            let entry = AccessEntry::deny_all(service());
            let labels = crate::metrics::AuditDenialLabels {
                service: service().to_string(),
                policy: entry.policies[0].name.to_string(),
                reason: "denied",
            };
            world.entries.push(SnapshotEntry::AccessAudit(entry));
            world.apply();
            echoes(&mut earlier).await.expect("still served");
            echoes(&mut world.connect("east").await).await.expect("served");
            for (name, gateway) in &world.gateways {
                let count = gateway.metrics.audit_denials.get_or_create(&labels).get();
                assert_eq!(count, u64::from(*name == cluster), "at {name}, served by {cluster}");
            }
        }
    })
    .await;
}

#[tokio::test]
async fn expired_identities_stop_only_unconfirmed_connections_that_a_policy_restricts() {
    local(async {
        for (cluster, is_open) in [("east", false), ("west", false), ("west", true)] {
            let mut world = World::new(&["east", "west"]);
            let echo = Origin::echo().await;
            world.serve(cluster, &echo);
            if !is_open {
                world.allow("spiffe://east.rialto/ns/books/sa/productpage");
            }
            world.start().await;
            let tables = &world.gateways["east"].worker.shared.tables;
            tables.set_caller_validity(CallerValidity::Current);
            let mut earlier = world.connect("east").await;
            echoes(&mut earlier).await.expect("served");
            let confirmed = rialto_gateway_io::clock::precise();
            let mut later = world.connect("east").await;
            echoes(&mut later).await.expect("served during the grace");

            tables.set_caller_validity(CallerValidity::Expired { confirmed });
            echoes(&mut earlier).await.expect("its caller was confirmed");
            assert_eq!(echoes(&mut later).await.is_ok(), is_open);
            assert_eq!(echoes(&mut world.connect("east").await).await.is_ok(), is_open);
            assert_eq!(is_explained_as_served(&world, "east"), is_open);
            tables.set_caller_validity(CallerValidity::Current);
            echoes(&mut world.connect("east").await).await.expect("the agent is back");
        }
    })
    .await;
}

#[tokio::test]
async fn an_endpoint_that_leads_back_to_its_gateway_is_dialled_only_during_an_upgrade() {
    local(async {
        for (cluster, is_upgrading) in [("east", false), ("west", false), ("west", true)] {
            let mut world = World::new(&["east", "west"]);
            let echo = Origin::echo().await;
            world.serve(cluster, &echo);
            world.start().await;
            let target = (rialto_types::resource::service::Transport::Tcp, echo.address);
            for worker in &world.gateways[cluster].workers {
                worker.shared.loops.targets.replace([(service(), [target].into())].into());
                worker.shared.loops.only_warns.set(is_upgrading);
            }
            assert_eq!(echoes(&mut world.connect("east").await).await.is_ok(), is_upgrading);
            assert_eq!(is_explained_as_served(&world, cluster), is_upgrading);
        }
    })
    .await;
}

fn is_explained_as_served(world: &World, from: &str) -> bool {
    let caller = format!("spiffe://{from}.rialto/ns/books/sa/productpage");
    let request = serde_json::json!({"fromCluster": from, "service": service(), "caller": caller});
    let request = serde_json::from_value(request).expect("a request");
    !world.gateways[from].worker.explain(&request).is_failure()
}
