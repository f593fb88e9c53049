//! The leader shuts down under concurrent writes: each gets a response, and no acknowledged write
//! is lost.

use std::collections::BTreeMap;
use std::io::{ErrorKind, Read as _, Write as _};
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::control_plane::rest::{Answer, Bridge, workspace};

const WRITERS: usize = 64;
/// The number of acknowledged writes before the leader is stopped, and after it has exited.
const WRITES: usize = 300;
/// The timeout for a response.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

#[test]
fn every_write_gets_a_response_while_the_leader_shuts_down() {
    let first = Bridge::start();
    let mut members = vec![
        first.start_another("bridge-2", json!({})),
        first.start_another("bridge-3", json!({})),
    ];
    members.insert(0, first);
    let addresses: Vec<_> = members.iter().map(|member| member.rest.clone()).collect();
    let authorization = members[0].authorization();
    let done = AtomicBool::new(false);
    let acknowledged = AtomicUsize::new(0);

    let written: BTreeMap<String, Writer> = std::thread::scope(|scope| {
        let writers: Vec<_> = (0..WRITERS)
            .map(|number| {
                let writer = Writer::new(number, &addresses, &authorization);
                let done = &done;
                let acknowledged = &acknowledged;
                scope.spawn(move || writer.write_until(done, acknowledged))
            })
            .collect();
        until(&acknowledged, WRITES);
        let leader = members.iter().position(leads).expect("a leader");
        members[leader].stop();
        assert!(members[leader].ended().success());
        members.remove(leader);
        until(&acknowledged, acknowledged.load(Ordering::Relaxed) + WRITES);
        done.store(true, Ordering::Relaxed);
        let ended = writers.into_iter().map(|writer| writer.join().expect("every write answered"));
        ended.map(|writer| (writer.name.clone(), writer)).collect()
    });

    let kept = members[0].get("/api/v1/workspaces").json();
    let kept = kept["items"].as_array().expect("items");
    assert_eq!(kept.len(), WRITERS);
    for workspace in kept {
        let writer = &written[workspace["metadata"]["name"].as_str().expect("a name")];
        assert_eq!(workspace["spec"]["namespaces"], json!([writer.last]));
    }
    let pause = written.values().map(|writer| writer.pause).max();
    let _ = writeln!(std::io::stderr(), "the longest that one writer waited: {pause:?}");
}

fn until(acknowledged: &AtomicUsize, count: usize) {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    while acknowledged.load(Ordering::Relaxed) < count {
        assert!(Instant::now() < deadline, "no more than {acknowledged:?} writes");
        std::thread::park_timeout(Duration::from_millis(5));
    }
}

fn leads(member: &Bridge) -> bool {
    let status: Value = member.get("/api/v1/status").json();
    let members = status["members"].as_array().expect("members");
    members.iter().any(|it| it["address"] == member.grpc.as_str() && it["role"] == "leader")
}

/// Writes one object repeatedly, each time over a new connection.
struct Writer<'a> {
    name: String,
    members: &'a [String],
    authorization: &'a str,
    /// The control plane node that responded last.
    member: usize,
    last: String,
    pause: Duration,
}

impl<'a> Writer<'a> {
    fn new(number: usize, members: &'a [String], authorization: &'a str) -> Self {
        let name = format!("writer-{number}");
        let member = number % members.len();
        Self { name, members, authorization, member, last: String::new(), pause: Duration::ZERO }
    }

    fn write_until(mut self, done: &AtomicBool, acknowledged: &AtomicUsize) -> Self {
        let mut count = 0;
        while !done.load(Ordering::Relaxed) {
            count += 1;
            let namespace = format!("{}-{count}", self.name);
            let body = workspace(&self.name, &namespace);
            let began = Instant::now();
            while !self.is_written(&body) {
                assert!(began.elapsed() < WAIT_TIMEOUT, "{namespace} was not written");
                self.member = (self.member + 1) % self.members.len();
            }
            self.pause = self.pause.max(began.elapsed());
            self.last = namespace;
            acknowledged.fetch_add(1, Ordering::Relaxed);
        }
        self
    }

    /// Returns whether the write was acknowledged. A node may be down or report that it cannot
    /// write; one that accepts a request and does not respond fails the test.
    fn is_written(&self, body: &str) -> bool {
        let address = &self.members[self.member];
        let mut stream = match TcpStream::connect(address) {
            Err(error) if error.kind() == ErrorKind::ConnectionRefused => return false,
            connected => connected.expect("a member, or none"),
        };
        stream.set_read_timeout(Some(WAIT_TIMEOUT)).expect("a time limit");
        let request = format!(
            "PUT /api/v1/workspaces/{} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n{}\
             Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
            self.name,
            self.authorization,
            body.len()
        );
        let mut answer = String::new();
        let exchanged =
            stream.write_all(request.as_bytes()).and_then(|()| stream.read_to_string(&mut answer));
        assert!(exchanged.is_ok() && !answer.is_empty(), "{}: {exchanged:?} {answer}", self.name);
        let answer = Answer::of(&answer);
        assert!(answer.status < 300 || answer.status == 503, "{}", answer.text);
        answer.status < 300
    }
}
