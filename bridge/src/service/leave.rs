//! Permanently removes a node from the control plane.

use rialto_core::state::command::Action;
use rialto_core::{liveness, members, upgrade};
use rialto_types::api::MemberRemoved;
use rialto_types::error::{Code, Problem};
use rialto_types::id::InstanceId;
use rialto_wire::rest::WriteContext;

use super::{ApiResult, NodeService, membership_problem};
use crate::raft::{MemberId, MembershipChange, MembershipError};

impl NodeService {
    /// Changes the Raft membership first, then the state. After a failure between the two,
    /// repeating the request completes the removal.
    pub(super) async fn remove_member(
        &self,
        name: InstanceId,
        context: WriteContext,
    ) -> ApiResult<MemberRemoved> {
        self.catch_up().await?;
        let gathered = self.gather().await;
        let known = self.members.all();
        members::check_removal(&liveness::member_statuses(&known, &gathered.members), &name)?;
        let member = known.into_iter().find(|known| known.name == name);
        let member = member.and_then(|known| MemberId::new(known.raft_id));
        let member = member.ok_or_else(|| Problem::new(Code::NotFound, name.to_string()))?;
        if name == self.id {
            return Err(Problem::new(
                Code::InUse,
                format!("{name} is the node that received this request"),
            )
            .with_subject(format!("member {name}"))
            .with_hint("send it to another node with `--server`"));
        }
        let mut staying = self.members.formats().await;
        staying.retain(|member| member.id != name);
        let action = Action::RemoveMember { name: name.clone() };
        let repair = upgrade::repair(&action, self.store.format(), &staying)?;
        if !context.dry_run {
            match self.forward.change(MembershipChange::Remove(member)).await {
                Ok(_) | Err(MembershipError::NotMember(_)) => {}
                Err(error) => return Err(membership_problem(&error)),
            }
            self.commit_repair(action, &repair, context).await?;
        }
        let revision = self.store.read().revision();
        Ok(MemberRemoved { id: name, revision, warnings: repair.warnings })
    }
}
