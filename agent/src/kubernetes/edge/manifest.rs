//! Builds the Kubernetes objects that run one Gateway. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rialto_types::duration;
use rialto_types::edge::{EdgeTable, GATEWAY_GROUP, GatewaySpec, ObjectName};
use rialto_types::id::{ClusterName, GatewayName, Namespace};
use rialto_types::ordered::CollectTree as _;
use rialto_types::resource::service::Transport;
use rialto_wire::digest::{hex, sha256};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::cache::EdgeObject;
use crate::kubernetes::mcs::MANAGER;
use crate::kubernetes::review::{AUDIENCE, edge_object_name};
use crate::kubernetes::statements::items;
use crate::limits;

/// Where an edge's pod has its listeners' Secrets.
pub(super) const CERTIFICATES_PATH: &str = "/var/run/rialto-tls";
/// The pod annotation with the edge's configuration file, so that a change replaces the pods.
const CONFIG_ANNOTATION: &str = "rialto.dev/edge-config";
/// The label and value that all objects of edges have.
pub(crate) const APP_LABEL: (&str, &str) = ("app.kubernetes.io/name", "rialto-edge");
const ADMIN_PORT: u16 = 9_906;
const USER: u32 = 65_532;

/// How the pods of edge gateways run. Each map replaces the fields that it has.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct EdgePodsConfig {
    /// Fields of the container, at least `image`.
    pub container: Map<String, Value>,
    /// Fields of the pod's spec.
    pub pod: Map<String, Value>,
    /// Fields of the Service's spec.
    pub service: Map<String, Value>,
    /// Fields of the edge's configuration file.
    pub config: Map<String, Value>,
    /// The edge's `--log`.
    pub log: Option<String>,
    /// `None` leaves the number to an autoscaler.
    pub replicas: Option<u32>,
    /// Whether a node drain evicts only one of a Gateway's pods at a time.
    pub disruption_budget: bool,
    /// The namespaces in which the agent may read and write Secrets.
    pub secret_namespaces: Vec<Namespace>,
    /// Registry credentials (`.dockerconfigjson`) to copy for the Gateways in those namespaces.
    pub pull_secret_files: Vec<PathBuf>,
}

impl EdgePodsConfig {
    pub(super) fn admin_port(&self) -> u16 {
        let admin = self.config.get("admin").and_then(Value::as_str);
        admin.and_then(|it| it.parse::<SocketAddr>().ok()).map_or(ADMIN_PORT, |it| it.port())
    }
}

/// What the pods of all Gateways have in common.
pub(super) struct PodContext<'a> {
    pub(super) config: &'a EdgePodsConfig,
    pub(super) cluster: &'a ClusterName,
    pub(super) agent_address: &'a str,
    /// The fingerprint of the CA that signed the agent's certificate.
    pub(super) anchor: String,
}

/// One accepted Gateway.
pub(super) struct Manifests<'a> {
    pub(super) name: &'a GatewayName,
    pub(super) uid: &'a str,
    pub(super) spec: &'a GatewaySpec,
}

