//! Converts each `testdata/NAME.yaml`, and compares the result with `NAME.txt`.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use expect_test::expect_file;
use rialto_import::{
    Conversion, IstioOptions, Node, SourceDocument, Verdict, convert_ingress, convert_istio,
};
use rialto_types::id::Timestamp;
use serde_json::{Value, json};

#[test]
fn transcripts() {
    for path in inputs() {
        expect_file![path.with_extension("txt")].assert_eq(&render(&convert(&path, read(&path))));
    }
}

/// Adds a field to each mapping of each spec in turn.
#[test]
fn an_unknown_field_is_never_dropped() {
    let mut count = 0;
    for path in inputs() {
        let values = read(&path);
        let is_converted = |it: &(usize, &Value)| {
            let kind = it.1["kind"].as_str();
            !matches!(kind, Some("Service" | "Deployment" | "Rollout" | "ServiceAccount"))
        };
        for (number, value) in values.iter().enumerate().filter(is_converted) {
            for (pointer, field) in mappings(&value["spec"], "/spec", "spec") {
                let mut changed = values.clone();
                changed[number].pointer_mut(&pointer).expect("a mapping")["novel"] = json!([1]);
                let field = format!("{field}.novel");
                let report = convert(&path, changed).report;
                let is_reported = report.fields.iter().any(|it| {
                    it.file == number.to_string()
                        && it.verdict != Verdict::Converted
                        && field.starts_with(&it.field)
                        && (it.verdict == Verdict::Refused || !it.field.ends_with([']', 'c']))
                });
                assert!(is_reported, "{}: document {number}: {field}", path.display());
                count += 1;
            }
        }
    }
    assert!(count > 100, "only {count} mappings");
}

#[test]
fn tls_hosts_beyond_a_gateways_listeners_go_to_a_listener_set() {
    let ingress = |number: usize| {
        json!({
            "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
            "metadata": { "name": format!("site-{number}") },
            "spec": {
                "tls": [{ "secretName": "site" }], "rules": [{ "host": format!("h{number}.test") }],
                "defaultBackend": { "service": { "name": "web", "port": { "number": 80 } } },
            },
        })
    };
    let text = render(&convert(Path::new("ingress"), (1..=64).map(ingress).collect()));
    for expected in [
        "allowedListeners: {namespaces:{from:Same}}",
        "ListenerSet {name:ingress,namespace:shop}\n  - {allowedRoutes:{namespaces:{from:Same}},\
         hostname:h64.test,name:https-64,",
        "[{name:ingress,namespace:shop,sectionName:https-63}]",
        "[{kind:ListenerSet,name:ingress,namespace:shop,sectionName:https-64}]",
    ] {
        assert!(text.contains(expected), "{expected} is not in {text}");
    }
}

fn mappings(value: &Value, pointer: &str, field: &str) -> Vec<(String, String)> {
    let mut found = Vec::new();
    for (at, item) in value.as_array().into_iter().flatten().enumerate() {
        found.extend(mappings(item, &format!("{pointer}/{at}"), &format!("{field}[{at}]")));
    }
    for (key, item) in value.as_object().into_iter().flatten() {
        found.extend(mappings(item, &format!("{pointer}/{key}"), &format!("{field}.{key}")));
    }
    found.extend(value.is_object().then(|| (pointer.to_owned(), field.to_owned())));
    found
}

fn inputs() -> Vec<PathBuf> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata");
    let paths = fs::read_dir(directory).expect("testdata").map(|it| it.expect("a file").path());
    paths.filter(|path| path.extension().is_some_and(|it| it == "yaml")).collect()
}

fn read(path: &Path) -> Vec<Value> {
    serde_saphyr::from_multiple(&fs::read_to_string(path).expect("readable")).expect("YAML")
}

fn convert(path: &Path, values: Vec<Value>) -> Conversion {
    let document = |(number, value): (usize, Value)| SourceDocument {
        file: number.to_string(),
        root: Node::from_json(value),
    };
    let documents: Vec<_> = values.into_iter().enumerate().map(document).collect();
    let options = IstioOptions {
        namespace: "shop".parse().expect("a namespace"),
        root_namespace: "istio-system".parse().expect("a namespace"),
        clusters: vec!["east".parse().expect("a cluster")],
        trust_domains: Vec::new(),
        has_all_services: false,
        now: Timestamp::from_unix_ms(0),
    };
    match path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("ingress")) {
        true => convert_ingress(&documents, &options.namespace),
        false => convert_istio(&documents, &options),
    }
}

fn render(Conversion { objects, report }: &Conversion) -> String {
    let mut text = String::new();
    let mut line = |line: String| writeln!(text, "{line}").expect("a String takes all");
    for it in report.fields.iter().filter(|it| it.verdict != Verdict::Converted) {
        line(format!("{:?} {} {}: {}", it.verdict, it.object, it.field, it.reason));
    }
    report.renames.iter().for_each(|it| line(format!("Rename {} {:?}", it.from, it.callers)));
    report.errors.iter().for_each(|it| line(format!("Error {it}")));
    let short = |value: &Value| {
        let import = r#""group":"multicluster.x-k8s.io","kind":"ServiceImport","name""#;
        value.to_string().replace(import, "import").replace('"', "")
    };
    for document in objects.iter().map(|object| &object.document) {
        line(format!("\n{} {}", short(&document["kind"]), short(&document["metadata"])));
        for (key, value) in document["spec"].as_object().into_iter().flatten() {
            match value.as_array().filter(|_| matches!(key.as_str(), "rules" | "listeners")) {
                Some(items) => items.iter().for_each(|it| line(format!("  - {}", short(it)))),
                None => line(format!("  {key}: {}", short(value))),
            }
        }
    }
    text
}
