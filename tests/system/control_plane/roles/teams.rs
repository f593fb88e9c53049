//! A real control plane with two teams: an object of every kind, services, findings and traffic for
//! each, and an API token for each role. The test plays the agent and gateways of `east`, and a
//! Prometheus server.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::sync::Mutex;
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::Instant;

use rialto_types::id::Role;
use rialto_types::object::Kind;
use rialto_types::report::ReportChange;
use rialto_wire::grpc::agent_message::Message as FromAgent;
use rialto_wire::grpc::bridge_message::Message as ToSubscriber;
use rialto_wire::grpc::control_client::ControlClient;
use rialto_wire::grpc::subscriber_message::Message as FromSubscriber;
use rialto_wire::grpc::{AgentMessage, SnapshotRefused, SubscriberHello, SubscriberMessage};
use rialto_wire::identity::now;
use rialto_wire::transport;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use super::requests::Request;
use crate::control_plane::rest::{Answer, Bridge};
use crate::support::agent::Agent;
use crate::support::program::wait_until;

pub(super) const APPLE: &str = "apple";
pub(super) const ZEBRA: &str = "zebra";

pub(super) struct User {
    pub(super) name: &'static str,
    role: &'static str,
    pub(super) scope: &'static str,
    /// No response to this user may have a name that contains one of these.
    pub(super) hidden: &'static [&'static str],
}

const WORKSPACE: &str = "workspace:apple-workspace";
const GRANTS: &[&str] = &["-rolebinding", "-apitoken"];

pub(super) const USERS: [User; 11] = [
    User { name: "exporter", role: "exporter", scope: WORKSPACE, hidden: &[ZEBRA] },
    User { name: "releaser", role: "releaser", scope: WORKSPACE, hidden: &[ZEBRA, "policy-"] },
    User { name: "viewer", role: "viewer", scope: WORKSPACE, hidden: &[ZEBRA] },
    User { name: "owner", role: "service-owner", scope: WORKSPACE, hidden: &[ZEBRA] },
    User { name: "auditor", role: "auditor", scope: WORKSPACE, hidden: &[ZEBRA] },
    User { name: "lead", role: "administrator", scope: "tenant:apple-tenant", hidden: &[ZEBRA] },
    User { name: "east", role: "operator", scope: "cluster:east", hidden: &[APPLE, ZEBRA] },
    User { name: "all-viewer", role: "viewer", scope: "federation", hidden: GRANTS },
    User { name: "all-operator", role: "operator", scope: "federation", hidden: GRANTS },
    User { name: "all-auditor", role: "auditor", scope: "federation", hidden: &[] },
    User { name: "root", role: "administrator", scope: "federation", hidden: &[] },
];

pub(super) struct Teams {
    pub(super) bridge: Bridge,
    agent: Agent,
    tokens: BTreeMap<&'static str, String>,
    /// The name of a join token for `east`.
    pub(super) join_token: String,
    pub(super) host: String,
    /// After this revision, each team created its FailoverPolicy.
    pub(super) before_last_changes: String,
    /// The request lines that Prometheus received.
    pub(super) prometheus: Mutex<Receiver<String>>,
}

