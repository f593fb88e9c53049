//! The paths of Ingresses as rules.

use std::cmp::Reverse;

use serde_json::{Value, json};

use super::annotations::Settings;
use crate::input::{Field, Object};
use crate::inventory::{Inventory, ServiceKey};
use crate::matches::{Pattern, RequestMatch};
use crate::output::non_empty;

pub(super) struct IngressPath<'a> {
    field: Field<'a>,
    /// Empty for any.
    pub(super) host: String,
    path: String,
    kind: String,
    /// `None` if it is refused.
    backend: Option<Value>,
}

/// A path with its Ingress.
pub(super) type Entry<'e, 'a> = (&'a Object<'a>, &'e Settings<'a>, &'e IngressPath<'a>);

pub(super) fn read<'a>(object: &Object<'a>, inventory: &Inventory) -> Vec<IngressPath<'a>> {
    let backend = |field: Field<'_>| {
        let (name, port) =
            (field.get("service").get("name").text(), field.get("service").get("port"));
        let (number, port_name) = (port.get("number").number(), port.get("name").text());
        let key = name.and_then(|name| ServiceKey::new(&object.namespace, &name));
        let number = number.or_else(|| inventory.port(key.as_ref()?, Some(&port_name?)));
        let converted =
            key.zip(number).map(|(key, port)| json!({ "name": key.name, "port": port }));
        converted.or_else(|| {
            field.refused("expected a Service and its port; for a named port, add it to the input")
        })
    };
    let (mut paths, mut hosts) = (Vec::new(), Vec::new());
    for rule in object.spec().get("rules").items() {
        let host = rule.get("host").text().unwrap_or_default().to_lowercase();
        let fields = rule.get("http").get("paths").items();
        let is_valid = rule.is_clean_except(&["http"]);
        for field in fields {
            let path = field.get("path").text().filter(|it| !it.is_empty());
            let (path, kind) = (path.unwrap_or_else(|| "/".into()), field.get("pathType").text());
            let backend = backend(field.get("backend")).filter(|_| is_valid && field.is_clean());
            let kind = kind.unwrap_or_default();
            paths.push(IngressPath { field, host: host.clone(), path, kind, backend });
        }
        hosts.extend(is_valid.then_some(host));
    }
    let field = object.spec().get("defaultBackend");
    hosts.extend(object.spec().get("rules").items().is_empty().then(String::new));
    for host in hosts.into_iter().filter(|_| field.exists()) {
        let backend = backend(field);
        if !paths.iter().any(|it| it.host == host && it.path == "/" && it.kind != "Exact") {
            paths.push(IngressPath {
                field,
                host,
                path: "/".into(),
                kind: "Prefix".into(),
                backend,
            });
        }
    }
    // nginx tries the longest regular expression first, and a route the first.
    paths.sort_by_key(|it| Reverse(it.path.len()));
    paths
}

/// How a path matches, and the path that the backend then gets.
struct Selection {
    pattern: Pattern,
    /// `None` if the rewrite is refused.
    rewrite: Option<Value>,
    /// A regular expression for all that nginx matches, if that is more than `pattern` does, or
    /// if `pattern` has a lower precedence than in nginx.
    wider: Option<String>,
    /// False if no route can have the path; `pattern` then covers it.
    is_valid: bool,
}

