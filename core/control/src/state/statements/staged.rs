//! Stages the changes of objects whose statements have a plan, and keeps a reverted one reverted.

use rialto_types::id::ClusterName;
use rialto_types::object::{Key, Resource, Spec};
use rialto_types::resource::owner::Owner;
use rialto_types::resource::staged::{StagedPlan, is_stageable};
use rialto_types::resource::statement::{Statement, StatementVerdict};

use super::apply::denial_of;
use super::{Claim, StatedObject};
use crate::size::json_bytes;
use crate::state::{ApplyContext, Effect, State};

impl State {
    /// Stores the record and writes its object. A spec that is `new` in force goes stage by stage,
    /// if a cluster states it with a plan.
    pub(super) fn write_in_stages(
        &mut self,
        record: StatedObject,
        new: Option<&Spec>,
        (resource, owner): (Resource, Owner),
        at: ApplyContext,
    ) -> Effect {
        let key = record.key.clone();
        let plan = new.filter(|_| is_stageable(key.kind)).and_then(|spec| record.plan_for(spec));
        let staged =
            plan.and_then(|plan| Some((plan.clone(), self.staged_object(&key, &resource.spec)?)));
        if staged.is_some()
            && let Err(refused) = self.check_staged_room(&[&key])
        {
            return self.wait_for_room(record, &refused.to_string(), at);
        }
        let mut effect = self.write_stated(resource, owner, at);
        self.statements.put(record);
        let Some((plan, object)) = staged else { return effect };
        if let Some(summary) = self.record_staged(vec![object], plan, at) {
            effect.summary = summary;
        }
        effect
    }

    /// A statement cannot be rejected, and must not skip its stages. The claims of the winning spec
    /// therefore wait like those over a budget.
    fn wait_for_room(&mut self, mut record: StatedObject, why: &str, at: ApplyContext) -> Effect {
        let StatedObject { in_force, restrictions, changed, .. } =
            self.statements.record(&record.key);
        for cluster in record.claims.clone().keys() {
            let Some(claim) = record.claims.get_mut(cluster) else { continue };
            if claim.spec() != record.in_force.as_ref() {
                continue;
            }
            if claim.error.is_none() {
                (claim.error, claim.is_over_budget) = (Some(why.to_owned()), true);
            }
            claim.was_valid &= in_force.is_some();
            claim.substitute = in_force.clone().or_else(|| denial_of(&claim.statement));
            claim.bytes = json_bytes(&claim.statement) + json_bytes(&claim.substitute);
        }
        self.put_in_force(StatedObject { in_force, restrictions, changed, ..record }, at)
    }

    /// Makes the claims of the spec in force count as claims of the previous one.
    pub(in crate::state) fn revert_statements(
        &mut self,
        key: &Key,
        previous: Option<&Spec>,
        why: &str,
        at: ApplyContext,
    ) {
        let mut record = self.statements.record(key);
        let reverted = std::mem::replace(&mut record.in_force, previous.cloned());
        for cluster in record.claims.clone().keys() {
            let Some(claim) = record.claims.get_mut(cluster) else { continue };
            if claim.spec() != reverted.as_ref() {
                continue;
            }
            if claim.error.is_none() {
                claim.error = Some(format!("its staged change was reverted: {why}"));
                claim.is_reverted = true;
            }
            claim.substitute = previous.cloned();
            claim.bytes = json_bytes(&claim.statement) + json_bytes(&claim.substitute);
        }
        let is_reverted = |spec: &Spec| Some(spec) == reverted.as_ref();
        if let Some(previous) = previous {
            let orphans = record.orphans.values_mut().filter(|it| is_reverted(it));
            orphans.for_each(|orphan| *orphan = previous.clone());
        }
        record.orphans.retain(|_, orphan| !is_reverted(orphan));
        record.changed = at.revision;
        self.statements.put(record);
    }

    /// The claim for a statement whose spec and plan were reverted before, in whichever cluster.
    /// The spec in force counts in its place, because another claim's substitute may be outdated.
    pub(super) fn reverted_claim(
        &self,
        cluster: &ClusterName,
        statement: &Statement,
        is_granted: bool,
    ) -> Option<Claim> {
        let record = self.statements.objects.get(&statement.key)?;
        let own = record.claims.get(cluster);
        let granted = record.claims.values().filter(|claim| claim.is_granted);
        let same = own.into_iter().chain(granted).find(|claim| {
            claim.is_reverted
                && claim.statement.content == statement.content
                && claim.statement.staged == statement.staged
        })?;
        let substitute = record.in_force.as_ref().or(own.and_then(Claim::spec)).cloned();
        let since =
            substitute.as_ref().and_then(|it| record.first_stated(it)).unwrap_or(same.since);
        let bytes = json_bytes(statement) + json_bytes(&substitute);
        Some(Claim {
            statement: statement.clone(),
            substitute,
            is_granted,
            since,
            bytes,
            ..same.clone()
        })
    }

    /// The verdict on a claim of the spec in force. An agent that sends no plan may be too old to
    /// read any other than `Accepted`.
    pub(super) fn verdict_in_force(&self, claim: &Claim) -> StatementVerdict {
        let staging = claim.statement.staged.as_ref().and(self.staging(&claim.statement.key));
        let Some((record, _)) = staging else { return StatementVerdict::Accepted };
        let stage = record.describe_stage();
        let Some(why) = &record.why else {
            return StatementVerdict::Staging { message: format!("the change is at {stage}") };
        };
        let service = record.first_service();
        let message = format!(
            "the change has halted at {stage}: {why}; `rialto rollout stop {service}` reverts it, \
             and `rialto rollout resume {service}` tries again"
        );
        StatementVerdict::Halted { message }
    }
}

impl StatedObject {
    /// The plan with which a granted cluster states this spec.
    pub(super) fn plan_for(&self, spec: &Spec) -> Option<&StagedPlan> {
        let valid = self.claims.values().filter(|it| it.is_granted && it.error.is_none());
        valid.filter(|it| it.spec() == Some(spec)).find_map(|it| it.statement.staged.as_deref())
    }
}
