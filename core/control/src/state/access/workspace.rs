//! Who owns which namespace, and which Guardrails apply there.

use std::collections::{BTreeMap, BTreeSet};

use rialto_types::id::{Namespace, NamespacePattern, ResourceName};
use rialto_types::object::{Key, Kind, Resource, Spec};
use rialto_types::ordered::CollectTree as _;
use rialto_types::rbac::Scope;
use rialto_types::resource::policy::{GuardrailSpec, WorkspaceSpec};
use rialto_types::resource::spec::Reference;

use crate::limits;
use crate::state::{ApplyError, Effect, State, service_key};

/// The names of the Guardrails that apply in each namespace that has services.
pub(crate) type AppliedGuardrails = BTreeMap<Namespace, Vec<ResourceName>>;

impl State {
    /// The workspace that owns a namespace.
    pub fn workspace_of(&self, namespace: &Namespace) -> Option<&ResourceName> {
        self.resource(self.objects.owner_key(namespace)?).map(|workspace| &workspace.metadata.name)
    }

    /// Whether any workspace owns a namespace, even one that a restricted state does not have.
    pub(crate) fn is_owned(&self, namespace: &Namespace) -> bool {
        self.objects.owner_key(namespace).is_some()
    }

    /// The tenant that owns a workspace.
    pub fn tenant_of(&self, workspace: &ResourceName) -> Option<&ResourceName> {
        self.workspace(workspace)?.tenant.as_ref()
    }

    /// The names and patterns that a workspace owns; none if there is no such workspace.
    pub fn namespaces_of(&self, workspace: &ResourceName) -> &[NamespacePattern] {
        self.workspace(workspace).map_or(&[], |spec| &spec.namespaces)
    }

