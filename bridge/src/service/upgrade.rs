//! Checks which formats may be stored, and finishes an upgrade, which rules out a downgrade. The
//! rules are in `core::upgrade`.

use std::time::Instant;

use rialto_core::liveness;
use rialto_core::state::command::Action;
use rialto_core::upgrade::{self, Repair};
use rialto_types::format::Format;
use rialto_types::id::Revision;
use rialto_types::upgrade::Upgrade;
use rialto_wire::rest::WriteContext;

use super::{ApiResult, NodeService};
use crate::limits;

impl NodeService {
    pub(super) async fn check_format(&self, action: &Action) -> ApiResult<()> {
        if action.format() > self.store.format() {
            // The upgrade may just have been finished at another node.
            self.catch_up().await?;
        }
        upgrade::check_write(action, self.store.format())
    }

    pub(super) async fn upgrade(&self) -> ApiResult<Upgrade> {
        self.catch_up().await?;
        let members = self.members.formats().await;
        Ok(upgrade::status(&self.store.read(), self.store.format(), members))
    }

    pub(super) async fn finish_upgrade(&self, context: WriteContext) -> ApiResult<Upgrade> {
        let before = self.upgrade().await?;
        if before.finished {
            return Ok(before);
        }
        upgrade::check_finish(&before.members)?;
        if context.dry_run {
            return Ok(before);
        }
        let action = Action::FinishUpgrade { format: Format::CURRENT };
        self.commit_unchecked(context.actor, context.reason, action).await?;
        let after = self.upgrade().await?;
        Ok(Upgrade { warnings: self.wait_for_all_nodes(after.revision).await, ..after })
    }

    /// Waits until all nodes have applied `revision`, and returns a warning for each late one. A
    /// node reports its applied index only after writing its snapshot.
    async fn wait_for_all_nodes(&self, revision: Revision) -> Vec<String> {
        let began = Instant::now();
        loop {
            let gathered = self.gather().await;
            let mut late = liveness::member_statuses(&self.members.all(), &gathered.members);
            late.retain(|member| member.applied < Some(revision.index));
            if late.is_empty() || began.elapsed() >= limits::UPGRADE_STORED_TIMEOUT {
                let text = "has not stored it yet: start it with this release only";
                return late.iter().map(|member| format!("{} {text}", member.id)).collect();
            }
            tokio::time::sleep(limits::RAFT_LEADER_RETRY_DELAY).await;
        }
    }

    pub(super) async fn commit_repair(
        &self,
        action: Action,
        repair: &Repair,
        context: WriteContext,
    ) -> ApiResult<()> {
        for action in repair.first.clone().into_iter().chain([action]) {
            self.commit_unchecked(context.actor.clone(), context.reason.clone(), action).await?;
        }
        Ok(())
    }
}
