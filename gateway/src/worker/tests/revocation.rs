//! Open connections that a new snapshot forbids.

use super::*;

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