impl Manifests<'_> {
    pub(super) fn service_account(&self) -> Value {
        json!({
            "apiVersion": "v1",
            "kind": "ServiceAccount",
            "metadata": self.metadata(&edge_object_name(self.name)),
            "automountServiceAccountToken": false,
        })
    }

    pub(super) fn service(&self, table: &EdgeTable, config: &EdgePodsConfig) -> Value {
        let protocol = |transport: Transport| match transport {
            Transport::Tcp => "TCP",
            Transport::Udp => "UDP",
        };
        let listeners = table.listeners.iter();
        let ports: BTreeSet<(u16, &str)> = listeners
            .map(|it| (it.port, protocol(it.protocol.transport())))
            .chain(table.http3_ports().into_iter().map(|port| (port, "UDP")))
            .collect_tree();
        let port = |(port, protocol): (u16, &str)| {
            let name = format!("{}-{port}", protocol.to_lowercase());
            json!({"name": name, "protocol": protocol, "port": port, "targetPort": port})
        };
        let mut spec = with_fields(json!({"type": "LoadBalancer"}), &config.service);
        // The default policy hides the client's address.
        if spec["type"] != "ClusterIP" && spec["externalTrafficPolicy"].is_null() {
            spec["externalTrafficPolicy"] = json!("Local");
        }
        spec["selector"] = json!(self.selector());
        spec["ports"] = ports.into_iter().map(port).collect();
        let metadata = self.metadata(&edge_object_name(self.name));
        json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec})
    }

    pub(super) fn disruption_budget(&self) -> Value {
        json!({
            "apiVersion": "policy/v1",
            "kind": "PodDisruptionBudget",
            "metadata": self.metadata(&edge_object_name(self.name)),
            "spec": {
                "maxUnavailable": 1,
                // A Gateway whose pods never become ready must not block a drain.
                "unhealthyPodEvictionPolicy": "AlwaysAllow",
                "selector": {"matchLabels": self.selector()},
            },
        })
    }

    /// A copy of another namespace's Secret, since a pod mounts only those of its own.
    pub(super) fn secret_copy(&self, secret: &ObjectName, source: &EdgeObject) -> Value {
        let mut metadata = self.metadata(&self.mounted_name(secret));
        metadata["annotations"] = json!({"rialto.dev/copy-of": secret.to_string()});
        json!({
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": metadata,
            "type": "kubernetes.io/tls",
            "data": {"tls.crt": source.data.get("tls.crt"), "tls.key": source.data.get("tls.key")},
        })
    }

    /// A pod pulls its image only with Secrets of its own namespace.
    pub(super) fn pull_secret(&self, index: usize, credentials: &[u8]) -> Value {
        json!({
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": self.metadata(&format!("{}-pull-{index}", edge_object_name(self.name))),
            "type": "kubernetes.io/dockerconfigjson",
            "data": {".dockerconfigjson": STANDARD.encode(credentials)},
        })
    }

    pub(super) fn deployment(&self, secrets: &[ObjectName], context: &PodContext<'_>) -> Value {
        let name = edge_object_name(self.name);
        let config = self.edge_config(context);
        let mut annotations = self.spec.infrastructure.annotations.clone();
        annotations.insert(CONFIG_ANNOTATION.into(), config.to_string());
        let grace = limits::EDGE_SLICE_WAIT_MAX
            .saturating_add(handover_time(&config))
            .saturating_add(time_setting(&config, "drainTimeMax", limits::EDGE_DRAIN_TIME))
            .saturating_add(limits::EDGE_EXIT_TIME);
        let pod = json!({
            "serviceAccountName": name,
            "automountServiceAccountToken": false,
            "enableServiceLinks": false,
            "terminationGracePeriodSeconds": grace.as_secs(),
            "securityContext": {
                "runAsNonRoot": true,
                "runAsUser": USER,
                "runAsGroup": USER,
                "fsGroup": USER,
                "seccompProfile": {"type": "RuntimeDefault"},
            },
            "affinity": self.zone_spread(),
            "topologySpreadConstraints": [{
                "maxSkew": 1,
                "topologyKey": "kubernetes.io/hostname",
                "whenUnsatisfiable": "ScheduleAnyway",
                "labelSelector": {"matchLabels": self.selector()},
            }],
            "containers": [container(&config, context.config)],
            "volumes": self.volumes(secrets),
        });
        let mut pod = with_fields(pod, &context.config.pod);
        if let Some(security) = pod["securityContext"].as_object_mut() {
            // Ports 80 and 443 without a capability; Pod Security `restricted` allows this sysctl.
            let sysctls = json!([{"name": "net.ipv4.ip_unprivileged_port_start", "value": "0"}]);
            security.entry("sysctls").or_insert(sysctls);
        }
        let metadata = json!({"labels": self.labels(), "annotations": annotations});
        let mut spec = json!({
            "selector": {"matchLabels": self.selector()},
            "minReadySeconds": limits::EDGE_READY_TIME_MIN.as_secs(),
            "strategy": {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": 0}},
            "template": {"metadata": metadata, "spec": pod},
        });
        if let Some(replicas) = context.config.replicas {
            spec["replicas"] = json!(replicas);
        }
        let metadata = self.metadata(&name);
        json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec})
    }

    fn edge_config(&self, context: &PodContext<'_>) -> Value {
        let defaults = json!({
            "gateway": self.name,
            "dataFolder": "/var/lib/rialto",
            "agent": {
                "cluster": context.cluster,
                "address": context.agent_address,
                "anchor": context.anchor,
                "tokenFile": "/var/run/rialto/token",
            },
            "admin": format!("0.0.0.0:{ADMIN_PORT}"),
            "handoverTimeMax": duration::format(limits::EDGE_HANDOVER_TIME),
            "drainTimeMax": duration::format(limits::EDGE_DRAIN_TIME),
        });
        with_fields(defaults, &context.config.config)
    }

    fn volumes(&self, secrets: &[ObjectName]) -> Value {
        let source = |secret: &ObjectName| {
            let item = |key: &str| json!({"key": key, "path": format!("{secret}/{key}")});
            let items = [item("tls.crt"), item("tls.key")];
            // A missing Secret must not keep the other listeners from starting.
            json!({"secret": {"name": self.mounted_name(secret), "optional": true, "items": items}})
        };
        let sources: Vec<Value> = secrets.iter().map(source).collect();
        let field = format!("metadata.annotations['{CONFIG_ANNOTATION}']");
        let config = json!({"path": "edge.yaml", "fieldRef": {"fieldPath": field}});
        let token = json!({"path": "token", "audience": AUDIENCE});
        json!([
            {"name": "config", "downwardAPI": {"items": [config]}},
            {"name": "data", "emptyDir": {}},
            {"name": "token", "projected": {"sources": [{"serviceAccountToken": token}]}},
            {"name": "certificates", "projected": {"defaultMode": 0o440, "sources": sources}},
        ])
    }

    /// The Secret itself, or its copy in the Gateway's namespace.
    fn mounted_name(&self, secret: &ObjectName) -> String {
        if secret.namespace == self.name.namespace {
            return secret.name.clone();
        }
        let digest = hex(&sha256(secret.to_string().as_bytes())[..8]);
        format!("{}-{digest}", edge_object_name(self.name))
    }

    fn metadata(&self, name: &str) -> Value {
        json!({
            "name": name,
            "namespace": self.name.namespace,
            "labels": self.labels(),
            "annotations": self.spec.infrastructure.annotations,
            "ownerReferences": [{
                "apiVersion": format!("{GATEWAY_GROUP}/v1"),
                "kind": "Gateway",
                "name": self.name.name,
                "uid": self.uid,
                "controller": true,
            }],
        })
    }

    /// Labels in `rialto.dev/` mark Rialto's other Services, so a Gateway cannot set them.
    fn labels(&self) -> BTreeMap<&str, &str> {
        let stated = self.spec.infrastructure.labels.iter();
        let stated = stated.filter(|(key, _)| !key.starts_with("rialto.dev/"));
        let mut labels: BTreeMap<&str, &str> =
            stated.map(|(key, value)| (key.as_str(), value.as_str())).collect_tree();
        labels.insert("app.kubernetes.io/managed-by", MANAGER);
        labels.extend(self.selector());
        labels
    }

    fn selector(&self) -> BTreeMap<&str, &str> {
        BTreeMap::from([
            APP_LABEL,
            ("gateway.networking.k8s.io/gateway-name", self.name.name.as_str()),
        ])
    }

    /// A spread constraint on zones would disable the one on nodes, where nodes have no zone.
    fn zone_spread(&self) -> Value {
        json!({"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [{
            "weight": 100,
            "podAffinityTerm": {
                "topologyKey": "topology.kubernetes.io/zone",
                "labelSelector": {"matchLabels": self.selector()},
            },
        }]}})
    }
}

