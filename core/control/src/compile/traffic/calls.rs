//! Finds the settings of a TrafficPolicy that cannot apply to Dubbo and Thrift calls.

use rialto_types::resource::policy::TrafficPolicySpec;
use rialto_types::resource::service::{AppProtocol, ServicePort};

/// Each field, with what the service has instead, and a hint.
pub(super) fn unused_settings(
    spec: &TrafficPolicySpec,
    ports: &[ServicePort],
) -> Vec<(&'static str, String, &'static str)> {
    let protocols = || ports.iter().map(|it| it.app_protocol).filter(|it| it.is_http());
    if protocols().next().is_none() || !protocols().all(AppProtocol::is_rpc) {
        return Vec::new();
    }
    let has_version = protocols().any(|it| it == AppProtocol::Dubbo);
    let faults = spec.faults.iter().flat_map(|it| &it.headers);
    let importance = spec.importance.iter().flat_map(|it| &it.headers);
    let limits = spec.limits.iter().filter_map(|it| it.header.as_deref());
    let hashed = spec.balancing.iter().filter_map(|it| it.header.as_deref());
    let headers = (faults.map(|it| ("spec.faults", it.name.as_str())))
        .chain(importance.map(|it| ("spec.importance", it.name.as_str())))
        .chain(limits.map(|name| ("spec.limits", name)))
        .chain(hashed.map(|name| ("spec.balancing.header", name)))
        .filter(|(_, name)| !(has_version && name.eq_ignore_ascii_case("dubbo-version")));
    let only_calls = "only Dubbo or Thrift calls";
    let lacks = |(field, name)| {
        (field, format!("{only_calls}, which have no header `{name}`"), "remove the header")
    };
    let mut unused: Vec<_> = headers.map(lacks).collect();
    if spec.fallback.as_ref().is_some_and(|it| it.answer.is_some()) {
        let reason = format!("{only_calls}, whose clients cannot read a fixed response");
        unused.push(("spec.fallback.answer", reason, "name another service in `backendRef`"));
    }
    unused
}
