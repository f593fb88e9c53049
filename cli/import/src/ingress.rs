//! Converts Ingresses to a Gateway for each ingress class, and HTTPRoutes.
//!
//! An Ingress with an annotation that may restrict its clients keeps its paths and gets no backend,
//! so that its requests fail and do not reach another Ingress of the host.

mod annotations;
mod paths;

use std::collections::{BTreeMap, BTreeSet};

use rialto_types::id::Namespace;
use serde_json::{Value, json};

use crate::input::{Object, SourceDocument};
use crate::inventory::Inventory;
use crate::limits;
use crate::matches::covers_host;
use crate::output::{Conversion, Draft, InvalidObject, Output, non_empty};
use annotations::Settings;
use paths::IngressPath;

struct Ingress<'a> {
    object: &'a Object<'a>,
    settings: Settings<'a>,
    paths: Vec<IngressPath<'a>>,
}

/// The Gateway of one ingress class.
struct Edge {
    namespace: String,
    name: String,
    /// The host of each HTTPS listener, empty for any, with its Secret's namespace and name.
    certificates: Vec<(String, (String, String))>,
    /// The ListenerSets with the listeners that exceed the Gateway's limit.
    sets: Vec<String>,
}

impl Edge {
    fn http(&self) -> Value {
        json!({ "namespace": self.namespace, "name": self.name, "sectionName": "http" })
    }

    /// The listener that gets the host's HTTPS requests.
    fn https(&self, host: &str) -> Option<Value> {
        let all = self.certificates.iter().map(|it| &it.0).zip(1_usize..);
        let covering = all.filter(|(known, _)| known.is_empty() || covers_host(known, host));
        let (_, number) = covering.max_by_key(|(known, _)| (*known == host, known.len()))?;
        let set = (number / limits::EDGE_LISTENERS_MAX).checked_sub(1).map(|at| &self.sets[at]);
        Some(json!({
            "kind": set.map(|_| "ListenerSet"), "namespace": self.namespace,
            "name": set.unwrap_or(&self.name), "sectionName": format!("https-{number}"),
        }))
    }
}

/// The class of Ingresses without one, unless an IngressClass is the default.
const NO_CLASS: &str = "ingress";

/// `namespace` is for objects without one.
pub fn convert_ingress(documents: &[SourceDocument], namespace: &Namespace) -> Conversion {
    let objects: Vec<_> = documents.iter().map(|it| Object::read(it, namespace)).collect();
    let (mut inventory, mut output) = (Inventory::default(), Output::default());
    let mut others: Vec<_> = objects.iter().filter(|object| !inventory.add(object)).collect();
    others.sort_by_cached_key(|object| object.creation_order());
    let default_class = others.iter().find(|it| is_default_class(it)).map(|it| it.name.clone());
    let mut unclassed = Vec::new();
    let mut classes: BTreeMap<String, Vec<Ingress<'_>>> = BTreeMap::new();
    for object in others {
        let is_ingress = object.kind.eq_ignore_ascii_case("Ingress");
        if object.root.is_refused() || (is_ingress && !is_current(object)) {
            object.root.refuse("expected `apiVersion: networking.k8s.io/v1` and `kind: Ingress`");
            let file = &object.document.file;
            let error = format!("`{file}` has an invalid object, which may protect a path");
            output.report.errors.push(error);
        } else if is_ingress {
            let class = object.annotations().get("kubernetes.io/ingress.class").text();
            let class = object.spec().get("ingressClassName").text().or(class);
            let class = class.or_else(|| default_class.clone());
            let ingress = read(object, &inventory);
            if class.is_none() && ingress.settings.restricts() {
                unclassed.extend(ingress.paths.iter().map(|it| (object, it.host.clone())));
            }
            classes.entry(class.unwrap_or_else(|| NO_CLASS.into())).or_default().push(ingress);
        } else if is_default_class(object) {
            object.root.leave_out("only names the class of the Ingresses without one");
        } else {
            object.root.leave_out("this is not an Ingress, and is left out");
        }
    }
    let named = classes.iter().filter(|(class, _)| *class != NO_CLASS).flat_map(|it| it.1);
    let hosts: BTreeSet<_> = named.flat_map(|it| &it.paths).map(|it| &it.host).collect();
    let is_served = |host: &str| hosts.iter().any(|it| it.is_empty() || covers_host(it, host));
    if let Some((object, host)) = unclassed.iter().find(|(_, host)| is_served(host)) {
        output.report.errors.push(format!(
            "{} restricts `{host}` but has no class, so another Gateway would serve its paths; \
             set `ingressClassName`, or add the default IngressClass to the files",
            object.title()
        ));
    }
    for (class, ingresses) in &classes {
        write_class(class, ingresses, &mut output);
    }
    if !classes.is_empty() {
        output.note("the controller's ConfigMap and Service are not read; check them for limits");
        output.note("clients must change to the address of the new Gateway");
        output.note("backends are local Services; make them ServiceImports to fail over");
    }
    output.finish(&objects)
}

