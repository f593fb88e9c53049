//! The rules of an AuthorizationPolicy.

use rialto_types::resource::route::is_normalized_path;
use serde_json::{Value, json};

use super::callers::Callers;
use crate::input::Field;
use crate::istio::mesh::Mesh;
use crate::output::non_empty;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Allow,
    Deny,
}

/// One source of a rule, with the rule's operations and claims. An empty list matches everything.
#[derive(Debug, Clone, Default)]
pub(super) struct Rule<'a> {
    source: Source,
    to: Vec<Operation<'a>>,
    claims: Vec<Value>,
}

#[derive(Debug, Clone, Default)]
struct Source {
    /// `null` for every caller.
    from: Value,
    callers: Vec<Callers>,
    /// The values of `requestPrincipals`.
    users: Vec<String>,
    /// It matches only requests without a valid token.
    is_tokenless: bool,
}

#[derive(Debug, Clone)]
struct Operation<'a> {
    field: Field<'a>,
    methods: Vec<String>,
    paths: Vec<String>,
    /// `/a` for each `/a/*`, which in Istio does not match it.
    bare_prefixes: Vec<String>,
}

const NARROWED: &str = "allows nothing, because it has a condition that is refused or never holds";
const WIDENED: &str = "denies more: its refused conditions count as met";

pub(super) fn read<'a>(field: Field<'a>, action: Action, mesh: &Mesh<'_>) -> Vec<Rule<'a>> {
    let (from, to, when) = (field.get("from"), field.get("to"), field.get("when"));
    let sources = alternatives(from, action, |it| read_source(it.get("source"), action, mesh));
    let operations = alternatives(to, action, |it| read_operation(it.get("operation"), action));
    let claims: Vec<_> = when.items().into_iter().filter_map(|it| read_claim(it, action)).collect();
    let is_valid = field.is_clean_except(&["from", "to"]) && !from.is_refused() && !to.is_refused();
    if !is_valid {
        field.approximate(if action == Action::Allow { NARROWED } else { WIDENED });
    }
    let (Some(mut sources), Some(to), true) =
        (sources, operations, is_valid || action == Action::Deny)
    else {
        return Vec::new();
    };
    if sources.is_empty() {
        sources.push(Source::default());
    }
    let is_total = to.iter().any(|it| it.methods.is_empty() && it.paths.is_empty());
    let to = if is_total { Vec::new() } else { to };
    let rule = |source| Rule { source, to: to.clone(), claims: claims.clone() };
    sources.into_iter().map(rule).collect()
}

/// Reads the entries of `from` or `to`; `None` if it has some and none is left.
fn alternatives<'a, T>(
    list: Field<'a>,
    action: Action,
    read: impl Fn(Field<'a>) -> Option<T>,
) -> Option<Vec<T>> {
    let convert = |entry: &Field<'a>| {
        let value = read(*entry);
        let is_clean = entry.is_clean();
        match action {
            Action::Allow if value.is_none() || !is_clean => entry.approximate(NARROWED),
            Action::Deny if !is_clean => entry.approximate(WIDENED),
            Action::Allow | Action::Deny => {}
        }
        value.filter(|_| is_clean || action == Action::Deny)
    };
    let entries = list.items();
    let converted: Vec<_> = entries.iter().filter_map(convert).collect();
    (entries.is_empty() || !converted.is_empty()).then_some(converted)
}

