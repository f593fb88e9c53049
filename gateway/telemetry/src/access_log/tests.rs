use std::sync::{Arc, Mutex};

use proptest::prelude::*;

use super::*;

#[test]
fn a_record_is_one_line_of_json() {
    let written = Shared::default();
    let (log, thread) = AccessLog::start(Box::new(written.clone())).expect("a thread");
    let (caller, cluster, service) = names();
    log.write(&record(&caller, &cluster, &service));
    log.write(&record(&caller, &cluster, &service));
    drop(log);
    thread.join().expect("the writer ends after the log");
    let text = written.text();
    let lines: Vec<&str> = text.lines().collect();
    assert_eq!(lines.len(), 2);
    let expect = r#"{"time":"2023-11-14T22:13:20.007Z","side":"near","#.to_owned()
        + r#""flow":"0000000000000000000000000000002a","#
        + r#""caller":"spiffe://east.rialto/ns/books/sa/productpage","callerCluster":"east","#
        + r#""callerAddress":"10.1.0.7","service":"books/reviews","port":9080,"route":null,"#
        + r#""backend":"books/reviews","cluster":null,"gateway":null,"endpoint":"10.1.0.9:80","#
        + r#""http":{"method":"GET","path":"/reviews/1","status":503,"traceparent":null},"#
        + r#""code":"RIA2003","reason":"no_endpoint","attempts":1,"durationUs":1200,"#
        + r#""bytesFromClient":0,"bytesToClient":24}"#;
    assert_eq!(lines, [&expect; 2]);
}

proptest! {
    #[test]
    fn any_record_round_trips_through_json(
        path in ".{0,40}",
        numbers in any::<[u64; 3]>(),
        flow in any::<u128>(),
        ms in 0u64..4_000_000_000_000,
    ) {
        let (caller, cluster, service) = names();
        let mut record = record(&caller, &cluster, &service);
        let [duration_us, bytes_from_client, bytes_to_client] = numbers;
        record.time = Timestamp::from_unix_ms(ms);
        let http = HttpRecord { method: "PUT", path: &path, status: None, traceparent: Some(&path), grpc_status: Some(14) };
        let record = AccessRecord {
            flow,
            duration_us,
            bytes_from_client,
            bytes_to_client,
            http: Some(http),
            ..record
        };
        let mut out = Vec::new();
        line::write(&record, &mut line::TimestampCache::default(), &mut out);
        let line: serde_json::Value = serde_json::from_slice(&out).expect("JSON");
        prop_assert_eq!(&line["time"], &record.time.to_string());
        prop_assert_eq!(&line["flow"], &format!("{flow:032x}"));
        prop_assert_eq!(&line["http"]["path"], &path);
        prop_assert_eq!(&line["http"]["traceparent"], &path);
        prop_assert_eq!(&line["durationUs"], duration_us);
        prop_assert_eq!(&line["bytesFromClient"], bytes_from_client);
        prop_assert_eq!(&line["bytesToClient"], bytes_to_client);
    }
}

#[test]
fn a_line_names_the_policy_in_audit_mode_that_would_deny_the_call() {
    let (caller, cluster, service) = names();
    let reason = rialto_routing::authorize::AuthzReason::Denied;
    let denial = AuditDenial { service: service.clone(), policy: "trial".parse().ok(), reason };
    let record = AccessRecord { would_deny: Some(&denial), ..record(&caller, &cluster, &service) };
    let mut out = Vec::new();
    line::write(&record, &mut line::TimestampCache::default(), &mut out);
    let line: serde_json::Value = serde_json::from_slice(&out).expect("JSON");
    let expected = serde_json::json!({ "service": service, "policy": "trial", "reason": "denied" });
    assert_eq!(line["wouldDeny"], expected);
}

#[test]
fn records_are_dropped_and_counted_when_the_output_is_slow() {
    let stuck = Stuck::default();
    let held = stuck.0.lock().expect("not poisoned");
    let (log, thread) = AccessLog::start(Box::new(stuck.clone())).expect("a thread");
    let (caller, cluster, service) = names();
    // The writer holds one buffer and the queue holds the rest.
    for _ in 0..=limits::ACCESS_LOG_BUFFERS_MAX + 1 {
        log.write(&record(&caller, &cluster, &service));
        log.flush();
    }
    assert!(log.dropped() > 0);
    drop(held);
    drop(log);
    thread.join().expect("the writer ends after the log");
}

#[test]
fn a_disabled_log_buffers_nothing() {
    let log = AccessLog::disabled();
    let (caller, cluster, service) = names();
    log.write(&record(&caller, &cluster, &service));
    assert_eq!(log.buffer.borrow().len(), 0);
}

#[derive(Clone, Default)]
struct Shared(Arc<Mutex<Vec<u8>>>);

impl Shared {
    fn text(&self) -> String {
        String::from_utf8(self.0.lock().expect("not poisoned").clone()).expect("UTF-8")
    }
}

impl Write for Shared {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().expect("not poisoned").write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

#[derive(Clone, Default)]
struct Stuck(Arc<Mutex<()>>);

impl Write for Stuck {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        drop(self.0.lock().expect("not poisoned"));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

pub(crate) fn names() -> (SpiffeId, ClusterName, ServiceName) {
    let caller = "spiffe://east.rialto/ns/books/sa/productpage";
    (
        caller.parse().expect("valid"),
        "east".parse().expect("valid"),
        "books/reviews".parse().expect("valid"),
    )
}

pub(crate) fn record<'a>(
    caller: &'a SpiffeId,
    cluster: &'a ClusterName,
    service: &'a ServiceName,
) -> AccessRecord<'a> {
    AccessRecord {
        time: Timestamp::from_unix_ms(1_700_000_000_007),
        side: Side::Near,
        flow: 42,
        caller: Some(caller),
        caller_cluster: cluster,
        caller_address: Some([10, 1, 0, 7].into()),
        service,
        port: 9080,
        transport: Transport::Tcp,
        route: None,
        backend: Some(service),
        cluster: None,
        gateway: None,
        endpoint: Some(([10, 1, 0, 9], 80).into()),
        http: Some(HttpRecord {
            method: "GET",
            path: "/reviews/1",
            status: Some(503),
            traceparent: None,
            grpc_status: None,
        }),
        code: Some(Code::NoHealthyEndpoint),
        reason: Some("no_endpoint"),
        would_deny: None,
        edge: None,
        attempts: 1,
        duration_us: 1_200,
        bytes_from_client: 0,
        bytes_to_client: 24,
    }
}

pub(crate) fn line_of(record: &AccessRecord<'_>) -> Vec<u8> {
    let mut line = Vec::new();
    line::write(record, &mut line::TimestampCache::default(), &mut line);
    line
}
