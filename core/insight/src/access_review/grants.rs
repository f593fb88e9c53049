//! `can-i` and `who-can`.

use std::fmt;

use rialto_control::rbac::{Grant, Permissions, api_token, has_stale_token};
use rialto_control::state::State;
use rialto_types::api::access_review::{
    AccessDecision, CanIQuery, PermissionHolder, WhoCan, WhoCanQuery,
};
use rialto_types::error::{Code, Problem};
use rialto_types::id::Timestamp;
use rialto_types::object::{Kind, Permission, Resource, RoleKind, Spec};
use rialto_types::ordered::SharedSort as _;
use rialto_types::rbac::{Location, Subject, UserInfo, Verb};

use super::Reviewer;
use super::grantors::applies_in;
use crate::limits;

/// A permission at a location, or anywhere.
#[derive(Debug)]
struct Question {
    permission: Permission,
    location: Option<Location>,
}

impl Question {
    /// Some permissions count only in the whole federation, wherever the user asks for them.
    fn new(verb: Verb, kind: RoleKind, location: Option<&Location>) -> Self {
        let is_global = match kind {
            RoleKind::Federation | RoleKind::AuditLog => true,
            RoleKind::Object(kind) => {
                verb != Verb::Read && matches!(kind, Kind::Tenant | Kind::Workspace | Kind::Role)
            }
        };
        let location = if is_global { Some(Location::FEDERATION) } else { location.cloned() };
        Self { permission: Permission { verb, kind }, location }
    }

    fn is_allowed_by(&self, state: &State, grant: &Grant) -> bool {
        match &self.location {
            Some(location) => grant.allows(state, self.permission, location),
            None => {
                grant.permissions.contains(&self.permission)
                    && applies_in(self.permission, &grant.scope)
            }
        }
    }
}

impl fmt::Display for Question {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.location {
            Some(location) => write!(f, "{} in {location}", self.permission),
            None => write!(f, "{} anywhere", self.permission),
        }
    }
}

