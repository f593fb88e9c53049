//! A VirtualService's `http` rules.
//!
//! A rule that cannot be converted keeps its matches and gets no backend, so that its requests fail
//! and do not reach a later rule.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::parent::{Backends, Parent};
use super::source::Source;
use super::{fault, filters};
use crate::input::{Field, Object};
use crate::istio::mesh::Mesh;
use crate::limits;
use crate::matches::{Pattern, RequestMatch, RuleMatch, keep_order};
use crate::output::{Draft, Output, non_empty};

struct Rule<'a> {
    object: &'a Object<'a>,
    /// Its place in the VirtualService.
    index: usize,
    field: Field<'a>,
    /// Each match, without its refused conditions.
    matches: Vec<(Field<'a>, RequestMatch)>,
    /// Everything but the matches and a rewrite of the path.
    action: Value,
    rewrite: filters::Rewrite,
}

impl Rule<'_> {
    /// Whether it keeps requests from every backend.
    fn rejects(&self) -> bool {
        self.action["backendRefs"].is_null()
    }

    fn close(&mut self) {
        self.field.approximate("the rule has no backend, so its requests get status 500");
        self.action = json!({});
        self.rewrite = filters::Rewrite::default();
    }

    fn destinations(&self) -> Vec<(&str, Option<String>)> {
        let host = |it: Field<'_>| it.get("destination").get("host").text();
        let route = self.field.get("route").items().into_iter();
        route.map(|it| (self.object.namespace.as_str(), host(it))).collect()
    }
}

/// Writes the rules of the VirtualServices `sources` as one list. With `has_wider_host`, other
/// routes would get the requests that match none of them.
pub(super) fn write(
    parent: &Parent<'_>,
    sources: &[&Source<'_>],
    has_wider_host: bool,
    mesh: &mut Mesh<'_>,
    output: &mut Output,
) {
    let (refs, now) = (parent.refs_for(&["HTTP", "HTTPS"], None), mesh.options.now);
    let rules = read_rules(parent, sources, mesh, output);
    if rules.is_empty() {
        return;
    }
    let objects = || sources.iter().filter(|it| !it.is_foreign).map(|it| it.object);
    let matches = merged_matches(&rules);
    let draft = |rules: &[Value]| {
        let hostnames = non_empty(parent.hostnames.clone());
        let spec = json!({ "parentRefs": refs, "hostnames": hostnames, "rules": rules });
        parent.draft("HTTPRoute", spec)
    };
    let mut converted = ordered_rules(&rules, &matches).unwrap_or_default();
    let is_total = matches.iter().any(|it| it.request == RequestMatch::default());
    if has_wider_host && !is_total && !converted.is_empty() {
        converted.push(json!({}));
        let difference = "a request that matches no rule gets status 500 instead of 404, so that \
                          it does not reach a wider host";
        objects().for_each(|it| it.spec().get("hosts").approximate(difference));
    }
    let drafts: Vec<Draft> = converted.chunks(limits::ROUTE_RULES_MAX).map(&draft).collect();
    let error = drafts.iter().find_map(|draft| draft.check().err()).map(|it| it.to_string());
    if drafts.is_empty() || error.is_some() {
        let cause = error.unwrap_or_else(|| "it has too many matches, or none converts".into());
        for object in objects() {
            // Without any rule, the report must still show the refused matches.
            let http = object.spec().get("http");
            let field = if matches.is_empty() { object.root.get("kind") } else { http };
            field.refuse(format!("every request fails, because {cause}"));
        }
        // If even this is invalid, so are the hosts, and only a wider one could serve them.
        let closed = draft(&[json!({})]);
        return if has_wider_host {
            output.add_or_fail(&closed)
        } else {
            drop(output.add(&closed))
        };
    }
    if drafts.len() > 1 {
        let difference = "needs several routes, and the older one wins a tie: apply them in order";
        parent.object.spec().get("http").approximate(difference);
    }
    // Routes of the same age go by name, where `-10` is before `-2`.
    let mut first: Option<String> = None;
    for mut draft in drafts {
        draft.name = first.clone().unwrap_or(draft.name);
        match output.add(&draft) {
            Ok(name) => first = first.or(Some(name)),
            Err(error) => output.report.errors.push(error.to_string()),
        }
    }
    let faults: Vec<_> = rules.iter().map(|rule| rule.field.get("fault")).collect();
    fault::write(parent.service.as_ref(), &faults, &matches, now, output);
}

fn read_rules<'a>(
    parent: &Parent<'_>,
    sources: &[&Source<'a>],
    mesh: &mut Mesh<'_>,
    output: &mut Output,
) -> Vec<Rule<'a>> {
    let mut rules = Vec::new();
    for source in sources {
        let object = source.object;
        let (http, namespace) = (object.spec().get("http"), &object.namespace);
        if !source.is_foreign && !std::ptr::eq(object, parent.object) {
            http.approximate(format!(
                "joins the route of {}, which shares a host and is older or earlier in the input",
                parent.object.title()
            ));
        }
        // A match that applies nowhere has no effect, and must not be reported as unknown.
        let conditions = http.items().into_iter().flat_map(|it| it.get("match").items());
        conditions.for_each(|it| drop(read_match(it)));
        let mut backends = Backends { parent, namespace, kind: "HTTPRoute", mesh, output };
        for (index, field, conditions) in source.rules() {
            let matches = non_empty(conditions.iter().map(|it| (*it, read_match(*it))).collect());
            let matches = matches.unwrap_or(vec![(field.get("match"), RequestMatch::default())]);
            let (action, rewrite) = (json!({}), filters::Rewrite::default());
            let mut rule = Rule { object, index, field, matches, action, rewrite };
            if !source.is_foreign {
                read_action(&mut rule, &mut backends);
            }
            rules.push(rule);
        }
    }
    let mut written = Vec::new();
    for number in 0..rules.len() {
        let rule = &rules[number];
        written.extend(rule.matches.iter().map(|it| rule_match(number, it.1.clone())));
        // Leaving a match out is harmless only if its requests still reach the same services.
        let own = rule.destinations();
        let diverts = |other: &Rule<'_>| {
            let may_follow = other.index > rule.index || !std::ptr::eq(other.object, rule.object);
            may_follow && other.destinations().iter().any(|it| !own.contains(it))
        };
        let fault = rule.field.get("fault");
        let is_lost = !rule.rejects()
            && !rule.matches.iter().all(|it| it.0.is_clean())
            && (fault::aborts_all(fault) || rules.iter().any(diverts));
        if fault::blocks(fault, number, &written, parent.service.is_none()) || is_lost {
            rules[number].close();
        }
    }
    rules
}

