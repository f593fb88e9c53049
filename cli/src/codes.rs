//! What to do about each error code.

use rialto_types::error::Code;

/// The suggested next step for an error code.
pub(crate) fn fix(code: Code) -> &'static str {
    match code {
        Code::TokenUnknown => "issue a new token: `rialto join token --cluster NAME`",
        Code::TokenUsed => "a token is for one use; issue another: `rialto join token`",
        Code::TokenExpired => "issue a new token, with a longer `--ttl` if needed",
        Code::TokenMalformed => "copy the whole token, which begins with `rialto1.`",
        Code::ClusterUnknown => {
            "compare the name with `rialto get clusters`; `rialto apply -f FILE` adds one"
        }
        Code::AgentSilent => "is `rialto agent` running there, and can it dial the bridge?",
        Code::GatewaySilent => "`rialto status` shows who is heard; is `rialto gateway` running?",
        Code::ReportTooLarge => "report fewer services, or divide the cluster",
        Code::ReportRefused => "see the agent's log for the field, and correct the registry",
        Code::VipRangeExhausted => "give up services, or join anew with a larger `spec.vipRange`",
        Code::DefinitionConflict => "define the service's ports alike in every cluster",
        Code::NotExported => "export it with a ServiceExport, or correct the name",
        Code::AccessDenied => "`rialto explain` names the rule; change the AccessPolicy if meant",
        Code::NoHealthyEndpoint => "`rialto describe service NAMESPACE/NAME` shows its endpoints",
        Code::UpstreamTimeout => "look at the service; raise the route's `timeouts` if it is slow",
        Code::UpstreamFailed => "look at the log of the endpoint that the access log names",
        Code::CallerForged => "a gateway states callers of its own trust domain only; look at it",
        Code::RouteWithoutBackend => "give a backend of the rule a weight above 0",
        Code::PolicyUnreadable => "bring the gateway to the version of the bridge",
        Code::RequestMalformed => "correct the client: the detail says what is ambiguous",
        Code::RequestTooLarge => "send fewer or shorter headers",
        Code::NotSupported => "leave the feature away; the detail names it",
        Code::Draining => "try again: another gateway takes the request",
        Code::Overloaded => {
            "try again later; if it stays, look at `breaker`, `adaptive` and `capacity` of its \
             TrafficPolicies, or add gateways"
        }
        Code::RouteUnmatched => "add a rule that fits, or correct the request's path",
        Code::LimitReached => "wait as long as `Retry-After` says, or raise the limit it names",
        Code::FaultOnDemand => "`rialto fault NAMESPACE/SERVICE --stop` ends it at once",
        Code::IdentityRefused => "join again with a new token; clocks must agree",
        Code::CertificateRequestInvalid => "update the part that asks: it sends what is not valid",
        Code::Unauthenticated => "give the token's file: `--token-file` or RIALTO_TOKEN_FILE",
        Code::CrossSite => "reload the page and do it there; programs use a token, no cookie",
        Code::SignInsExhausted => "wait a minute; `rialto ui` prints a link that signs in",
        Code::NoLeader => "wait for an election; more than half of the members must run",
        Code::CommitTimeout => "look whether the change is there before you repeat it",
        Code::RevisionGone => "list again; `rialto history` shows the oldest that is kept",
        Code::MemberUnreachable => "`rialto status` names the member; start it, or its network",
        Code::Internal => "report it, with the log and the request's id",
        Code::PastUnknown => "name a Prometheus by `prometheus.url` in the settings of each member",
        Code::NotFound => "compare kind, namespace and name with `rialto get`",
        Code::Invalid => "correct the field that the error names",
        Code::Unparsable => "correct the syntax: the error says where it breaks",
        Code::Conflict => "read the object again, and repeat the change on what is there",
        Code::NotOwner => "change it where it is stated: in the registry of the owning cluster",
        Code::ReadOnly => "change what it derives from, such as the cluster's registry",
        Code::InUse => "remove first what still needs it; the detail names it",
        Code::BodyTooLarge => "send one object per request, and smaller ones",
        Code::MediaType => "send `Content-Type: application/json`",
        Code::QuotaReached => "delete what is not needed, or ask for a larger quota",
        Code::AlreadyExists => "leave `If-None-Match` away to replace it",
        Code::BadQuery => "correct the parameter; /api/openapi.json lists them",
        Code::PathUnknown => "correct the path; /api/openapi.json lists them",
        Code::Shadowed => "change or delete the older object that the detail names",
        Code::Dangling => "create what is named first, or correct the name",
        Code::Ineffective => "change the rule, or what keeps it from working; the detail names it",
        Code::BodyTooSlow => "try again from a network that carries the body in 15 seconds",
    }
}
