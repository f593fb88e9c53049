//! Creates and changes the objects of the Kubernetes cluster.

use std::net::Ipv4Addr;
use std::time::Instant;

use anyhow::Context as _;
use http::Method;
use rialto_agent::kubernetes::api::{BodyKind, KubeClient};
use rialto_types::id::ServiceName;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::{Arguments, say};

/// The namespace of Rialto's own components.
pub(crate) const NAMESPACE: &str = "rialto";
const SERVICES_PER_NAMESPACE: u32 = 100;
/// The number of concurrent requests used to populate the cluster.
const WRITERS: u32 = 8;
const PODS_PER_NODE: u32 = 500;
const DISCOVERY: &str = "/apis/discovery.k8s.io/v1/namespaces";
const EXPORTS: &str = "/apis/multicluster.x-k8s.io/v1beta1/namespaces";

pub(crate) fn service_name(number: u32) -> ServiceName {
    let name = format!("service-{number:04}");
    ServiceName::new(namespace(number).parse().expect("a label"), name.parse().expect("a label"))
}

fn namespace(number: u32) -> String {
    format!("team-{:02}", number / SERVICES_PER_NAMESPACE)
}

fn address(arguments: &Arguments, service: u32, endpoint: u32) -> Ipv4Addr {
    let first = u32::from(Ipv4Addr::new(10, 200, 0, 1));
    Ipv4Addr::from(first + service * arguments.endpoints + endpoint)
}

/// Creates the objects that do not exist yet.
pub(crate) async fn fill(api: &KubeClient, arguments: &Arguments) -> anyhow::Result<()> {
    let started = Instant::now();
    let namespaces = (0..arguments.services.div_ceil(SERVICES_PER_NAMESPACE))
        .map(|number| namespace(number * SERVICES_PER_NAMESPACE));
    for name in namespaces.chain([NAMESPACE.to_owned()]) {
        make(api, "/api/v1/namespaces", json!({ "metadata": { "name": name } })).await?;
        let path = format!("/api/v1/namespaces/{name}/serviceaccounts");
        make(api, &path, json!({ "metadata": { "name": "default" } })).await?;
    }
    make_own(api).await?;
    let pods = arguments.services * arguments.endpoints;
    for node in 0..pods.div_ceil(PODS_PER_NODE) {
        let node = json!({ "metadata": { "name": format!("made-up-{node}") } });
        make(api, "/api/v1/nodes", node).await?;
    }
    let mut writers = JoinSet::new();
    for writer in 0..WRITERS {
        let api = api.clone();
        let mine: Vec<u32> = (writer..arguments.services).step_by(WRITERS as usize).collect();
        let objects: Vec<_> = mine.iter().map(|number| objects(arguments, *number)).collect();
        writers.spawn(async move {
            for objects in objects {
                for Written { path, object, status } in objects {
                    let name = object["metadata"]["name"].as_str().unwrap_or_default().to_owned();
                    make(&api, &path, object).await?;
                    if let Some(status) = status {
                        let path = format!("{path}/{name}/status");
                        patch(&api, &path, &status).await?;
                    }
                }
            }
            anyhow::Ok(())
        });
    }
    while let Some(ended) = writers.join_next().await {
        ended.context("a writer panicked")??;
    }
    let services = arguments.services;
    let took = started.elapsed().as_secs_f64();
    say(&format!("{services} Services, {pods} endpoints and Pods stand after {took:.0} s"))
}

/// The objects that the chart creates besides the agent itself.
async fn make_own(api: &KubeClient) -> anyhow::Result<()> {
    let path = format!("/api/v1/namespaces/{NAMESPACE}/secrets");
    make(api, &path, json!({ "metadata": { "name": "rialto-agent" } })).await?;
    let path = format!("/apis/coordination.k8s.io/v1/namespaces/{NAMESPACE}/leases");
    make(api, &path, json!({ "metadata": { "name": "rialto-agent" } })).await
}

