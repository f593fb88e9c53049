//! Package dependencies, as cargo reports them, point in one direction, and so do the modules of
//! some packages. There is one TLS provider.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::process::Command;

use super::report;
use super::tree::{Kind, files, root};

/// Libraries that would bring I/O or other side effects into a pure package.
const WORLD: &[&str] = &[
    "tokio", "axum", "tonic", "prost", "kube", "quinn", "rustls", "hickory", "raft", "rand",
    "hyper", "reqwest",
];

/// What each package must never depend on, directly or transitively through normal dependencies:
/// its directory, our own packages, and libraries. A name also covers all packages that begin with
/// it and a hyphen.
const FORBIDDEN: &[(&str, &[&str], &[&str])] = &[
    ("api/types", &["core", "wire", "bridge", "agent", "gateway", "dns", "demo", "cli"], WORLD),
    ("core", &["wire", "bridge", "agent", "gateway", "dns", "demo", "cli"], WORLD),
    (
        "api/wire",
        &["core", "bridge", "agent", "gateway", "dns", "demo", "cli"],
        &["raft", "quinn", "hickory", "kube"],
    ),
    ("bridge", &["agent", "gateway", "dns", "demo", "cli"], &["kube", "quinn", "hickory"]),
    ("agent", &["bridge", "gateway", "dns", "demo", "cli"], &["raft", "quinn", "hickory-server"]),
    ("gateway", &["bridge", "agent", "dns", "demo", "cli"], &["raft", "kube", "hickory"]),
    ("dns", &["bridge", "agent", "gateway", "demo", "cli"], &["raft", "quinn", "kube"]),
];

#[test]
fn packages_depend_downwards_only() {
    let mut findings = Vec::new();
    for (dir, ours, libraries) in FORBIDDEN {
        let package = package(dir);
        let reached = reached(&["-p", &package, "-e", "normal"]);
        assert!(reached.contains(&package), "`cargo tree` did not know `{package}`");
        let ours = ours.iter().map(|dir| self::package(dir));
        for name in reached.iter().filter(|name| **name != package) {
            let is_ours = ours.clone().any(|forbidden| *name == forbidden);
            if is_ours || libraries.iter().any(|library| is_of(name, library)) {
                findings.push(format!("{package} reaches {name}"));
            }
        }
    }
    report(&findings, "`cargo tree -p PACKAGE -e normal -i NAME` shows by which path");
}

/// Packages in which each module uses only the modules listed below it.
const LAYERED: &[&str] = &["core", "dns", "gateway"];

#[test]
fn modules_depend_downwards_only() {
    let files = files();
    let mut findings = Vec::new();
    for package in LAYERED {
        let source = format!("{package}/src/");
        let mut uses: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        for file in files.iter().filter(|file| file.kind == Kind::Product) {
            let Some(path) = file.path.strip_prefix(&source) else { continue };
            let module = path.split(['/', '.']).next().unwrap_or(path);
            let paths = file.code().flat_map(|(_, line)| line.split("crate::").skip(1));
            let used = paths.filter_map(|path| path.split(|c: char| !is_of_name(c)).next());
            uses.entry(module).or_default().extend(used.filter(|used| *used != module));
        }
        assert!(!uses.is_empty(), "{source} has no modules");
        let stands_lowest = |uses: &BTreeMap<&str, BTreeSet<&str>>| {
            let mut modules = uses.iter();
            let lowest = modules.find(|(_, used)| !used.iter().any(|used| uses.contains_key(used)));
            lowest.map(|(module, _)| module.to_string())
        };
        while let Some(module) = stands_lowest(&uses) {
            uses.remove(module.as_str());
        }
        if !uses.is_empty() {
            let modules: Vec<&str> = uses.into_keys().collect();
            findings.push(format!("{package}: {}", modules.join(", ")));
        }
    }
    report(&findings, "these use each other in a circle; put what both need below them");
}

fn is_of_name(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

#[test]
fn there_is_one_tls_provider() {
    let reached = reached(&["--workspace", "-e", "normal,build"]);
    let others = ["ring", "openssl-sys", "native-tls", "boring"];
    let findings: Vec<String> = others
        .iter()
        .filter(|name| reached.contains(**name))
        .map(|name| name.to_string())
        .collect();
    report(&findings, "turn its feature off: everything uses aws-lc-rs");
}

#[test]
fn manifests_share_the_workspace_settings() {
    const LINES: &[&str] = &[
        "version.workspace = true",
        "edition.workspace = true",
        "license.workspace = true",
        "publish.workspace = true",
        "doctest = false",
        "[lints]\nworkspace = true",
    ];
    let dirs = FORBIDDEN.iter().map(|(dir, ..)| *dir).chain(["demo", "cli"]);
    let mut findings = Vec::new();
    for dir in dirs {
        let path = root().join(dir).join("Cargo.toml");
        let text = fs::read_to_string(&path).expect("a manifest in each package");
        let missing = LINES.iter().filter(|line| !text.contains(**line));
        findings.extend(missing.map(|line| format!("{dir}/Cargo.toml: no `{line}`")));
        let own = text.lines().filter(|line| line.contains("version = \""));
        findings.extend(own.map(|line| format!("{dir}/Cargo.toml: `{line}`")));
    }
    report(&findings, "versions stand once, in the root's manifest; take them with `.workspace`");
}

fn package(dir: &str) -> String {
    match dir.rsplit('/').next() {
        Some("cli") | None => "rialto".into(),
        Some(name) => format!("rialto-{name}"),
    }
}

fn is_of(name: &str, library: &str) -> bool {
    name.strip_prefix(library).is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))
}

/// The names of the packages that `cargo tree` lists for `selection`.
fn reached(selection: &[&str]) -> BTreeSet<String> {
    let output = Command::new(env!("CARGO"))
        .args(["tree", "--offline", "--locked", "--prefix", "none", "--format", "{p}"])
        .args(selection)
        .current_dir(root())
        .output()
        .expect("cargo can be started");
    let fault = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "`cargo tree` failed: {fault}");
    let text = String::from_utf8(output.stdout).expect("package names are text");
    text.lines().filter_map(|line| line.split(' ').next()).map(str::to_owned).collect()
}
