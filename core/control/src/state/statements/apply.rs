//! Stores a cluster's statements and its silence. Each statement is validated on its own.

use std::collections::BTreeSet;
use std::sync::Arc;

use rialto_types::id::{ClusterName, ResourceName, ServiceName};
use rialto_types::object::{Key, Kind, Spec};
use rialto_types::ordered::CollectTree as _;
use rialto_types::resource::policy::{
    AccessAction, AccessMode, AccessPolicySpec, AccessRule, TargetRef,
};
use rialto_types::resource::route::{RefGroup, RefKind};
use rialto_types::resource::spec::ResourceSpec;
use rialto_types::resource::statement::{
    InvalidSpec, STATED_KINDS, Statement, StatementChange, StatementContent, StatementSource,
    first_format,
};
use rialto_types::resource::validate::FieldError;

use super::names::has_names;
use super::{Claim, enforced_targets, is_restrictive, resource_of};
use crate::limits;
use crate::size::json_bytes;
use crate::state::kinds::KindRules;
use crate::state::{ApplyContext, ApplyError, Effect, Reference, State, Success};

/// Names the Kubernetes object behind a change. Only the documents in the history have it.
const SOURCE_ANNOTATION: &str = "rialto.dev/unverified-source";

impl State {
    pub(in crate::state) fn apply_statements(
        &mut self,
        cluster: &ClusterName,
        change: StatementChange,
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        if !self.clusters.contains_key(cluster) {
            return Err(ApplyError::ClusterUnknown { cluster: cluster.clone() });
        }
        let before = self.statements.clone();
        // An agent that reports is connected, so its policies must restrict at once.
        let was_silent = self.statements.silent.remove(cluster);
        let mut effects = Vec::new();
        let restated: BTreeSet<&Key> = change.stated.iter().map(|it| &it.key).collect_tree();
        for key in change.withdrawn.iter().filter(|key| !restated.contains(key)) {
            let mut record = self.statements.record(key);
            let created_at = record.claims.get(cluster).map(|it| it.statement.source.created_at);
            if created_at < change.policy_crd_created_at {
                record.keep_as_orphan(cluster);
            }
            if let Some(source) = record.withdraw(cluster) {
                effects.push(with_source(self.resolve(record, at), &source));
            }
        }
        for statement in change.stated {
            effects.push(self.apply_statement(cluster, statement, at));
        }
        if was_silent {
            effects.extend(self.resolve_all_of(cluster, at));
        }
        let mut total = combine(effects, format!("applied the statements of cluster {cluster}"));
        total.makes_revision = self.statements != before;
        Ok(total)
    }

    pub(in crate::state) fn set_silent(
        &mut self,
        cluster: &ClusterName,
        is_silent: bool,
        at: ApplyContext,
    ) -> Effect {
        let is_changed = if is_silent {
            self.statements.by_cluster.contains_key(cluster)
                && self.statements.silent.insert(cluster.clone())
        } else {
            self.statements.silent.remove(cluster)
        };
        let effects = if is_changed { self.resolve_all_of(cluster, at) } else { Vec::new() };
        let mut total = combine(effects, String::new());
        let what = if is_silent { "is unreachable" } else { "is connected again" };
        total.summary = format!("merged the statements again, because cluster {cluster} {what}");
        total.makes_revision = is_changed;
        total
    }

    /// A new agent may run in a rebuilt cluster that does not have its objects yet. Its first list
    /// must not open services, so restrictive policies are orphans until it states them again.
    pub(in crate::state) fn orphan_policies_of(
        &mut self,
        cluster: &ClusterName,
        at: ApplyContext,
    ) -> Effect {
        let mut keys = self.statements.keys_of(cluster);
        keys.retain(|key| {
            let spec = self.statements.claim(cluster, key).and_then(Claim::spec);
            key.kind == Kind::AccessPolicy || spec.is_some_and(is_restrictive)
        });
        let mut effects = Vec::new();
        for key in &keys {
            let mut record = self.statements.record(key);
            record.keep_as_orphan(cluster);
            record.withdraw(cluster);
            effects.push(self.resolve(record, at));
        }
        if !self.statements.by_cluster.contains_key(cluster) {
            self.statements.silent.remove(cluster);
        }
        let mut total = combine(effects, format!("cluster {cluster} has a new agent"));
        total.makes_revision = !keys.is_empty();
        total
    }

    fn resolve_all_of(&mut self, cluster: &ClusterName, at: ApplyContext) -> Vec<Effect> {
        let mut effects = Vec::new();
        for key in self.statements.keys_of(cluster) {
            let record = self.statements.record(&key);
            effects.push(self.resolve(record, at));
        }
        effects
    }

