//! Evaluates the policies of one action, including the tokens that they need.

use rialto_types::id::ResourceName;
use rialto_types::resource::policy::{AccessAction, JwtProvider};
use rialto_types::snapshot::{AccessEntry, CompiledPolicy, CompiledRule};

use super::{CallerInfo, Operation, rule_matches};
use crate::jwt::{TokenError, claims_match};

/// A policy's name, and the index of one of its rules.
pub(super) type RuleRef<'a> = (&'a ResourceName, usize);

pub(super) enum RuleMatch<'a> {
    Matched(RuleRef<'a>),
    /// No rule matches, but this one might if the call had a valid token.
    NeedsToken(RuleRef<'a>, TokenError),
    /// The token is valid, but no rule matches its claims.
    OtherClaims,
    Unmatched,
}

/// Finds the first matching rule in the policies with this action.
pub(super) fn first_match<'a>(
    entry: &'a AccessEntry,
    action: AccessAction,
    caller: &CallerInfo,
    operation: &Operation<'_>,
) -> RuleMatch<'a> {
    let mut needs_token: Option<(RuleRef<'a>, TokenError)> = None;
    let mut has_valid_token = false;
    for policy in entry.policies.iter().filter(|policy| policy.action == action) {
        match match_policy(policy, caller, operation) {
            RuleMatch::Matched(by) => return RuleMatch::Matched(by),
            RuleMatch::NeedsToken(by, error) => {
                if needs_token.is_none_or(|(_, known)| known < error) {
                    needs_token = Some((by, error));
                }
            }
            RuleMatch::OtherClaims => has_valid_token = true,
            RuleMatch::Unmatched => {}
        }
    }
    match needs_token {
        // One ALLOW policy that accepts the token is enough, but every DENY policy must accept it.
        _ if has_valid_token && action == AccessAction::Allow => RuleMatch::OtherClaims,
        Some((by, error)) => RuleMatch::NeedsToken(by, error),
        None => RuleMatch::Unmatched,
    }
}

/// The issuers whose claims may be copied to headers. An ALLOW policy vouches for a token only if
/// one of its rules matches, because the rules may be what excludes other applications' tokens.
pub fn vouching_providers<'a>(
    entry: &'a AccessEntry,
    caller: &CallerInfo,
    operation: &Operation<'_>,
) -> impl Iterator<Item = &'a JwtProvider> {
    entry.policies.iter().filter_map(|policy| {
        let provider = policy.jwt.as_deref().filter(|it| !it.claims_to_headers.is_empty())?;
        let is_matched = matches!(match_policy(policy, caller, operation), RuleMatch::Matched(_));
        (is_matched || policy.action == AccessAction::Deny).then_some(provider)
    })
}

fn match_policy<'a>(
    policy: &'a CompiledPolicy,
    caller: &CallerInfo,
    operation: &Operation<'_>,
) -> RuleMatch<'a> {
    let CompiledPolicy { name, action, rules, jwt } = policy;
    let selects = |rule: &CompiledRule| rule_matches(rule, *action, caller, operation);
    let Some(first) = rules.iter().position(selects) else { return RuleMatch::Unmatched };
    let Some(provider) = jwt else { return RuleMatch::Matched((name, first)) };
    let http = operation.http.ok_or(TokenError::NotHttp);
    let claims = match http.and_then(|http| http.token.claims(provider)) {
        Ok(Some(claims)) => claims,
        Ok(None) if *action == AccessAction::Allow => return RuleMatch::Matched((name, first)),
        Ok(None) => return RuleMatch::OtherClaims,
        Err(error) => return RuleMatch::NeedsToken((name, first), error),
    };
    let rule = rules.iter().position(|rule| claims_match(&rule.claims, &claims) && selects(rule));
    rule.map_or(RuleMatch::OtherClaims, |rule| RuleMatch::Matched((name, rule)))
}
