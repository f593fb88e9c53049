use std::sync::LazyLock;

use crate::limits;
use proptest::collection::vec;
use proptest::prelude::*;
use rialto_wire::grpc::Routing;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::*;
use crate::config::AgentMode;
use crate::kubernetes::object::{ObjectMeta, Watched};

fn namespace(name: &str) -> (ObjectKey, Namespace) {
    let metadata = ObjectMeta { name: name.into(), ..ObjectMeta::default() };
    (("".into(), name.into()), Namespace { metadata })
}

fn now() -> Instant {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    *START
}

/// One of the pods that the test may add and remove.
fn home() -> AgentContext {
    AgentContext { namespace: "shop".into(), pod: "stock".into(), mode: AgentMode::Control }
}

fn list_all(store: &mut ObjectCache) {
    assert_eq!(
        store.handle(CacheUpdate::Namespaces(Delta::All(HashMap::new()))),
        CacheEffect::Registry
    );
    assert_eq!(
        store.handle(CacheUpdate::Services(Delta::All(HashMap::new()))),
        CacheEffect::Registry
    );
    assert_eq!(
        store.handle(CacheUpdate::Slices(Delta::All(HashMap::new()))),
        CacheEffect::Registry
    );
    assert_eq!(store.handle(CacheUpdate::Pods(Delta::All(HashMap::new()))), CacheEffect::Registry);
    assert!(store.build_registry(&home(), now()).is_none(), "a kind is missing");
    assert_eq!(
        store.handle(CacheUpdate::Exports(Delta::All(HashMap::new()))),
        CacheEffect::Registry
    );
}

#[test]
fn there_is_no_registry_before_every_kind_was_listed() {
    let mut store = ObjectCache::default();
    let (key, object) = namespace("early");
    store.handle(CacheUpdate::Namespaces(Delta::Put(key, object)));
    list_all(&mut store);
    let registry = store.build_registry(&home(), now()).expect("all listed").expect("no fault");
    assert_eq!(registry.namespaces.map(|known| known.len()), Some(0), "the list counts");
}

#[test]
fn watch_events_and_lists_replace_the_stored_objects() {
    let mut store = ObjectCache::default();
    list_all(&mut store);
    let names = |store: &mut ObjectCache| -> Vec<String> {
        let registry = store.build_registry(&home(), now()).expect("all listed").expect("no fault");
        registry.namespaces.into_iter().flatten().map(|name| name.to_string()).collect()
    };
    let (books, object) = namespace("books");
    store.handle(CacheUpdate::Namespaces(Delta::Put(books.clone(), object)));
    let (shop, object) = namespace("shop");
    store.handle(CacheUpdate::Namespaces(Delta::Put(shop, object)));
    assert_eq!(names(&mut store), ["books", "shop"]);
    store.handle(CacheUpdate::Namespaces(Delta::Deleted(books)));
    assert_eq!(names(&mut store), ["shop"]);
    store.handle(CacheUpdate::Namespaces(Delta::All([namespace("new")].into())));
    assert_eq!(names(&mut store), ["new"]);
}

#[test]
fn a_watch_error_is_reported_once_and_clears_when_the_watch_recovers() {
    let mut store = ObjectCache::default();
    list_all(&mut store);
    let trouble = || CacheUpdate::Failed { kind: "Pod", what: "it is gone".into() };
    assert_eq!(store.handle(trouble()), CacheEffect::Errors);
    assert_eq!(store.handle(trouble()), CacheEffect::Nothing);
    let faults: Vec<String> = store.errors().iter().map(ToString::to_string).collect();
    assert_eq!(faults, ["Kubernetes Pod: it is gone"]);
    assert_eq!(store.handle(CacheUpdate::Watching("Service")), CacheEffect::Nothing);
    assert_eq!(store.handle(CacheUpdate::Watching("Pod")), CacheEffect::Registry);
    assert!(store.errors().is_empty());
}

#[test]
fn a_stopping_pod_is_routed_to_while_a_slice_of_an_existing_service_has_it_as_serving() {
    let mut store = ObjectCache::default();
    list_all(&mut store);
    let mut lists = Lists::default();
    let stopping = json!({
        "metadata": {"deletionTimestamp": "2027-01-01T00:00:00Z"},
        "status": {"podIPs": [{"ip": "10.0.0.1"}]},
    });
    let ready = json!({"status": {"conditions": [{"type": "Ready", "status": "True"}]}});
    store.handle(CacheUpdate::Pods(change(&mut lists.pods, "shop", "old", Some(stopping))));
    store.handle(CacheUpdate::Pods(change(&mut lists.pods, "shop", "new", Some(ready))));
    let mut routing_after = |step: Step| {
        store.handle(lists.take(&step).expect("a change"));
        let registry = store.build_registry(&home(), now()).expect("all listed").expect("no fault");
        registry.routing.values().copied().collect::<Vec<_>>()
    };
    let slice = |is_serving| {
        Step::Slice("shop".into(), "dns-1".into(), Some(("dns".into(), vec![(1, is_serving)])))
    };
    assert_eq!(routing_after(slice(true)), [Routing::Moved]);
    let service = Step::Service("shop".into(), "dns".into(), Some(53));
    assert_eq!(routing_after(service), [Routing::Moving]);
    assert_eq!(routing_after(slice(false)), [Routing::Moved]);
    assert_eq!(routing_after(slice(true)), [Routing::Moving]);
    assert_eq!(routing_after(Step::Pod("shop".into(), "new".into(), None)), [Routing::Alone]);
}