impl Teams {
    pub(super) async fn start() -> Self {
        let (url, prometheus) = start_prometheus();
        let dir = tempfile::tempdir().expect("a directory");
        let bridge = Bridge::run(dir, json!({ "prometheus": { "url": url } }));
        let agent = Agent::join(&bridge).await;
        let host = join_host(&bridge).await;
        agent.report(&report(), Some(findings())).await;
        let join_token =
            bridge.get("/api/v1/jointokens").json()["items"][0]["metadata"]["name"].clone();
        let mut teams = Self {
            bridge,
            agent,
            host,
            tokens: BTreeMap::new(),
            join_token: join_token.as_str().expect("the agent's token").to_owned(),
            before_last_changes: String::new(),
            prometheus: Mutex::new(prometheus),
        };
        let mut west = object(Kind::Cluster, APPLE);
        west["metadata"]["name"] = "west".into();
        teams.admin("PUT", "/api/v1/clusters/west", west);
        [APPLE, ZEBRA].into_iter().for_each(|team| teams.add_team(team));
        for User { name, role, scope, .. } in &USERS {
            let request = json!({ "name": name, "role": role, "scope": scope });
            let issued = teams.admin("POST", "/api/v1/apitokens", request);
            teams.tokens.insert(name, issued["token"].as_str().expect("a token").to_owned());
            teams.before_last_changes = issued["revision"].as_str().expect("a revision").to_owned();
        }
        for team in [APPLE, ZEBRA] {
            teams.put(Kind::FailoverPolicy, team);
        }
        teams.subscribe("gateway", None).await;
        teams.wait_for("views/namespaces/apple-ns/services/apple-web", "zebra-caller");
        teams
    }

    fn add_team(&self, team: &str) {
        let kinds = Kind::ALL.into_iter().filter(|kind| kind.is_writable());
        for kind in kinds.filter(|kind| *kind != Kind::FailoverPolicy) {
            self.put(kind, team);
        }
        let scope = format!("workspace:{team}-workspace");
        let token = json!({ "name": name(Kind::ApiToken, team), "role": "viewer", "scope": scope });
        self.admin("POST", "/api/v1/apitokens", token);
        let namespace = format!("/api/v1/namespaces/{team}-ns");
        let weights = json!({ "weights": { format!("{team}-web"): 9, format!("{team}-next"): 1 } });
        self.admin("POST", &format!("{namespace}/services/{team}-web:shift"), weights);
        self.admin("PUT", &format!("{namespace}/rollouts/{team}-api"), rollout(team));
        let fault = json!({ "for": "30m", "percent": 1, "abort": 503 });
        self.admin("PUT", &format!("{namespace}/faults/{team}-web"), fault);
    }

    pub(super) fn token(&self, user: &str) -> &str {
        &self.tokens[user]
    }

    pub(super) fn send(&self, user: &str, method: &str, path: &str, body: Value) -> Answer {
        Request::new(method, path, body).send(&self.bridge, Some(self.token(user)))
    }

    /// Sends a request that must succeed with the administrator's token.
    pub(super) fn admin(&self, method: &str, path: &str, body: Value) -> Value {
        let response =
            Request::new(method, path, body).send(&self.bridge, Some(&self.bridge.token));
        assert!(response.status < 300, "{method} {path}: {}", response.body);
        response.json()
    }

    pub(super) fn put(&self, kind: Kind, team: &str) -> Value {
        self.admin("PUT", &path(kind, team), object(kind, team))
    }

    /// Adds a gateway that rejects snapshots, for a reason that names a service.
    pub(super) async fn reject_snapshots(&self) {
        self.subscribe("outdated", Some("cannot read the routes of zebra-ns/zebra-web")).await;
        self.wait_for("status", ZEBRA);
    }

    fn wait_for(&self, path: &str, text: &str) {
        let has_it = || Ok(self.bridge.get(&format!("/api/v1/{path}")).body.contains(text));
        wait_until(text, has_it).expect("the control plane shows it");
    }

