use expect_test::expect;
use rialto_types::api::FederationStatus;
use serde_json::json;

use super::{render, render_transports};
use crate::print::Style;

pub(crate) fn status() -> FederationStatus {
    let contact = |state: &str, age_ms: u64| json!({ "state": state, "ageMs": age_ms });
    let value = json!({
        "revision": "1.42",
        "members": [
            { "id": "bridge-1", "address": "10.0.0.1:7600", "role": "leader",
              "state": "Connected", "term": 3, "applied": 42, "lag": 0 },
            { "id": "bridge-2", "address": "10.0.0.2:7600", "role": "unknown", "state": "Silent" },
        ],
        "clusters": [
            { "name": "east", "drained": false, "agent": contact("Connected", 2_000),
              "gateways": 2, "gatewaysLive": 2, "services": 5, "exports": 3 },
            { "name": "vms", "drained": true, "agent": contact("Silent", 134_000),
              "gateways": 1, "gatewaysLive": 0, "services": 1, "exports": 1 },
        ],
        "subscribers": [
            { "cluster": "east", "role": "gateway", "id": "gw-1",
              "contact": contact("Connected", 500), "acked": "1.42" },
            { "cluster": "vms", "role": "gateway", "id": "gw-1",
              "contact": contact("Silent", 134_000), "acked": "1.40" },
        ],
    });
    serde_json::from_value(value).expect("a status")
}

#[test]
fn status_shows_the_whole_federation_on_one_screen() {
    expect![[r#"
        MEMBER    ADDRESS        ROLE     STATE      TERM  APPLIED  LAG
        bridge-1  10.0.0.1:7600  leader   Connected  3     42       0
        bridge-2  10.0.0.2:7600  unknown  Silent     –     –        –

        CLUSTER  AGENT         GATEWAYS  SERVICES  EXPORTS  REVISION  TRAFFIC
        east     Connected 2s  2/2       5         3        1.42 ✓    normal
        vms      Silent 2m14s  0/1       1         1        1.40 ?    drained

        gateways and DNS proxies on revision 1.42: 1 of 2
          ! vms gateway gw-1  at 1.40, Silent, last seen 2m14s ago
    "#]]
    .assert_eq(&render(&status(), Some(&health("healthy")), Style { colour: false }));
}

#[test]
fn the_name_of_the_federation_comes_first() {
    let status = FederationStatus { name: "Acme production".parse().ok(), ..status() };
    let text = render(&status, None, Style { colour: false });
    assert!(text.starts_with("federation Acme production\n\nMEMBER"), "{text}");
}

#[test]
fn gateways_of_unknown_liveness_are_not_counted_as_dead() {
    let mut status = status();
    status.clusters[0].gateways_live = 0;
    let of_east = |status: &FederationStatus| {
        let text = render(status, None, Style { colour: false });
        let line = text.lines().find(|line| line.starts_with("east")).expect("a line");
        line.split_whitespace().nth(3).expect("a count").to_owned()
    };
    assert_eq!(of_east(&status), "0/2");
    status.unsettled = true;
    assert_eq!(of_east(&status), "?/2");
}

#[test]
fn the_transport_is_shown_with_its_reason() {
    let link = |from: &str, to: &str, by: &str, because: &str| {
        let value = json!({
            "from": from, "fromGateway": "g1", "to": to, "toGateway": "g1", "connections": 4,
            "packetsPerSecond": 1.0, "ageMs": 5, "carried": { "by": by, "because": because },
        });
        serde_json::from_value(value).expect("a link")
    };
    let links = [
        link("east", "west", "quic", "longPath"),
        link("west", "east", "quic", "longPath"),
        link("east", "vms", "tcp", "udpBlocked"),
    ];
    expect![[r#"
        calls by quic (long path): east → west, west → east
        calls by tcp (udp blocked): east → vms
    "#]]
    .assert_eq(&render_transports(&links));
    let many: Vec<_> =
        (10..90).map(|number| link("east", &format!("c{number}"), "tcp", "shortPath")).collect();
    assert!(
        render_transports(&many).ends_with(", east → c17, and 72 more\n"),
        "{}",
        render_transports(&many)
    );
    assert_eq!(render_transports(&[]), "");
}

fn health(level: &str) -> super::Health {
    let clusters = [json!({"name": "east", "level": level})];
    let health = json!({"level": level, "sentence": "1 failing of 3", "clusters": clusters});
    serde_json::from_value(health).expect("an overview")
}

#[test]
fn traffic_is_normal_only_in_a_healthy_cluster() {
    let text = render(&status(), Some(&health("failing")), Style::default());
    assert!(
        text.contains("✓    failing\n") && text.contains("! failing: 1 failing of 3"),
        "{text}"
    );
    assert!(render(&status(), None, Style::default()).contains("✓    unknown\n"));
}
