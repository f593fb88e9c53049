use std::collections::BTreeSet;

use http::Response;
use rialto_types::resource::service::AppProtocol;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::cache::{CatalogCache, CatalogList, SweepItem};
use super::*;
use crate::adapter::{Instance, Listing, OWNER_KEY, PublishedService};
use crate::http::tests::server;

fn parse<T: DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).expect("valid")
}

fn check(id: &str, name: &str, status: &str) -> Value {
    json!({"Node": "one", "ServiceID": id, "ServiceName": name, "Status": status})
}

fn entry(service: Value, checks: &[Value]) -> Value {
    let node = json!({"Node": "one", "Address": "10.0.0.1", "Meta": {"zone": "z1"}});
    json!({"Node": node, "Service": service, "Checks": checks})
}

fn instance(service: Value, checks: &[Value]) -> Instance {
    catalog::CachedInstance::from(parse::<catalog::HealthEntry>(entry(service, checks))).instance
}

#[test]
fn the_worst_check_selects_health_and_weight() {
    for (node, own, warning, expected) in [
        ("passing", "passing", 2, (false, Some(9))),
        ("warning", "passing", 2, (false, Some(2))),
        ("passing", "warning", 0, (true, None)),
        ("critical", "passing", 2, (true, None)),
        ("passing", "maintenance", 2, (true, None)),
    ] {
        let service = json!({"ID": "a", "Weights": {"Passing": 9, "Warning": warning}});
        let it = instance(service, &[check("", "", node), check("a", "a", own)]);
        assert_eq!((it.is_down, it.weight), expected, "{node} {own}");
    }
}

#[test]
fn an_instance_has_its_default_port_and_its_own_or_its_nodes_zone() {
    let ports = json!([{"Name": "a", "Port": 1}, {"Name": "b", "Port": 2, "Default": true}]);
    let it = instance(json!({"Ports": ports, "Locality": {"Zone": "z2"}}), &[]);
    assert_eq!((it.port, it.zone.as_deref()), (2, Some("z2")));
    let it = instance(json!({"Port": -1, "Tags": null}), &[]);
    assert_eq!((it.port, it.zone.as_deref()), (0, Some("z1")));
}

/// `a` has a check, and `b` has none.
fn cache() -> CatalogCache {
    let (mut cache, checks) = (CatalogCache::default(), [check("a", "a", "passing")]);
    cache.handle_list(CatalogList::Names(parse(json!({"a": [], "b": null}))));
    cache.handle_list(CatalogList::Nodes(parse(json!([{"Node": "one"}]))));
    cache.handle_list(CatalogList::Checks(parse(json!(checks))));
    for (name, checks) in [("a", &checks[..]), ("b", &[])] {
        let entries = json!([entry(json!({"ID": name, "Service": name}), checks)]);
        cache.handle_service(name.into(), parse(entries));
    }
    cache
}

#[test]
fn only_services_that_contradict_a_list_are_read_again() {
    let checks =
        |more: Value| CatalogList::Checks(parse(json!([check("a", "a", "passing"), more])));
    for (list, expected) in [
        (checks(check("a", "a", "passing")), ""),
        (checks(check("a", "a", "critical")), "a"),
        (checks(check("b2", "b", "passing")), "b"),
        (checks(check("", "", "critical")), "ab"),
        (CatalogList::Checks(Vec::new()), "a"),
        (CatalogList::Names(parse(json!({"a": [], "b": ["new"], "c": []}))), "bc"),
        (CatalogList::Nodes(parse(json!([{"Node": "one", "ModifyIndex": 2}]))), "ab"),
    ] {
        let mut cache = cache();
        cache.handle_list(list);
        assert_eq!(String::from_iter(cache.outdated()), expected);
    }
}