    pub(super) fn apply_statement(
        &mut self,
        cluster: &ClusterName,
        statement: Statement,
        at: ApplyContext,
    ) -> Effect {
        if let Some(reason) = self.why_not_stored(cluster, &statement) {
            let mut effect = Effect::new(Success::Accepted, String::new());
            effect.warnings.push(format!("{} is ignored: {reason}", statement.key));
            return effect;
        }
        let mut record = self.statements.record(&statement.key);
        let claim = self.claim_for(cluster, statement, at);
        if claim.is_granted && claim.error.is_none() && claim.since == at.revision {
            // Like a silent cluster, a removed one blocks no later change.
            record.orphans.clear();
        }
        let source = claim.statement.source.clone();
        record.claims.insert(cluster.clone(), claim);
        with_source(self.resolve(record, at), &source)
    }

    /// Why a statement would be ignored, if it would.
    pub fn why_not_stored(&self, cluster: &ClusterName, statement: &Statement) -> Option<String> {
        let key = &statement.key;
        let is_known =
            STATED_KINDS.contains(&key.kind) && key.namespace.is_some() == key.kind.is_namespaced();
        if !is_known || (has_names(key) && self.agreed_format() < first_format(key.kind)) {
            return Some("a cluster can state only routes, policies and names".into());
        }
        if !self.statements.objects.contains_key(key)
            && let Some(left) = self.statement_allowance(cluster, key)
            && left.statements == 0
            && !(left.admits_denials
                && self.may_state(cluster, key)
                && targets_of(statement).iter().any(|it| self.needs_denial(cluster, it)))
        {
            return Some(format!("workspace:{} is far over its budget of objects", left.workspace));
        }
        let own = self.statements.by_cluster.get(cluster)?;
        let max = limits::STATEMENTS_PER_CLUSTER_MAX;
        (own.keys.len() >= max && !own.keys.contains_key(key))
            .then(|| format!("cluster {cluster} has {max} statements, and no more are allowed"))
    }

    /// Whether ignoring an AccessPolicy could leave the service open. One refused policy closes it.
    fn needs_denial(&self, cluster: &ClusterName, service: &ServiceName) -> bool {
        let mut referrers = self.referrers(&Reference::Service(service.clone()));
        let is_denial = |key: Key| {
            key.kind == Kind::AccessPolicy
                && self.statements.claim(cluster, &key).is_some_and(|it| !it.was_valid)
        };
        self.has_service(service) && !referrers.any(|it| is_denial(it.key()))
    }

    fn claim_for(&self, cluster: &ClusterName, statement: Statement, at: ApplyContext) -> Claim {
        let statement = self.within_limits(cluster, statement);
        let is_granted = self.may_state(cluster, &statement.key);
        if let Some(reverted) = self.reverted_claim(cluster, &statement, is_granted) {
            return reverted;
        }
        let previous = self.statements.claim(cluster, &statement.key);
        let previous_spec = previous.and_then(Claim::spec);
        let error = self.check_statement(&statement, at).err();
        let refusal =
            if error.is_none() { self.check_stated_budget(&statement).err() } else { None };
        let is_over_budget = refusal.is_some();
        let error = error.or(refusal.map(field_error));
        let was_valid = error.is_none() || previous.is_some_and(|claim| claim.was_valid);
        let substitute = match (&error, was_valid) {
            (None, _) => None,
            (Some(_), true) => previous_spec.cloned(),
            (Some(_), false) => denial_of(&statement).or_else(|| previous_spec.cloned()),
        };
        let mut claim = Claim {
            error: error.map(|it| printable(&format!("field `{}`: {}", it.field, it.reason))),
            is_granted,
            bytes: json_bytes(&statement) + json_bytes(&substitute),
            since: at.revision,
            statement,
            substitute,
            is_over_budget,
            is_reverted: false,
            was_valid,
        };
        if let Some(previous) = previous.filter(|_| previous_spec == claim.spec()) {
            claim.since = previous.since;
        } else if previous.is_none_or(|previous| !previous.was_valid) {
            // A cluster that joins with a known spec, or replaces its object, has changed nothing.
            let record = self.statements.objects.get(&claim.statement.key);
            let first = record.zip(claim.spec()).and_then(|(it, spec)| it.first_stated(spec));
            claim.since = first.unwrap_or(at.revision);
        }
        claim
    }

    /// Shortens a statement's texts, and replaces a spec that is too large with the reason.
    fn within_limits(&self, cluster: &ClusterName, mut statement: Statement) -> Statement {
        shorten(&mut statement.source.uid);
        statement.source.manager.iter_mut().for_each(shorten);
        if let StatementContent::Invalid(invalid) = &mut statement.content {
            shorten(&mut invalid.field);
            shorten(&mut invalid.reason);
            invalid.targets.truncate(limits::STATEMENT_TARGETS_MAX);
            return Statement { staged: None, ..statement };
        }
        let bytes = json_bytes(&statement);
        let used = self.statements.by_cluster.get(cluster).map_or(0, |own| own.bytes);
        let replaced = self.statements.claim(cluster, &statement.key).map_or(0, |it| it.bytes);
        let (one, all) = (limits::STATED_SPEC_BYTES_MAX, limits::STATEMENT_BYTES_PER_CLUSTER_MAX);
        let reason = if bytes > one {
            format!("holds {bytes} bytes, at most {one} are allowed; split the object")
        } else if bytes > replaced && used + bytes - replaced > all {
            format!("the cluster's statements would exceed {all} bytes; delete unused objects")
        } else if let Some(left) = self.statement_allowance(cluster, &statement.key)
            && bytes > replaced + left.bytes
        {
            format!("workspace:{} is far over its budget; delete unused objects", left.workspace)
        } else {
            return statement;
        };
        let targets = targets_of(&statement);
        let content =
            StatementContent::Invalid(InvalidSpec { field: "spec".into(), reason, targets });
        Statement { content, staged: None, ..statement }
    }