#[test]
fn a_stopping_edge_is_routed_to_until_its_slice_has_it_as_terminating() {
    let mut store = ObjectCache::default();
    list_all(&mut store);
    let mut lists = Lists::default();
    let pod = json!({
        "metadata": {"deletionTimestamp": "2027-01-01T00:00:00Z"},
        "spec": {"serviceAccountName": "web-rialto"},
        "status": {"podIPs": [{"ip": "10.0.0.1"}]},
    });
    store.handle(CacheUpdate::Pods(change(&mut lists.pods, "team", "old", Some(pod))));
    let mut routing_with = |app: &str, is_terminating: bool| {
        let service = Some(json!({"metadata": {"labels": {"app.kubernetes.io/name": app}}}));
        let service = change(&mut lists.services, "team", "web-rialto", service);
        store.handle(CacheUpdate::Services(service));
        let conditions = json!({"serving": true, "terminating": is_terminating});
        let slice = json!({
            "metadata": {"labels": {"kubernetes.io/service-name": "web-rialto"}},
            "addressType": "IPv4",
            "endpoints": [{"addresses": ["10.0.0.1"], "conditions": conditions}],
        });
        store.handle(CacheUpdate::Slices(change(&mut lists.slices, "team", "web-1", Some(slice))));
        let registry = store.build_registry(&home(), now()).expect("all listed").expect("no fault");
        registry.routing.into_iter().collect::<Vec<_>>()
    };
    let edge = (Some("team".parse().expect("a name")), "old".parse().expect("an id"));
    assert_eq!(routing_with("rialto-edge", false), [(edge.clone(), Routing::Moving)]);
    assert_eq!(routing_with("rialto-edge", true), [(edge, Routing::Moved)]);
    assert_eq!(routing_with("shop", false), []);
}

#[derive(Debug, Clone, Copy)]
enum PodIs {
    Pending,
    Ready,
    /// Not ready, though its containers are.
    OnLostNode,
}

/// One object is added, modified, or deleted (no value).
#[derive(Debug, Clone)]
enum Step {
    Namespace(String, bool),
    Service(String, String, Option<u16>),
    /// The Service that it belongs to, and its endpoints, ready or not.
    Slice(String, String, Option<(String, Vec<(u8, bool)>)>),
    /// The pod's address, service account and state.
    Pod(String, String, Option<(u8, String, PodIs)>),
    Export(String, String, bool),
    /// Nothing changes, but the registry is read.
    Look,
}

fn step() -> impl Strategy<Value = Step> {
    let namespace = || prop::sample::select(vec!["books".to_owned(), "shop".to_owned()]);
    let name = || prop::sample::select(vec!["cart".to_owned(), "stock".to_owned()]);
    let slice = prop::option::of((name(), vec((1..5_u8, any::<bool>()), 0..3)));
    let states = vec![PodIs::Pending, PodIs::Ready, PodIs::OnLostNode];
    let pod = prop::option::of((1..4_u8, name(), prop::sample::select(states)));
    prop_oneof![
        (namespace(), prop::bool::weighted(0.8)).prop_map(|(a, b)| Step::Namespace(a, b)),
        (namespace(), name(), prop::option::of(80..82_u16))
            .prop_map(|(a, b, c)| Step::Service(a, b, c)),
        (namespace(), name(), slice).prop_map(|(a, b, c)| Step::Slice(a, b, c)),
        (namespace(), name(), pod).prop_map(|(a, b, c)| Step::Pod(a, b, c)),
        (namespace(), name(), any::<bool>()).prop_map(|(a, b, c)| Step::Export(a, b, c)),
        Just(Step::Look),
    ]
}

/// All objects of one kind, as a list request would return them.
type Listed<T> = HashMap<ObjectKey, T>;

