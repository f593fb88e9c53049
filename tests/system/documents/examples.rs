//! The examples and the references of configuration and metrics match the program.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use rialto_agent::provider::static_file::document;
use rialto_types::object::{Document, Kind};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

#[test]
fn every_writable_kind_has_an_example_that_can_be_applied() {
    let mut kinds = BTreeSet::new();
    for path in yaml_files(&root().join("deploy/examples")) {
        let document: Document = read(&path);
        let place = path.display().to_string();
        let resource = document.into_resource().unwrap_or_else(|error| panic!("{place}: {error}"));
        kinds.insert(resource.spec.kind());
    }
    let writable: BTreeSet<Kind> =
        Kind::ALL.into_iter().filter(|kind| kind.is_writable()).collect();
    assert_eq!(kinds, writable);
}

#[test]
fn systemd_units_always_restart_and_gateways_route_both_ip_families() {
    let cluster: Value = read(&root().join("deploy/examples/cluster.yaml"));
    for part in ["bridge", "agent", "gateway", "edge", "dns", "node"] {
        let path = root().join(format!("deploy/systemd/rialto-{part}.service"));
        let unit = fs::read_to_string(path).expect("a unit");
        assert!(unit.contains("\nStartLimitIntervalSec=0\n"), "{part}");
        for range in ["vipRange", "vipRange6"] {
            let range = cluster["spec"][range].as_str().expect("the default");
            let is_routed = unit.contains(&format!("route replace local {range} dev lo"));
            assert_eq!(is_routed, ["gateway", "node"].contains(&part), "{part}: {range}");
        }
    }
}

#[test]
fn the_fleet_example_is_a_valid_registry() {
    let path = settings("fleet");
    let text = fs::read_to_string(&path).expect("a readable example");
    document::parse("fleet.yaml", &text).expect("a good registry");
}

#[test]
fn the_host_examples_pass_the_configuration_check() -> anyhow::Result<()> {
    let mut node: Value = read(&settings("host-node"));
    node["host"]["workloads"] = serde_json::to_value(settings("host"))?;
    let file = tempfile::NamedTempFile::new()?;
    fs::write(&file, node.to_string())?;
    let mut check = std::process::Command::new(crate::support::program::PROGRAM);
    let output = check.args(["node", "--check", "--config"]).arg(file.path()).output()?;
    anyhow::ensure!(output.status.success(), "{output:?}");
    Ok(())
}

#[test]
fn example_configs_parse_and_every_setting_is_documented() {
    let guide = reference("configuration.md");
    check_settings(&guide, "bridge", read::<rialto_bridge::Config>(&settings("bridge")));
    check_settings(&guide, "agent", read::<rialto_agent::Config>(&settings("agent")));
    check_settings(&guide, "gateway", read::<rialto_gateway::Config>(&settings("gateway")));
    check_settings(&guide, "edge", read::<rialto_gateway::EdgeConfig>(&settings("edge")));
    check_settings(&guide, "dns", read::<rialto_dns::Config>(&settings("dns")));
    let node: Value = read(&settings("node"));
    let _: rialto_agent::Config = part(&node, "agent");
    let _: rialto_gateway::Config = part(&node, "gateway");
    let _: rialto_dns::Config = part(&node, "dns");
}

#[test]
fn every_metric_is_documented() {
    let guide = reference("metrics.md");
    let mut missing = Vec::new();
    for package in ["bridge", "agent", "gateway", "dns"] {
        let path = root().join(package).join("src/metrics.rs");
        let text = fs::read_to_string(&path).expect("every part has metrics.rs");
        let names = registered(&text);
        assert!(names.len() > 3, "{package} has only {names:?}");
        let unknown = names.into_iter().filter(|name| !guide.contains(name.as_str()));
        missing.extend(unknown.map(|name| format!("{package}: {name}")));
    }
    assert!(missing.is_empty(), "docs/reference/metrics.md lacks {missing:?}");
}