    /// Plays a gateway, which reports traffic in response to each heartbeat.
    async fn subscribe(&self, id: &str, rejection: Option<&'static str>) {
        let identity = self.agent.certify(Role::Gateway, id).await;
        let bridges = self.agent.bridges.clone();
        let channel = transport::connect(bridges, &identity, self.agent.member.clone());
        let (sender, outgoing) = mpsc::channel(8);
        let wrap = |message| SubscriberMessage { message: Some(message) };
        sender.send(wrap(FromSubscriber::Hello(SubscriberHello::default()))).await.expect("room");
        let stream = ControlClient::new(channel).subscribe(ReceiverStream::new(outgoing)).await;
        let mut stream = stream.expect("a stream").into_inner();
        let began = Instant::now();
        // The task ends with the control plane.
        tokio::spawn(async move {
            while let Ok(Some(received)) = stream.message().await {
                let reply = match (received.message, rejection) {
                    (Some(ToSubscriber::Delta(delta)), None) => {
                        FromSubscriber::Ack(delta.revision.unwrap_or_default())
                    }
                    (Some(ToSubscriber::Delta(delta)), Some(reason)) => {
                        let revision = delta.revision;
                        FromSubscriber::Refused(SnapshotRefused { revision, reason: reason.into() })
                    }
                    (_, _) => FromSubscriber::Traffic(traffic(began).to_string().into()),
                };
                if sender.send(wrap(reply)).await.is_err() {
                    break;
                }
            }
        });
    }
}

/// The name of a team's object of a kind. The cluster and the role belong to no team.
pub(super) fn name(kind: Kind, team: &str) -> String {
    match kind.as_str() {
        "Cluster" => "east".into(),
        "Role" => "releaser".into(),
        "Service" => format!("{team}-web"),
        "ServiceExport" => format!("{team}-db"),
        "AccessPolicy" => format!("{team}-policy-of-callers"),
        other => format!("{team}-{}", other.to_ascii_lowercase()),
    }
}

pub(super) fn path(kind: Kind, team: &str) -> String {
    let namespace = if kind.is_namespaced() { format!("namespaces/{team}-ns/") } else { "".into() };
    format!("/api/v1/{namespace}{}/{}", kind.plural(), name(kind, team))
}

pub(super) fn object(kind: Kind, team: &str) -> Value {
    let service = |name: &str| {
        let name = format!("{team}-{name}");
        json!([{ "group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": name }])
    };
    let route =
        |to| json!({ "parentRefs": service(to), "rules": [{ "backendRefs": service(to) }] });
    let workspace = format!("workspace:{team}-workspace");
    let spec = match kind.as_str() {
        "Cluster" | "Tenant" | "ServiceExport" => json!({}),
        "Workspace" => {
            json!({ "namespaces": [format!("{team}-ns")], "tenant": format!("{team}-tenant") })
        }
        "Role" => json!({ "rules": [{ "kinds": ["Service"], "verbs": ["operate"] }] }),
        "RoleBinding" => {
            json!({ "role": "viewer", "scope": workspace, "subjects": [format!("group:{team}-group")] })
        }
        "HTTPRoute" => route("web"),
        "GRPCRoute" | "TCPRoute" | "UDPRoute" => route("db"),
        "TLSRoute" => {
            let mut spec = route("db");
            spec["hostnames"] = json!([format!("{team}-host.example")]);
            spec
        }
        "FailoverPolicy" => json!({ "targetRefs": service("web"), "order": ["west"] }),
        "AccessPolicy" => json!({
            "targetRefs": service("web"), "action": "ALLOW",
            "rules": [{ "from": [{ "clusters": ["east"] }] }],
        }),
        "TrafficPolicy" => json!({ "targetRefs": service("db"), "breaker": { "maxRequests": 9 } }),
        "ServiceSubset" => {
            json!({ "service": format!("{team}-web"), "labels": { "version": "v1" } })
        }
        "Guardrail" => json!({ "scope": workspace, "breaker": { "maxRequests": 900 } }),
        "ServiceAlias" => json!({
            "service": format!("{team}-ns/{team}-web"), "hostnames": [format!("{team}.example")],
        }),
        "ExternalService" => json!({
            "service": format!("{team}-ns/{team}-partner"), "host": format!("{team}.partner.example"),
            "ports": [{ "port": 443 }], "clusters": ["east"],
        }),
        other => panic!("add a spec for {other} here"),
    };
    let mut metadata = json!({ "name": name(kind, team) });
    if kind.is_namespaced() {
        metadata["namespace"] = format!("{team}-ns").into();
    }
    json!({ "apiVersion": kind.api_version(), "kind": kind, "metadata": metadata, "spec": spec })
}

