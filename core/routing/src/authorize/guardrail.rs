//! The denials of Guardrails, which no access policy can override.

use rialto_types::id::ServiceName;
use rialto_types::resource::policy::AccessAction;
use rialto_types::snapshot::{AccessEntry, ExposureEntry, IsolationEntry};

use super::{AuthzDecision, AuthzReason, CallerInfo, GuardrailDenial, namespace_of};

/// `None` if the service's own policies decide.
pub(super) fn denial<'a>(
    entry: &'a AccessEntry,
    service: &'a ServiceName,
    caller: &CallerInfo,
) -> Option<AuthzDecision<'a>> {
    let admits = |isolation: &IsolationEntry| {
        let namespace = caller.identity.as_ref().and_then(namespace_of);
        namespace.is_some_and(|name| isolation.namespaces.iter().any(|it| it.matches(name)))
    };
    let hides = |exposure: &&ExposureEntry| {
        let path = caller.identity.as_ref().and_then(|it| it.path().strip_prefix("ns/"));
        let gateway = path.and_then(|path| path.split_once("/gateway/"));
        caller.is_edge() && !gateway.is_some_and(|it| exposure.admits(it.0, it.1))
    };
    let isolated = entry.guardrails.isolation.iter().find(|it| !admits(it));
    let isolated = isolated.map(|it| GuardrailDenial::Isolation(&it.guardrail));
    let hidden = entry.guardrails.exposure.iter().find(hides);
    let hidden = hidden.map(|it| GuardrailDenial::Exposure(&it.guardrail));
    let unproven = entry.guardrails.certificate.as_ref().filter(|_| !caller.is_proven());
    let (reason, denial) = match isolated.or(hidden) {
        Some(denial) => (AuthzReason::Denied, denial),
        None if let Some(name) = unproven => {
            (AuthzReason::NoCertificate, GuardrailDenial::Certificate(name))
        }
        None => {
            let guardrail = entry.guardrails.deny_by_default.as_ref()?;
            if entry.policies.iter().any(|policy| policy.action == AccessAction::Allow) {
                return None;
            }
            (AuthzReason::NoRuleMatches, GuardrailDenial::ByDefault(guardrail))
        }
    };
    Some(AuthzDecision { guardrail: Some(denial), ..AuthzDecision::new(service, false, reason) })
}
