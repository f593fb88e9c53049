//! The Kubernetes CustomResourceDefinitions of Rialto's kinds, derived from the spec types.
//!
//! They reject the common mistakes at admission. The agent validates each object completely, as the
//! REST API does, and reports the rest in conditions.

use rialto_types::id::ResourceName;
use rialto_types::object::{Category, Kind};
use rialto_types::resource::statement::STATED_KINDS;
use schemars::generate::SchemaSettings;
use serde_json::{Value, json};

use crate::limits;

mod structural;

use structural::to_structural;

const KEEP_UNKNOWN_FIELDS: &str = "x-kubernetes-preserve-unknown-fields";

/// One definition for each kind that a cluster can state, except Gateway API's routes.
fn definitions() -> Vec<Value> {
    let is_own = |kind: &Kind| kind.category() != Category::Route;
    STATED_KINDS.into_iter().filter(is_own).map(definition).collect()
}

fn definition(kind: Kind) -> Value {
    let (group, version) = kind.api_version().split_once('/').expect("a group and a version");
    // `rap` for AccessPolicy: shorter names are taken by Istio and others.
    let initials = kind.as_str().chars().filter(char::is_ascii_uppercase);
    let short_name = format!("r{}", initials.collect::<String>().to_lowercase());
    // `kubectl get rialto` must work for a user who may read only one namespace.
    let categories = if kind.is_namespaced() { ["rialto"] } else { ["rialto-names"] };
    json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {
            "name": format!("{}.{group}", kind.plural()),
            // Deleting a CRD deletes its objects, and a service without an ALLOW policy is open.
            "annotations": {
                "argocd.argoproj.io/sync-options": "Prune=false,Delete=false",
                "helm.sh/resource-policy": "keep",
                "kustomize.toolkit.fluxcd.io/prune": "disabled",
            },
        },
        "spec": {
            "group": group,
            "scope": if kind.is_namespaced() { "Namespaced" } else { "Cluster" },
            "names": {
                "kind": kind.as_str(),
                "listKind": format!("{kind}List"),
                "plural": kind.plural(),
                "singular": kind.as_str().to_lowercase(),
                "shortNames": [short_name],
                "categories": categories,
            },
            "versions": [{
                "name": version,
                "served": true,
                "storage": true,
                "subresources": {"status": {}},
                "additionalPrinterColumns": columns(kind),
                "schema": {"openAPIV3Schema": object_schema(kind)},
            }],
        },
    })
}

fn columns(kind: Kind) -> Vec<Value> {
    let column = |name: &str, path: &str| json!({"name": name, "type": "string", "jsonPath": path});
    let ready = |field: &str| format!(".status.conditions[?(@.type==\"Ready\")].{field}");
    let mut columns = match kind.category() == Category::Naming || kind == Kind::ServiceSubset {
        true => vec![column("Service", ".spec.service")],
        false => vec![column("Target", ".spec.targetRefs[0].name")],
    };
    if kind == Kind::ExternalService {
        columns.push(column("Host", ".spec.host"));
    }
    if kind == Kind::AccessPolicy {
        columns.extend([column("Action", ".spec.action"), column("Mode", ".spec.mode")]);
    }
    columns.extend([
        column("Ready", &ready("status")),
        column("Reason", &ready("reason")),
        json!({"name": "Message", "type": "string", "jsonPath": ready("message"), "priority": 1}),
        json!({"name": "Age", "type": "date", "jsonPath": ".metadata.creationTimestamp"}),
    ]);
    columns
}

fn object_schema(kind: Kind) -> Value {
    let mut generator = SchemaSettings::draft2020_12().into_generator();
    let spec = kind.spec_schema(&mut generator).to_value();
    let name = generator.subschema_for::<ResourceName>().to_value();
    let mut spec = to_structural(&spec, generator.definitions());
    let name = to_structural(&name, generator.definitions());
    for (path, keywords) in constraints(kind) {
        constrain(&mut spec, path, &keywords);
    }
    let may_restrict = matches!(kind, Kind::AccessPolicy | Kind::FailoverPolicy);
    // An alias without its misspelled `clusters` would apply in all clusters.
    if may_restrict || kind.category() == Category::Naming {
        keep_unknown_fields(&mut spec);
    }
    let mut schema = json!({
        "type": "object",
        "description": spec["description"],
        "required": ["spec"],
        "properties": {
            "apiVersion": {"type": "string"},
            "kind": {"type": "string"},
            "metadata": {
                "type": "object",
                "properties": {"name": {"type": "string", "pattern": name["pattern"]}},
            },
            "spec": spec,
            "status": status_schema(),
        },
    });
    if may_restrict {
        // A `jwt` or `only` that is indented too little ends up beside the spec.
        schema[KEEP_UNKNOWN_FIELDS] = json!(true);
    }
    schema
}

