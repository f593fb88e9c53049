//! The agent's real session carries statements to a real control plane, and statuses back. The test
//! plays Kubernetes.

use std::time::Duration;

use rialto_agent::link::{self, FindingSources, LinkInputs};
use rialto_control::statement_sync::StatementBatch;
use rialto_types::format::Format;
use rialto_types::id::{Revision, Role, Timestamp};
use rialto_types::map::Map;
use rialto_types::object::{Document, Key, Kind};
use rialto_types::resource::cluster::bridge_trust_domain;
use rialto_types::resource::statement::{
    ClusterStatements, Statement, StatementContent, StatementSource, StatementStatus,
    StatementVerdict,
};
use rialto_wire::control_plane::ControlPlaneNodes;
use rialto_wire::enroll::{self, IdentityDir, PeerAddresses};
use rialto_wire::grpc::agent_message::Message as FromAgent;
use rialto_wire::grpc::agent_reply::Message as ToAgent;
use rialto_wire::grpc::control_client::ControlClient;
use rialto_wire::grpc::subscriber_message::Message as FromSubscriber;
use rialto_wire::grpc::{AgentHello, AgentMessage, SubscriberHello, SubscriberMessage};
use rialto_wire::identity::{ExpectedPeer, Identity, token};
use rialto_wire::transport;
use serde_json::{Value, json};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio_stream::wrappers::ReceiverStream;

use crate::control_plane::rest::{Bridge, EAST};
use crate::support::agent::Agent;

const POLICIES: &str = "/api/v1/namespaces/books/failoverpolicies";
const GRANT: &str = "apiVersion: rialto.dev/v1alpha1
kind: RoleBinding
metadata: {name: east-states}
spec: {role: service-owner, scope: federation, subjects: ['agent:east']}
";

type Statuses = Map<Key, StatementStatus>;

/// The cluster `east`, joined.
struct East {
    agent: Agent,
    dir: IdentityDir,
    _folder: tempfile::TempDir,
}

/// One run of its agent, which ends when dropped.
struct AgentRun {
    statements: watch::Sender<ClusterStatements>,
    statuses: watch::Receiver<Statuses>,
    _task: JoinSet<()>,
}

impl East {
    async fn join(bridge: &Bridge) -> Self {
        apply(bridge, EAST, &[]);
        let issued = bridge.stdout_of(&["join", "token", "--cluster", "east"]);
        let issued = token::decode(&issued).expect("a token");
        let id = "agent".parse().expect("an id");
        let (enrolled, _) = enroll::redeem(&issued, &id, "").await.expect("redeemed");
        let folder = tempfile::tempdir().expect("a folder");
        let dir = IdentityDir::new(folder.path().join("identity"));
        dir.store_joined(&enrolled, &issued).expect("stored");
        let agent = Agent {
            bundle: enrolled.bundle.clone(),
            identity: Identity::new(enrolled.svid, enrolled.bundle),
            bridges: enrolled.contacts.bridges,
            member: ExpectedPeer::Component { domain: bridge_trust_domain(), role: Role::Member },
        };
        Self { agent, dir, _folder: folder }
    }

    fn start(&self, at: &Bridge, current: ClusterStatements) -> AgentRun {
        let (statements, stated) = watch::channel(current);
        let (statement_statuses, statuses) = watch::channel(Statuses::default());
        let inputs = LinkInputs {
            external_specs: Default::default(),
            apis: Default::default(),
            identity: self.agent.identity.clone(),
            epoch: 1,
            dir: self.dir.clone(),
            pod: None,
            report: constant(),
            summaries: constant(),
            findings: FindingSources {
                local_rules: watch::channel(Default::default()).1,
                inventory: watch::channel(Default::default()).1,
                registry: constant(),
                cluster: constant(),
                edges: constant(),
                components: constant(),
                direct_access: constant(),
            },
            statements: stated,
            statement_statuses,
        };
        let contacts = PeerAddresses { cluster: None, bridges: vec![at.grpc.clone()], agent: None };
        let nodes = ControlPlaneNodes::new(inputs.identity.clone(), self.dir.clone(), contacts);
        let mut task = JoinSet::new();
        task.spawn(link::run(nodes, inputs, watch::Sender::default(), watch::Sender::default()));
        AgentRun { statements, statuses, _task: task }
    }
}

impl AgentRun {
    async fn until(&mut self, holds: impl Fn(&Statuses) -> bool) {
        let waited = self.statuses.wait_for(|statuses| holds(statuses));
        let is_in_time = tokio::time::timeout(Duration::from_secs(120), waited).await.is_ok();
        assert!(is_in_time, "{:?}", self.statuses.borrow().values().take(3).collect::<Vec<_>>());
    }

