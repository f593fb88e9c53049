//! Writes and deletes of objects of any kind: preconditions, ownership, quotas and generations.

use std::sync::Arc;

use rialto_types::api::{self, ObjectChange};
use rialto_types::id::{Revision, ServiceName};
use rialto_types::object::{Document, Key, Kind, Resource, Spec};
use rialto_types::resource::owner::Owner;

use super::catalog::naming::named_service;
use super::command::Put;
use super::kinds::KindRules;
use super::{ApplyContext, ApplyError, Effect, OWNER, ObjectWrite, Precondition, State, Success};

impl State {
    pub(super) fn put(&mut self, put: Put, at: ApplyContext) -> Result<Effect, ApplyError> {
        self.check_not_stated(&put.resource.key())?;
        self.put_as(put, OWNER, at)
    }

    /// A put after which the object belongs to `owner`, whoever owns it now.
    pub(super) fn put_as(
        &mut self,
        mut put: Put,
        owner: Owner,
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        put.resource.metadata.created_at = None;
        let key = put.resource.key();
        if !key.kind.is_writable() {
            return Err(ApplyError::ReadOnly { key });
        }
        self.check_precondition(&key, put.precondition)?;
        let current = self.objects.get(&key);
        let is_same = current.is_some_and(|current| is_same_config(current, &put.resource));
        if is_same && self.owner_of(&key) == owner {
            let mut effect = self.no_op_effect(&key);
            effect.warnings = self.warnings(&put.resource);
            return Ok(effect);
        }
        if current.is_none() {
            self.check_quota(key.kind)?;
        }
        self.check_protection_value(&put.resource)?;
        let rules = KindRules::of(key.kind);
        (rules.check_write)(self, &put.resource)?;
        (rules.check_put)(self, &put.resource, at.proposed_at)?;
        self.check_budget(&put.resource, current)?;
        let warnings = self.warnings(&put.resource);
        let mut effect = if let Spec::Cluster(_) = put.resource.spec {
            self.put_cluster(put.resource, put.fresh_issuer, at)?
        } else {
            self.write_owned(put.resource, owner, at)
        };
        effect.warnings.extend(warnings);
        Ok(effect)
    }

    pub(super) fn delete(
        &mut self,
        key: &Key,
        precondition: Precondition,
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        if key.kind == Kind::Service {
            return Err(ApplyError::ReadOnly { key: key.clone() });
        }
        if self.objects.get(key).is_none() {
            self.check_agent_exports(key, &[])?;
            return Err(ApplyError::NotFound { key: key.clone() });
        }
        self.check_precondition(key, precondition)?;
        if self.owning_cluster(key).is_some() {
            return self.delete_orphans(key, at);
        }
        if key.kind == Kind::Host {
            return self.revoke_host(key, at);
        }
        self.check_unprotected(key)?;
        (KindRules::of(key.kind).check_delete)(self, key)?;
        let mut effect = self.remove_object(key);
        effect.warnings.extend(self.warnings_of_removal(key));
        Ok(effect)
    }

    pub(super) fn check_precondition(
        &self,
        key: &Key,
        precondition: Precondition,
    ) -> Result<(), ApplyError> {
        let current = || self.objects.get(key);
        match precondition {
            Precondition::None => Ok(()),
            Precondition::IfNoneMatch if current().is_none() => Ok(()),
            Precondition::IfNoneMatch => Err(ApplyError::AlreadyExists { key: key.clone() }),
            Precondition::IfMatch(expected) => {
                let found: Option<Revision> =
                    current().and_then(|current| current.metadata.resource_version);
                if found == Some(expected) {
                    return Ok(());
                }
                Err(ApplyError::Changed { key: key.clone(), expected, found })
            }
        }
    }

    pub(super) fn check_quota(&self, kind: Kind) -> Result<(), ApplyError> {
        let max = KindRules::of(kind).count_max;
        if self.objects.count(kind) < max { Ok(()) } else { Err(ApplyError::Quota { kind, max }) }
    }

    /// Stores the object, sets its server-managed metadata, and returns the effect. The caller must
    /// detect no-op writes. An existing `created_at` is kept: a revert restores an object's age
    /// because the older object wins conflicts.
    pub(super) fn write_object(&mut self, resource: Resource, at: ApplyContext) -> Effect {
        let owner = self.owner_of(&resource.key());
        self.write_owned(resource, owner, at)
    }

