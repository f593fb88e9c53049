//! Adds the TCP port to the Services of gateways whose chart asks for it.
//!
//! The tunnel has one port number for UDP and TCP. `kubectl apply` and Helm 3 tell the ports of a
//! Service apart by number alone, so they cannot add the second one to a Service that exists.

use http::Method;
use rialto_types::error::Chain;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use super::api::{BodyKind, Error, KubeClient};
use super::object::ObjectList;
use crate::limits;

/// The chart marks these Services with this label.
const WANTS_TCP: &str = "rialto.dev/tunnel-tcp";

/// Runs until dropped.
pub(crate) async fn run(api: KubeClient, namespace: String) {
    loop {
        if let Err(error) = add_tcp_ports(&api, &namespace).await {
            tracing::warn!(error = %Chain(&error), "a gateway's Service may lack its TCP port");
        }
        tokio::time::sleep(limits::DIAGNOSE_INTERVAL).await;
    }
}

async fn add_tcp_ports(api: &KubeClient, namespace: &str) -> Result<(), Error> {
    let base = format!("/api/v1/namespaces/{namespace}/services");
    let list: ObjectList<Value> = api.get(&format!("{base}?labelSelector={WANTS_TCP}")).await?;
    for service in list.items.unwrap_or_default() {
        let name = service["metadata"]["name"].as_str();
        let Some((name, patch)) = name.zip(tcp_port_patch(&service)) else { continue };
        let path = format!("{base}/{name}");
        api.send::<IgnoredAny>(Method::PATCH, &path, BodyKind::MergePatch, &patch).await?;
        tracing::info!(name, "added the TCP port to a gateway's Service");
    }
    Ok(())
}

/// `None` if the Service has more than its UDP port.
fn tcp_port_patch(service: &Value) -> Option<Value> {
    let [udp] = &service["spec"]["ports"].as_array()?[..] else { return None };
    let tcp = json!({
        "name": "tunnel-tcp", "protocol": "TCP", "port": udp["port"], "targetPort": "tunnel-tcp",
    });
    let metadata = json!({"resourceVersion": service["metadata"]["resourceVersion"]});
    (udp["protocol"] == "UDP").then(|| json!({"metadata": metadata, "spec": {"ports": [udp, tcp]}}))
}
