//! The limits of a prediction, and the sentences that state them.

use std::collections::BTreeSet;

use rialto_routing::authorize;
use rialto_types::api::plan::{Caveat, CaveatKind};
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::resource::policy::Algorithm;
use rialto_types::snapshot::Snapshot;
use rialto_types::text::abbreviate;

use crate::limits;

/// A reason why the prediction for a service may be wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Limitation {
    NotEvaluated,
    TooManyRules,
    NewLimits,
    TradedLimits,
    NewFilters,
    NewTokens,
    NewCertificates,
    NewAuthorizer,
    NewWasmFilter,
    OtherRequests,
    Spillover,
    ForbiddenRelay,
    IdleConnections,
    IdleCallers,
    NoTraffic,
    OnlyIdleCallers,
    Headless,
    NamedEndpoints,
    Conditions,
    SeveralPorts,
    UnknownHealth,
    Deviation,
    LostCallers,
    OtherLimits,
    Filters,
    Affinity,
    AuditMode,
    Tokens,
}

impl Limitation {
    pub(super) fn caveat(self, services: BTreeSet<ServiceName>) -> Caveat {
        let mut services = Vec::from_iter(services);
        let names = abbreviate(&services, limits::PLAN_NAMES_MAX);
        services.truncate(limits::PLAN_NAMES_MAX);
        Caveat { kind: self.kind(), services, text: format!("{}: {names}.", self.text()) }
    }

    fn kind(self) -> CaveatKind {
        match self {
            Self::NotEvaluated
            | Self::TooManyRules
            | Self::NewLimits
            | Self::TradedLimits
            | Self::NewFilters
            | Self::NewTokens
            | Self::NewCertificates
            | Self::NewAuthorizer
            | Self::NewWasmFilter
            | Self::OtherRequests
            | Self::Spillover
            | Self::ForbiddenRelay => CaveatKind::Incomplete,
            Self::IdleConnections | Self::NoTraffic | Self::OnlyIdleCallers | Self::Headless => {
                CaveatKind::NoTraffic
            }
            Self::IdleCallers
            | Self::NamedEndpoints
            | Self::Deviation
            | Self::LostCallers
            | Self::OtherLimits
            | Self::AuditMode
            | Self::Filters
            | Self::Affinity => CaveatKind::NotModelled,
            Self::Conditions | Self::SeveralPorts | Self::Tokens => CaveatKind::RequestDependent,
            Self::UnknownHealth => CaveatKind::UnknownHealth,
        }
    }