#[test]
fn a_sweep_finds_the_loss_of_an_instance_without_a_check() {
    let mut cache = cache();
    cache.start_sweep();
    assert_eq!(cache.next_sweep_batch(), [SweepItem::Node("one".into())]);
    assert_eq!(cache.outdated_on("one", &[parse(json!({"ID": "a", "Service": "a"}))]), ["b"]);
}

#[test]
fn constant_changes_do_not_starve_a_sweep() {
    let (mut cache, count) = (CatalogCache::default(), 3 * limits::CONSUL_SWEEP_BATCH);
    let names = (0..count).map(|it| it.to_string());
    cache.handle_list(CatalogList::Names(names.clone().map(|it| (it, None)).collect()));
    cache.handle_list(CatalogList::Nodes(names.map(|it| parse(json!({"Node": it}))).collect()));
    let mut swept = BTreeSet::new();
    for _ in 0..3 {
        cache.start_sweep();
        swept.extend(cache.next_sweep_batch());
    }
    assert_eq!(swept.len(), count);
}

#[test]
fn only_own_records_are_listed_and_they_equal_what_was_rendered() {
    let service = PublishedService {
        name: "ORDERS".into(),
        service: "shop/orders".parse().expect("a name"),
        address: [246, 0, 0, 5].into(),
        port: 80,
        tags: vec!["remote".into()],
        protocol: AppProtocol::Http,
        metadata: [("v".into(), "2".into()), ("dubbo/a.B".into(), String::new())].into(),
    };
    let record = catalog::render(&service, "west").expect("a record");
    assert_eq!(record.content["Meta"], json!({"v": "2", OWNER_KEY: "west"}));
    let foreign = catalog::render(&service, "east").expect("a record").content;
    let all = json!({"a": record.content, "b": foreign, "c": {"Meta": null}});
    assert_eq!(catalog::parse_own(&all, "west").expect("valid"), [record]);
    assert_eq!(catalog::parse_own(&Value::Null, "west").expect("valid"), []);
}

/// Has one instance, at `host`, which only queries for its namespace and partition see.
async fn enterprise(has_leader: bool, host: &'static str) -> BaseUrl {
    server(move |_, target| {
        let is_visible = target.contains("&ns=team&partition=p1");
        let body = match target.split('?').next().unwrap_or_default() {
            "/v1/catalog/services" if is_visible => json!({"web": []}),
            "/v1/catalog/services" => json!({}),
            "/v1/catalog/nodes" => json!([{"Node": "one"}]),
            "/v1/health/service/web" if is_visible => {
                json!([entry(json!({"Service": "web", "Address": host}), &[])])
            }
            _ => json!([]),
        };
        Response::builder()
            .header("X-Consul-Index", "1")
            .header("X-Consul-KnownLeader", has_leader.to_string())
            .header("X-Consul-Results-Filtered-By-ACLs", "true")
            .body(body.to_string().into_bytes())
    })
    .await
}

async fn read(urls: &[BaseUrl], namespace: &str) -> anyhow::Result<Listing> {
    let config: ConsulConfig =
        parse(json!({"urls": urls, "namespace": namespace, "partition": "p1"}));
    config.adapter("east").expect("an adapter").reader.next().await
}

#[tokio::test]
async fn a_server_without_a_leader_is_not_followed() {
    let urls = [enterprise(false, "10.0.0.1").await, enterprise(true, "10.0.0.2").await];
    assert_eq!(read(&urls, "team").await.expect("the second").instances[0].host, "10.0.0.2");
    let error = read(&urls[..1], "team").await.expect_err("outdated");
    assert!(format!("{error:#}").contains("no leader"), "{error:#}");
}

#[tokio::test]
async fn a_catalog_that_the_token_may_not_read_is_not_empty() {
    let urls = [enterprise(true, "10.0.0.1").await];
    assert!(read(&urls, "team").await.expect("a listing").is_filtered);
    let error = read(&urls, "other").await.expect_err("hidden");
    assert!(error.to_string().contains("`service:read`"), "{error:#}");
}
