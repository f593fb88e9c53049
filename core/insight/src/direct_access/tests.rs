use rialto_control::testing::session::StateFixture;
use rialto_routing::testing::world::parse;

use super::*;

#[test]
fn a_fleet_is_open_whatever_its_export_asks_for() {
    let mut fixture = StateFixture::default();
    fixture.run("bootstrap 1 demo");
    fixture.run("put Cluster vms {}");
    fixture.run("report vms 1.1 service shop/till tcp:80");
    let described = |state: &State| {
        let found = by_cluster(state, &[], &parse("shop/till"));
        found.iter().map(|(cluster, status)| status.describe(cluster)).collect::<String>()
    };
    assert_eq!(described(&fixture.state), "");
    fixture.run(r#"put ServiceExport shop/till {"directAccess": "Deny"}"#);
    assert!(described(&fixture.state).starts_with("direct calls in vms are open: only a Kube"));
}
