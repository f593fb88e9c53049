//! A workspace's part of a cluster's statements, and the statements that wait for its budget.

use std::collections::BTreeSet;

use rialto_types::id::{ClusterName, ResourceName};
use rialto_types::object::{Key, Kind};
use rialto_types::ordered::CollectTree as _;
use rialto_types::resource::statement::{Statement, StatementContent};

use super::{Claim, Statements, resource_of};
use crate::limits;
use crate::state::objects::usage::matching;
use crate::state::{ApplyContext, ApplyError, Effect, State};

/// What a workspace may still add to the statements of one cluster.
pub(super) struct StatementAllowance<'a> {
    pub(super) workspace: &'a ResourceName,
    pub(super) statements: usize,
    /// Whether a further AccessPolicy may be stored to close its targets.
    pub(super) admits_denials: bool,
    pub(super) bytes: usize,
}

impl State {
    /// `None` if no budget applies to the key.
    pub(super) fn statement_allowance(
        &self,
        cluster: &ClusterName,
        key: &Key,
    ) -> Option<StatementAllowance<'_>> {
        let workspace =
            self.workspace_of(key.namespace.as_ref()?).filter(|_| self.has_budgets())?;
        let [(_, objects, objects_max), (_, _, bytes_max), ..] = self.budget_use(workspace);
        let claims = self.statements.by_cluster.get(cluster).into_iter();
        let own = claims.flat_map(|it| matching(&it.by_namespace, self.namespaces_of(workspace)));
        let (count, bytes) = own.fold((0, 0), |sum, it| (sum.0 + it.0, sum.1 + it.1));
        let left = |max: usize, used| (max * limits::BUDGET_STATEMENTS_FACTOR).saturating_sub(used);
        // A small budget still leaves room to tell its team what was refused.
        let (max, used) = (objects_max.max(limits::BUDGET_OBJECTS_DEFAULT), objects.max(count));
        Some(StatementAllowance {
            workspace,
            statements: left(max, used),
            admits_denials: left(max, used.saturating_sub(limits::BUDGET_DENIALS_MAX)) > 0,
            bytes: left(bytes_max.max(limits::BUDGET_BYTES_DEFAULT), bytes),
        })
    }

    pub(super) fn check_stated_budget(&self, statement: &Statement) -> Result<(), ApplyError> {
        let StatementContent::Valid(spec) = &statement.content else { return Ok(()) };
        let key = &statement.key;
        let current = self.objects.get(key);
        let is_denial = current.is_some_and(|it| it.metadata.is_stated())
            && self.statements.objects.get(key).is_some_and(|record| {
                record.orphans.is_empty() && record.claims.values().all(|claim| !claim.was_valid)
            });
        self.check_cost(&resource_of(key, spec), current, is_denial)
    }

    /// Puts refused statements in force where a change has made room, because Kubernetes does not
    /// send an unchanged object again.
    pub(in crate::state) fn retry_over_budget(&mut self, effect: &mut Effect, at: ApplyContext) {
        if self.statements.over_budget.is_empty() {
            return;
        }
        let waiting = self.statements.over_budget.clone();
        let keys = || effect.changes.iter().map(|change| &change.key);
        let mut changed: Vec<_> = keys().filter_map(|key| key.namespace.as_ref()).collect();
        let has_ended_stages = self
            .staged_changes()
            .any(|(_, it)| !it.phase.is_active() && it.since == at.proposed_at);
        if has_ended_stages || keys().any(|key| key.kind == Kind::Workspace) {
            changed.extend(waiting.keys());
        }
        let workspaces: BTreeSet<_> =
            changed.iter().map(|it| self.workspace_of(it).cloned()).collect_tree();
        for workspace in workspaces {
            let unowned =
                || waiting.keys().filter(|it| !self.is_owned(it)).map(Into::into).collect();
            let patterns = workspace.map_or_else(unowned, |it| self.namespaces_of(&it).to_vec());
            let mut refusals = 0;
            for (key, cluster) in matching(&waiting, &patterns).flat_map(|it| it.keys()) {
                let Some(claim) = self.statements.claim(cluster, key) else { continue };
                let has_room =
                    claim.statement.staged.is_none() || self.check_staged_room(&[key]).is_ok();
                if has_room && self.check_stated_budget(&claim.statement).is_ok() {
                    effect.absorb(self.apply_statement(cluster, claim.statement.clone(), at));
                } else {
                    refusals += 1;
                }
                if refusals == limits::BUDGET_RETRIES_MAX {
                    break;
                }
            }
        }
    }
}

impl Statements {
    pub(super) fn index_budget(
        &mut self,
        key: &Key,
        cluster: &ClusterName,
        before: Option<&Claim>,
        after: Option<&Claim>,
    ) {
        let Some(namespace) = &key.namespace else { return };
        let sums = &mut self.by_cluster.get_or_default(cluster).by_namespace;
        let (count, bytes) = sums.get_or_default(namespace);
        *count = *count + usize::from(after.is_some()) - usize::from(before.is_some());
        *bytes = *bytes + after.map_or(0, |it| it.bytes) - before.map_or(0, |it| it.bytes);
        if *count == 0 {
            sums.remove(namespace);
        }
        let claim = (key.clone(), cluster.clone());
        if after.is_some_and(|it| it.is_over_budget) {
            self.over_budget.get_or_default(namespace).insert(claim, ());
        } else if let Some(waiting) = self.over_budget.get_mut(namespace) {
            waiting.remove(&claim);
            if waiting.is_empty() {
                self.over_budget.remove(namespace);
            }
        }
    }
}
