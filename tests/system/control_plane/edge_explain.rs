//! `rialto explain` at an edge: a fake edge subscribes at one node, and the user asks another.

use rialto_wire::grpc::bridge_message::Message as ToSubscriber;
use rialto_wire::grpc::control_client::ControlClient;
use rialto_wire::grpc::subscriber_message::Message as FromSubscriber;
use rialto_wire::grpc::{ExplainAnswer, ExplainQuestion, SubscriberHello, SubscriberMessage};
use rialto_wire::transport;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use crate::control_plane::rest::{Bridge, SHOP, workspace};
use crate::support::agent::Agent;
use crate::support::program::wait_until;

#[tokio::test(flavor = "multi_thread")]
async fn any_node_asks_the_edge_and_hides_other_teams_routes() {
    let first = Bridge::start();
    let agent = Agent::join(&first).await;
    assert_eq!(first.put(SHOP, "", &workspace("shop", "books")).status, 201);
    let create = "token create ci --role viewer --scope workspace:shop -o json";
    let issued = first.stdout_of(&create.split(' ').collect::<Vec<_>>());
    let issued: Value = serde_json::from_str(&issued).expect("JSON");
    let token = first.file("ci.token", issued["token"].as_str().expect("a token"));
    let token = token.display().to_string();
    let edge = start_edge(agent).await;
    let second = first.start_another("bridge-2", json!({}));
    let explain = |gateway: &str, url: &str| {
        let output = second.rialto(&["explain", "--gateway", gateway, url, "--token-file", &token]);
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    };

    let own = || explain("books/public", "https://shop.example/books");
    let is_explained = wait_until("the edge responds", || Ok(own().contains("shop.example:443")));
    is_explained.unwrap_or_else(|error| panic!("{error}: {}", own()));
    let foreign = explain("books/public", "https://shop.example/bank");
    assert!(foreign.contains("that you may not read") && !foreign.contains("bank"), "{foreign}");
    let missing = explain("books/other", "https://shop.example/books");
    assert!(missing.contains("no edge of Gateway books/other responds"), "{missing}");
    edge.abort();
}

/// Subscribes as an edge of `books/public`.
async fn start_edge(agent: Agent) -> tokio::task::JoinHandle<()> {
    let identity = agent.certify_edge("books/public", "one").await;
    let (sender, outgoing) = mpsc::channel(8);
    let hello = Some(FromSubscriber::Hello(SubscriberHello::default()));
    sender.send(SubscriberMessage { message: hello }).await.expect("room");
    let mut client = ControlClient::new(transport::connect(agent.bridges, &identity, agent.member));
    let incoming = client.subscribe(ReceiverStream::new(outgoing)).await.expect("a stream");
    let mut incoming = incoming.into_inner();
    tokio::spawn(async move {
        let _client = client;
        while let Ok(Some(received)) = incoming.message().await {
            // An empty message counts as a heartbeat.
            let mut message = None;
            if let Some(ToSubscriber::Explain(question)) = received.message {
                message = Some(FromSubscriber::Explained(answer(&question)));
            }
            sender.send(SubscriberMessage { message }).await.expect("the stream is open");
        }
    })
}

/// The request's path stands for the namespace of its route.
fn answer(question: &ExplainQuestion) -> ExplainAnswer {
    let request: Value = serde_json::from_slice(&question.request).expect("JSON");
    let text = |field: &str| request[field].as_str().expect("a string").to_owned();
    let namespace = text("path").replace('/', "");
    let outcome = format!("{}:{} goes to {namespace}", text("host"), request["port"]);
    let explanation = json!({
        "steps": [], "outcome": outcome, "allowed": true, "gateway": "one", "revision": "1.1",
    });
    let answer = json!({ "explanation": explanation, "namespaces": [namespace] });
    ExplainAnswer { id: question.id, answer: answer.to_string().into(), failed: false }
}