impl Reviewer<'_> {
    pub fn can_i(&self, query: &CanIQuery, now: Timestamp) -> Result<AccessDecision, Problem> {
        let question = Question::new(query.verb, query.kind, query.location.as_ref());
        let other = self.permissions_of_other(query, now)?;
        let Permissions { actor, grants, .. } = other.as_ref().unwrap_or(&self.permissions);
        if let Some(grant) = grants.iter().find(|it| question.is_allowed_by(self.state, it)) {
            let reason = grant.to_string();
            return Ok(AccessDecision { allowed: true, reason, grantors: Vec::new() });
        }
        let is_partial = other.is_some() && !self.reads_all_grants();
        let which = if is_partial { " that you may read" } else { "" };
        let mut reason = format!("no grant of {actor}{which} allows {question}");
        if other.is_some() && actor.starts_with("user:") && query.groups.is_none() {
            reason.push_str("; the user's groups count only if you name them with `--as-group`");
        }
        let grantors = self.grantors(question.permission, question.location.as_ref());
        Ok(AccessDecision { allowed: false, reason, grantors })
    }

    /// The grants of the subject in `as`, as far as the user may read them.
    fn permissions_of_other(
        &self,
        query: &CanIQuery,
        now: Timestamp,
    ) -> Result<Option<Permissions>, Problem> {
        let Some(actor) = query.subject.clone() else {
            let problem = Problem::new(Code::BadQuery, "`groups` needs `as`").with_field("groups");
            return if query.groups.is_some() { Err(problem) } else { Ok(None) };
        };
        let groups = query.groups.iter().flat_map(|groups| groups.split(','));
        let groups = groups.filter(|group| !group.is_empty()).map(str::to_owned).collect();
        let mut user = UserInfo { actor, groups, token_revision: None };
        let kind = if user.token_name().is_some() { Kind::ApiToken } else { Kind::RoleBinding };
        self.permissions.check(self.state, Permission::new(Verb::Read, kind), None)?;
        if let Some(name) = user.token_name() {
            let token = api_token(self.state, name);
            user.token_revision = token.and_then(|(token, _)| token.metadata.resource_version);
            user.groups.clear();
        } else if let Err(error) = user.actor.parse::<Subject>() {
            return Err(Problem::new(Code::BadQuery, error.to_string()).with_field("as"));
        }
        let mut permissions = Permissions::of(self.state, &user);
        let is_valid = !has_stale_token(self.state, &user, now);
        let is_readable = |grant: &Grant| {
            grant.source.as_ref().is_none_or(|key| self.permissions.may_read(self.state, key))
        };
        permissions.grants.retain(|grant| is_valid && is_readable(grant));
        Ok(Some(permissions))
    }

    fn reads_all_grants(&self) -> bool {
        let reads = |kind| self.permissions.holds_everywhere(Permission::new(Verb::Read, kind));
        reads(Kind::RoleBinding) && reads(Kind::ApiToken)
    }

    /// Today's permissions decide which grants the user sees, also of an earlier revision.
    pub fn who_can(&self, query: &WhoCanQuery, now: Timestamp) -> Result<WhoCan, Problem> {
        let question = Question::new(query.verb, query.kind, query.location.as_ref());
        let past = query.at.map(|at| self.state.objects_at(at)).transpose()?;
        let then = past.as_ref().unwrap_or(self.state);
        let mut notes = self.notes(&question);
        let mut kinds = vec![Kind::RoleBinding, Kind::ApiToken];
        if let Some(Err(problem)) = query.at.map(|at| self.state.check_retained(Kind::ApiToken, at))
        {
            notes.push(format!("API tokens are left out: {}", problem.detail));
            kinds.pop();
        }
        let time = query.at.map_or(now, |at| self.state.time_at(at));
        let sources = kinds.into_iter().flat_map(|kind| then.resources(kind));
        let mut holders = Vec::new();
        for source in sources.filter(|it| self.permissions.may_read_version(self.state, it)) {
            let grant = Grant::of(then, source).filter(|it| question.is_allowed_by(then, it));
            let Some(grant) = grant else { continue };
            holders.extend(subjects_at(source, time).into_iter().map(|it| holder(it, &grant)));
        }
        holders.shared_sort_by(|a, b| a.subject.cmp(&b.subject));
        if holders.len() > limits::REVIEW_HOLDERS_MAX {
            notes.push(format!("{} more are left out", holders.len() - limits::REVIEW_HOLDERS_MAX));
            holders.truncate(limits::REVIEW_HOLDERS_MAX);
        }
        let admin = Permissions::of(then, &UserInfo::admin());
        holders.extend(admin.grants.iter().map(|grant| holder(admin.actor.clone(), grant)));
        Ok(WhoCan { revision: then.revision(), holders, notes })
    }

    fn notes(&self, question: &Question) -> Vec<String> {
        let mut notes = Vec::new();
        if !self.reads_all_grants() {
            notes.push("role bindings and tokens that you may not read are left out".into());
        }
        if question.permission == Permission::new(Verb::Write, Kind::ServiceExport) {
            notes.push("an agent that no RoleBinding names may export every namespace".into());
        }
        notes
    }
}

/// Whom a RoleBinding names, or an API token itself if it had not expired.
fn subjects_at(source: &Resource, time: Timestamp) -> Vec<String> {
    if let Spec::RoleBinding(binding) = &source.spec {
        return binding.subjects.iter().map(ToString::to_string).collect();
    }
    let is_valid = matches!(&source.spec, Spec::ApiToken(token) if time < token.expires_at);
    is_valid.then(|| format!("token:{}", source.metadata.name)).into_iter().collect()
}

fn holder(subject: String, grant: &Grant) -> PermissionHolder {
    PermissionHolder {
        subject,
        role: grant.role.clone(),
        scope: grant.scope.clone(),
        source: grant.source.clone(),
        reason: grant.to_string(),
    }
}