    /// The object's owner, or the one that a new object gets.
    pub fn owner_of(&self, key: &Key) -> Owner {
        self.owning_cluster(key).cloned().map_or(OWNER, Owner::Agent)
    }

    /// Like `write_object`, and sets the owner.
    pub(super) fn write_owned(
        &mut self,
        mut resource: Resource,
        owner: Owner,
        at: ApplyContext,
    ) -> Effect {
        let key = resource.key();
        let current = self.objects.get(&key);
        let metadata = &mut resource.metadata;
        metadata.resource_version = Some(at.revision);
        metadata.owner = Some(owner);
        let current_created_at = current.and_then(|current| current.metadata.created_at);
        metadata.created_at = metadata.created_at.or(current_created_at).or(Some(at.now));
        let generation = current.and_then(|current| current.metadata.generation).unwrap_or(0);
        let is_same_spec = current.is_some_and(|current| current.spec == resource.spec);
        metadata.generation = Some(if is_same_spec { generation } else { generation + 1 });
        let before = current.map(shared_document);
        let after = Some(shared_document(&resource));
        let outcome =
            if before.is_some() { api::WriteOutcome::Changed } else { api::WriteOutcome::Created };
        let ungranted = self.ungranted_before(&key);
        let guardrails = self.guardrails_before(&key);
        let named = current.into_iter().chain([&resource]).filter_map(|it| named_service(&it.spec));
        let named: Vec<ServiceName> = named.cloned().collect();
        let imports = self.import_settings(&key);
        self.objects.insert(resource);
        let verb = if before.is_some() { "changed" } else { "created" };
        let done = write_success(outcome, before.clone(), after.clone());
        let mut effect = Effect::new(done, key.with_verb(verb));
        self.mark_export_changed(&key, &mut effect);
        self.mark_grants_changed(ungranted, &mut effect);
        self.mark_guardrails_changed(guardrails, &mut effect);
        self.mark_names_changed(named, &mut effect);
        self.apply_import_settings(&key, imports.as_ref(), at.now, &mut effect);
        effect.changes.push(ObjectChange { key: key.clone(), before, after });
        effect.touched.insert(key);
        effect
    }

    pub(super) fn remove_object(&mut self, key: &Key) -> Effect {
        let ungranted = self.ungranted_before(key);
        let guardrails = self.guardrails_before(key);
        let current = self.objects.remove(key).expect("the caller looked the object up");
        let before = Some(shared_document(&current.1));
        let done = write_success(api::WriteOutcome::Deleted, before.clone(), None);
        let mut effect = Effect::new(done, format!("deleted {key}"));
        self.mark_export_changed(key, &mut effect);
        self.mark_grants_changed(ungranted, &mut effect);
        self.mark_guardrails_changed(guardrails, &mut effect);
        let named = named_service(&current.1.spec).into_iter().cloned().collect();
        self.mark_names_changed(named, &mut effect);
        if key.kind == Kind::Cluster {
            self.remove_cluster(&super::cluster_name(&key.name), &mut effect);
        }
        effect.changes.push(ObjectChange { key: key.clone(), before, after: None });
        effect.touched.insert(key.clone());
        effect
    }

    pub(super) fn no_op_effect(&self, key: &Key) -> Effect {
        let document = self.objects.get(key).map(shared_document);
        let done = write_success(api::WriteOutcome::Unchanged, document.clone(), document);
        Effect::new(done, String::new())
    }
}

/// The history and the write's result share one document.
fn shared_document(resource: &Resource) -> Arc<Document> {
    Arc::new(resource.to_document(None))
}

fn write_success(
    outcome: api::WriteOutcome,
    before: Option<Arc<Document>>,
    after: Option<Arc<Document>>,
) -> Success {
    Success::Written(Box::new(ObjectWrite { outcome, before, after }))
}

/// Whether two objects are equal apart from server-managed metadata.
pub(super) fn is_same_config(current: &Resource, put: &Resource) -> bool {
    current.spec == put.spec
        && current.metadata.labels == put.metadata.labels
        && current.metadata.annotations == put.metadata.annotations
}