#[test]
fn the_guide_mentions_no_removed_metric() {
    let section = reference("metrics.md");
    let sources = [
        "bridge/src/metrics.rs",
        "agent/src/metrics.rs",
        "agent/discovery/src/metrics.rs",
        "gateway/src/edge.rs",
        "gateway/stores/src/certificates.rs",
        "gateway/stores/src/filters.rs",
        "gateway/io/src/memory.rs",
        "gateway/src/metrics.rs",
        "gateway/src/metrics/worker_stats.rs",
        "gateway/src/traffic/totals.rs",
        "gateway/tunnel/src/quic/stray.rs",
        "dns/src/metrics.rs",
        "dns/xds/src/metrics.rs",
        "gateway/host/src/admin.rs",
        "api/wire/src/admin.rs",
        "api/wire/src/otlp.rs",
        "api/wire/src/starvation.rs",
    ]
    .map(|file| fs::read_to_string(root().join(file)).expect("a readable source"));
    let rows = section.lines().filter(|line| line.starts_with("| `"));
    let names = rows.flat_map(|row| {
        let cell = row.split('|').nth(1).unwrap_or_default();
        cell.split('`').skip(1).step_by(2).collect::<Vec<_>>()
    });
    let names: Vec<&str> = names.collect();
    assert!(names.len() > 30, "only {names:?}");
    let is_gone = |name: &&&str| {
        let literal = format!("\"{name}\"");
        !sources.iter().any(|source| source.contains(&literal))
    };
    let gone: Vec<&&str> = names.iter().filter(is_gone).collect();
    assert!(gone.is_empty(), "docs/reference/metrics.md lists unknown metrics: {gone:?}");
}

/// Every configuration field; nested fields appear under their own name.
fn check_settings(guide: &str, part: &str, config: impl Serialize) {
    let value = serde_json::to_value(config).expect("settings are plain data");
    let mut names = Vec::new();
    collect_names(&value, &mut names);
    assert!(!names.is_empty(), "{part} has no settings");
    let missing: Vec<_> =
        names.into_iter().filter(|name| !guide.contains(&format!("`{name}`"))).collect();
    assert!(missing.is_empty(), "docs/reference/configuration.md lacks {missing:?} of {part}");
}

fn collect_names(value: &Value, into: &mut Vec<String>) {
    for (name, value) in value.as_object().into_iter().flatten() {
        into.push(name.clone());
        let mut below = Vec::new();
        collect_names(value, &mut below);
        into.extend(below.into_iter().map(|inner| format!("{name}.{inner}")));
    }
}

/// The metric names that a metrics source file registers.
fn registered(text: &str) -> Vec<String> {
    let calls = text.split("register").skip(1).chain(text.split("gauge(&mut registry").skip(1));
    let literals = calls.filter_map(|call| call.split('"').nth(1));
    let is_name = |text: &&str| text.chars().all(|c| c.is_ascii_lowercase() || c == '_');
    literals.filter(is_name).map(str::to_owned).collect()
}

fn part<C: DeserializeOwned>(node: &Value, name: &str) -> C {
    let value = node.get(name).expect("a part of the node").clone();
    serde_json::from_value(value).expect("the settings of a part")
}

fn read<T: DeserializeOwned>(path: &Path) -> T {
    let text = fs::read_to_string(path).expect("a readable example");
    serde_saphyr::from_str(&text).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn yaml_files(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).expect("a readable folder");
    let paths = entries.map(|entry| entry.expect("a readable folder").path());
    paths.filter(|path| path.extension().is_some_and(|ending| ending == "yaml")).collect()
}

fn settings(name: &str) -> PathBuf {
    root().join("deploy/examples/settings").join(format!("{name}.yaml"))
}

fn reference(page: &str) -> String {
    fs::read_to_string(root().join("docs/reference").join(page)).expect("the reference")
}

fn root() -> PathBuf {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    package.parent().expect("the package is a folder of the repository").to_path_buf()
}
