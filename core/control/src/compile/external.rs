//! Keeps a team from diverting other teams' calls to an outside host.
//!
//! The host of an ExternalService resolves for every caller, but its service is in one namespace.
//! That namespace's workspace may send the calls elsewhere only if it owns the host.

use rialto_types::error::{Code, Problem};
use rialto_types::format::Format;
use rialto_types::id::{Hostname, ResourceName, ServiceName};
use rialto_types::object::{Resource, Spec};

use crate::state::State;

/// Whether a route, or a TrafficPolicy's fallback, does not apply to the service.
pub(super) fn is_ignored(state: &State, resource: &Resource, service: &ServiceName) -> bool {
    state.agreed_format() >= Format::NINTH
        && unowned_host(state, service).is_some()
        && diverts(resource, service)
}

pub(super) fn check(state: &State, resource: &Resource, problems: &mut Vec<Problem>) {
    if let Spec::ExternalService(spec) = &resource.spec
        && let Some((host, workspace)) = unowned_host(state, &spec.service)
    {
        let detail = format!(
            "the policies and Guardrails of workspace {workspace} apply to every team's calls to \
             {host}"
        );
        let hint = "use a namespace outside all workspaces, or list the host in the Workspace's \
                    `spec.externalHosts`";
        let problem = Problem::new(Code::NotOwner, detail).with_subject(resource.key());
        problems.push(problem.with_field("spec.service").with_hint(hint));
    }
    let diverted = resource
        .services()
        .find_map(|service| unowned_host(state, &service).filter(|_| diverts(resource, &service)));
    let Some((host, workspace)) = diverted else { return };
    let what = if resource.parents().is_empty() { "fallback" } else { "route" };
    let (code, when) = if state.agreed_format() >= Format::NINTH {
        (Code::Ineffective, "")
    } else {
        (Code::NotOwner, " once the upgrade is finished")
    };
    let detail = format!(
        "the {what} is ignored{when}: it sends calls to {host} elsewhere, and workspace \
         {workspace} does not own that host"
    );
    let hint = "ask an administrator to list the host in the Workspace's `spec.externalHosts`";
    problems.push(Problem::new(code, detail).with_subject(resource.key()).with_hint(hint));
}

/// The host and workspace of an external service in a workspace that does not own the host.
fn unowned_host<'a>(
    state: &'a State,
    service: &ServiceName,
) -> Option<(&'a Hostname, &'a ResourceName)> {
    let host = &state.external_spec(service)?.host;
    let workspace = state.workspace_of(&service.namespace)?;
    (!state.workspace(workspace)?.external_hosts.contains(host)).then_some((host, workspace))
}

/// Whether the object can take a call to the service, or a copy of it, to another server.
fn diverts(resource: &Resource, service: &ServiceName) -> bool {
    let (spec, name) = (&resource.spec, &service.name);
    if let Spec::TrafficPolicy(policy) = spec {
        return policy.target_refs.iter().any(|target| target.name == *name)
            && policy.fallback.as_ref().is_some_and(|it| it.backend_ref.is_some());
    }
    let route = spec.as_http_route();
    let mut filters = route.iter().flat_map(|it| &it.rules).flat_map(|rule| &rule.filters);
    let leaves = spec.backends().into_iter().flatten().any(|backend| backend.name != *name)
        || filters.any(|it| {
            it.request_mirror.is_some()
                || it.request_redirect.as_ref().is_some_and(|it| it.hostname.is_some())
                || it.url_rewrite.as_ref().is_some_and(|it| it.hostname.is_some())
        });
    leaves && spec.parents().iter().any(|parent| parent.name == *name)
}

#[cfg(test)]
mod tests;
