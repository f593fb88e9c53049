//! Backward compatibility with the first release, `63a8161`: commands and options, REST,
//! configuration and chart values. `testdata/63a8161` has them as that release described them.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use rialto_agent::provider::static_file::document;
use serde_json::Value;

fn stored(file: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/testdata/63a8161").join(file);
    fs::read_to_string(path).expect("a fixture")
}

fn now(file: &str) -> String {
    fs::read_to_string(root().join(file)).expect("a file of today")
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn expect_all(before: BTreeSet<String>, now: &BTreeSet<String>) {
    assert!(before.len() > 20, "{before:?}");
    let gone: Vec<String> = before.into_iter().filter(|it| !now.contains(it)).collect();
    assert!(gone.is_empty(), "gone: {gone:#?}");
}

#[test]
fn every_command_and_option_still_exists() {
    let now = fs::read_to_string(root().join("tests/system/golden/help.txt")).expect("the golden");
    expect_all(words(&stored("help.txt")), &words(&now));
}

/// `rialto shift --to`, and `rialto join token` by its own help text.
fn words(help: &str) -> BTreeSet<String> {
    let mut subcommand = "";
    let mut words = BTreeSet::new();
    for line in help.lines() {
        if let Some(command) = line.strip_prefix("$ ") {
            subcommand = command.trim_end_matches(" --help");
            words.insert(subcommand.to_owned());
        }
        let options = line.trim_start().split([' ', ',']).take_while(|word| !word.contains('<'));
        let options = options.take(3).filter(|word| word.starts_with('-') && word.len() > 1);
        if line.starts_with("  ") {
            words.extend(options.map(|option| format!("{subcommand} {option}")));
        }
    }
    words
}

#[test]
fn every_rest_path_parameter_and_field_still_exists() {
    let openapi: Value = serde_json::from_str(&now("api/openapi.json")).expect("JSON");
    let mut printed = BTreeSet::new();
    for (path, operations) in openapi["paths"].as_object().expect("paths") {
        for (method, operation) in operations.as_object().expect("operations") {
            printed.insert(format!("{method} {path}"));
            let parameters = operation["parameters"].as_array().into_iter().flatten();
            printed.extend(parameters.filter_map(|it| {
                let place = it["in"].as_str()?;
                let name = it["name"].as_str()?;
                Some(format!("{method} {path} {place} {name}"))
            }));
        }
    }
    for (name, schema) in openapi["components"]["schemas"].as_object().expect("schemas") {
        let fields = schema["properties"].as_object().into_iter().flatten();
        printed.extend(fields.map(|(field, _)| format!("{name}.{field}")));
    }
    expect_all(stored("rest.txt").lines().map(str::to_owned).collect(), &printed);
}

#[test]
fn first_release_configuration_is_accepted() {
    let yaml = |file: &str| -> Value {
        serde_saphyr::from_str(&stored(&format!("settings/{file}.yaml"))).expect("YAML")
    };
    let read = |part: &str, settings: Value| match part {
        "bridge" => serde_json::from_value::<rialto_bridge::Config>(settings).map(drop),
        "agent" => serde_json::from_value::<rialto_agent::Config>(settings).map(drop),
        "gateway" => serde_json::from_value::<rialto_gateway::Config>(settings).map(drop),
        _ => serde_json::from_value::<rialto_dns::Config>(settings).map(drop),
    };
    for part in ["bridge", "agent", "gateway", "dns"] {
        read(part, yaml(part)).unwrap_or_else(|error| panic!("{part}: {error}"));
    }
    for (part, settings) in yaml("node").as_object().expect("parts") {
        read(part, settings.clone()).unwrap_or_else(|error| panic!("node, {part}: {error}"));
    }
    document::parse("fleet.yaml", &stored("settings/fleet.yaml")).expect("a good registry");
}

#[test]
fn every_chart_value_still_exists() {
    for chart in ["rialto", "rialto-bridge"] {
        let today = values(&now(&format!("deploy/helm/{chart}/values.yaml")));
        let before = values(&stored(&format!("charts/{chart}.yaml")));
        let gone: Vec<&String> = before.difference(&today).collect();
        assert!(before.len() > 10 && gone.is_empty(), "{chart}: {gone:?}");
    }
}

/// The paths of all values.
fn values(yaml: &str) -> BTreeSet<String> {
    let mut open = vec![(String::new(), serde_saphyr::from_str::<Value>(yaml).expect("YAML"))];
    let mut paths = BTreeSet::new();
    while let Some((path, value)) = open.pop() {
        let Value::Object(fields) = value else { continue };
        for (name, value) in fields {
            let path = format!("{path}.{name}");
            paths.insert(path.clone());
            open.push((path, value));
        }
    }
    paths
}
