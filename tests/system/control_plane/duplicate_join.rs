//! A component that joins under a name in use does not replace its owner, and one that leaves is
//! not reported as missing.

use rialto_types::error::{Chain, Code};
use rialto_types::id::Role;
use rialto_wire::enroll;
use rialto_wire::grpc::agent_message::Message as FromAgent;
use rialto_wire::grpc::control_client::ControlClient;
use rialto_wire::grpc::subscriber_message::Message as FromSubscriber;
use rialto_wire::grpc::{
    AgentHello, AgentMessage, Heartbeat, LeaveRequest, SubscriberHello, SubscriberMessage,
};
use rialto_wire::identity::token;
use rialto_wire::transport;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use crate::control_plane::rest::Bridge;
use crate::support::agent::Agent;

#[tokio::test(flavor = "multi_thread")]
async fn a_rejected_token_never_takes_over_but_a_new_one_does() {
    let bridge = Bridge::start();
    let first = Agent::join(&bridge).await;
    let issued = bridge.stdout_of(&["join", "token", "--cluster", "east"]);
    let issued = token::decode(&issued).expect("a token");
    let id = "another".parse().expect("an id");

    let (sender, outgoing) = mpsc::channel(8);
    let hello = FromAgent::Hello(AgentHello::default());
    sender.send(AgentMessage { message: Some(hello) }).await.expect("room");
    let channel = transport::connect(first.bridges, &first.identity, first.member);
    let session = ControlClient::new(channel).agent(ReceiverStream::new(outgoing)).await;
    let mut session = session.expect("a session").into_inner();
    session.message().await.expect("no error").expect("an answer");
    let keep_alive = async {
        while session.message().await.expect("no error").is_some() {
            let beat = FromAgent::Heartbeat(Heartbeat::default());
            sender.send(AgentMessage { message: Some(beat) }).await.expect("room");
        }
    };
    let refused = tokio::select! {
        redeemed = enroll::redeem(&issued, &id, "") => redeemed.expect_err("the name is in use"),
        () = keep_alive => panic!("the first agent's session ended"),
    };
    let printed = Chain(&refused).to_string();
    assert!(printed.contains(&Code::InUse.to_string()), "{printed}");

    drop(sender);
    while session.message().await.expect("no error").is_some() {}
    enroll::redeem(&issued, &id, "").await.expect_err("the token is used up");
    let issued = bridge.stdout_of(&["join", "token", "--cluster", "east"]);
    let issued = token::decode(&issued).expect("a token");
    enroll::redeem(&issued, &id, "").await.expect("a new token replaces an agent that is gone");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_duplicate_of_a_running_agent_is_rejected_and_reported() {
    let bridge = Bridge::start();
    let agent = Agent::join(&bridge).await;
    let report = Agent::empty_report();
    agent.report(&report, None).await;
    let open = async |epoch| {
        let (sender, outgoing) = mpsc::channel(8);
        let hello = FromAgent::Hello(AgentHello { epoch, ..AgentHello::default() });
        sender.send(AgentMessage { message: Some(hello) }).await.expect("room");
        let channel =
            transport::connect(agent.bridges.clone(), &agent.identity, agent.member.clone());
        let session = ControlClient::new(channel).agent(ReceiverStream::new(outgoing)).await;
        let mut session = session.expect("a session").into_inner();
        session.message().await.map(|_| (sender, session))
    };
    let (sender, mut session) = open(report.epoch).await.expect("the same run");
    let keep_alive = async {
        while session.message().await.expect("no error").is_some() {
            let beat = FromAgent::Heartbeat(Heartbeat::default());
            sender.send(AgentMessage { message: Some(beat) }).await.expect("room");
        }
    };
    let refused = tokio::select! {
        opened = open(report.epoch + 1) => opened.expect_err("a copy"),
        () = keep_alive => panic!("the first agent's session ended"),
    };
    assert!(refused.message().contains("another process is connected"), "{refused}");
    let checked = String::from_utf8(bridge.rialto(&["check"]).stdout).expect("text");
    assert!(checked.contains("agent of east: a second process"), "{checked}");

    drop(sender);
    while session.message().await.expect("no error").is_some() {}
    open(report.epoch + 1).await.expect("a successor");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_join_with_an_invalid_name_or_address_does_not_consume_the_token() {
    let bridge = Bridge::start();
    let issued = bridge.stdout_of(&["join", "token", "--member"]);
    let issued = token::decode(&issued).expect("a token");
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a listener");
    let address = listener.local_addr().expect("an address").to_string();
    for (id, address, printed) in [
        ("bridge-1", address.as_str(), "rialto members remove bridge-1"),
        ("bridge-2", "0.0.0.0:7600", "`advertise: HOST:PORT`"),
    ] {
        let id = id.parse().expect("an id");
        let refused = enroll::redeem(&issued, &id, address).await.expect_err("it is refused");
        let text = Chain(&refused).to_string();
        assert!(text.contains(printed), "{text}");
    }
    let id = "bridge-2".parse().expect("an id");
    enroll::redeem(&issued, &id, &address).await.expect("the token is still good");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gateway_is_reported_missing_after_a_crash_but_not_after_shutdown() {
    let first = Bridge::start();
    let second = first.start_another("bridge-2", json!({}));
    let agent = Agent::join(&first).await;
    let liveness = |bridge: &Bridge| {
        let status = bridge.stdout_of(&["status", "-o", "json"]);
        let status: Value = serde_json::from_str(&status).expect("JSON");
        let parts = status["subscribers"].as_array().cloned().unwrap_or_default();
        parts.iter().map(|part| part["id"].as_str().unwrap_or_default().to_owned()).collect()
    };
    let subscribe = async |id: &str, at: &Bridge| {
        let identity = agent.certify(Role::Gateway, id).await;
        let channel = transport::connect(vec![at.grpc.clone()], &identity, agent.member.clone());
        let mut client = ControlClient::new(channel);
        let (sender, outgoing) = mpsc::channel(8);
        let message = Some(FromSubscriber::Hello(SubscriberHello::default()));
        sender.send(SubscriberMessage { message }).await.expect("room");
        let stream = client.subscribe(ReceiverStream::new(outgoing)).await.expect("a stream");
        let mut stream = stream.into_inner();
        stream.message().await.expect("no error").expect("a first message");
        (client, sender, stream)
    };
    let (mut ends, ..) = subscribe("ends", &first).await;
    let _ = subscribe("dies", &second).await;
    let both: Vec<String> = vec!["dies".into(), "ends".into()];
    assert_eq!((liveness(&first), liveness(&second)), (both.clone(), both));
    ends.leave(LeaveRequest::default()).await.expect("it may leave");
    let left: Vec<String> = vec!["dies".into()];
    assert_eq!((liveness(&first), liveness(&second)), (left.clone(), left));

    first.stdout_of(&["delete", "cluster", "east"]);
    assert_eq!(liveness(&second), Vec::<String>::new(), "its cluster is no member any more");
}