/// Converts a condition's values; an empty result is no condition. If a value has no equivalent,
/// an ALLOW rule does without the value, and a DENY rule without the condition.
fn values<T>(
    list: Field<'_>,
    action: Action,
    convert: impl Fn(Field<'_>, &str) -> Option<Vec<T>>,
) -> Vec<T> {
    let items = list.items();
    let converted: Vec<_> = items.iter().map(|it| convert(*it, &it.text()?)).collect();
    let is_lost = match action {
        Action::Allow => !items.is_empty() && converted.iter().all(Option::is_none),
        Action::Deny => converted.iter().any(Option::is_none),
    };
    if is_lost {
        list.refuse("has a value that Rialto cannot match, or a principal of another trust domain");
        return Vec::new();
    }
    for (item, _) in items.iter().zip(&converted).filter(|(_, it)| it.is_none()) {
        item.leave_out("Rialto cannot match this value, so the rule does not allow it");
    }
    converted.into_iter().flatten().flatten().collect()
}

fn read_source(field: Field<'_>, action: Action, mesh: &Mesh<'_>) -> Option<Source> {
    let options = mesh.options;
    let is_own = |domain: &str| {
        action == Action::Deny
            || domain == "cluster.local"
            || options.trust_domains.iter().any(|it| it == domain)
    };
    let list = |key: &str, read: &dyn Fn(&str) -> Option<Callers>| {
        non_empty(values(field.get(key), action, |_, text| Some(vec![read(text)?])))
    };
    let lists = [
        list("principals", &|text| Callers::of_principal(text, is_own)),
        list("namespaces", &Callers::of_namespace),
        list("serviceAccounts", &Callers::of_account),
    ];
    let callers = lists.into_iter().flatten().reduce(|one, two| {
        one.iter().flat_map(|one| two.iter().filter_map(|two| one.intersect(two))).collect()
    });
    let mut source = Source::default();
    match action {
        Action::Allow => source.users = field.get("requestPrincipals").texts(),
        Action::Deny => {
            let absent = field.get("notRequestPrincipals");
            match &absent.texts()[..] {
                [] => {}
                [any] if any == "*" => source.is_tokenless = true,
                _ => absent.refuse("only `*` is converted"),
            }
        }
    }
    let Some(callers) = callers else { return Some(source) };
    if action == Action::Allow && options.clusters.is_empty() {
        return field
            .refused("pass `--cluster` for each cluster of the mesh whose callers it means");
    }
    let mut identities: Vec<_> = callers.iter().map(Callers::identity).collect();
    for gateway in &mesh.gateways {
        let names = |it: &Callers| match action {
            Action::Allow => it.is_gateway(gateway, mesh),
            Action::Deny => it.may_be_gateway(gateway, mesh),
        };
        if callers.iter().any(names) {
            let (namespace, name) = (&gateway.object.namespace, &gateway.name);
            identities.push(format!("spiffe://*/ns/{namespace}/gateway/{name}"));
        }
    }
    let clusters = (action == Action::Allow).then_some(&options.clusters);
    let from = json!([{ "identities": non_empty(identities)?, "clusters": clusters }]);
    Some(Source { from, callers, ..source })
}

fn read_operation(field: Field<'_>, action: Action) -> Option<Operation<'_>> {
    let mut methods = values(field.get("methods"), action, |_, text| {
        let is_method = !text.is_empty() && text.bytes().all(|it| it.is_ascii_uppercase());
        (is_method || text == "*").then(|| vec![text.to_owned()])
    });
    let converted = values(field.get("paths"), action, |item, text| read_path(item, text, action));
    let (mut paths, bare): (Vec<_>, Vec<_>) = converted.into_iter().unzip();
    if methods.iter().any(|it| it == "*") {
        methods.clear();
        // Only HTTP has a method.
        paths.extend(paths.is_empty().then(|| "/*".to_owned()));
    }
    let bare_prefixes = bare.into_iter().flatten().collect();
    Some(Operation { field: field.get("paths"), methods, paths, bare_prefixes })
}

/// Our paths for one of Istio's, each with the path that only ours matches.
fn read_path(item: Field<'_>, text: &str, action: Action) -> Option<Vec<(String, Option<String>)>> {
    if matches!(text, "*" | "/*") {
        return Some(vec![("/*".into(), None)]);
    }
    let start = text.strip_suffix('*').unwrap_or(text);
    let is_plain = !start.contains(['*', '{', '%', '?', '#', ';']) && is_normalized_path(start);
    if !start.starts_with('/') || !is_plain {
        return None;
    }
    let (parent, last) = start.rsplit_once('/')?;
    Some(vec![match action {
        _ if start == text => (text.into(), None),
        Action::Allow if last.is_empty() => (text.into(), Some(parent.into())),
        Action::Allow => {
            item.approximate(format!("allows only `{start}` and `{start}/*`"));
            (format!("{start}/*"), None)
        }
        Action::Deny => {
            item.approximate(format!("denies `{parent}/*`, because Rialto matches whole segments"));
            (format!("{parent}/*"), None)
        }
    }])
}

fn read_claim(condition: Field<'_>, action: Action) -> Option<Value> {
    let key = condition.get("key").text().unwrap_or_default();
    let name = key.strip_prefix("request.auth.claims[").and_then(|it| it.strip_suffix(']'));
    let Some(name) = name else {
        return condition.refused("of all conditions, only `request.auth.claims` is converted");
    };
    if matches!(name, "scp" | "permission") {
        let splitter = if name == "scp" { "Rialto" } else { "Istio" };
        return condition.refused(format!("only {splitter} splits the claim `{name}` at spaces"));
    }
    let name = name.replace("][", ".");
    if name.contains('.') {
        condition.get("key").approximate(format!(
            "`{name}` means the claim with that name, or else a nested one; check that the \
             issuer's tokens have only one of them"
        ));
    }
    let exact = |_: Field<'_>, text: &str| (!text.contains('*')).then(|| vec![text.to_owned()]);
    let values = non_empty(values(condition.get("values"), action, exact));
    let values = values.or_else(|| condition.refused("needs `values` without wildcards"))?;
    Some(json!({ "name": name, "values": values }))
}

impl Rule<'_> {
    /// The rule that matches every call.
    pub(super) fn all() -> Self {
        Self::default()
    }

    /// The callers by name; `None` if there may be others.
    pub(super) fn callers(&self) -> Option<Vec<String>> {
        non_empty(self.source.callers.iter().map(Callers::label).collect::<Option<_>>()?)
    }

    /// DENY rules for the paths `/a` that this rule's `/a/*` allows, and none of `all` did.
    pub(super) fn bare_prefixes(&self, all: &[&Rule<'_>]) -> Vec<Value> {
        let mut rules = Vec::new();
        for operation in &self.to {
            let is_new = |path: &&String| !all.iter().any(|it| it.allows(self, operation, path));
            let paths = operation.bare_prefixes.iter().filter(is_new).collect();
            let Some(paths) = non_empty::<&String>(paths) else { continue };
            operation.field.approximate(
                "Rialto's `/a/*` also matches `/a`, so a DENY policy keeps these callers from \
                 `/a`, `/a/`, and ports without HTTP; list `/a` too to avoid that",
            );
            let to = json!({ "methods": non_empty(operation.methods.clone()), "paths": paths });
            rules.push(json!({ "from": self.source.from, "to": [to] }));
        }
        rules
    }

    /// Whether this rule allowed `path` to everybody for whom `other` has `operation`.
    fn allows(&self, other: &Rule<'_>, operation: &Operation<'_>, path: &str) -> bool {
        let has_callers = (self.source.from.is_null() || self.source.from == other.source.from)
            && (self.source.users.is_empty() || self.source.users == other.source.users)
            && (self.claims.is_empty() || self.claims == other.claims);
        let covers = |wanted: &String| match wanted.strip_suffix('*') {
            Some(prefix) => path.starts_with(prefix),
            None => wanted == path,
        };
        let has_request = |own: &Operation<'_>| {
            (own.methods.is_empty() || own.methods == operation.methods)
                && (own.paths.is_empty() || own.paths.iter().any(covers))
        };
        has_callers && (self.to.is_empty() || self.to.iter().any(has_request))
    }

    fn to_json(&self, action: Action, claims: Vec<Value>) -> Value {
        let operation = |it: &Operation<'_>| {
            let (methods, paths) = (non_empty(it.methods.clone()), non_empty(it.paths.clone()));
            json!({ "methods": methods, "paths": paths })
        };
        let from = match action {
            Action::Allow if self.source.from.is_null() => json!([{ "everybody": true }]),
            Action::Allow | Action::Deny => self.source.from.clone(),
        };
        let to = non_empty(self.to.iter().map(operation).collect());
        json!({ "from": from, "to": to, "claims": non_empty(claims) })
    }

    /// This ALLOW rule for the tokens of one issuer; `None` if it names only other users.
    fn for_issuer(&self, issuer: &str) -> Option<Value> {
        let users = &self.source.users;
        let own = users.iter().filter_map(|it| it.strip_prefix(issuer)?.strip_prefix('/'));
        let subjects: Vec<_> = own.collect();
        let mut claims = self.claims.clone();
        if !(users.is_empty() || users.iter().any(|it| it == "*") || subjects.contains(&"*")) {
            claims.push(json!({ "name": "sub", "values": non_empty(subjects)? }));
        }
        Some(self.to_json(Action::Allow, claims))
    }
}