    /// The checks of a put. The agent has run most of them, but is not trusted to.
    fn check_statement(&self, statement: &Statement, at: ApplyContext) -> Result<(), FieldError> {
        let spec: &Spec = match &statement.content {
            StatementContent::Valid(spec) => spec,
            StatementContent::Invalid(InvalidSpec { field, reason, .. }) => {
                return Err(FieldError { field: field.clone(), reason: reason.clone() });
            }
        };
        if spec.kind() != statement.key.kind {
            let reason = format!("the spec is of kind {}", spec.kind());
            return Err(FieldError { field: "kind".into(), reason });
        }
        spec.check()?;
        // Names are checked when the spec takes effect.
        if has_names(&statement.key) {
            return Ok(());
        }
        let resource = resource_of(&statement.key, spec);
        if let Some(plan) = &statement.staged {
            plan.check()?;
            self.check_shared_limits(&resource)?;
        }
        let rules = KindRules::of(spec.kind());
        let checked = (rules.check_write)(self, &resource)
            .and_then(|()| (rules.check_put)(self, &resource, at.proposed_at));
        checked.map_err(field_error)
    }
}

pub(super) fn field_error(error: ApplyError) -> FieldError {
    if let ApplyError::Field { field, reason, .. } = error {
        FieldError { field, reason }
    } else {
        FieldError { field: "spec".into(), reason: error.to_string() }
    }
}

/// The services in its own namespace that a stated AccessPolicy targets. None for other kinds, and
/// none in audit mode, in which even a valid policy denies nothing.
fn targets_of(statement: &Statement) -> Vec<ServiceName> {
    let key = &statement.key;
    let mut targets: Vec<ServiceName> = match &statement.content {
        StatementContent::Valid(spec) => enforced_targets(key, spec),
        StatementContent::Invalid(invalid) => invalid.targets.clone(),
    };
    targets.retain(|it| {
        key.kind == Kind::AccessPolicy && key.namespace.as_ref() == Some(&it.namespace)
    });
    targets.truncate(limits::STATEMENT_TARGETS_MAX);
    targets
}

/// The policy that denies every call to the targets of an invalid AccessPolicy.
pub(super) fn denial_of(statement: &Statement) -> Option<Spec> {
    let names: BTreeSet<ResourceName> =
        targets_of(statement).into_iter().map(|service| service.name).collect_tree();
    let target =
        |name| TargetRef { group: RefGroup::Multicluster, kind: RefKind::ServiceImport, name };
    (!names.is_empty()).then(|| {
        Spec::AccessPolicy(AccessPolicySpec {
            target_refs: names.into_iter().map(target).collect(),
            action: AccessAction::Deny,
            mode: AccessMode::Enforce,
            jwt: None,
            require_certificate: false,
            forward_caller: false,
            authorizer: None,
            wasm_filters: Vec::new(),
            rules: vec![AccessRule::default()],
        })
    })
}

/// Adds to the history which Kubernetes object caused a change.
fn with_source(mut effect: Effect, source: &StatementSource) -> Effect {
    let StatementSource { uid, generation, manager, .. } = source;
    let manager = manager.as_ref().map(|it| format!(", manager {it}")).unwrap_or_default();
    let detail = printable(&format!("uid {uid}, generation {generation}{manager}"));
    effect.summary = format!("{} (unverified: {detail})", effect.summary);
    for document in effect.changes.iter_mut().filter_map(|change| change.after.as_mut()) {
        Arc::make_mut(document)
            .metadata
            .annotations
            .insert(SOURCE_ANNOTATION.into(), detail.clone());
    }
    effect
}

/// One effect for all. Its summary names an object only if no other changed, because a user may be
/// allowed to see only some of them.
fn combine(effects: Vec<Effect>, summary: String) -> Effect {
    let recorded: Vec<&Effect> =
        effects.iter().filter(|it| it.audited || !it.changes.is_empty()).collect();
    let summary = if let [only] = recorded[..] { only.summary.clone() } else { summary };
    let mut total = Effect::new(Success::Accepted, summary);
    for effect in effects {
        total.absorb(effect);
    }
    total
}

fn shorten(text: &mut String) {
    if let Some((end, _)) = text.char_indices().nth(limits::STATEMENT_TEXT_CHARS_MAX) {
        text.truncate(end);
    }
}

/// A cluster's text is shown in terminals, so it must not contain control characters.
fn printable(text: &str) -> String {
    let shown = text.chars().take(limits::STATEMENT_TEXT_CHARS_MAX);
    shown.map(|it| if it.is_control() { ' ' } else { it }).collect()
}
