use std::time::Duration;

use super::*;

const SECOND: Duration = Duration::from_secs(1);

fn flows() -> Rc<UdpFlows> {
    let limits = r#"{"flowsPerClientMax": 3, "outboundFlowsMax": 4, "inboundFlowsMax": 2}"#;
    UdpFlows::new(serde_json::from_str(limits).expect("limits"), Counter::default())
}

fn add(flows: &Rc<UdpFlows>, client: u8, now: Instant) -> FlowSlot {
    flows.add_outbound([10, 0, 0, client].into(), now).expect("there is room")
}

fn evicted(slots: &[FlowSlot]) -> Vec<usize> {
    (0..slots.len()).filter(|at| slots[*at].is_evicted()).collect()
}

#[test]
fn a_client_at_its_limit_loses_its_own_oldest_flow() {
    let flows = flows();
    let now = Instant::now();
    let mut slots = Vec::from([1, 2, 2, 2, 2].map(|client| add(&flows, client, now)));
    assert_eq!(evicted(&slots), [1]);
    slots.push(add(&flows, 3, now));
    assert_eq!(evicted(&slots), [0, 1], "the worker's limit takes the oldest of all");
    drop(slots);
    assert!(flows.outbound.borrow().is_empty() && flows.count_by_client.borrow().is_empty());
    assert_eq!((flows.closing.get(), flows.evictions.get()), (0, 2));
}

#[test]
fn an_unanswered_flow_is_evicted_before_a_session_unless_still_waiting() {
    let flows = flows();
    let start = Instant::now();
    let mut slots = Vec::from([0, 1, 9].map(|seconds| add(&flows, 1, start + seconds * SECOND)));
    slots[0].update(start, start + limits::UDP_IDLE, Waker::noop());
    slots.push(add(&flows, 1, start + 10 * SECOND));
    assert_eq!(evicted(&slots), [1]);
    slots.push(add(&flows, 1, start + 10 * SECOND));
    assert_eq!(evicted(&slots), [0, 1]);
}

#[test]
fn flows_that_cannot_close_are_limited_too() {
    let flows = flows();
    let now = Instant::now();
    let slots = (0..20).map_while(|_| flows.add_outbound([10, 0, 0, 1].into(), now));
    assert_eq!(slots.collect::<Vec<_>>().len(), 3 + 4);
}

#[test]
fn only_idle_flows_of_other_gateways_are_evicted() {
    let flows = flows();
    let start = Instant::now();
    let mut slots = Vec::from([start; 3].map(|now| flows.add_inbound(now)));
    assert!(evicted(&slots).is_empty());
    slots.push(flows.add_inbound(start + limits::UDP_ACTIVE_TIME));
    assert_eq!(evicted(&slots), [0, 1]);
}
