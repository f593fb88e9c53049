//! `testdata/eureka/apps.json` is a response of Spring Cloud 2025.0.0's server.

use std::collections::BTreeSet;
use std::time::Duration;

use rialto_types::resource::service::AppProtocol;
use serde_json::{Value, json};

use super::EurekaConfig;
use super::document::{Applications, render};
use crate::adapter::{Continuity, Listing};
use crate::spring_cloud::example;

const CAPTURED: &str = include_str!("../../testdata/eureka/apps.json");
const DAY: Duration = Duration::from_secs(86_400);

fn parse(document: &str) -> Applications {
    Applications::parse(document.as_bytes()).expect("valid")
}

fn listing(document: &str) -> Listing {
    parse(document).into_listing(&mut BTreeSet::new())
}

/// The captured response, with further instances that differ from the order service's.
fn with_instances(changes: &[Value]) -> String {
    let mut document: Value = serde_json::from_str(CAPTURED).expect("valid");
    let list =
        document["applications"]["application"][1]["instance"].as_array_mut().expect("valid");
    for change in changes {
        let mut instance = list[0].clone();
        instance.as_object_mut().expect("valid").extend(change.as_object().expect("valid").clone());
        list.push(instance);
    }
    document.to_string()
}

#[test]
fn an_instance_has_its_address_and_the_spelling_that_clients_use() {
    let read = listing(CAPTURED);
    let [order, published] = &read.instances[..] else { panic!("{read:?}") };
    assert_eq!((&*order.service, &*order.host, order.port), ("ORDER_service", "10.0.0.2", 8081));
    assert_eq!((order.is_down, order.owner()), (false, None));
    assert_eq!(order.metadata["rialto-export"], "true");
    assert_eq!(published.owner(), Some("east"));
    assert_eq!(listing(&format!("\u{feff}{}", CAPTURED.replace('\n', "\r\n"))), read);
}

#[test]
fn a_bad_instance_spoils_no_other() {
    let read = listing(&with_instances(&[
        json!({ "instanceId": "a", "port": { "$": 70_000, "@enabled": "true" } }),
        json!({ "instanceId": "b", "ipAddr": null, "hostName": "" }),
        json!({ "instanceId": "c", "port": "80" }),
    ]));
    assert_eq!(read.instances, listing(CAPTURED).instances);
    let expected = [
        r#"instance "a" of "ORDER_SERVICE" has no port between 1 and 65535"#,
        r#"instance "b" of "ORDER_SERVICE" has neither `ipAddr` nor `hostName`"#,
        r#"instance "c" of "ORDER_SERVICE" has no enabled port"#,
    ];
    assert_eq!(read.skipped, expected);
}

#[test]
fn only_up_serves_and_a_secure_port_wins() {
    let read = listing(&with_instances(&[
        json!({ "instanceId": "a", "status": "OUT_OF_SERVICE" }),
        json!({ "instanceId": "b", "securePort": { "$": "8443", "@enabled": true } }),
    ]));
    let (down, secure) = (&read.instances[1], &read.instances[2]);
    assert!(down.is_down);
    assert_eq!((secure.port, secure.protocol), (8443, Some(AppProtocol::Tcp)));
    assert_eq!(secure.exported_metadata["secure"], "true");
}

#[test]
fn a_list_of_one_may_be_its_element() {
    let instance = json!({ "hostName": "a", "port": { "$": "80", "@enabled": "true" } });
    let document =
        json!({ "applications": { "application": { "name": "A", "instance": instance } } });
    assert_eq!(listing(&document.to_string()).instances[0].host, "a");
}

#[test]
fn another_document_is_not_an_empty_registry() {
    for body in ["", "{}", "<applications/>", r#"{"applications":null}"#, &CAPTURED[..900]] {
        assert!(Applications::parse(body.as_bytes()).is_err(), "{body}");
    }
}

#[test]
fn a_restart_shows_in_the_times_of_registration() {
    let empty = r#"{"applications":{"versions__delta":"1","apps__hashcode":"","application":[]}}"#;
    let again = CAPTURED.replace("\"registrationTimestamp\": 1", "\"registrationTimestamp\": 2");
    let mut registrations = BTreeSet::new();
    let seen = [CAPTURED, CAPTURED, &again, empty]
        .map(|document| parse(document).into_listing(&mut registrations).continuity);
    let (unknown, broken) = (Continuity::Unknown, Continuity::Broken);
    assert_eq!(seen, [unknown, unknown, broken, broken]);
}

#[test]
fn a_listed_record_equals_the_rendered_one_and_belongs_to_one_owner() {
    let document = CAPTURED.replace("rialto:east:reviews", "rialto:east:books.reviews");
    let rendered = render("east", DAY, &example("reviews", &[])).expect("valid");
    assert_eq!(parse(&document).records_of("east"), rendered);
    assert_eq!(parse(&document).records_of("west"), []);
    let copied = CAPTURED.replace("rialto:east:reviews", "host:reviews:80");
    assert_eq!(parse(&copied).records_of("east"), []);
}

#[test]
fn another_clusters_text_cannot_break_the_registry() {
    let metadata =
        [("@class", "x"), ("a/b", "x"), ("nul", "\0"), ("rialto-owner", "west"), ("zone", "<a>")];
    let records = render("east", DAY, &example("reviews", &metadata)).expect("valid");
    assert_eq!(records[0].content["metadata"], json!({ "rialto-owner": "east", "zone": "<a>" }));
    for name in ["", "..", "a/b", "a,orders"] {
        assert!(render("east", DAY, &example(name, &[])).is_err(), "{name}");
    }
}

#[test]
fn a_dubbo_service_is_not_published() {
    let service = example("greeter", &[("dubbo.rialto.dev/a", "dubbo:///a.B")]);
    assert_eq!(render("east", DAY, &service), Ok(Vec::new()));
}

#[test]
fn a_configuration_error_names_the_field() {
    let error = |config: Value| {
        serde_json::from_value::<EurekaConfig>(config)
            .expect("valid")
            .adapter("east")
            .expect_err("invalid")
            .to_string()
    };
    assert!(error(json!({ "urls": [] })).contains("`eureka.urls`"));
    let short = json!({ "urls": ["http://eureka.test/eureka"], "leaseDuration": "10s" });
    assert!(error(short).contains("`eureka.leaseDuration` must be between"));
}

#[test]
fn an_instance_has_its_zone_its_weight_and_on_request_its_host_name() {
    let body = serde_json::json!({"applications": {"application": {"name": "A", "instance": {
        "hostName": "a.test", "ipAddr": "10.0.0.1", "port": {"$": 80, "@enabled": "true"},
        "metadata": {"weight": "5"}, "dataCenterInfo": {"metadata": {"availability-zone": "z1"}},
    }}}});
    let mut applications = Applications::parse(body.to_string().as_bytes()).expect("valid");
    applications.use_host_names();
    let it = applications.into_listing(&mut BTreeSet::new()).instances.remove(0);
    assert_eq!((&*it.host, it.zone.as_deref(), it.weight), ("a.test", Some("z1"), Some(5)));
}
