use std::sync::Arc;
use std::time::{Duration, Instant};

use rialto_types::id::{InstanceId, Timestamp};
use serde_json::{Value, from_value, json};

use super::merge::add_machines;
use super::roster::{MachineReport, Roster};
use crate::provider::Registry;

fn id(name: &str) -> InstanceId {
    name.parse().expect("valid test data")
}

fn roster() -> Roster {
    let at = |ip| json!({"agent": format!("{ip}:9908"), "gateway": format!("{ip}:9909")});
    let table = json!({
        "isOpen": true,
        "gatewayMachines": {"own": at("10.0.0.1"), "peer": at("10.0.0.2")},
        "hosts": {"web": {"services": ["shop/db"], "forgetAfter": "1m"}},
    });
    let mut roster =
        Roster { own: from_value(at("10.0.0.1")).expect("valid test data"), ..Roster::default() };
    roster.handle_table(
        from_value(table).expect("valid test data"),
        &id("own"),
        Timestamp::default(),
    );
    roster
}

/// As agents exchange it, so this also pins the format.
fn report(addresses: &[&str]) -> MachineReport {
    let endpoint =
        |at| json!({"address": at, "ports": {"80": 81}, "udpPorts": {}, "isDown": false});
    let service = json!({
        "ports": [{"number": 80, "target": 81, "protocol": "tcp"}],
        "labels": {}, "exported": true, "options": {}, "headless": false,
        "endpoints": Value::from_iter(addresses.iter().map(endpoint)),
    });
    from_value(json!({"services": {"shop/db": service}})).expect("valid test data")
}

fn endpoints(roster: &Roster, own: &MachineReport) -> Vec<String> {
    let mut registry = Registry { services: own.services.clone(), ..Registry::default() };
    add_machines(&mut registry, roster);
    let all = registry
        .services
        .iter()
        .flat_map(|(name, it)| it.endpoints.iter().map(move |it| (name, it.address)));
    all.map(|(name, ip)| match registry.fleet.proxy_of(name, (ip, 81).into()) {
        Some(proxy) => format!("via {}", proxy.address),
        None => ip.to_string(),
    })
    .collect()
}

#[test]
fn a_lost_machines_endpoints_stay_until_another_has_listed_and_removed_them() {
    let (mut roster, now, own) = (roster(), Instant::now(), report(&["10.0.1.1"]));
    let theirs = report(&["10.0.1.1", "10.0.1.2", "127.0.0.1"]);
    roster.peers.get_mut("peer").expect("valid test data").handle_message(
        [10, 0, 0, 2].into(),
        Some(theirs),
        now,
    );
    assert_eq!(endpoints(&roster, &own), ["10.0.1.1", "10.0.1.2", "via 10.0.0.2:9909"]);

    assert!(roster.handle_tick(Some(&own), now + Duration::from_secs(6), Timestamp::default()));
    assert_eq!(endpoints(&roster, &own), ["10.0.1.1", "10.0.1.2"]);
    assert_eq!(endpoints(&roster, &report(&[])), ["10.0.1.2"]);
}

#[test]
fn a_host_serves_what_its_token_allows_while_it_is_connected() {
    let (mut roster, now, clock, own) =
        (roster(), Instant::now(), Timestamp::default(), MachineReport::default());
    roster.peers.clear();
    let service = json!({"ports": [[{"port": 80}, 81]], "isUp": true});
    let hosted = json!({"port": 9910, "services": {"shop/db": service, "bank/vault": service}});
    roster.hosts.get_mut("web").expect("valid test data").handle_message(
        [10, 0, 2, 1].into(),
        from_value(hosted).expect("valid test data"),
        now,
    );
    assert_eq!(endpoints(&roster, &own), ["via 10.0.2.1:9910"]);
    let findings = super::findings::collect(&roster, &own);
    assert_eq!(findings[1].text, "web: its token does not allow the service bank/vault");

    let mut restarted: Roster = from_value(json!(roster)).expect("valid test data");
    assert!(!restarted.handle_tick(None, now + Duration::from_secs(60), clock));
    assert!(restarted.handle_tick(None, now + Duration::from_secs(66), clock));
    assert_eq!(endpoints(&restarted, &own), [""; 0]);
    assert_eq!(restarted.overdue(clock.plus(Duration::from_secs(59))), []);
    assert_eq!(restarted.overdue(clock.plus(Duration::from_secs(60))), [id("web")]);
}

#[test]
fn an_older_table_does_not_bring_a_revoked_host_back() {
    let mut roster = roster();
    let older = Arc::unwrap_or_clone(roster.table.clone());
    for table in [from_value(json!({"revision": "1.2"})).expect("valid test data"), older] {
        roster.handle_table(table, &id("own"), Timestamp::default());
    }
    assert!(roster.hosts.is_empty());
}

#[test]
fn a_new_host_with_a_mistake_does_not_redefine_a_service() {
    let (mut roster, now) = (roster(), Instant::now());
    let mut table = Arc::unwrap_or_clone(roster.table.clone());
    table.hosts.insert(id("a-new"), table.hosts["web"].clone());
    roster.handle_table(table, &id("own"), Timestamp::from_unix_ms(1));
    for (name, number, port) in [("web", 1, 80), ("a-new", 2, 8080)] {
        let service = json!({"ports": [[{"port": port}, 81]], "isUp": true});
        let report = from_value(json!({"port": 9910, "services": {"shop/db": service}}))
            .expect("valid test data");
        roster.hosts.get_mut(name).expect("valid test data").handle_message(
            [10, 0, 2, number].into(),
            report,
            now,
        );
    }
    assert_eq!(endpoints(&roster, &MachineReport::default()), ["via 10.0.2.1:9910"]);
}