fn change<T: DeserializeOwned + Watched + Clone>(
    listed: &mut Listed<T>,
    namespace: &str,
    name: &str,
    rest: Option<Value>,
) -> Delta<T> {
    let key: ObjectKey = (namespace.into(), name.into());
    let Some(mut object) = rest else {
        listed.remove(&key);
        return Delta::Deleted(key);
    };
    object["metadata"]["namespace"] = namespace.into();
    object["metadata"]["name"] = name.into();
    let object: T = serde_json::from_value(object).expect("an object");
    listed.insert(key.clone(), object.clone());
    Delta::Put(key, object)
}

#[derive(Default)]
struct Lists {
    namespaces: Listed<Namespace>,
    services: Listed<Service>,
    slices: Listed<EndpointSlice>,
    pods: Listed<Pod>,
    exports: Listed<ServiceExport>,
}

impl Lists {
    fn take(&mut self, step: &Step) -> Option<CacheUpdate> {
        Some(match step {
            Step::Namespace(name, is_there) => {
                let object = is_there.then(|| json!({}));
                CacheUpdate::Namespaces(change(&mut self.namespaces, "", name, object))
            }
            Step::Service(namespace, name, port) => {
                let object = port.map(|port| json!({ "spec": { "ports": [{ "port": port }] } }));
                CacheUpdate::Services(change(&mut self.services, namespace, name, object))
            }
            Step::Slice(namespace, name, slice) => {
                let object = slice.as_ref().map(|(service, endpoints)| {
                    let endpoint = |(last, is_ready): &(u8, bool)| {
                        let conditions = json!({ "ready": is_ready });
                        json!({ "addresses": [format!("10.0.0.{last}")], "conditions": conditions })
                    };
                    let endpoints: Vec<Value> = endpoints.iter().map(endpoint).collect();
                    json!({
                        "metadata": { "labels": { "kubernetes.io/service-name": service } },
                        "endpoints": endpoints,
                        "ports": [{ "name": "", "port": 8080 }],
                    })
                });
                CacheUpdate::Slices(change(&mut self.slices, namespace, name, object))
            }
            Step::Pod(namespace, name, pod) => {
                let object = pod.as_ref().map(|(last, account, state)| {
                    let (phase, containers, ready) = match state {
                        PodIs::Pending => ("Pending", "False", "False"),
                        PodIs::Ready => ("Running", "True", "True"),
                        PodIs::OnLostNode => ("Running", "True", "False"),
                    };
                    let address = json!({ "ip": format!("10.0.0.{last}") });
                    let conditions = json!([
                        { "type": "ContainersReady", "status": containers },
                        { "type": "Ready", "status": ready },
                    ]);
                    json!({
                        "spec": { "serviceAccountName": account },
                        "status": { "phase": phase, "podIPs": [address], "conditions": conditions },
                    })
                });
                CacheUpdate::Pods(change(&mut self.pods, namespace, name, object))
            }
            Step::Export(namespace, name, is_there) => {
                let object = is_there.then(|| json!({}));
                CacheUpdate::Exports(change(&mut self.exports, namespace, name, object))
            }
            Step::Look => return None,
        })
    }

    /// A store built only from these lists.
    fn store(self) -> ObjectCache {
        let mut store = ObjectCache::default();
        store.handle(CacheUpdate::Namespaces(Delta::All(self.namespaces)));
        store.handle(CacheUpdate::Services(Delta::All(self.services)));
        store.handle(CacheUpdate::Slices(Delta::All(self.slices)));
        store.handle(CacheUpdate::Pods(Delta::All(self.pods)));
        store.handle(CacheUpdate::Exports(Delta::All(self.exports)));
        store
    }
}

proptest! {
    #[test]
    fn watch_events_give_the_same_registry_as_a_list(steps in vec(step(), 0..60)) {
        let mut store = ObjectCache::default();
        let mut lists = Lists::default();
        list_all(&mut store);
        for step in &steps {
            match lists.take(step) {
                Some(update) => drop(store.handle(update)),
                None => drop(store.build_registry(&home(), now())),
            }
        }
        // Any grace period that began along the way has ended.
        let later = now() + 2 * limits::KUBERNETES_NODE_GRACE;
        let listed = lists.store().build_registry(&home(), later);
        prop_assert_eq!(store.build_registry(&home(), later), listed);
    }
}

fn listed<T: Watched>(objects: &[Value]) -> Delta<T> {
    let objects = objects.iter().map(|it| T::deserialize(it).expect("an object"));
    Delta::All(objects.map(|it| (it.key(), it)).collect())
}

/// The Services are exported.
fn registry_of(pods: &[Value], services: &[Value]) -> Registry {
    let mut store = ObjectCache::default();
    list_all(&mut store);
    store.handle(CacheUpdate::Namespaces(Delta::All([namespace("shop")].into())));
    store.handle(CacheUpdate::Pods(listed(pods)));
    store.handle(CacheUpdate::Services(listed(services)));
    store.handle(CacheUpdate::Exports(listed(services)));
    store.build_registry(&home(), now()).expect("all listed").expect("no fault")
}

