//! The kinds of requests and tokens that a service's rules tell apart, and their names.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use rialto_routing::choose::HttpRequest;
use rialto_routing::jwt::{BearerToken, TokenError, VerifiedClaims};
use rialto_routing::oidc::Claims;
use rialto_types::resource::policy::{AccessAction, ClaimMatch, JwtProvider};
use rialto_types::snapshot::CompiledPolicy;
use rialto_types::text::abbreviate;

use crate::access_review::samples::{Examples, UNNAMED};
use crate::limits;

/// Names of claims, each with one value.
type ClaimSet<'a> = BTreeSet<(&'a str, &'a str)>;

pub(super) struct TokenClass<'a> {
    provider: &'a JwtProvider,
    audience: Option<&'a str>,
    claims: Rc<Claims>,
    /// Describes the token without its claims.
    origin: String,
    text: String,
}

impl<'a> TokenClass<'a> {
    fn new(provider: &'a JwtProvider, audience: Option<&'a str>, set: &ClaimSet<'_>) -> Self {
        let mut values: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        set.iter().for_each(|(name, value)| values.entry(name).or_default().push(value));
        let claims = values.into_iter().map(|(name, values)| (name.to_owned(), values.into()));
        let origin = format!(
            " with a token from {} for {}",
            provider.issuer,
            audience.unwrap_or("no audience")
        );
        let whose = set.iter().map(|(name, value)| format!(" whose {name} has {value}"));
        let text = format!("{origin}{}", whose.collect::<Vec<_>>().join(" and"));
        Self { provider, audience, claims: Rc::new(claims.collect()), origin, text }
    }
}

impl VerifiedClaims for TokenClass<'_> {
    fn claims(&self, provider: &JwtProvider) -> Result<Rc<Claims>, TokenError> {
        let [own, wanted] =
            [self.provider, provider].map(|it| (&it.issuer, &it.jwks_uri, &it.jwks));
        let is_valid = own == wanted && provider.accepted_audiences().any(|it| it == self.audience);
        is_valid.then(|| self.claims.clone()).ok_or(TokenError::Issuer)
    }
}

/// A token for each audience, ALLOW rule and DENY rule. `None` if there are too many.
pub(super) fn tokens(versions: [&[CompiledPolicy]; 2]) -> Option<Vec<TokenClass<'_>>> {
    let policies = || versions.into_iter().flatten();
    let claim_sets = |action| {
        let mut sets = BTreeSet::from([ClaimSet::new()]);
        for rule in policies().filter(|it| it.action == action).flat_map(|it| &it.rules) {
            sets.extend(matching_claims(&rule.claims)?);
        }
        Some(sets)
    };
    let (allowed, denied) = (claim_sets(AccessAction::Allow)?, claim_sets(AccessAction::Deny)?);
    let mut tokens: Vec<TokenClass<'_>> = Vec::new();
    for provider in policies().filter_map(|policy| policy.jwt.as_deref()) {
        if tokens.iter().any(|token| token.provider == provider) {
            continue;
        }
        for set in allowed.iter().flat_map(|one| denied.iter().map(move |other| one | other)) {
            tokens.extend(
                provider.accepted_audiences().map(|it| TokenClass::new(provider, it, &set)),
            );
            if tokens.len() > limits::PLAN_REQUESTS_MAX {
                return None;
            }
        }
    }
    Some(tokens)
}

/// Every choice of one value for each claim.
fn matching_claims(wanted: &[ClaimMatch]) -> Option<Vec<ClaimSet<'_>>> {
    wanted.iter().try_fold(vec![ClaimSet::new()], |sets, ClaimMatch { name, values }| {
        let choices = values.iter().map(|it| ClaimSet::from([(name.as_str(), it.as_str())]));
        let extended = choices.flat_map(|choice| sets.iter().map(move |set| set | &choice));
        (sets.len() * values.len() <= limits::PLAN_REQUESTS_MAX).then(|| extended.collect())
    })
}

pub(super) enum RequestClass<'a> {
    Http {
        method: &'a str,
        path: &'a str,
        token: Option<&'a TokenClass<'a>>,
    },
    /// A connection or datagram to a port that is not HTTP.
    Opaque,
}

impl<'a> RequestClass<'a> {
    pub(super) fn all(examples: &'a Examples, tokens: &'a [TokenClass<'a>]) -> Vec<Self> {
        let mut all = Vec::new();
        for token in [None].into_iter().chain(tokens.iter().map(Some)) {
            for path in &examples.paths {
                all.extend(examples.methods.iter().map(|method| Self::Http {
                    method,
                    path,
                    token,
                }));
            }
        }
        all.extend(examples.has_opaque_port.then_some(Self::Opaque));
        all
    }

    pub(super) fn example(&self) -> Option<HttpRequest<'a>> {
        let Self::Http { method, path, token } = *self else { return None };
        let token = token.map_or(BearerToken::ABSENT, |token| BearerToken::new(token));
        Some(HttpRequest { token, ..HttpRequest::new(method, path, None, &[]) })
    }

    /// The names of the classes that include this one, widest first, and its own.
    fn names(&self) -> Vec<String> {
        let Self::Http { method, path, token } = *self else {
            return vec!["any connection".into()];
        };
        let method = if method.eq_ignore_ascii_case(UNNAMED) { "" } else { method };
        let path = path.replace(UNNAMED, "*");
        let path = if path == "/*" { "" } else { &path };
        let both = format!("{method} {path}");
        let requests = ["", method, path, both.trim()];
        let requests = requests.map(|it| if it.is_empty() { "any request" } else { it });
        let tokens = token.into_iter().flat_map(|it| [it.origin.as_str(), it.text.as_str()]);
        let tokens = [""].into_iter().chain(tokens);
        tokens.flat_map(|token| requests.map(|request| format!("{request}{token}"))).collect()
    }
}

pub(super) fn describe(gained: &[&RequestClass<'_>]) -> String {
    let own: BTreeSet<String> = gained.iter().filter_map(|it| it.names().pop()).collect();
    let widest = gained.iter().filter_map(|it| it.names().iter().find_map(|name| own.get(name)));
    abbreviate(&Vec::from_iter(widest.collect::<BTreeSet<_>>()), limits::PLAN_NAMES_MAX)
}