pub(super) fn rollout(team: &str) -> Value {
    json!({ "to": format!("{team}-next"), "plan": { "steps": [20, 100], "every": "1h" } })
}

/// Removes the one name of `zebra` that `apple` may see: a caller of its service.
pub(super) fn without_caller(text: &str) -> String {
    let on_the_map = r#""namespace":"zebra-ns","name":"zebra-caller""#;
    let names = ["zebra-ns/sa/zebra-caller", "zebra-ns/zebra-caller", on_the_map];
    names.iter().fold(text.to_owned(), |text, name| text.replace(name, ""))
}

fn report() -> ReportChange {
    let mut report = Agent::empty_report();
    for team in [APPLE, ZEBRA] {
        let namespace = format!("{team}-ns").parse().expect("a namespace");
        report.namespaces.get_or_insert_default().push(namespace);
        for name in ["web", "next", "api", "db"] {
            let ports = json!([{ "port": 80, "appProtocol": "http" }]);
            let service = json!({ "ports": ports, "exported": name != "db" });
            let name = format!("{team}-ns/{team}-{name}").parse().expect("a name");
            report.services.insert(name, serde_json::from_value(service).expect("a service"));
        }
    }
    report
}

fn findings() -> AgentMessage {
    let findings = json!([
        { "about": "service apple-ns/apple-web", "level": "Warning", "text": "apple-host is down" },
        { "about": "service zebra-ns/zebra-web", "level": "Warning", "text": "zebra-host is down" },
        { "about": "registry", "level": "Failed", "text": "zebra-db", "fix": "correct zebra-db" },
    ]);
    let report = json!({ "version": "test", "at": now(), "findings": findings });
    AgentMessage { message: Some(FromAgent::Examination(report.to_string().into())) }
}

/// Every call to `zebra` fails, and none to `apple`.
fn traffic(began: Instant) -> Value {
    let flow = |team: &str, caller: &str, errors: u64| {
        let service = format!("{team}-ns/{team}-web");
        json!({
            "service": service, "backend": service, "cluster": "east", "requests": 100,
            "caller": format!("spiffe://east.rialto/ns/zebra-ns/sa/{caller}"), "errors": errors,
        })
    };
    let end_ms = u64::try_from(began.elapsed().as_millis()).expect("a short test") + 100;
    let entries = [flow(APPLE, "zebra-caller", 0), flow(ZEBRA, "zebra-job", 100)];
    let other = json!({ "requests": 1, "errors": 1 });
    json!({ "epoch": 1, "endMs": end_ms, "spanMs": 100, "entries": entries, "other": other })
}

/// A Prometheus server without data.
fn start_prometheus() -> (String, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    let (sender, queries) = sync_channel(100);
    std::thread::spawn(move || {
        for stream in listener.incoming().map_while(Result::ok) {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let headers: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
            let body = r#"{"data": {"result": []}}"#;
            let head = format!("Connection: close\r\nContent-Length: {}", body.len());
            // The test or the control plane may have ended.
            let _ = sender.try_send(headers.into_iter().next().unwrap_or_default());
            let _ = write!(&stream, "HTTP/1.1 200 OK\r\n{head}\r\n\r\n{body}");
        }
    });
    (url, queries)
}

async fn join_host(bridge: &Bridge) -> String {
    let token = bridge.stdout_of(&["join", "token", "--cluster", "east", "--hosts"]);
    let token = rialto_wire::identity::token::decode(&token).expect("a token");
    let joined = rialto_wire::enroll::host::redeem(
        &token,
        &"host".parse().expect("an id"),
        &Default::default(),
    )
    .await;
    joined.expect("redeemed").svid.id().as_component().expect("a host").1.into()
}
