//! Access entries: the policies of each service, with workspaces replaced by what they own.

use std::collections::BTreeSet;

use rialto_types::error::{Code, Problem};
use rialto_types::id::{Namespace, ResourceName, ServiceName};
use rialto_types::object::{Key, Kind, Resource, Spec};
use rialto_types::policy::{AccessOperation, AccessPolicySpec, AccessRule, AccessSource, Action};
use rialto_types::service::Transport;
use rialto_types::snapshot::{AccessEntry, CompiledPolicy, CompiledRule, CompiledSource};

use crate::state::{State, Term};

/// The policies of a service in the order of their names, if there are any.
pub(super) fn compile(state: &State, service: &ServiceName) -> Option<AccessEntry> {
    let policies = state.naming(&Term::Service(service.clone())).filter_map(|resource| {
        let Spec::AccessPolicy(spec) = &resource.spec else { return None };
        Some(compiled(&resource.metadata.name, spec, state))
    });
    let policies: Vec<CompiledPolicy> = policies.collect();
    (!policies.is_empty()).then(|| AccessEntry { service: service.clone(), policies })
}

/// Methods and paths that are asked for where they cannot be seen: there an ALLOW rule lets nobody
/// in, and a DENY rule nobody through.
pub(super) fn operations_of(state: &State, resource: &Resource, problems: &mut Vec<Problem>) {
    let (Spec::AccessPolicy(spec), Some(namespace)) =
        (&resource.spec, &resource.metadata.namespace)
    else {
        return;
    };
    let asks = |rule: &AccessRule| match spec.action {
        Action::Allow => !rule.to.is_empty() && !rule.to.iter().any(AccessOperation::is_any),
        Action::Deny => !rule.to.iter().all(AccessOperation::is_any),
    };
    let Some(rule) = spec.rules.iter().position(asks) else { return };
    for target in &spec.target_refs {
        let service = ServiceName::new(namespace.clone(), target.name.clone());
        let ports = state.definition(&service).all_ports();
        let Some(port) = ports.iter().find(|port| !port.app_protocol.is_http()) else {
            continue;
        };
        let what = match spec.action {
            Action::Allow => "the rule lets nobody in",
            Action::Deny => "the rule refuses whatever its callers send",
        };
        let (how, hint) = match port.app_protocol.transport() {
            Transport::Tcp => {
                ("TCP", "set the port's `appProtocol` to `http`, or name no methods and paths")
            }
            Transport::Udp => ("UDP", "name no methods and paths for the callers of that port"),
        };
        let detail = format!(
            "port {} of {service} is carried as {how}, where no method or path is seen: {what}",
            port.port
        );
        problems.push(
            Problem::new(Code::Ineffective, detail)
                .with_subject(resource.key())
                .with_field(format!("spec.rules[{rule}].to"))
                .with_hint(hint),
        );
    }
}

fn compiled(name: &ResourceName, spec: &AccessPolicySpec, state: &State) -> CompiledPolicy {
    let rule = |rule: &AccessRule| CompiledRule {
        from: rule.from.iter().map(|source| compiled_source(source, state)).collect(),
        to: rule.to.clone(),
    };
    CompiledPolicy {
        name: name.clone(),
        action: spec.action,
        rules: spec.rules.iter().map(rule).collect(),
    }
}

/// A workspace that does not exist owns nothing: a source that names only such fits nobody.
pub(super) fn compiled_source(source: &AccessSource, state: &State) -> CompiledSource {
    let owned = source.workspaces.iter().flat_map(|workspace| owned(state, workspace));
    let owned: BTreeSet<Namespace> = owned.cloned().collect();
    let namespaces = (!source.workspaces.is_empty()).then(|| owned.into_iter().collect());
    CompiledSource {
        identities: source.identities.clone(),
        clusters: source.clusters.clone(),
        namespaces,
    }
}

fn owned<'a>(state: &'a State, workspace: &ResourceName) -> &'a [Namespace] {
    let key = Key { kind: Kind::Workspace, namespace: None, name: workspace.clone() };
    match state.resource(&key).map(|resource| &resource.spec) {
        Some(Spec::Workspace(spec)) => &spec.namespaces,
        Some(_) | None => &[],
    }
}