fn read_action(rule: &mut Rule<'_>, backends: &mut Backends<'_, '_>) {
    let (object, field) = (rule.object, rule.field);
    field.get("name").accept();
    let at_edge = backends.parent.service.is_none();
    let targets = backends.weighted(field.get("route"));
    let rewrite = filters::Rewrite::read(field.get("rewrite"));
    let redirect = filters::redirect(field.get("redirect"));
    let mut all = filters::modifiers(field);
    all.extend(filters::mirrors(field, backends));
    let timeouts = filters::timeouts(field, at_edge);
    let retry = filters::retry(field, object.spec().get("http"), at_edge);
    let direct = field.get("directResponse");
    direct.refuse("Rialto has no fixed responses in routes, so these requests get status 500");
    let is_hidden = at_edge && object.spec().get("exportTo").is_refused();
    // These cannot be what keeps a request from a backend.
    let optional = ["match", "fault", "retries", "timeout", "mirror", "mirrors", "corsPolicy"];
    let action = match (targets, redirect) {
        _ if is_hidden || !field.is_clean_except(&optional) => None,
        (None, None) => None,
        (None, Some(redirect)) => Some(json!({ "filters": ([all, vec![redirect]].concat()) })),
        (Some(targets), _) => Some(json!({
            "filters": non_empty(all), "backendRefs": targets, "timeouts": timeouts, "retry": retry,
        })),
    };
    let action = action.filter(|action| {
        let refs = backends.parent.refs_for(&["HTTP", "HTTPS"], None);
        let spec = json!({ "parentRefs": refs, "rules": [action] });
        let checked = backends.parent.draft("HTTPRoute", spec).check();
        let refuse = |error| field.refuse(format!("its requests get status 500, because {error}"));
        checked.map_err(refuse).is_ok()
    });
    match action {
        Some(action) => rule.action = action,
        None => rule.close(),
    }
    if !rule.rejects() {
        rule.rewrite = rewrite;
    }
}

fn rule_match(rule: usize, request: RequestMatch) -> RuleMatch {
    RuleMatch { rule, written_path: request.path.clone(), request }
}

