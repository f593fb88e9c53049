//! Decides whether the claims of an OpenID Connect ID token are acceptable, and whom they name.
//!
//! The caller has verified the signature. The rules are those of OpenID Connect Core 1.0, 3.1.3.7.

use std::collections::BTreeSet;

use rialto_types::id::Timestamp;
use rialto_types::ordered::CollectTree as _;
use rialto_types::rbac::{Subject, UserInfo};
use serde_json::{Map, Value};

use crate::limits;

pub type Claims = Map<String, Value>;

/// What an ID token must match.
#[derive(Debug, Clone, Copy)]
pub struct Expected<'a> {
    pub issuer: &'a str,
    pub client_id: &'a str,
    /// Only the authorization code flow has one.
    pub nonce: Option<&'a str>,
}

/// The claims that hold the user's name and groups.
#[derive(Debug, Clone, Copy)]
pub struct ClaimMapping<'a> {
    pub username: &'a str,
    pub groups: &'a str,
}

/// Why the claims are refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ClaimError {
    #[error("the claim `{0}` is missing or not valid")]
    Missing(String),
    #[error("the ID token is from another issuer than `oidc.issuer`")]
    Issuer,
    #[error("the ID token is for another client than `oidc.clientId`")]
    Audience,
    #[error("the ID token was issued to another party (`azp`) than `oidc.clientId`")]
    AuthorizedParty,
    #[error("the ID token belongs to another sign-in (`nonce`)")]
    Nonce,
    #[error("the ID token expired at {0}; compare the clocks of this node and the provider")]
    Expired(Timestamp),
    #[error("the ID token is valid from {0}; compare the clocks of this node and the provider")]
    NotYetValid(Timestamp),
    #[error("the provider's responses name different users (`sub`)")]
    Subject,
    #[error("the provider has not verified the user's email address (`email_verified`)")]
    EmailNotVerified,
    #[error("the user has too many groups; let the provider send only those that Rialto needs")]
    TooManyGroups,
}

pub fn check_id_token(
    claims: &Claims,
    expected: Expected<'_>,
    now: Timestamp,
) -> Result<(), ClaimError> {
    let text = |name: &str| claims.get(name).and_then(Value::as_str);
    if text("iss") != Some(expected.issuer) {
        return Err(ClaimError::Issuer);
    }
    let audiences = strings(claims.get("aud"));
    if !audiences.contains(expected.client_id) {
        return Err(ClaimError::Audience);
    }
    let needs_party = audiences.len() > 1 || claims.contains_key("azp");
    if needs_party && text("azp") != Some(expected.client_id) {
        return Err(ClaimError::AuthorizedParty);
    }
    if expected.nonce.is_some() && text("nonce") != expected.nonce {
        return Err(ClaimError::Nonce);
    }
    let expires = time(claims, "exp")?;
    if expires.age(now) > limits::OIDC_CLOCK_SKEW_MAX {
        return Err(ClaimError::Expired(expires));
    }
    let issued = time(claims, "iat")?;
    let valid_from =
        if claims.contains_key("nbf") { issued.max(time(claims, "nbf")?) } else { issued };
    if now.age(valid_from) > limits::OIDC_CLOCK_SKEW_MAX {
        return Err(ClaimError::NotYetValid(valid_from));
    }
    subject(claims).map(drop)
}

/// The provider's permanent identifier of the user.
pub fn subject(claims: &Claims) -> Result<&str, ClaimError> {
    let subject = claims.get("sub").and_then(Value::as_str).filter(|it| !it.is_empty());
    subject.ok_or_else(|| ClaimError::Missing("sub".into()))
}

/// Adds the claims of the UserInfo endpoint to those of an ID token, which take precedence.
pub fn merge(id_token: Claims, mut user_info: Claims) -> Result<Claims, ClaimError> {
    if subject(&id_token)? != subject(&user_info)? {
        return Err(ClaimError::Subject);
    }
    user_info.extend(id_token);
    Ok(user_info)
}

impl ClaimMapping<'_> {
    /// Whether the claims make a request to the UserInfo endpoint unnecessary.
    pub fn is_complete(self, claims: &Claims) -> bool {
        find(claims, self.username).is_some() && find(claims, self.groups).is_some()
    }

    /// Whether the claims say nothing about the user. Providers leave out an empty list of groups,
    /// so a name without groups does say that there are none.
    pub fn is_absent(self, claims: &Claims) -> bool {
        find(claims, self.username).is_none() && find(claims, self.groups).is_none()
    }

    /// Leaves out groups that no RoleBinding could name.
    pub fn user(self, claims: &Claims) -> Result<UserInfo, ClaimError> {
        let name = find(claims, self.username).and_then(Value::as_str).unwrap_or_default();
        let actor = format!("user:{name}");
        if actor.parse::<Subject>().is_err() {
            return Err(ClaimError::Missing(self.username.into()));
        }
        // As in Kubernetes, a provider that does not send the claim vouches for the address.
        let is_verified = claims.get("email_verified").is_none_or(|it| it == true || it == "true");
        if self.username == "email" && !is_verified {
            return Err(ClaimError::EmailNotVerified);
        }
        let groups = strings(find(claims, self.groups)).into_iter();
        let groups = groups.filter(|name| format!("group:{name}").parse::<Subject>().is_ok());
        let groups: Vec<String> = groups.map(str::to_owned).collect();
        // Entra ID replaces a long list with a reference to its own API.
        let is_elsewhere = claims.get("_claim_names").and_then(|it| it.get(self.groups)).is_some();
        if is_elsewhere || groups.iter().map(String::len).sum::<usize>() > limits::GROUPS_BYTES_MAX
        {
            return Err(ClaimError::TooManyGroups);
        }
        Ok(UserInfo { actor, groups, ..UserInfo::default() })
    }
}

/// Finds a claim by its name, or else by a path such as `realm_access.roles`. The names in a
/// path may contain dots, as in `kubernetes.io.namespace`.
pub(crate) fn find<'a>(claims: &'a Claims, name: &str) -> Option<&'a Value> {
    claims.get(name).or_else(|| {
        let mut dots = name.match_indices('.');
        dots.find_map(|(at, _)| find(claims.get(&name[..at])?.as_object()?, &name[at + 1..]))
    })
}

/// Reads a string or a list of strings.
pub(crate) fn strings(claim: Option<&Value>) -> BTreeSet<&str> {
    match claim.and_then(Value::as_array) {
        Some(list) => list.iter().filter_map(Value::as_str).collect_tree(),
        None => claim.and_then(Value::as_str).into_iter().collect_tree(),
    }
}

pub(crate) fn time(claims: &Claims, name: &str) -> Result<Timestamp, ClaimError> {
    let seconds = claims.get(name).and_then(Value::as_f64);
    let since_epoch = seconds.and_then(|it| std::time::Duration::try_from_secs_f64(it).ok());
    since_epoch.map(|it| Timestamp::default().plus(it)).ok_or(ClaimError::Missing(name.into()))
}

#[cfg(test)]
mod tests;
