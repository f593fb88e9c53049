use expect_test::expect;
use rialto_types::snapshot::SnapshotEntry;
use serde_json::json;

use super::*;

fn entries(name: &str, cluster: &str, original: &str) -> Vec<SnapshotEntry> {
    let service = json!({"service": {
        "name": name, "ports": [{"name": "a", "port": 80}, {"name": "b", "port": 90}],
        "clusters": {cluster: [80, 90]}, "virtualIps": ["246.0.0.5"], "headless": null,
        "failover": {"policy": null, "order": [], "overprovisioningPercent": 140},
    }});
    let import = json!({"import": {
        "service": name, "headless": false, "traits": {}, "clusters": {},
        "origin": {"source": "a", "name": original, "metadata": {"v": "2", "rialto-owner": "x"}},
    }});
    serde_json::from_value(json!([service, import])).expect("entries")
}

fn wanted(config: &str, up: &[&str]) -> String {
    let all = [
        entries("shop/orders", "east", "ORDERS"),
        entries("shop/cart", "east", "PAYMENTS"),
        entries("shop/own", "west", "own"),
        entries("books/orders", "east", "orders"),
    ];
    let snapshot = Snapshot::from_entries(Default::default(), all.concat());
    let rules = PublishRules {
        cluster: "west".parse().expect("a name"),
        namespace: "shop".parse().expect("a name"),
        config: serde_saphyr::from_str(config).expect("a configuration"),
    };
    let (services, problems) =
        rules.wanted(&snapshot, |name| up.contains(&name.to_ascii_lowercase().as_str()));
    let lines = services
        .iter()
        .map(|it| format!("{} {} {} {:?}", it.name, it.service, it.port, it.metadata));
    lines.chain(problems).map(|line| line + "\n").collect()
}

#[test]
fn other_clusters_services_are_published_under_their_own_names() {
    expect![[r#"
        cart shop/cart 80 {"v": "2"}
        ORDERS shop/orders 80 {"v": "2"}
    "#]]
    .assert_eq(&wanted("{}", &[]));
}

#[test]
fn a_local_instance_prevents_publishing_unless_configured_otherwise() {
    let up = ["cart", "orders"];
    assert_eq!(wanted("{}", &up), "");
    assert_eq!(wanted("{when: Always}", &up), wanted("{}", &[]));
    assert!(wanted("{services: {shop/cart: {name: my_cart}}}", &["my-cart"]).contains("my_cart "));
    assert!(wanted("{suffix: -remote}", &up).starts_with("cart-remote "));
}

#[test]
fn a_listed_service_wins_a_collision() {
    let config = "{services: {books/orders: {port: 90}, shop/cart: {port: 1}, shop/typo: {}}}";
    expect![[r#"
        orders books/orders 90 {"v": "2"}
        shop/typo: no cluster exports it
        shop/cart: it has no such TCP port
        shop/orders: the name `ORDERS` is taken by books/orders
    "#]]
    .assert_eq(&wanted(config, &[]));
}

#[test]
fn only_differences_are_written() {
    let record = |id: &str, port: u16| Record { id: id.into(), content: json!(port) };
    let (same, changed, new, gone) =
        (record("a", 1), record("b", 2), record("c", 1), record("d", 1));
    let wanted = [&same, &changed, &new].map(|it| (it.id.clone(), it.clone())).into();
    let held = [same.clone(), record("b", 1), gone.clone()];
    let expected = plan::Plan { put: vec![&changed, &new], delete: vec![&gone], keep: vec![&same] };
    assert_eq!(plan::plan(&wanted, &held), expected);
}

#[test]
fn an_agent_that_is_cut_off_does_not_undo_the_writes_of_another() {
    let record = |id: &str, port: u16| Record { id: id.into(), content: json!(port) };
    let records = |ids: &str| ids.split(' ').map(|id| (id.into(), record(id, 1))).collect();
    let known = records("moved removed yields returns");
    let (previous, wanted) = (records("moved removed yields"), records("moved removed returns"));
    let writes = |held: &[Record]| {
        let mut plan = plan::plan(&wanted, held);
        plan.defer_to_others(held, &known, &previous);
        [plan.put, plan.delete].map(|all| Vec::from_iter(all.iter().map(|it| &*it.id)).join(" "))
    };
    let held = [record("moved", 2), record("added", 1), record("yields", 1)];
    assert_eq!(writes(&held), ["returns", "yields"]);
    assert_eq!(writes(&[]), ["moved removed returns", ""]);
}
