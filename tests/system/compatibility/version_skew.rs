//! Components of other releases: a newer one sends unknown messages, and an older one reads less.

use rialto_types::id::Role;
use rialto_wire::grpc::bridge_message::Message as ToSubscriber;
use rialto_wire::grpc::control_client::ControlClient;
use rialto_wire::grpc::subscriber_message::Message as FromSubscriber;
use rialto_wire::grpc::{AgentMessage, SubscriberHello, SubscriberMessage};
use rialto_wire::identity::Identity;
use rialto_wire::transport;
use serde_json::json;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use crate::control_plane::rest::Bridge;
use crate::support::agent::Agent;
use crate::support::documents::policy;

#[tokio::test(flavor = "multi_thread")]
async fn an_unknown_message_does_not_end_a_stream() {
    let bridge = Bridge::start();
    let agent = Agent::join(&bridge).await;
    let dial = |identity: &Identity| {
        let bridges = agent.bridges.clone();
        let member = agent.member.clone();
        ControlClient::new(transport::connect(bridges, identity, member))
    };

    // An agent's session: after the unknown message its report is committed.
    agent.report(&Agent::empty_report(), Some(AgentMessage { message: None })).await;

    // A gateway's subscription: after the unknown message it gets the next change.
    let gateway = agent.certify(Role::Gateway, "gateway-1").await;
    let (sender, outgoing) = mpsc::channel(8);
    for message in [Some(FromSubscriber::Hello(SubscriberHello::default())), None] {
        sender.send(SubscriberMessage { message }).await.expect("room");
    }
    let mut gateway_side = dial(&gateway);
    let deltas = gateway_side.subscribe(ReceiverStream::new(outgoing)).await.expect("a stream");
    let mut deltas = deltas.into_inner();
    let mut revisions = Vec::new();
    while revisions.len() < 2 {
        let message = deltas.message().await.expect("no error").expect("the stream goes on");
        let Some(ToSubscriber::Delta(delta)) = message.message else { continue };
        revisions.extend(delta.revision.map(|revision| revision.index));
        if revisions.len() == 1 {
            bridge.stdout_of(&["drain", "east"]);
        }
    }
    assert!(revisions[0] < revisions[1], "{revisions:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn apply_warns_for_each_rule_that_a_first_release_gateway_cannot_apply() {
    let bridge = Bridge::start();
    let agent = Agent::join(&bridge).await;
    let gateway = agent.certify(Role::Gateway, "old").await;
    let (sender, outgoing) = mpsc::channel(8);
    let hello = Some(FromSubscriber::Hello(SubscriberHello::default()));
    sender.send(SubscriberMessage { message: hello }).await.expect("room");
    let mut client = ControlClient::new(transport::connect(agent.bridges, &gateway, agent.member));
    let deltas = client.subscribe(ReceiverStream::new(outgoing)).await.expect("a stream");
    let mut deltas = deltas.into_inner();
    deltas.message().await.expect("it is subscribed");

    for (kind, spec, is_news) in [
        ("TrafficPolicy", json!({ "breaker": { "maxRequests": 5 } }), true),
        ("TrafficPolicy", json!({ "adaptive": {} }), true),
        ("TrafficPolicy", json!({ "limits": [{ "bytes": 5_000 }] }), true),
        ("AccessPolicy", json!({ "action": "ALLOW", "rules": [{}] }), false),
    ] {
        let file = bridge.file("policy.json", &policy(kind, "shop/web", &spec).to_string());
        for options in [&["--dry-run"][..], &[]] {
            sender.send(SubscriberMessage { message: None }).await.expect("a sign of life");
            let applied =
                bridge.rialto(&[&["apply", "-f", &file.display().to_string()], options].concat());
            let is_named = String::from_utf8_lossy(&applied.stderr).contains("gateway old of east");
            assert!(applied.status.success() && is_named == is_news, "{spec}: {applied:?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_is_listed_with_a_role_that_released_clients_know() {
    let bridge = Bridge::start();
    let agent = Agent::join(&bridge).await;
    let edge = agent.certify_edge("shop/public", "one").await;
    let (sender, outgoing) = mpsc::channel(8);
    let hello = Some(FromSubscriber::Hello(SubscriberHello::default()));
    sender.send(SubscriberMessage { message: hello }).await.expect("room");
    let mut client = ControlClient::new(transport::connect(agent.bridges, &edge, agent.member));
    let deltas = client.subscribe(ReceiverStream::new(outgoing)).await.expect("a stream");
    let mut deltas = deltas.into_inner();
    deltas.message().await.expect("it is subscribed");

    for (path, list) in [
        ("/api/v1/status", "/subscribers"),
        ("/api/v1/convergence", "/missing"),
        ("/api/v1/clusters/east", "/status/subscribers"),
    ] {
        sender.send(SubscriberMessage { message: None }).await.expect("a sign of life");
        let response = bridge.get(path).json();
        let edge = &response.pointer(list).expect(path)[0];
        let fields = json!([edge["role"], edge["edge"], edge["gateway"]]);
        assert_eq!(fields, json!(["gateway", true, "shop/public"]), "{path}");
    }
    let status = bridge.stdout_of(&["status"]);
    assert!(status.contains("EDGE GATEWAY") && status.contains("! east edge one-"), "{status}");
}