/// The names of the Secrets that a Deployment's spec mounts as certificates.
pub(super) fn mounted_secrets(spec: &Value) -> Vec<&Value> {
    let volumes = items(&spec["template"]["spec"]["volumes"]).iter();
    let certificates = volumes.filter(|it| it["name"] == "certificates");
    let sources = certificates.flat_map(|it| items(&it["projected"]["sources"]));
    sources.map(|it| &it["secret"]["name"]).collect()
}

/// It lists no port of a listener, so that a new listener does not replace the pods.
fn container(edge_config: &Value, config: &EdgePodsConfig) -> Value {
    let log = config.log.as_deref().unwrap_or("info");
    let live = json!({"path": "/livez", "port": "admin"});
    let ready = json!({"path": "/readyz?peers=optional", "port": "admin"});
    let container = json!({
        "name": "edge",
        "args": ["edge", "--config", "/etc/rialto/edge.yaml", "--log", log],
        "env": [{"name": "RIALTO_ID", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}],
        "ports": [{"name": "admin", "containerPort": config.admin_port()}],
        "securityContext": {
            "allowPrivilegeEscalation": false,
            "readOnlyRootFilesystem": true,
            "capabilities": {"drop": ["ALL"]},
        },
        // As for the chart's gateways, which also respond only once they have an identity.
        "startupProbe": {"httpGet": live, "periodSeconds": 1, "failureThreshold": 600},
        "livenessProbe": {"httpGet": live, "timeoutSeconds": 5, "failureThreshold": 6},
        "readinessProbe": {
            "httpGet": ready,
            "periodSeconds": 1,
            "timeoutSeconds": 5,
            // A stopping edge fails the probe at once. kube-proxy sends it what the load balancer
            // still sends to its node, but only while the pod counts as ready.
            "failureThreshold": handover_time(edge_config).as_secs() + 3,
        },
        "volumeMounts": [
            {"name": "config", "mountPath": "/etc/rialto", "readOnly": true},
            {"name": "data", "mountPath": "/var/lib/rialto"},
            {"name": "token", "mountPath": "/var/run/rialto", "readOnly": true},
            {"name": "certificates", "mountPath": CERTIFICATES_PATH, "readOnly": true},
        ],
    });
    with_fields(container, &config.container)
}

fn handover_time(edge_config: &Value) -> Duration {
    time_setting(edge_config, "handoverTimeMax", limits::EDGE_HANDOVER_TIME)
}

/// The edge itself reports an invalid value.
fn time_setting(edge_config: &Value, name: &str, default: Duration) -> Duration {
    edge_config[name].as_str().and_then(|text| duration::parse(text).ok()).unwrap_or(default)
}

fn with_fields(mut object: Value, fields: &Map<String, Value>) -> Value {
    for (name, value) in fields {
        object[name] = value.clone();
    }
    object
}