/// Unless the client asks for strict validation, the API server drops a misspelled field, and a
/// rule without its `from` matches every caller. The agent rejects the field if it gets to see it.
/// The keyword does not reach into declared properties, so each object needs it.
fn keep_unknown_fields(schema: &mut Value) {
    if let Some(items) = schema.get_mut("items") {
        keep_unknown_fields(items);
    }
    if let Some(Value::Object(fields)) = schema.get_mut("properties") {
        fields.values_mut().for_each(keep_unknown_fields);
        schema[KEEP_UNKNOWN_FIELDS] = json!(true);
    }
}

/// Adds keywords to the schema at a path such as `rules.*.from`, where `*` is each item of a list.
fn constrain(spec: &mut Value, path: &str, keywords: &Value) {
    let step = |name: &str| match name {
        "*" => "/items".to_owned(),
        name => format!("/properties/{name}"),
    };
    let pointer: String = path.split_terminator('.').map(step).collect();
    let schema = spec.pointer_mut(&pointer).and_then(Value::as_object_mut);
    let schema = schema.expect("constraints name fields of the spec");
    schema.extend(keywords.as_object().cloned().unwrap_or_default());
}

/// What `ResourceSpec::check` demands and the types do not express. The API server multiplies the
/// cost of a CEL rule by the size of the lists around it, so those all have `maxItems`.
fn constraints(kind: Kind) -> Vec<(&'static str, Value)> {
    if kind == Kind::ServiceAlias {
        let has_name = (
            "(has(self.hostnames) && size(self.hostnames) > 0) || \
             (has(self.clusterLocal) && self.clusterLocal)",
            "gives no name; add hostnames, or set clusterLocal: true",
        );
        return vec![("", cel(&[has_name])), ("hostnames", at_most(limits::ALIAS_HOSTNAMES_MAX))];
    }
    if kind == Kind::ExternalService {
        return vec![("ports", json!({"minItems": 1, "maxItems": limits::PORTS_PER_SERVICE_MAX}))];
    }
    if kind == Kind::ServiceSubset {
        let count = json!({"minProperties": 1, "maxProperties": limits::ENDPOINT_LABELS_MAX});
        return vec![("labels", count)];
    }
    let targets = json!({"minItems": 1, "maxItems": limits::POLICY_TARGETS_MAX});
    let mut all = vec![("targetRefs", targets)];
    if kind == Kind::AccessPolicy {
        all.extend(access_constraints());
    } else if kind == Kind::FailoverPolicy {
        all.extend([
            ("order", at_most(limits::CLUSTERS_MAX)),
            ("overprovisioningPercent", between(100, 1000)),
            ("weights", json!({"maxProperties": limits::ROUTE_BACKENDS_MAX})),
        ]);
    } else if kind == Kind::TrafficPolicy {
        all.extend(traffic_constraints());
    }
    all
}