/// A pod with an account of its name, at `10.1.0.HOST`. Only the condition `unmet` is false.
fn pod_on(node: u8, name: &str, host: Option<u8>, unmet: &str) -> Value {
    let conditions = ["Ready", "ContainersReady", "PodReadyToStartContainers"]
        .map(|it| json!({"type": it, "status": if it == unmet { "False" } else { "True" }}));
    let addresses = Vec::from_iter(host.map(|it| json!({"ip": format!("10.1.0.{it}")})));
    json!({
        "metadata": {"namespace": "shop", "name": name},
        "spec": {"serviceAccountName": name, "nodeName": format!("node-{node}")},
        "status": {
            "phase": "Running", "hostIP": format!("10.0.0.{node}"),
            "podIPs": addresses, "conditions": conditions,
        },
    })
}

#[test]
fn only_a_pod_that_certainly_has_its_address_is_a_caller() {
    let lost = || pod_on(2, "old", Some(5), "Ready");
    let new = |host| pod_on(1, "new", host, "");
    for (pods, known, pending) in [
        (vec![lost(), new(None)], "", "new old"),
        (vec![lost(), new(Some(5))], "new", ""),
        (vec![lost(), pod_on(2, "alive", Some(6), "")], "old alive", ""),
        // The agent's own node is marked too, so Kubernetes is wrong.
        (vec![lost(), pod_on(1, "stock", Some(6), "Ready")], "old stock", ""),
        (vec![pod_on(1, "old", Some(5), "PodReadyToStartContainers")], "", "old"),
        (vec![pod_on(1, "old", Some(5), ""), new(Some(5))], "", "new old"),
    ] {
        let Registry { callers, unidentified, .. } = registry_of(&pods, &[]);
        let callers = Vec::from_iter(callers.values().map(|it| it.account.as_str()));
        let others = Vec::from_iter(unidentified.pending.iter().map(|it| it.account.as_str()));
        assert_eq!([callers.join(" "), others.join(" ")], [known, pending]);
    }
    let mut on_host = new(Some(1));
    on_host["spec"]["hostNetwork"] = json!(true);
    assert_eq!(*registry_of(&[on_host], &[]).unidentified.nodes, [[10, 1, 0, 1].into()].into());
}

#[test]
fn a_node_port_follows_its_gateway_unless_the_advertised_address_can_work() {
    let pods = [pod_on(1, "other", Some(4), ""), pod_on(2, "gateway-0", Some(5), "")];
    for (advertise, policy, expected) in [
        (None, "Local", "10.0.0.2:30443"),
        (Some("10.0.0.1:30443"), "Local", "10.0.0.2:30443"),
        (Some("10.0.0.1:30443"), "Cluster", "10.0.0.1:30443"),
        (Some("10.0.0.1:443"), "Local", "10.0.0.1:443"),
        (Some("192.0.2.1:30443"), "Local", "192.0.2.1:30443"),
    ] {
        let service = json!({
            "metadata": {
                "namespace": "shop", "name": "own", "labels": {"rialto.dev/gateway": "gateway-0"},
                "annotations": {"rialto.dev/advertise": advertise},
            },
            "spec": {
                "type": "NodePort", "externalTrafficPolicy": policy,
                "ports": [{"port": 9443, "nodePort": 30443}],
            },
        });
        let gateways = registry_of(&pods, &[service]).gateways;
        assert_eq!(Vec::from_iter(gateways.values().map(ToString::to_string)), [expected]);
    }
}

#[test]
fn the_ports_of_an_export_beyond_the_limit_are_named() {
    let ports = Vec::from_iter((1..=65).map(|port| json!({"port": port})));
    let metadata = json!({"namespace": "shop", "name": "ftp"});
    let skipped =
        registry_of(&[], &[json!({"metadata": metadata, "spec": {"ports": ports}})]).skipped;
    assert_eq!(skipped, ["of Service shop/ftp, the ports beyond the limit of 64: 65"]);
}

#[test]
fn an_invalid_api_annotation_is_reported_and_keeps_the_export() {
    for (path, is_valid) in [("/openapi.json", true), ("openapi.json", false)] {
        let annotations = json!({"rialto.dev/openapi": path});
        let metadata = json!({"namespace": "shop", "name": "web", "annotations": annotations});
        let object = json!({"metadata": metadata, "spec": {"ports": [{"port": 80}]}});
        let registry = registry_of(&[], &[object]);
        let service = registry.services.values().next().expect("a service");
        assert!(service.exported);
        assert_eq!(service.options.api.is_some(), is_valid);
        assert_eq!(registry.skipped.is_empty(), is_valid);
    }
}
