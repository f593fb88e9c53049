use std::collections::HashMap;

use serde::de::DeserializeOwned;

use super::super::observe::select;
use super::*;
use crate::kubernetes::object::{ObjectKey, Watched};

/// A cluster that imports `books/reviews`, and applies what is planned.
struct Cluster {
    services: Vec<Value>,
    slices: Vec<Value>,
    entry: Option<ServiceEntry>,
}

fn by_key<T: Watched + DeserializeOwned>(objects: &[Value]) -> HashMap<ObjectKey, T> {
    let parse = |object: &Value| serde_json::from_value::<T>(object.clone()).expect("an object");
    objects.iter().map(parse).map(|object| (object.key(), object)).collect()
}

fn slice(namespace: &str, service: &str, address: &str, ready: bool) -> Value {
    json!({
        "metadata": {
            "namespace": namespace, "name": service,
            "labels": {"kubernetes.io/service-name": service},
        },
        "endpoints": [{"addresses": [address], "conditions": {"ready": ready}, "nodeName": "a"}],
    })
}

fn users_service() -> Value {
    json!({
        "metadata": {"namespace": "books", "name": "reviews"},
        "spec": {
            "selector": {"app": "reviews"}, "ipFamilies": ["IPv4"],
            "ports": [
                {"name": "web", "port": 9080, "protocol": "TCP"},
                {"name": "metrics", "port": 9090, "protocol": "TCP"},
            ],
        },
    })
}

impl Cluster {
    fn new() -> Self {
        let import = json!({"metadata": {
            "namespace": "rialto", "name": "import", "labels": {"rialto.dev/import": ""},
            "annotations": {"rialto.dev/service": "books/reviews"},
        }});
        let entry = json!({
            "name": "books/reviews", "ports": [{"name": "http", "port": 9080}],
            "clusters": {"west": [9080]}, "virtualIps": [], "gatewayPorts": {"9080": 20000},
            "headless": null,
            "failover": {"policy": null, "order": [], "overprovisioningPercent": 140},
        });
        Self {
            services: vec![import],
            slices: vec![slice("rialto", "import", "10.1.0.9", true)],
            entry: Some(serde_json::from_value(entry).expect("an entry")),
        }
    }

    fn plan(&self) -> Plan {
        let wanted: BTreeMap<_, _> = self.entry.iter().map(|it| (it.name.clone(), it)).collect();
        let names = wanted.keys().cloned().collect();
        plan(&wanted, &select(names, &by_key(&self.services), &by_key(&self.slices), "rialto"))
    }

    /// Stores the one object that the plan writes, and returns it.
    fn write_one(&mut self) -> Value {
        let writes = self.plan().writes;
        let [Write::Create { object, .. } | Write::Apply { object, .. }] = &writes[..] else {
            panic!("{writes:?}")
        };
        let list = if object["kind"] == "Service" { &mut self.services } else { &mut self.slices };
        list.push(object.clone());
        object.clone()
    }

    fn deleted(&self) -> Vec<String> {
        let name = |write: Write| {
            let Write::Delete { path, .. } = write else { panic!("{write:?}") };
            path.rsplit('/').next().expect("a name").to_owned()
        };
        self.plan().writes.into_iter().map(name).collect()
    }
}

#[test]
fn a_users_service_gets_a_slice_only_while_no_pod_is_ready() {
    let mut cluster = Cluster::new();
    cluster.services.push(users_service());
    cluster.slices.push(slice("books", "reviews", "10.1.0.2", true));
    assert_eq!(cluster.plan(), Plan::default());

    cluster.slices[1] = slice("books", "reviews", "10.1.0.2", false);
    let added = cluster.write_one();
    assert_eq!(added["ports"], json!([{"name": "web", "port": 20000, "protocol": "TCP"}]));
    assert_eq!(added["endpoints"][0]["addresses"], json!(["10.1.0.9"]));
    assert_eq!(added["endpoints"][0]["nodeName"], "a");
    assert_eq!(cluster.plan(), Plan::default(), "its own slice is not a ready pod");

    cluster.slices[1] = slice("books", "reviews", "10.1.0.3", true);
    assert_eq!(cluster.deleted(), ["reviews-rialto-gateways"]);
    cluster.entry = None;
    assert_eq!(cluster.deleted(), ["reviews-rialto-gateways"], "the Service stays");
}

#[test]
fn a_missing_service_gets_a_placeholder_that_ends_with_the_alias() {
    let mut cluster = Cluster::new();
    let service = cluster.write_one();
    assert_eq!(
        service["spec"],
        json!({"ports": [{"name": "http", "port": 9080, "protocol": "TCP"}]})
    );
    assert_eq!(cluster.write_one()["ports"][0]["name"], "http");
    assert_eq!(cluster.plan(), Plan::default());

    cluster.entry = None;
    assert_eq!(cluster.deleted(), ["reviews", "reviews-rialto-gateways"]);
}

#[test]
fn a_placeholder_that_gets_a_selector_is_released_and_not_deleted() {
    let mut cluster = Cluster::new();
    cluster.write_one();
    cluster.services[1]["spec"] = users_service()["spec"].clone();
    cluster.entry = None;
    let writes = cluster.plan().writes;
    let [Write::Patch { patch, .. }] = &writes[..] else { panic!("{writes:?}") };
    assert_eq!(patch["metadata"]["labels"], json!({LABEL: null}));
    assert_eq!(patch.get("spec"), None);
}

#[test]
fn an_applied_service_without_a_selector_is_no_placeholder() {
    let mut cluster = Cluster::new();
    cluster.write_one();
    let applied = json!({"kubectl.kubernetes.io/last-applied-configuration": "{}"});
    cluster.services[1]["metadata"]["annotations"] = applied;
    cluster.entry = None;
    assert!(matches!(cluster.plan().writes[..], [Write::Patch { .. }]));
}

#[test]
fn a_service_that_cannot_fail_over_is_reported_and_left_alone() {
    for (field, value, reason) in [
        ("clusterIP", json!("None"), "has no cluster IP"),
        ("internalTrafficPolicy", json!("Local"), "internalTrafficPolicy"),
        ("ipFamilies", json!(["IPv6"]), "IP family"),
        ("ports", json!([{"port": 9080, "protocol": "UDP"}]), "no port"),
    ] {
        let mut cluster = Cluster::new();
        cluster.services.push(users_service());
        cluster.services[1]["spec"][field] = value;
        let Plan { writes, problems } = cluster.plan();
        assert!(writes.is_empty() && problems[0].0.contains(reason), "{problems:?}");
    }
}

#[test]
fn a_placeholder_owns_no_port_and_yields_to_a_server_side_apply() {
    let mut cluster = Cluster::new();
    cluster.write_one();
    cluster.write_one();
    for (operation, patched) in [("Update", "managedFields"), ("Apply", "labels")] {
        let manager = json!({"operation": operation, "fieldsV1": {"f:spec": {}}});
        cluster.services[1]["metadata"]["managedFields"] = json!([manager]);
        let writes = cluster.plan().writes;
        let Write::Patch { patch, .. } = &writes[0] else { panic!("{writes:?}") };
        assert!(!patch["metadata"][patched].is_null() && patch["spec"].is_null(), "{patch}");
    }
}