fn access_constraints() -> Vec<(&'static str, Value)> {
    let denies_somebody = (
        "self.action != 'DENY' || (has(self.rules) && size(self.rules) > 0)",
        "a DENY policy without rules denies nobody; add a rule ({} matches all)",
    );
    let claims_need_jwt = (
        "has(self.jwt) || !has(self.rules) || self.rules.all(rule, !has(rule.claims))",
        "claims need jwt, which says whose tokens are trusted",
    );
    // A merge patch drops an emptied `from`, so only the previous version shows the mistake.
    let keeps_callers = (
        "self.action != 'ALLOW' || !has(self.rules) || !has(oldSelf.rules) || \
         size(self.rules.filter(r, has(r.from))) >= size(oldSelf.rules.filter(r, has(r.from))) || \
         size(self.rules.filter(r, !has(r.from))) <= size(oldSelf.rules.filter(r, !has(r.from)))",
        "a rule lost its last caller and would allow everybody; remove the rule, or write \
         from: [{everybody: true}]",
    );
    let keys = ("has(self.jwksUri) != has(self.jwks)", "needs exactly one of jwksUri and jwks");
    vec![
        ("", cel(&[denies_somebody, claims_need_jwt, keeps_callers])),
        ("jwt", cel(&[keys])),
        ("jwt.audiences", json!({"minItems": 1, "maxItems": limits::POLICY_RULES_MAX})),
        ("rules.*.claims", at_most(limits::POLICY_RULES_MAX)),
        ("rules", at_most(limits::POLICY_RULES_MAX)),
        ("rules.*.from", at_most(limits::POLICY_RULES_MAX)),
        // An empty entry would match everything.
        ("rules.*.from.*", json!({"minProperties": 1})),
        ("rules.*.to.*", json!({"minProperties": 1})),
        ("rules.*.from.*.identities.*", json!({"pattern": "^spiffe://[^/]+/.+$"})),
        ("rules.*.to", at_most(limits::POLICY_RULES_MAX)),
        ("rules.*.to.*.methods.*", json!({"pattern": "^[A-Z]{1,32}$"})),
        ("rules.*.to.*.paths.*", json!({"pattern": "^(/[^*]*|(/[^*]*)?/[*])$"})),
    ]
}

fn traffic_constraints() -> Vec<(&'static str, Value)> {
    let limit = [
        (
            "[has(self.requests), has(self.connections), has(self.bytes)].exists_one(x, x)",
            "needs exactly one of requests, connections and bytes",
        ),
        (
            "has(self.header) == (has(self.each) && self.each == 'Header')",
            "set header and each: Header together, or neither",
        ),
    ];
    let fault = (
        "has(self.delay) || has(self.abort) || (has(self.reset) && self.reset) || \
         (has(self.loss) && self.loss)",
        "does nothing; set delay, abort, reset or loss",
    );
    let fallback =
        ("has(self.answer) != has(self.backendRef)", "needs exactly one of answer and backendRef");
    vec![
        ("limits", at_most(limits::RATE_LIMITS_MAX)),
        ("limits.*", cel(&limit)),
        ("importance", at_most(limits::POLICY_RULES_MAX)),
        ("faults", at_most(limits::FAULTS_MAX)),
        ("faults.*", cel(&[fault])),
        ("faults.*.percent", between(1, 100)),
        ("faults.*.abort", between(400, 599)),
        ("fallback", cel(&[fallback])),
        ("fallback.answer.status", between(200, 599)),
        ("fallback.answer.body", json!({"maxLength": limits::FALLBACK_BYTES_MAX})),
    ]
}

fn at_most(items: usize) -> Value {
    json!({"maxItems": items})
}

fn between(minimum: u32, maximum: u32) -> Value {
    json!({"minimum": minimum, "maximum": maximum})
}

fn cel(rules: &[(&str, &str)]) -> Value {
    let rules = rules.iter().map(|(rule, message)| json!({"rule": rule, "message": message}));
    json!({"x-kubernetes-validations": rules.collect::<Vec<_>>()})
}

/// Without the default, Flux would take an object that no agent has seen for ready.
fn status_schema() -> Value {
    json!({
        "type": "object",
        "description": "What the control plane made of the object. The cluster's agent writes it.",
        "default": {"observedGeneration": -1},
        "properties": {
            "observedGeneration": {"type": "integer", "format": "int64", "default": -1},
            "conditions": {
                "type": "array",
                "x-kubernetes-list-type": "map",
                "x-kubernetes-list-map-keys": ["type"],
                "items": {
                    "type": "object",
                    "required": ["type", "status", "reason", "message", "lastTransitionTime"],
                    "properties": {
                        "type": {"type": "string"},
                        "status": {"type": "string", "enum": ["True", "False", "Unknown"]},
                        "reason": {"type": "string"},
                        "message": {"type": "string"},
                        "observedGeneration": {"type": "integer", "format": "int64"},
                        "lastTransitionTime": {"type": "string", "format": "date-time"},
                    },
                },
            },
        },
    })
}

#[cfg(test)]
mod tests;
