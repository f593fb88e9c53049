use expect_test::expect;
use rialto_types::api::plan::Rehearsal;
use serde_json::{Value, json};

use super::*;
use crate::print::{OutputFormat, Style};

fn rates(before: f64, after: f64) -> Value {
    json!({ "before": before, "after": after })
}

fn rehearsal() -> Rehearsal {
    let caller = json!({ "cluster": "west", "requestsPerSecond": 0.033,
                         "identity": "spiffe://west.rialto/ns/shop/sa/cart" });
    let impact = json!({
        "overMs": 30_000, "disruptive": true, "services": 2,
        "moves": [{ "service": "shop/web", "from": "west", "unserved": rates(0.0, 20.0),
            "destinations": [
                { "backend": "shop/web", "cluster": "east", "requestsPerSecond": rates(120.0, 0.0) },
                { "backend": "shop/v2", "cluster": "vms", "requestsPerSecond": rates(0.0, 100.0) },
            ] }],
        "loads": [{ "service": "shop/v2", "cluster": "vms", "capacity": 100,
                    "requestsPerSecond": rates(0.0, 100.0), "overflow": rates(0.0, 20.0) }],
        "denials": [{ "service": "shop/web", "caller": caller, "extent": "some", "reason": "why" }],
        "failures": [{ "service": "shop/web", "from": "west", "code": "RIA2013", "reason": "full",
                       "requestsPerSecond": rates(0.0, 20.0) }],
        "stranded": [{ "service": "shop/mail", "clusters": ["east"], "callers": [caller] }],
        "caveats": [{ "kind": "noTraffic", "services": [], "text": "No traffic." }],
        "gaps": [],
    });
    let rehearsal = json!({ "revision": "1.7", "lost": ["east"], "impact": impact });
    serde_json::from_value(rehearsal).expect("a rehearsal")
}

#[test]
fn every_section_is_rendered() {
    expect![[r#"
        Rehearsal of losing east at revision 1.7 (traffic of the last 30s)

        Traffic that moves, in requests a second
          SERVICE   FROM  TO            BEFORE  AFTER
          shop/web  west  east          120.0   0.0
          shop/web  west  v2@vms        0.0     100.0
          shop/web  west  (not served)  0.0     20.0

        Load, in requests a second
          SERVICE  CLUSTER  BEFORE  AFTER  CAPACITY  USED
          shop/v2  vms      0.0     100.0  100       0% → 100%, rejects 20.0

        Callers that would be denied
          ✕ shop/web: some requests of shop/cart@west (0.033/s)
              why

        Calls that would fail
          ✕ shop/web from west: 0.0/s → 20.0/s
              RIA2013 full

        Services left without a cluster
          ✕ shop/mail, today in east
              called by shop/cart@west (0.033/s)

        Limits of this prediction
          ! No traffic.

        Disruptive; 2 services affected.
    "#]]
    .assert_eq(&render::rehearsal(&rehearsal(), OutputFormat::Table, Style::default()));
}

#[test]
fn missing_data_fails_only_at_the_stricter_level_and_an_incomplete_prediction_at_both() {
    let codes = |impact: &Impact| {
        [None, Some(FailOn::Disruption), Some(FailOn::Warning)]
            .map(|level| exit_code(level, impact, false) as u8)
    };
    let mut impact = rehearsal().impact;
    assert_eq!(codes(&impact), [0, 8, 8]);
    impact.disruptive = false;
    assert_eq!(codes(&impact), [0, 0, 8]);
    impact.caveats[0].kind = CaveatKind::Incomplete;
    assert_eq!(codes(&impact), [0, 8, 8]);
    impact.caveats[0].kind = CaveatKind::RequestDependent;
    assert_eq!(codes(&impact), [0, 0, 0]);
}

#[test]
fn a_deletion_names_its_kind_and_may_use_the_default_namespace() {
    let shop: Namespace = "shop".parse().expect("a namespace");
    let parse = |text| parse_deletion(text, Some(&shop)).map(|key| key.to_string());
    assert_eq!(parse("accesspolicy/web"), Ok("AccessPolicy shop/web".into()));
    assert_eq!(parse("accesspolicy/books/web"), Ok("AccessPolicy books/web".into()));
    assert_eq!(parse("cluster/east"), Ok("Cluster east".into()));
    assert_eq!(parse("east").map_err(|error| error.exit), Err(Exit::Usage));
}

#[test]
fn only_a_prediction_without_limits_says_no_disruption() {
    let mut impact = Impact { disruptive: false, ..rehearsal().impact };
    let verdict = |impact: &Impact| render::verdict(impact, Style::default());
    assert_eq!(verdict(&impact), "No failure found, within the limits above; 2 services affected.");
    impact.caveats.clear();
    assert_eq!(verdict(&impact), "No disruption of the observed traffic; 2 services affected.");
}