/// The matches in Istio's order, where that for all requests goes after other VirtualServices.
fn merged_matches(rules: &[Rule<'_>]) -> Vec<RuleMatch> {
    let by_segments = rules.iter().any(|rule| rule.rewrite.path.is_some());
    let (mut matches, mut last, mut is_last) = (Vec::new(), Vec::new(), false);
    for (number, rule) in rules.iter().enumerate() {
        is_last = is_last && std::ptr::eq(rule.object, rules[number - 1].object);
        for (condition, request) in &rule.matches {
            let mut request = request.clone();
            if !condition.is_clean() && !rule.rejects() {
                condition.approximate("the match is left out, so later rules get its requests");
                continue;
            }
            if !condition.is_clean() {
                condition.approximate("the match applies without its refused conditions");
            }
            if let (Pattern::Prefix(prefix), true) = (&request.path, by_segments && !rule.rejects())
            {
                let reason = "because of a `rewrite`, it matches whole segments: `/a` and `/a/b`";
                condition.get("uri").get("prefix").approximate(reason);
                request.path = Pattern::Segments(prefix.trim_end_matches('/').to_owned());
            }
            if request.path == Pattern::Regex(".*".into()) && rule.rewrite.path.is_none() {
                request.path = Pattern::Any;
            }
            is_last |= condition.is_clean() && request == RequestMatch::default();
            let list = if is_last { &mut last } else { &mut matches };
            list.push(rule_match(number, request));
        }
    }
    matches.extend(last);
    matches
}

fn read_match(condition: Field<'_>) -> RequestMatch {
    condition.get("name").accept();
    condition.get("statPrefix").accept();
    let path = match (pattern(condition.get("uri")), condition.get("ignoreUriCase").flag()) {
        (Some(Pattern::Prefix(prefix)), _) if matches!(&*prefix, "" | "/") => Pattern::Any,
        (Some(Pattern::Exact(path)), Some(true)) => {
            Pattern::Regex(format!("(?i){}", regex::escape(&path)))
        }
        (Some(Pattern::Prefix(path)), Some(true)) => {
            Pattern::Regex(format!("(?i){}.*", regex::escape(&path)))
        }
        (path, _) => path.unwrap_or_default(),
    };
    let named = |key: &str| -> BTreeMap<String, Pattern> {
        let entry = |(name, value): (&str, Field<'_>)| {
            let name = if key == "headers" { name.to_lowercase() } else { name.to_owned() };
            if name.starts_with([':', '@']) {
                return value.refused("expected the name of a header");
            }
            Some((name, pattern(value)?))
        };
        condition.get(key).entries().into_iter().filter_map(entry).collect()
    };
    let method = condition.get("method").get("exact").text();
    RequestMatch { path, method, headers: named("headers"), query: named("queryParams") }
}

/// Reads a StringMatch. An empty one matches every value that is present.
fn pattern(field: Field<'_>) -> Option<Pattern> {
    let exact = field.get("exact").text().map(Pattern::Exact);
    let pattern = exact
        .or_else(|| field.get("prefix").text().map(Pattern::Prefix))
        .or_else(|| field.get("regex").text().map(Pattern::Regex));
    (field.exists() && field.is_clean()).then(|| pattern.unwrap_or(Pattern::Prefix(String::new())))
}

fn ordered_rules(rules: &[Rule<'_>], matches: &[RuleMatch]) -> Option<Vec<Value>> {
    let ordered = keep_order(matches, |number| rules[number].rejects())?;
    for (earlier, later) in ordered.conflicts {
        let field = rules[later].field.get("match");
        let Rule { object, index, .. } = &rules[earlier];
        let name = format!("rule {index} of {}", object.title());
        match rules[earlier].rejects() {
            true => field.refuse(format!("a match is left out: it could outrank {name}")),
            false => field.approximate(format!("may outrank {name} where both match")),
        }
    }
    let mut converted = Vec::new();
    for (number, rule) in rules.iter().enumerate() {
        let own: Vec<_> = ordered.matches.iter().filter(|it| it.rule == number).collect();
        if own.is_empty() && matches.iter().any(|it| it.rule == number) {
            rule.field.approximate("is left out, because earlier rules take its requests");
        }
        // A rule that replaces a prefix may have only one match.
        let size = if rule.rewrite.path.is_some() { 1 } else { limits::ROUTE_MATCHES_MAX };
        for group in own.chunks(size) {
            let mut value = rule.action.clone();
            let mut requests: Vec<_> = group.iter().map(|it| it.request.to_json()).collect();
            match rule.rewrite.filter(group[0]) {
                Some(Value::Null) => {}
                Some(filter) => {
                    let others = value["filters"].as_array().cloned().unwrap_or_default();
                    value["filters"] = [others, vec![filter]].concat().into();
                    if group[0].request.path == Pattern::Any && rule.rewrite.path.is_some() {
                        requests[0]["path"] = json!({ "type": "PathPrefix", "value": "/" });
                    }
                }
                None => {
                    let reason = "cannot follow one of the matches, whose requests get status 500";
                    rule.field.get("rewrite").refuse(reason);
                    value = json!({});
                }
            }
            let is_total = group.len() == 1 && group[0].request == RequestMatch::default();
            if !is_total || rule.rewrite.path.is_some() {
                value["matches"] = requests.into();
            }
            converted.push(value);
        }
    }
    Some(converted)
}