    pub fn workspaces_of<'a>(
        &'a self,
        tenant: &ResourceName,
    ) -> impl Iterator<Item = &'a ResourceName> + use<'a> {
        let referrers = self.referrers(&Reference::Tenant(tenant.clone()));
        referrers.filter(|it| it.spec.kind() == Kind::Workspace).map(|it| &it.metadata.name)
    }

    /// The narrowest scope that contains a namespace.
    pub fn scope_of(&self, namespace: &Namespace) -> Scope {
        self.workspace_of(namespace).cloned().map_or(Scope::Federation, Scope::Workspace)
    }

    /// The Guardrails that apply in a scope: its own and those above it, the widest first.
    pub fn guardrails_in(&self, scope: &Scope) -> Vec<(&ResourceName, &GuardrailSpec)> {
        let below_federation = match scope {
            Scope::Federation | Scope::Cluster(_) => [None, None],
            Scope::Tenant(_) => [Some(scope.clone()), None],
            Scope::Workspace(name) => {
                [self.tenant_of(name).cloned().map(Scope::Tenant), Some(scope.clone())]
            }
        };
        let scopes = [Scope::Federation].into_iter().chain(below_federation.into_iter().flatten());
        let guardrails = scopes.flat_map(|scope| self.referrers(&Reference::Guarded(scope)));
        let named = guardrails.filter_map(|resource| {
            let Spec::Guardrail(spec) = &resource.spec else { return None };
            Some((&resource.metadata.name, spec))
        });
        named.collect()
    }

    /// Call before an object is written or deleted, and pass the result to
    /// `mark_guardrails_changed`. `None` if the object has no bearing on which Guardrails apply.
    pub(crate) fn guardrails_before(&self, key: &Key) -> Option<AppliedGuardrails> {
        let moves_namespaces =
            key.kind == Kind::Workspace && self.objects.count(Kind::Guardrail) > 0;
        (key.kind == Kind::Guardrail || moves_namespaces).then(|| self.applied_guardrails())
    }

    /// Marks the services whose status lists other Guardrails than before, for watches.
    pub(in crate::state) fn mark_guardrails_changed(
        &self,
        before: Option<AppliedGuardrails>,
        effect: &mut Effect,
    ) {
        let Some(before) = before else { return };
        let after = self.applied_guardrails();
        let changed =
            self.services().filter(|it| before.get(&it.namespace) != after.get(&it.namespace));
        effect.touched.extend(changed.cloned().map(service_key));
    }

    fn applied_guardrails(&self) -> AppliedGuardrails {
        let namespaces: BTreeSet<&Namespace> =
            self.services().map(|it| &it.namespace).collect_tree();
        namespaces.into_iter().map(|it| (it.clone(), self.guardrail_names(it))).collect_tree()
    }

    /// The names of the Guardrails that apply in a namespace, the widest first.
    pub(crate) fn guardrail_names(&self, namespace: &Namespace) -> Vec<ResourceName> {
        let guardrails = self.guardrails_in(&self.scope_of(namespace));
        guardrails.into_iter().map(|(name, _)| name.clone()).collect()
    }

    pub(crate) fn workspace(&self, name: &ResourceName) -> Option<&WorkspaceSpec> {
        let key = Key { kind: Kind::Workspace, namespace: None, name: name.clone() };
        let Spec::Workspace(spec) = &self.resource(&key)?.spec else { return None };
        Some(spec)
    }

    /// Rejects a workspace that claims any namespace twice, or one that another workspace owns.
    pub(crate) fn check_workspace(&self, workspace: &Resource) -> Result<(), ApplyError> {
        let Spec::Workspace(spec) = &workspace.spec else { return Ok(()) };
        let key = workspace.key();
        let wide: BTreeSet<_> = spec.namespaces.iter().filter(|it| !it.is_exact()).collect_tree();
        let mut seen = BTreeSet::new();
        for (at, pattern) in spec.namespaces.iter().enumerate() {
            let field = || format!("spec.namespaces[{at}]");
            let mut enclosing = pattern.enclosing().filter(|other| other != pattern);
            let reason = if !seen.insert(pattern) {
                format!("`{pattern}` is named twice")
            } else if !wide.is_empty()
                && let Some(other) = enclosing.find(|other| wide.contains(other))
            {
                format!("`{other}` already includes `{pattern}`; remove one of the two")
            } else if let Some((other, owner)) = self.overlap(pattern, &key) {
                let workspace = owner.name.clone();
                let namespace = if pattern.contains(&other) { other } else { pattern.clone() };
                return Err(ApplyError::NamespaceTaken {
                    key,
                    namespace,
                    workspace,
                    field: field(),
                });
            } else {
                continue;
            };
            return Err(ApplyError::Field { key, field: field(), reason });
        }
        Ok(())
    }

    /// A pattern of another workspace than `own` that matches a namespace which `pattern` matches.
    fn overlap(&self, pattern: &NamespacePattern, own: &Key) -> Option<(NamespacePattern, Key)> {
        // `shop*` matches `shop`, which sorts just before it.
        let first = pattern.stem().parse().unwrap_or_else(|_| pattern.clone());
        let mut narrower =
            self.objects.patterns_from(&first).take_while(|(other, _)| pattern.contains(other));
        if let Some((other, owner)) = narrower.find(|(_, owner)| *owner != own) {
            return Some((other.clone(), owner.clone()));
        }
        self.objects.enclosing(pattern).find_map(|wider| {
            let owners = self.referrers(&Reference::Namespace(wider.clone()));
            Some((wider.clone(), owners.map(Resource::key).find(|owner| owner != own)?))
        })
    }

    pub(crate) fn check_workspace_unused(&self, key: &Key) -> Result<(), ApplyError> {
        let policies = self.objects.referrers(&Reference::Workspace(key.name.clone()));
        let by: Vec<String> = policies.map(|policy| policy.key().to_string()).collect();
        if by.is_empty() {
            return self.check_unused_by_staged(key, &Reference::Workspace(key.name.clone()));
        }
        let hint = "remove the workspace's name from these objects first";
        Err(ApplyError::InUse { key: key.clone(), by, hint })
    }

    pub(crate) fn check_guardrail_count(&self, guardrail: &Resource) -> Result<(), ApplyError> {
        let Spec::Guardrail(GuardrailSpec { scope, .. }) = &guardrail.spec else { return Ok(()) };
        let in_scope = self.referrers(&Reference::Guarded(scope.clone()));
        let others = in_scope.filter(|other| other.metadata.name != guardrail.metadata.name);
        let max = limits::GUARDRAILS_PER_SCOPE_MAX;
        if others.count() < max {
            return Ok(());
        }
        let reason = format!("{scope} has {max} Guardrails, the maximum; extend one of them");
        Err(ApplyError::Field { key: guardrail.key(), field: "spec.scope".into(), reason })
    }
}
