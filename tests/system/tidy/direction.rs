//! Package dependencies, as cargo reports them, point in one direction, and so do the modules of
//! some packages. There is one TLS provider.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::process::Command;

use super::tree::{Kind, files, root};
use super::{report, search};

/// Libraries that would bring I/O or other side effects into a pure package.
const WORLD: &[&str] = &[
    "tokio", "axum", "tonic", "prost", "kube", "quinn", "rustls", "hickory", "raft", "rand",
    "hyper", "reqwest",
];

type Names = &'static [&'static str];

const CORE: &[&str] =
    &["core/transport", "core/routing", "core/control", "core/operations", "core/insight"];
/// What gateways and DNS proxies are built on: neither the replicated state nor the REST API.
const DATA_PLANE: &[&str] = &["core/transport", "core/routing", "api/wire"];
const SERVERS: &[&str] =
    &["bridge", "agent", "agent/apis", "agent/discovery", "dns", "dns/xds", "gateway", "demo"];
const GATEWAY_PARTS: &[&str] = &[
    "gateway/io",
    "gateway/http",
    "gateway/http3",
    "gateway/wasm",
    "gateway/stores",
    "gateway/telemetry",
    "gateway/tunnel",
    "gateway/relay",
    "gateway/rpc",
];
const APIS: &[&str] = &["api/wire", "api/rest", "api/files"];

/// Each package's directory, the packages above `api/types` that it may reach through normal
/// dependencies, and the libraries that it must not reach. A library's name also covers all that
/// begin with it and a hyphen.
const PACKAGES: &[(&str, &[Names], Names)] = &[
    ("api/no-schema", &[], WORLD),
    ("api/types", &[], WORLD),
    ("core/transport", &[], WORLD),
    ("core/routing", &[&["core/transport"]], WORLD),
    ("core/control", &[&["core/transport", "core/routing"]], WORLD),
    ("core/operations", &[&["core/transport", "core/routing", "core/control"]], WORLD),
    ("core/insight", &[CORE], WORLD),
    ("api/wire", &[], &["raft", "quinn", "hickory", "kube"]),
    ("api/rest", &[&["api/wire"]], &["raft", "quinn", "hickory", "kube"]),
    ("api/files", &[DATA_PLANE], &["raft", "quinn", "hickory", "kube"]),
    ("gateway/io", &[&["core/transport"]], &["tonic", "axum", "hyper"]),
    ("gateway/http", &[&["core/transport", "core/routing", "gateway/io"]], &["h2", "hyper"]),
    (
        "gateway/http3",
        &[&["core/transport", "core/routing", "gateway/io", "gateway/http"]],
        &["hyper"],
    ),
    (
        "gateway/rpc",
        &[&["core/transport", "core/routing", "gateway/io", "gateway/http"]],
        &["hyper"],
    ),
    (
        "gateway/stores",
        &[DATA_PLANE, &["gateway/io", "gateway/http", "gateway/wasm"]],
        &["raft", "kube", "hickory"],
    ),
    (
        "gateway/telemetry",
        &[DATA_PLANE, &["gateway/io", "gateway/http"]],
        &["raft", "kube", "hickory"],
    ),
    ("gateway/wasm", &[DATA_PLANE, &["gateway/io", "gateway/http"]], &["raft", "kube", "hickory"]),
    ("gateway/tunnel", &[DATA_PLANE, &["gateway/io"]], &["raft", "kube", "hickory"]),
    (
        "gateway/relay",
        &[DATA_PLANE, &["gateway/io", "gateway/tunnel"]],
        &["raft", "kube", "hickory"],
    ),
    (
        "gateway/host",
        &[
            DATA_PLANE,
            &["gateway/io", "gateway/tunnel", "gateway/relay", "dns", "dns/xds"],
            &["api/files"],
        ],
        &["raft", "kube"],
    ),
    ("gateway", &[DATA_PLANE, GATEWAY_PARTS], &["raft", "kube", "hickory"]),
    ("dns/xds", &[DATA_PLANE], &["raft", "quinn", "kube", "hickory"]),
    ("dns", &[DATA_PLANE, &["dns/xds"]], &["raft", "quinn", "kube"]),
    ("agent/apis", &[], &["tokio", "tonic", "hyper"]),
    ("agent/discovery", &[DATA_PLANE, &["api/files"]], &["raft", "quinn", "kube"]),
    (
        "agent",
        &[
            DATA_PLANE,
            &["core/control", "core/operations", "agent/apis", "agent/discovery", "api/files"],
        ],
        &["raft", "quinn", "hickory-server"],
    ),
    ("bridge", &[CORE, APIS], &["kube", "quinn", "hickory"]),
    ("demo", &[CORE, APIS, SERVERS], &[]),
    ("cli/import", &[], WORLD),
    ("cli/client", &[CORE, APIS, &["cli/import"]], &["raft", "quinn", "hickory"]),
    (
        "cli/server",
        &[CORE, APIS, SERVERS, GATEWAY_PARTS, &["gateway/host", "cli/client", "cli/import"]],
        &[],
    ),
    (
        "cli",
        &[
            CORE,
            APIS,
            SERVERS,
            GATEWAY_PARTS,
            &["gateway/host", "cli/client", "cli/import", "cli/server"],
        ],
        &[],
    ),
];

