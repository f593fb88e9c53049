//! The part of the state that decides who is signed in, and which grants they have.

use rialto_types::map::Map;
use rialto_types::object::{Kind, Resource};

use super::oidc::OidcSession;
use super::sessions::{RevokedByActor, RevokedSessions};
use crate::state::objects::Name;
use crate::state::{CowArc, State};

/// While this stays equal, a credential can only end by expiry, and `rbac::Permissions::of` gives
/// the same result for every user. It shares its data with the state, so comparing is cheap.
#[derive(Debug, Default, PartialEq)]
pub struct AuthState {
    admin_token_hash: Option<String>,
    grants: [Map<Name, Resource>; 3],
    ended: CowArc<RevokedSessions>,
    ended_by_actor: CowArc<RevokedByActor>,
    oidc_sessions: Map<String, OidcSession>,
}

impl AuthState {
    pub fn of(state: &State) -> Self {
        let kinds = [Kind::Role, Kind::RoleBinding, Kind::ApiToken];
        Self {
            admin_token_hash: state.federation().map(|it| it.admin_token_hash.clone()),
            grants: kinds.map(|kind| state.objects.by_name(kind).clone()),
            ended: state.ended.clone(),
            ended_by_actor: state.ended_by_actor.clone(),
            oidc_sessions: state.oidc_sessions.clone(),
        }
    }
}