    fn text(self) -> &'static str {
        match self {
            Self::NotEvaluated => "The prediction reached its work limit before it had evaluated",
            Self::TooManyRules => "Only some of the ports, methods and paths were evaluated for",
            Self::NewLimits => {
                "The change sets a concurrency limit, an injected fault, or a rate limit by path, \
                 header, bytes or usage; what it rejects is not predicted for"
            }
            Self::TradedLimits => {
                "One rate limit gives way to another, which may reject calls that pass today, for"
            }
            Self::NewFilters => {
                "The effect of a new timeout, redirect or rewrite is not predicted for"
            }
            Self::NewTokens => "The rules for tokens change, and metrics do not record tokens, for",
            Self::NewCertificates => {
                "Callers without a certificate would be denied, and only `mode: Audit` shows who \
                 they are, for"
            }
            Self::NewAuthorizer => "Whether a request passes depends on the new authorizer of",
            Self::NewWasmFilter => {
                "Whether a request passes depends on the new WebAssembly filter of"
            }
            Self::OtherRequests => {
                "Requests with certain methods, paths or headers would fail, and metrics do not \
                 record whether any are sent, for"
            }
            Self::Spillover => {
                "Requests may be spilling over by reported load, which is not predicted, so a \
                 cluster may get more than it can serve, for"
            }
            Self::ForbiddenRelay => {
                "Calls pass a relay beyond the boundary, and fail unless an allowed relay takes \
                 over, for"
            }
            Self::IdleConnections => {
                "Access narrows, which also closes idle connections; those are not observed for"
            }
            Self::IdleCallers => {
                "Access narrows, and callers that the control plane has not seen are not known, for"
            }
            Self::NoTraffic => "No traffic was observed, so no caller is known, for",
            Self::OnlyIdleCallers => {
                "No traffic was observed, so only the access of earlier callers is checked, for"
            }
            Self::Headless => "Calls to headless services bypass the gateways and are not observed",
            Self::NamedEndpoints => {
                "Calls to named endpoints stay with their endpoint, but are shown as balanced, for"
            }
            Self::Conditions => {
                "Metrics do not record methods, paths or headers, so some requests may take other \
                 route rules than shown"
            }
            Self::SeveralPorts => {
                "Metrics do not record ports, so calls are assumed to use all ports equally"
            }
            Self::UnknownHealth => {
                "The endpoint health in some clusters is missing or outdated for"
            }
            Self::Deviation => {
                "The observed calls went elsewhere than computed for today, as after a recent \
                 change or during outlier ejection"
            }
            Self::LostCallers => {
                "Calls from the lost clusters are assumed to stop; if their work moves to other \
                 clusters, the load will be higher"
            }
            Self::OtherLimits => {
                "Bursts, rate limits by path, header, bytes or usage, concurrency limits and \
                 injected faults are not predicted, and may reject more calls"
            }
            Self::AuditMode => {
                "Policies in audit mode deny nothing; plan them without `mode` to see whom they \
                 would deny"
            }
            Self::Tokens => {
                "Metrics do not record tokens, so callers are assumed to send a valid one with \
                 suitable claims wherever a call needs a token"
            }
            Self::Filters => "Redirected and mirrored requests are not counted",
            Self::Affinity => "Session affinity can divide the calls of few callers unevenly",
        }
    }

    /// The limitations that follow from a service's configuration.
    pub(super) fn of_configuration(snapshot: &Snapshot, service: &ServiceName) -> Vec<Self> {
        let policy = snapshot.traffic.get(service);
        let rules = || snapshot.routes.get(service).into_iter().flat_map(|entry| &entry.rules);
        let has_limits = policy.is_some_and(|it| {
            let mut capacities = it.capacity.iter().flat_map(|capacity| capacity.value.values());
            it.limits.is_some()
                || it.breaker.is_some()
                || it.adaptive.is_some()
                || it.balancing.as_ref().is_some_and(|it| it.value.spillover_above().is_some())
                || it.faults.is_some()
                || capacities.any(|capacity| capacity.requests_in_flight.is_some())
        });
        let has_filters = rules().any(|rule| {
            !rule.mirrors.is_empty() || rule.filters.iter().any(|it| it.request_redirect.is_some())
        });
        let balancing = policy.and_then(|policy| policy.balancing.as_ref());
        let has_affinity = snapshot.services.get(service).is_some_and(|it| it.client_affinity)
            || rules().any(|rule| rule.session.is_some())
            || balancing.is_some_and(|it| it.value.algorithm == Algorithm::ConsistentHash);
        let all = [
            (has_limits, Self::OtherLimits),
            (has_filters, Self::Filters),
            (has_affinity, Self::Affinity),
            (snapshot.access_audit.contains_key(service), Self::AuditMode),
            (authorize::uses_tokens(snapshot, service), Self::Tokens),
        ];
        all.into_iter().filter_map(|(applies, limitation)| applies.then_some(limitation)).collect()
    }
}

pub(super) fn reporting_gap() -> Caveat {
    let text = "Some traffic was not reported, so rates may be too low and callers may be missing.";
    Caveat { kind: CaveatKind::ReportingGap, services: Vec::new(), text: text.into() }
}

/// Which calls a relay carries depends on connections that the prediction does not model.
pub(super) fn lost_relay(cluster: &ClusterName) -> Caveat {
    let text = format!(
        "Calls that {cluster} relays for other clusters or edges are not predicted; they fail \
         unless another relay takes over. `rialto check` lists the relayed pairs."
    );
    Caveat { kind: CaveatKind::Incomplete, services: Vec::new(), text }
}

/// Cuts a list at `max` entries, and says so.
pub(super) fn truncate<T>(list: &mut Vec<T>, max: usize, what: &str) -> Option<Caveat> {
    let count = list.len();
    list.truncate(max);
    let text = format!("Only {max} of {count} {what} are listed.");
    (count > max).then(|| Caveat { kind: CaveatKind::Truncated, services: Vec::new(), text })
}