fn select((_, settings, own): Entry<'_, '_>, all: &[Entry<'_, '_>]) -> Selection {
    // One such Ingress makes every path of its host a case-insensitive regular expression.
    let is_regex = all.iter().any(|(_, it, path)| path.host == own.host && it.uses_regex);
    let path = own.path.as_str();
    let segments = |path: &str| match path.trim_end_matches('/') {
        "" => Pattern::Any,
        path => Pattern::Segments(path.into()),
    };
    let is_plain = |path: &str| !path.contains(['(', '[', '*', '+', '?', '|', '$', '^', '{', '\\']);
    let stripped = path.strip_suffix("(/|$)(.*)").map(|it| (it, "/$2"));
    let stripped = stripped.or_else(|| Some((path.strip_suffix("/(.*)")?, "/$1")));
    let stripped = stripped.filter(|(start, _)| is_regex && is_plain(start));
    let pattern = match stripped {
        Some((start, _)) => segments(start),
        None if own.kind == "Exact" && is_plain(path) => Pattern::Exact(path.into()),
        None if is_plain(path) || !is_regex => segments(path),
        None => Pattern::Regex(format!("(?i)(?:{path}).*")),
    };
    let rewrite = match &settings.rewrite {
        None => Some(Value::Null),
        Some(target) if target == path => Some(Value::Null),
        Some(target) if !target.contains('$') => {
            Some(json!({ "type": "ReplaceFullPath", "replaceFullPath": target }))
        }
        Some(target) => stripped
            .and_then(|(_, end)| target.strip_suffix(end))
            .filter(|new| !new.contains('$'))
            .map(|new| if new.is_empty() { "/" } else { new })
            .map(|new| json!({ "type": "ReplacePrefixMatch", "replacePrefixMatch": new })),
    };
    let wider = match own.kind.as_str() {
        _ if pattern == Pattern::Any => None,
        _ if is_regex => Some(format!("(?i)(?:{path}).*")),
        "Exact" | "Prefix" => None,
        _ => Some(format!("{}.*", regex::escape(path))),
    };
    let is_valid = |it: &Pattern| RequestMatch::of_path(it.clone()).is_valid();
    if is_valid(&pattern) && wider.clone().is_none_or(|it| is_valid(&Pattern::Regex(it))) {
        return Selection { pattern, rewrite, wider, is_valid: true };
    }
    let wider = format!("(?i){}.*", Pattern::Regex(path.into()).literal_prefix());
    Selection {
        pattern: Pattern::Regex(wider.clone()),
        rewrite,
        wider: Some(wider),
        is_valid: false,
    }
}

/// The rules for one path; `all` has the paths of its ingress class.
pub(super) fn rules<'a>(entry: Entry<'_, 'a>, all: &[Entry<'_, 'a>]) -> Vec<Value> {
    let (object, settings, own) = entry;
    let is_same = |it: &&Entry<'_, 'a>| {
        it.2.host == own.host && it.2.path == own.path && it.2.kind == own.kind
    };
    let main = all.iter().filter(is_same).find(|it| it.1.canary.is_none());
    if settings.canary.is_some() {
        if main.is_none_or(|main| main.0.namespace != object.namespace) {
            own.field.refuse("a canary needs an Ingress with this path in its namespace");
        }
        return Vec::new();
    }
    if !main.is_some_and(|main| std::ptr::eq(main.2, own)) {
        own.field.refuse("an earlier Ingress has this host and path; keep one");
        return Vec::new();
    }
    let Selection { pattern, rewrite, wider, is_valid } = select(entry, all);
    let matches = |pattern: &Pattern| match pattern {
        Pattern::Any => json!([{ "path": { "type": "PathPrefix", "value": "/" } }]),
        Pattern::Exact(_) | Pattern::Prefix(_) | Pattern::Segments(_) | Pattern::Regex(_) => {
            json!([RequestMatch::of_path(pattern.clone()).to_json()])
        }
    };
    if !is_valid {
        own.field.get("path").refuse(
            "a route cannot have this path, so those that begin like it respond with status 500",
        );
    } else if wider.is_some() {
        own.field.get("path").approximate(match matches!(pattern, Pattern::Regex(_)) {
            true => "a regular expression ranks below exact paths and prefixes",
            false => "matches whole segments and their case, unlike in nginx",
        });
    }
    report_ties(entry, &pattern, all);
    if rewrite.is_none() {
        let reason = "only `/$2` after `(/|$)(.*)` and `/$1` after `/(.*)` are converted";
        settings.field("rewrite-target").refuse(format!("{reason}; other paths respond with 500"));
    }
    let is_open = is_valid && !settings.is_closed && is_unobstructed(entry, &pattern, all);
    let mut rules = match (&own.backend, rewrite, &settings.redirect) {
        (_, _, Some(redirect)) if is_open => {
            vec![json!({ "matches": matches(&pattern), "filters": [redirect] })]
        }
        (Some(backend), Some(path), None) if is_open => {
            let rule = json!({
                "matches": matches(&pattern), "filters": filters(settings, &path),
                "backendRefs": [backend],
            });
            let is_canary = |it: &&Entry<'_, 'a>| {
                it.1.canary.is_some() && !it.1.is_closed && it.0.namespace == object.namespace
            };
            with_canary(rule, all.iter().filter(is_same).find(is_canary))
        }
        _ => vec![json!({ "matches": matches(&pattern) })],
    };
    // What only nginx's path matched must not fall through to a rule without the restriction.
    let rest = wider.map(Pattern::Regex).filter(|it| settings.restricts() && *it != pattern);
    rules.extend(rest.map(|rest| json!({ "matches": matches(&rest) })));
    rules
}