/// The AccessPolicies for some rules. If the service has token `providers`, every call needs one.
pub(super) fn specs(rules: &[Rule<'_>], action: Action, providers: Option<&[Value]>) -> Vec<Value> {
    let name = if action == Action::Allow { "ALLOW" } else { "DENY" };
    let spec = |jwt: Option<&Value>, rules: Vec<Value>| {
        Some(json!({ "action": name, "jwt": jwt, "rules": non_empty(rules)? }))
    };
    let mut specs = Vec::new();
    match (action, providers) {
        (Action::Allow, Some(providers)) => specs.extend(providers.iter().filter_map(|provider| {
            let issuer = provider["issuer"].as_str().unwrap_or_default();
            spec(Some(provider), rules.iter().filter_map(|it| it.for_issuer(issuer)).collect())
        })),
        // Without a RequestAuthentication, Istio's requests have neither a user nor claims.
        (Action::Allow, None) => {
            let plain =
                rules.iter().filter(|it| it.claims.is_empty() && it.source.users.is_empty());
            specs.extend(spec(None, plain.map(|it| it.to_json(action, Vec::new())).collect()));
        }
        (Action::Deny, _) => {
            let provider = providers.and_then(<[Value]>::first);
            let needed = rules.iter().filter(|it| !(it.source.is_tokenless && providers.is_some()));
            let (claimed, plain): (Vec<_>, Vec<_>) =
                needed.partition(|it| !it.claims.is_empty() && provider.is_some());
            specs.extend(spec(None, plain.iter().map(|it| it.to_json(action, vec![])).collect()));
            let claimed = claimed.iter().map(|it| it.to_json(action, it.claims.clone()));
            specs.extend(spec(provider, claimed.collect()));
        }
    }
    if specs.is_empty() && action == Action::Allow {
        specs.push(json!({ "action": name }));
    }
    specs
}
