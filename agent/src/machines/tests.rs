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
    let (services, stale_sources) = (own.services.clone(), own.stale_sources.clone());
    let mut registry = Registry { services, stale_sources, ..Registry::default() };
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
fn a_pause_of_the_agent_loses_no_machine() {
    let (mut roster, clock) = (roster(), Timestamp::default());
    connect_peer(&mut roster, MachineReport::default());
    connect_host(&mut roster, "web", 1, 80);
    let resumed = Instant::now() + Duration::from_secs(60);
    roster.handle_pause(Duration::from_secs(58), resumed);
    assert!(!roster.handle_tick(None, resumed, clock));
    assert!(roster.handle_tick(None, resumed + Duration::from_secs(4), clock));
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
    let mut roster = roster();
    connect_host(&mut roster, "web", 1, 80);
    connect_host(&mut roster, "a-new", 2, 8080);
    assert_eq!(endpoints(&roster, &MachineReport::default()), ["via 10.0.2.1:9910"]);
}

#[test]
fn a_host_that_reaches_only_another_agent_is_called_through_that_machine() {
    let (mut other, mut roster, now) = (roster(), roster(), Instant::now());
    assert!(other.hosts_to_share().is_empty());
    connect_host(&mut other, "web", 1, 80);
    let shared = MachineReport { hosts: other.hosts_to_share(), ..MachineReport::default() };
    connect_peer(&mut roster, from_value(json!(shared)).expect("valid test data"));
    assert_eq!(endpoints(&roster, &MachineReport::default()), ["via 10.0.0.2:9909"]);

    roster.handle_tick(None, now + Duration::from_secs(60), Timestamp::default());
    assert_eq!(endpoints(&roster, &MachineReport::default()), [""; 0]);
    connect_peer(&mut other, MachineReport::default());
    assert!(other.hosts_to_share().is_empty());
}

#[test]
fn a_registration_with_a_mistake_does_not_take_a_service_from_its_hosts() {
    let cases = [
        (80, true, &["10.0.1.1", "via 10.0.2.1:9910", "via 10.0.2.2:9910"][..]),
        (80, false, &["via 10.0.2.1:9910", "via 10.0.2.2:9910"]),
        (8300, true, &["via 10.0.2.1:9910", "via 10.0.2.2:9910"]),
    ];
    for (port, exported, expected) in cases {
        let mut roster = roster();
        connect_host(&mut roster, "web", 1, 80);
        connect_host(&mut roster, "web-2", 2, 80);
        let mut own = from_source(&["10.0.1.1"], false);
        for service in own.services.values_mut().map(Arc::make_mut) {
            (service.ports[0].number, service.exported) = (port, exported);
        }
        assert_eq!(endpoints(&roster, &own), expected);
    }
    let mut roster = roster();
    connect_host(&mut roster, "web", 1, 8300);
    assert_eq!(endpoints(&roster, &from_source(&["10.0.1.1"], false)), ["10.0.1.1"]);
}

#[test]
fn a_stale_listing_gives_way_to_another_machines_current_one() {
    let cases = [
        ((false, false), &["10.0.1.1", "10.0.1.2"][..]),
        ((true, false), &["10.0.1.2"]),
        ((false, true), &["10.0.1.1"]),
        ((true, true), &["10.0.1.1", "10.0.1.2"]),
    ];
    for ((is_own_stale, is_other_stale), expected) in cases {
        let mut roster = roster();
        connect_peer(&mut roster, from_source(&["10.0.1.2"], is_other_stale));
        assert_eq!(endpoints(&roster, &from_source(&["10.0.1.1"], is_own_stale)), expected);
    }
}

fn from_source(addresses: &[&str], is_stale: bool) -> MachineReport {
    let mut report = report(addresses);
    for service in report.services.values_mut().map(Arc::make_mut) {
        service.origin = from_value(json!({"source": "a", "name": "db"})).expect("valid test data");
    }
    report.stale_sources.extend(is_stale.then(|| "source a".into()));
    report
}

fn connect_peer(roster: &mut Roster, report: MachineReport) {
    let peer = roster.peers.get_mut("peer").expect("valid test data");
    peer.handle_message([10, 0, 0, 2].into(), Some(report), Instant::now());
}

/// The host exports `shop/db`, and is listed after the others.
fn connect_host(roster: &mut Roster, name: &str, number: u8, port: u16) {
    let mut table = Arc::unwrap_or_clone(roster.table.clone());
    table.hosts.insert(id(name), table.hosts["web"].clone());
    roster.handle_table(table, &id("own"), Timestamp::from_unix_ms(number.into()));
    let port = json!({"port": port, "appProtocol": "tcp"});
    let service = json!({"ports": [[port, 81]], "export": true, "isUp": true});
    let report = from_value(json!({"port": 9910, "services": {"shop/db": service}}));
    let host = roster.hosts.get_mut(name).expect("listed above");
    host.handle_message(
        [10, 0, 2, number].into(),
        report.expect("valid test data"),
        Instant::now(),
    );
}