    async fn until_served(&mut self, count: usize) {
        self.until(|all| all.len() == count && all.values().all(|it| it.is_served)).await;
    }

    async fn until_verdict(&mut self, holds: impl Fn(&StatementVerdict) -> bool) {
        self.until(|all| all.values().any(|it| holds(&it.verdict))).await;
    }
}

fn constant<T: Default>() -> watch::Receiver<T> {
    watch::channel(T::default()).1
}

fn apply(bridge: &Bridge, text: &str, flags: &[&str]) -> String {
    let file = bridge.file("applied.yaml", text).display().to_string();
    bridge.stdout_of(&[&["apply", "-f", file.as_str()][..], flags].concat())
}

fn policy(name: &str, percent: u32) -> String {
    let target = json!({ "group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": name });
    let policy = json!({
        "apiVersion": "rialto.dev/v1alpha1",
        "kind": "FailoverPolicy",
        "metadata": { "namespace": "books", "name": name },
        "spec": { "targetRefs": [target], "order": ["east"], "overprovisioningPercent": percent },
    });
    policy.to_string()
}

fn statement(name: &str) -> Statement {
    statement_of(&policy(name, 140))
}

fn statement_of(document: &str) -> Statement {
    let document = Document::from_json(document.as_bytes()).expect("a document");
    let resource = document.into_resource().expect("a resource");
    let uid = resource.metadata.name.to_string();
    let (created_at, manager) = (Timestamp { unix_ms: 0 }, Some("kubectl".into()));
    Statement {
        key: resource.key(),
        source: StatementSource { uid, generation: 1, created_at, manager },
        staged: None,
        content: StatementContent::Valid(Box::new(resource.spec)),
    }
}

fn listed(names: &[impl AsRef<str>]) -> ClusterStatements {
    let statements = names.iter().map(|name| statement(name.as_ref()));
    let statements = statements.map(|it| (it.key.clone(), it)).collect();
    ClusterStatements {
        listed: [Kind::FailoverPolicy].into(),
        statements,
        policy_crd_created_at: None,
    }
}

fn details(bridge: &Bridge) -> Value {
    bridge.get(&format!("{POLICIES}/details")).json()
}

fn revision(bridge: &Bridge) -> Revision {
    serde_json::from_value(bridge.get(POLICIES).json()["revision"].clone()).expect("a revision")
}