struct Written {
    path: String,
    object: Value,
    status: Option<Value>,
}

fn objects(arguments: &Arguments, number: u32) -> Vec<Written> {
    let namespace = namespace(number);
    let name = service_name(number).name.to_string();
    let mut objects = Vec::new();
    for endpoint in 0..arguments.endpoints {
        let address = address(arguments, number, endpoint);
        let node = (number * arguments.endpoints + endpoint) / PODS_PER_NODE;
        let container = json!({ "name": "server", "image": "server", "env": [
            { "name": "SERVICE", "value": name }, { "name": "PORT", "value": "8080" } ] });
        let object = json!({
            "metadata": { "name": format!("{name}-{endpoint}"), "labels": { "app": name } },
            "spec": {
                "nodeName": format!("made-up-{node}"),
                "containers": [container],
                "tolerations": [{ "operator": "Exists" }],
            },
        });
        let status = json!({ "status": {
            "phase": "Running", "podIP": address, "podIPs": [{ "ip": address }],
            "conditions": [{ "type": "Ready", "status": "True" }] } });
        let path = format!("/api/v1/namespaces/{namespace}/pods");
        objects.push(Written { path, object, status: Some(status) });
    }
    let plain = |path: String, object| Written { path, object, status: None };
    objects
        .push(plain(format!("{DISCOVERY}/{namespace}/endpointslices"), slice(arguments, number)));
    let ports = json!([{ "name": "http", "port": 80, "targetPort": 8080, "appProtocol": "http" }]);
    let object = json!({ "metadata": { "name": name }, "spec": { "ports": ports } });
    objects.push(plain(format!("/api/v1/namespaces/{namespace}/services"), object));
    if number < arguments.exported {
        let object = json!({
            "apiVersion": "multicluster.x-k8s.io/v1beta1",
            "kind": "ServiceExport",
            "metadata": { "name": name },
        });
        objects.push(plain(format!("{EXPORTS}/{namespace}/serviceexports"), object));
    }
    objects
}

fn slice(arguments: &Arguments, number: u32) -> Value {
    let name = service_name(number).name.to_string();
    json!({
        "metadata": { "name": name, "labels": { "kubernetes.io/service-name": name } },
        "addressType": "IPv4",
        "ports": [{ "name": "http", "port": 8080, "protocol": "TCP" }],
        "endpoints": endpoints(arguments, number, None),
    })
}

fn endpoints(arguments: &Arguments, number: u32, unready: Option<u32>) -> Value {
    let endpoint = |endpoint| {
        json!({
            "addresses": [address(arguments, number, endpoint)],
            "conditions": { "ready": unready != Some(endpoint) },
            "targetRef": {
                "kind": "Pod",
                "namespace": namespace(number),
                "name": format!("{}-{endpoint}", service_name(number).name),
            },
        })
    };
    (0..arguments.endpoints).map(endpoint).collect()
}

/// Makes one endpoint of a Service not ready, or all ready.
pub(crate) async fn change(
    api: &KubeClient,
    arguments: &Arguments,
    number: u32,
    unready: Option<u32>,
) -> anyhow::Result<()> {
    let namespace = namespace(number);
    let name = service_name(number).name;
    let path = format!("{DISCOVERY}/{namespace}/endpointslices/{name}");
    patch(api, &path, &json!({ "endpoints": endpoints(arguments, number, unready) })).await
}

async fn make(api: &KubeClient, path: &str, object: Value) -> anyhow::Result<()> {
    let made = api.send::<IgnoredAny>(Method::POST, path, BodyKind::Object, &object).await;
    match made {
        Err(error) if error.is_conflict() => Ok(()),
        made => made.map(drop).with_context(|| format!("cannot make {object} in {path}")),
    }
}

async fn patch(api: &KubeClient, path: &str, content: &Value) -> anyhow::Result<()> {
    api.send::<IgnoredAny>(Method::PATCH, path, BodyKind::MergePatch, content).await?;
    Ok(())
}
