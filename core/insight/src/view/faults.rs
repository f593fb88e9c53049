//! Describes a service's injected faults in words.

use rialto_types::duration;
use rialto_types::id::{ServiceName, Timestamp};
use rialto_types::object::Kind;
use rialto_types::snapshot::{FaultEntry, Snapshot};
use rialto_types::view::service::FaultLine;

use super::access::describe_source;
use super::changes::object_ref;

pub(super) fn fault_lines(
    snapshot: &Snapshot,
    service: &ServiceName,
    now: Timestamp,
) -> Vec<FaultLine> {
    let section = snapshot.traffic.get(service).and_then(|entry| entry.faults.as_ref());
    let Some(section) = section else { return Vec::new() };
    let line = |fault: &FaultEntry| FaultLine {
        text: describe_fault(fault),
        policy: object_ref(Kind::TrafficPolicy, &service.namespace, section.policy.as_str()),
        until: fault.until,
        left_ms: fault.until.unix_ms - now.unix_ms,
    };
    section.value.iter().filter(|fault| now < fault.until).map(line).collect()
}

fn describe_fault(fault: &FaultEntry) -> String {
    let from: Vec<String> = fault.from.iter().map(describe_source).collect();
    let calls = match from.is_empty() {
        true => "all calls".into(),
        false => format!("the calls from {}", from.join(" or ")),
    };
    let what = [
        fault.delay.map(|delay| format!("wait {}", duration::format(delay))),
        fault.abort.map(|status| format!("get {status}")),
        fault.reset.then(|| "are reset".into()),
        fault.loss.then(|| "get no response".into()),
    ];
    let what: Vec<String> = what.into_iter().flatten().collect();
    format!("{} % of {calls} {}", fault.percent, what.join(" and "))
}