/// Product lines in one package. A larger one takes too long to recompile after a change.
const PACKAGE_LINES_MAX: usize = 22_000;

#[test]
fn packages_depend_downwards_only() {
    let mut findings = Vec::new();
    for (dir, allowed, libraries) in PACKAGES {
        let package = package(dir);
        let reached = reached(&["-p", &package, "-e", "normal"]);
        assert!(reached.contains(&package), "`cargo tree` did not know `{package}`");
        let allowed = allowed.concat().into_iter().chain(["api/no-schema", "api/types", dir]);
        let allowed: Vec<String> = allowed.map(self::package).collect();
        for name in reached.iter().filter(|name| !allowed.contains(name)) {
            if is_of(name, "rialto") || libraries.iter().any(|library| is_of(name, library)) {
                findings.push(format!("{package} reaches {name}"));
            }
        }
    }
    report(&findings, "`cargo tree -p PACKAGE -e normal -i NAME` shows by which path");
}

#[test]
fn packages_are_listed_and_within_the_size_limit() {
    let files = files();
    let mut lines: BTreeMap<&str, usize> = BTreeMap::new();
    // The example of a filter is a user's package, and no part of the binary.
    let is_ours = |path: &str| !path.starts_with("deploy/examples/");
    for file in files.iter().filter(|file| file.kind == Kind::Product && is_ours(&file.path)) {
        let Some((dir, _)) = file.path.split_once("/src/") else { continue };
        *lines.entry(dir).or_default() += file.text.lines().count();
    }
    assert_eq!(BTreeSet::from_iter(lines.keys()), PACKAGES.iter().map(|(dir, ..)| dir).collect());
    lines.retain(|_, count| *count > PACKAGE_LINES_MAX);
    let findings: Vec<String> = lines.iter().map(|(dir, n)| format!("{dir}: {n} lines")).collect();
    report(&findings, "cut a package out of it");
}

#[test]
fn the_proxy_does_not_know_the_edge() {
    const ALLOWED: &[&str] = &[
        "gateway/src/edge",
        "gateway/src/control",
        "gateway/src/lib.rs",
        "gateway/stores/src/certificates.rs",
        "gateway/stores/src/handshakes.rs",
    ];
    let files = files();
    let proxy = files.iter().filter(|file| {
        file.kind == Kind::Product
            && file.path.starts_with("gateway/")
            && !ALLOWED.iter().any(|path| file.path.starts_with(path))
    });
    let findings = search(proxy, |line| line.contains("edge::").then_some("edge"));
    report(&findings, "let the edge supply it, as a stage or through its frontend");
}

#[test]
fn modules_depend_downwards_only() {
    let files = files();
    let mut findings = Vec::new();
    for package in CORE.iter().chain(&["dns", "gateway/io", "gateway"]) {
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
    let mut findings = Vec::new();
    for (dir, ..) in PACKAGES {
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
    match dir.split_once('/') {
        None if dir == "cli" => "rialto".into(),
        None => format!("rialto-{dir}"),
        Some(("gateway", name)) => format!("rialto-gateway-{name}"),
        Some((_, name)) => format!("rialto-{name}"),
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