fn is_default_class(object: &Object<'_>) -> bool {
    let key = "ingressclass.kubernetes.io/is-default-class";
    object.kind == "IngressClass" && object.annotations().get(key).flag() == Some(true)
}

fn is_current(object: &Object<'_>) -> bool {
    object.kind == "Ingress"
        && object.root.get("apiVersion").text().is_some_and(|it| it == "networking.k8s.io/v1")
}

fn read<'a>(object: &'a Object<'a>, inventory: &Inventory) -> Ingress<'a> {
    let mut settings = Settings::read(object.annotations());
    let paths = paths::read(object, inventory);
    settings.is_closed |= !object.root.get("metadata").is_clean_except(&["annotations"])
        || !object.root.is_clean_except(&["spec", "metadata"])
        || !object.spec().is_clean_except(&["rules", "tls", "defaultBackend"]);
    if settings.is_closed {
        let reason = "its paths respond with status 500, because a refused field may restrict them";
        object.root.get("kind").refuse(reason);
    }
    Ingress { object, settings, paths }
}

fn write_class(class: &str, ingresses: &[Ingress<'_>], output: &mut Output) {
    let Some(edge) = write_gateway(class, ingresses, output) else { return };
    let all: Vec<_> =
        ingresses.iter().flat_map(|it| it.paths.iter().map(move |p| (it, p))).collect();
    let entries: Vec<_> = all.iter().map(|(it, path)| (it.object, &it.settings, *path)).collect();
    let root = json!([{ "path": { "type": "PathPrefix", "value": "/" } }]);
    // Whether each host has a rule for all requests.
    let mut served: BTreeMap<&str, bool> = BTreeMap::new();
    for ingress in ingresses {
        let mut hosts: BTreeMap<&str, Vec<Value>> = BTreeMap::new();
        for path in &ingress.paths {
            let rules = paths::rules((ingress.object, &ingress.settings, path), &entries);
            hosts.entry(&path.host).or_default().extend(rules);
        }
        for (host, mut rules) in hosts.into_iter().filter(|(_, rules)| !rules.is_empty()) {
            *served.entry(host).or_default() |= rules.iter().any(|it| it["matches"] == root);
            rules.extend(ingress.settings.app_root_rule());
            for rules in rules.chunks(limits::ROUTE_RULES_MAX) {
                write_route(ingress, host, rules, &edge, output);
            }
        }
    }
    close_hosts(ingresses, &served, &edge, output);
}

/// nginx gives a request to the most specific host alone, whereas an edge goes on to wider ones.
fn close_hosts(
    ingresses: &[Ingress<'_>],
    served: &BTreeMap<&str, bool>,
    edge: &Edge,
    output: &mut Output,
) {
    let mut closed = BTreeSet::new();
    for Ingress { object, settings, .. } in ingresses {
        let fields = object.spec().get("rules").items().into_iter().map(|it| it.get("host"));
        let named = fields.filter_map(|it| Some((it, it.text()?.to_lowercase())));
        let aliases = settings.aliases().into_iter().map(|it| (settings.field("server-alias"), it));
        for (field, host) in named.chain(aliases) {
            let is_wider = |it: &&str| *it != host && (it.is_empty() || **it == wildcard(&host));
            let is_total = served.get(host.as_str()) == Some(&true);
            if is_total || !served.keys().any(is_wider) || !closed.insert(host.clone()) {
                continue;
            }
            field.approximate(
                "a request that matches no path gets status 500 instead of 404, so that it does \
                 not reach a wider host",
            );
            let parents: Vec<_> = edge.https(&host).into_iter().chain([edge.http()]).collect();
            let rules = [for_one_label(&host, json!({}))];
            let spec = json!({ "parentRefs": parents, "hostnames": [host], "rules": rules });
            let name = format!("{}-unmatched", object.name);
            output.add_or_fail(&Draft::edge("HTTPRoute", &object.namespace, &name, spec));
        }
    }
}

/// The wildcard host that matches a host in nginx.
fn wildcard(host: &str) -> String {
    format!("*.{}", host.split_once('.').unwrap_or_default().1)
}

/// In nginx a wildcard stands for one label, and in a route's `hostnames` for several.
fn for_one_label(host: &str, mut rule: Value) -> Value {
    let Some(domain) = host.strip_prefix('*') else { return rule };
    let value = format!(r"[\w-]+{}", regex::escape(domain));
    let header = json!({ "name": "host", "type": "RegularExpression", "value": value });
    // Every rule of an Ingress has at most one match.
    let mut own = rule["matches"][0].clone();
    let others = own["headers"].as_array().cloned().unwrap_or_default();
    own["headers"] = [vec![header], others].concat().into();
    rule["matches"] = json!([own]);
    rule
}

fn write_gateway(class: &str, ingresses: &[Ingress<'_>], output: &mut Output) -> Option<Edge> {
    let namespace = ingresses.first()?.object.namespace.clone();
    let mut certificates: Vec<(String, (String, String))> = Vec::new();
    for Ingress { object, paths, .. } in ingresses {
        for tls in object.spec().get("tls").items() {
            let named = non_empty(tls.get("hosts").texts());
            let hosts = named.unwrap_or_else(|| paths.iter().map(|it| it.host.clone()).collect());
            let secret = tls.get("secretName").text().unwrap_or_else(|| {
                tls.approximate("create the Secret `default-certificate` for these hosts");
                "default-certificate".into()
            });
            let secret = (object.namespace.clone(), secret);
            for host in hosts.iter().map(|host| host.to_lowercase()) {
                match certificates.iter().find(|(known, _)| *known == host) {
                    None => certificates.push((host, secret.clone())),
                    Some((_, first)) if *first == secret => {}
                    Some(_) => tls.approximate(format!("`{host}` keeps its first certificate")),
                }
            }
        }
    }
    let is_shared = ingresses.iter().any(|it| it.object.namespace != namespace);
    let allowed = json!({ "namespaces": { "from": if is_shared { "All" } else { "Same" } } });
    let mut listeners =
        vec![json!({ "name": "http", "port": 80, "protocol": "HTTP", "allowedRoutes": allowed })];
    for (number, (host, (owner, secret))) in certificates.iter().enumerate() {
        let kind =
            if listeners.len() < limits::EDGE_LISTENERS_MAX { "Gateway" } else { "ListenerSet" };
        output.grant((kind, &namespace), owner, ("", "Secret", secret));
        listeners.push(json!({
            "name": format!("https-{}", number + 1), "port": 443, "protocol": "HTTPS",
            "hostname": (!host.is_empty()).then_some(host), "allowedRoutes": allowed,
            "tls": { "certificateRefs": [{ "namespace": owner, "name": secret }] },
        }));
    }
    match write_listeners(&namespace, class, &listeners, output) {
        Ok((name, sets)) => Some(Edge { namespace, name, certificates, sets }),
        Err(error) => {
            ingresses.iter().for_each(|it| it.object.spec().refuse(error.to_string()));
            None
        }
    }
}

/// Returns the names of the Gateway and its ListenerSets.
fn write_listeners(
    namespace: &str,
    class: &str,
    listeners: &[Value],
    output: &mut Output,
) -> Result<(String, Vec<String>), InvalidObject> {
    let (own, rest) = listeners.split_at(listeners.len().min(limits::EDGE_LISTENERS_MAX));
    let allowed = (!rest.is_empty()).then(|| json!({ "namespaces": { "from": "Same" } }));
    let spec =
        json!({ "gatewayClassName": "rialto", "allowedListeners": allowed, "listeners": own });
    let name = output.add(&Draft::edge("Gateway", namespace, class, spec))?;
    if listeners.len() > limits::EDGE_MERGED_LISTENERS_MAX {
        let error = format!("the class `{class}` has too many TLS hosts for one Gateway; split it");
        output.report.errors.push(error);
    }
    let mut sets = Vec::new();
    for listeners in rest.chunks(limits::EDGE_LISTENERS_MAX) {
        let spec = json!({ "parentRef": { "name": name }, "listeners": listeners });
        sets.push(output.add(&Draft::edge("ListenerSet", namespace, &name, spec))?);
    }
    Ok((name, sets))
}

fn write_route(
    ingress: &Ingress<'_>,
    host: &str,
    rules: &[Value],
    edge: &Edge,
    output: &mut Output,
) {
    let Ingress { object, settings, .. } = ingress;
    let has_certificate = edge.certificates.iter().any(|it| it.0 == host || it.0 == wildcard(host));
    let redirects = settings.forces_https || (has_certificate && settings.prefers_https);
    let draft = |name: &str, parents: &[Value], rules: &[Value]| {
        let hostnames = (!host.is_empty()).then_some([host]);
        let rules: Vec<_> = rules.iter().map(|it| for_one_label(host, it.clone())).collect();
        let spec = json!({ "parentRefs": parents, "hostnames": hostnames, "rules": rules });
        Draft::edge("HTTPRoute", &object.namespace, name, spec)
    };
    let with_filters = |filters: Value| -> Vec<Value> {
        rules.iter().map(|it| json!({ "matches": it["matches"], "filters": filters })).collect()
    };
    let parents: Vec<_> =
        edge.https(host).into_iter().chain((!redirects).then(|| edge.http())).collect();
    if parents.is_empty() {
        let difference = "the host has no certificate, so its requests are only redirected";
        object.annotations().approximate(difference);
    } else {
        let mut route = draft(&object.name, &parents, rules);
        route.annotations = settings.client_rules.clone();
        if let Err(error) = output.add(&route) {
            object.spec().refuse(format!("its paths respond with status 500, because {error}"));
            output.add_or_fail(&draft(&object.name, &parents, &with_filters(Value::Null)));
        }
    }
    if redirects {
        let redirect = json!({ "scheme": "https", "statusCode": 308 });
        let filters = json!([{ "type": "RequestRedirect", "requestRedirect": redirect }]);
        let name = format!("{}-redirect", object.name);
        output.add_or_fail(&draft(&name, &[edge.http()], &with_filters(filters)));
    }
}
