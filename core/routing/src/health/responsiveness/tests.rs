use rialto_types::resource::service::Transport;

use super::*;
use crate::health::{EndpointRef, HealthEvent};
use crate::outcome::{Cause, Outcome};
use crate::testing::world::{World, parse};

/// Whether an endpoint is ejected after 20 callers in a row gave up. Before, its responses took
/// `latency_ms`; with `serves_others` it keeps responding meanwhile.
fn is_ejected(latency_ms: Option<u64>, waited_ms: u64, serves_others: bool) -> bool {
    let World { mut health, mut now, .. } = World::new();
    let address = parse("10.0.0.1:80");
    let service = &parse("b/s");
    let endpoint = EndpointRef { service, transport: Transport::Tcp, address };
    let response =
        latency_ms.map(|ms| HealthEvent::Responded { address, took: Duration::from_millis(ms) });
    response.into_iter().for_each(|event| health.observe(event, now));
    let waited = Duration::from_millis(waited_ms);
    (0..20).any(|_| {
        now += waited;
        response.into_iter().filter(|_| serves_others).for_each(|event| health.observe(event, now));
        let outcome = Outcome::Failed(Cause::NoResponse { waited });
        health.observe(HealthEvent::Call { endpoint, outcome }, now);
        health.outliers(service, Transport::Tcp).ejected_until(address, now).is_some()
    })
}

#[test]
fn a_frozen_endpoint_is_ejected() {
    assert!(is_ejected(Some(5), 1_000, false));
    assert!(is_ejected(Some(5), 100, false));
    assert!(is_ejected(None, 1_000, false), "it froze before its first response");
}

#[test]
fn an_impatient_caller_does_not_cause_an_ejection() {
    assert!(!is_ejected(Some(0), 1, false));
    assert!(!is_ejected(None, 100, false));
    assert!(!is_ejected(Some(800), 1_000, false), "the service is known to be slow");
    assert!(!is_ejected(Some(5), 30_000, true), "long polls beside other requests");
}