fn count(bridge: &Bridge) -> usize {
    bridge.stdout_of(&["get", "failoverpolicies", "-o", "name"]).lines().count()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_statement_needs_a_grant_and_is_served_once_gateways_acknowledge_it() {
    let leader = Bridge::start();
    let follower = leader.start_another("bridge-2", json!({}));
    let east = East::join(&leader).await;
    let mut run = east.start(&follower, listed(&["details"]));
    run.until_verdict(|it| matches!(it, StatementVerdict::Forbidden { .. })).await;
    assert_eq!(count(&leader), 0);

    let identity = east.agent.certify(Role::Gateway, "one").await;
    let channel =
        transport::connect(vec![leader.grpc.clone()], &identity, east.agent.member.clone());
    let (gateway, outgoing) = mpsc::channel(8);
    let message = Some(FromSubscriber::Hello(SubscriberHello::default()));
    gateway.send(SubscriberMessage { message }).await.expect("room");
    let stream = ControlClient::new(channel).subscribe(ReceiverStream::new(outgoing)).await;
    let mut stream = stream.expect("a stream").into_inner();
    stream.message().await.expect("no error").expect("a first message");

    apply(&leader, GRANT, &[]);
    run.until_verdict(|it| *it == StatementVerdict::Accepted).await;
    assert!(run.statuses.borrow().values().all(|status| !status.is_served));
    let message = Some(FromSubscriber::Ack(revision(&leader).into()));
    gateway.send(SubscriberMessage { message }).await.expect("room");
    run.until_served(1).await;
    assert_eq!(details(&leader)["metadata"]["owner"], "agent:east");

    run.statements.send_modify(|current| current.statements = Map::default());
    run.until(Statuses::is_empty).await;
    assert_eq!(count(&leader), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_agent_withdraws_nothing_until_it_has_listed_a_kind() {
    let bridge = Bridge::start();
    let east = East::join(&bridge).await;
    apply(&bridge, GRANT, &[]);
    let names: Vec<String> = (0..1_200).map(|n| format!("service-{n}")).collect();
    east.start(&bridge, listed(&names)).until_served(names.len()).await;
    let before = revision(&bridge);

    // It has read one object, and completely listed only another kind.
    let starting = ClusterStatements { listed: [Kind::HttpRoute].into(), ..listed(&names[..1]) };
    let mut run = east.start(&bridge, starting);
    run.until_served(names.len()).await;
    // Batches are handled in order, so the new object shows that the earlier ones are done.
    let added = statement("details");
    run.statements.send_modify(|current| drop(current.statements.insert(added.key.clone(), added)));
    run.until_served(names.len() + 1).await;
    assert_eq!(count(&bridge), names.len() + 1);
    assert_eq!(revision(&bridge).index, before.index + 1, "one command, for the new object");

    run.statements.send_replace(listed(&names[..700]));
    run.until_served(700).await;
    assert_eq!(count(&bridge), 700);
}

#[tokio::test(flavor = "multi_thread")]
async fn users_see_who_states_an_object_and_can_take_it_over_and_release_it() {
    let bridge = Bridge::start();
    let east = East::join(&bridge).await;
    apply(&bridge, GRANT, &[]);
    let mut run = east.start(&bridge, listed(&["details"]));
    run.until_served(1).await;
    let wide = bridge.stdout_of(&["get", "failoverpolicies", "-o", "wide"]);
    assert!(wide.contains("STATED BY") && wide.contains("east=Accepted"), "{wide}");

    let file = bridge.file("policy.yaml", &policy("details", 200)).display().to_string();
    for command in ["apply", "delete"] {
        let refused = String::from_utf8(bridge.rialto(&[command, "-f", &file]).stderr);
        let refused = refused.expect("text");
        assert!(refused.contains("east") && refused.contains("--take-over"), "{refused}");
    }
    // The flag does not hinder the other kinds of a directory.
    let both = format!("{GRANT}---\n{}\n", policy("details", 200));
    apply(&bridge, &both, &["--take-over", "--reason", "an incident"]);
    run.until_verdict(|it| *it == StatementVerdict::Shadowed).await;
    assert_eq!(details(&bridge)["spec"]["overprovisioningPercent"], 200);
    let described = bridge.stdout_of(&["describe", "failoverpolicy", "books/details"]);
    for expected in ["stated by", "kubectl", "Shadowed", "(an incident)"] {
        assert!(described.contains(expected), "{described}");
    }

    let put =
        bridge.put(&format!("{POLICIES}/details?handover=release"), "", &policy("details", 100));
    assert_eq!(put.status, 400, "{}", put.body);
    assert!(!bridge.rialto(&["delete", "cluster", "east", "--release"]).status.success());
    bridge.stdout_of(&["delete", "failoverpolicy", "books/details", "--release"]);
    run.until_served(1).await;
    let released = details(&bridge);
    assert_eq!(released["metadata"]["owner"], "agent:east");
    assert_eq!(released["spec"]["overprovisioningPercent"], 140);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_states_nothing_once_another_process_reports_for_its_cluster() {
    let bridge = Bridge::start();
    let east = East::join(&bridge).await;
    apply(&bridge, GRANT, &[]);
    let message = |message| AgentMessage { message: Some(message) };
    let open = async || {
        let (sender, outgoing) = mpsc::channel(8);
        let (format, joined_by) =
            (Format::CURRENT.into(), east.dir.join_token_name().expect("readable"));
        let hello = AgentHello { format, joined_by, ..AgentHello::default() };
        sender.send(message(FromAgent::Hello(hello))).await.expect("room");
        let Agent { bridges, identity, member, .. } = &east.agent;
        let channel = transport::connect(bridges.clone(), identity, member.clone());
        let session = ControlClient::new(channel).agent(ReceiverStream::new(outgoing)).await;
        let mut session = session.expect("a session").into_inner();
        session.message().await.expect("no error").expect("the position");
        (sender, session)
    };
    let (first, mut first_replies) = open().await;
    let (second, mut second_replies) = open().await;
    let report = serde_json::to_vec(&Agent::empty_report()).expect("JSON");
    second.send(message(FromAgent::Report(report.into()))).await.expect("room");
    loop {
        let reply = second_replies.message().await.expect("no error").expect("a reply");
        if matches!(reply.message, Some(ToAgent::Committed(_))) {
            break;
        }
    }

    let batch = StatementBatch { stated: vec![statement("details")], ..StatementBatch::default() };
    let batch = serde_json::to_vec(&batch).expect("JSON");
    // The session may have ended already.
    let _ = first.send(message(FromAgent::Statements(batch.into()))).await;
    while let Ok(Some(reply)) = first_replies.message().await {
        assert!(!matches!(reply.message, Some(ToAgent::StatementsDone(_))));
    }
    assert_eq!(count(&bridge), 0);
}