/// Of two routes with regular expressions the older wins, and in nginx the longer expression.
fn report_ties<'a>((object, _, own): Entry<'_, 'a>, pattern: &Pattern, all: &[Entry<'_, 'a>]) {
    let is_regex = |pattern: &Pattern| matches!(pattern, Pattern::Regex(_));
    for other in all.iter().filter(|it| is_regex(pattern) && !std::ptr::eq(it.0, object)) {
        if may_precede(other.2, own) && is_regex(&select(*other, all).pattern) {
            own.field.get("path").approximate(format!(
                "may take the requests of `{}` in {}; move both paths into one Ingress",
                other.2.path,
                other.0.title()
            ));
        }
    }
}

/// Whether nginx may give `first` a request that both paths match.
fn may_precede(first: &IngressPath<'_>, second: &IngressPath<'_>) -> bool {
    let start = |path: &str| {
        let plain = Pattern::Regex(path.to_lowercase().replace("(/|$)", "."));
        plain.literal_prefix().to_owned()
    };
    first.host == second.host && first.path.len() >= second.path.len() && {
        let (one, two) = (start(&first.path), start(&second.path));
        two.starts_with(&one) || one.starts_with(&two)
    }
}

/// Refuses a path that could take requests which nginx gave to a restricted Ingress.
fn is_unobstructed<'a>(entry: Entry<'_, 'a>, pattern: &Pattern, all: &[Entry<'_, 'a>]) -> bool {
    let (object, _, own) = entry;
    let obstructs = |other: &&Entry<'_, 'a>| {
        let (of_other, settings, path) = **other;
        if path.host != own.host || std::ptr::eq(of_other, object) {
            return false;
        }
        let may_outrank = *pattern != Pattern::Any && may_precede(path, own);
        let is_same = path.path == own.path && path.kind == own.kind && settings.canary.is_none();
        settings.closes_host
            || (settings.restricts() && is_same)
            || (settings.restricts() && may_outrank && select(**other, all).wider.is_some())
    };
    let Some((other, ..)) = all.iter().find(obstructs) else { return true };
    let title = other.title();
    own.field
        .refuse(format!("responds with status 500, because {title} may restrict its requests"));
    false
}

fn filters(settings: &Settings<'_>, path: &Value) -> Option<Vec<Value>> {
    let rewrite = json!({ "hostname": settings.upstream_host, "path": path });
    let rewrite = (settings.upstream_host.is_some() || !path.is_null())
        .then(|| json!({ "type": "URLRewrite", "urlRewrite": rewrite }));
    non_empty(rewrite.into_iter().chain(settings.cors.clone()).collect())
}

fn with_canary(mut rule: Value, canary: Option<&Entry<'_, '_>>) -> Vec<Value> {
    let Some((Some(canary), Some(backend))) = canary.map(|it| (&it.1.canary, &it.2.backend)) else {
        return vec![rule];
    };
    let main = rule["backendRefs"][0].clone();
    let mut rules = Vec::new();
    if let Some(name) = &canary.header {
        let choices = match &canary.header_value {
            Some(value) => vec![(value.as_str(), backend)],
            None => vec![("always", backend), ("never", &main)],
        };
        for (value, backend) in choices {
            let mut chosen = rule.clone();
            chosen["matches"][0]["headers"] = json!([{ "name": name, "value": value }]);
            chosen["backendRefs"] = json!([backend]);
            rules.push(chosen);
        }
    }
    rule["backendRefs"] = json!([main, backend]);
    rule["backendRefs"][0]["weight"] = canary.total.saturating_sub(canary.weight).into();
    rule["backendRefs"][1]["weight"] = canary.weight.into();
    rules.push(rule);
    rules
}
