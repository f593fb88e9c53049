//! Invalid configuration: the process does not start, and its error names the place.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::support::program::PROGRAM;

/// The exit code and the error output.
fn run(part: &str, file: &Path, more: &[&str]) -> (Option<i32>, String) {
    let mut command = Command::new(PROGRAM);
    command.args([part, "--config"]).arg(file).args(more).stdin(Stdio::null());
    let output = command.output().expect("the program starts");
    let logged = [output.stdout, output.stderr].concat();
    (output.status.code(), String::from_utf8(logged).expect("text"))
}

#[test]
fn an_invalid_config_file_is_reported_with_line_and_column() {
    let dir = tempfile::tempdir().expect("a folder");
    let file = dir.path().join("settings.yaml");
    let gateway = "id: one\ndataFolder: /d\nagentSocket: /s\n";
    let dns = gateway;
    let agent = "dataFolder: /d\nsocket: /s\nregistry: {static: /r}\n";
    let mut wrong = Vec::new();
    for (part, text, printed) in [
        ("bridge", "id: one\nprot: 1\n".to_owned(), &["`prot`", "line 2, column 1"][..]),
        ("bridge", "listen: 127.0.0.1:65536\n".to_owned(), &["line 1, column 9"]),
        (
            "bridge",
            "listen: 127.0.0.1:7600\nadmin: 300.0.0.1:1\n".to_owned(),
            &["line 2, column 8"],
        ),
        ("bridge", "id: one\nid: two\n".to_owned(), &["`id` is there already", "line 2, column 1"]),
        ("bridge", "id: [\n".to_owned(), &["line 1, column 5"]),
        ("gateway", gateway.to_owned(), &["`tunnel`"]),
        (
            "gateway",
            format!("{gateway}tunnel: {{listn: 127.0.0.1:1}}\n"),
            &["`listn`", "line 4, column 10"],
        ),
        ("gateway", format!("{gateway}tunnel: {{listen: 0.0.0.0:7443}}\n"), &["tunnel.advertise"]),
        ("dns", format!("{dns}clients: [0.0.0.0/0]\n"), &["`clients`", "open resolver"]),
        ("dns", format!("{dns}clients: [10.0.0.0/33]\n"), &["line 4, column 11"]),
        ("agent", format!("{agent}listen: 127.0.0.1\n"), &["line 4, column 9"]),
        ("agent", agent.replace("static", "dynamic"), &["`dynamic`", "line 3"]),
        ("node", "agnt: {}\n".to_owned(), &["`agnt`", "line 1, column 1"]),
    ] {
        std::fs::write(&file, &text).expect("the folder takes a file");
        let (code, error) = run(part, &file, &[]);
        let is_output = printed.iter().all(|words| error.contains(words));
        if code != Some(1) || !is_output {
            wrong.push(format!("{part}: {text}expected {printed:?}, found {code:?}: {error}"));
        }
        assert_eq!(run(part, &file, &["--check"]), (code, error), "{part}: {text}");
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn config_and_registry_can_be_validated_without_starting() {
    let dir = tempfile::tempdir().expect("a folder");
    let path = |name: &str| dir.path().join(name);
    let settings = path("agent.yaml");
    let registry = path("fleet.yaml");
    let data = path("data");
    let listed = registry.display().to_string();
    let text =
        format!("dataFolder: {}\nsocket: /s\nregistry: {{static: {listed}}}\n", data.display());
    fs::write(&settings, text).expect("the folder takes a file");
    fs::write(&registry, "services:\n- {namespace: a, name: b, ports: [{port: 80}]}\n")
        .expect("the folder takes a file");
    let (code, logged) = run("agent", &settings, &["--check"]);
    assert_eq!(code, Some(0), "{logged}");
    assert!(logged.ends_with(&format!("the registry in `{listed}` has 1 service\n")), "{logged}");

    let source = "{name: a, namespace: a, consul: {urls: ['http://a'], tokenFile: /missing}}";
    let with_source = path("source.yaml");
    let text = fs::read_to_string(&settings).expect("it was written");
    fs::write(&with_source, format!("{text}discovery: {{sources: [{source}]}}\n"))
        .expect("the folder takes a file");
    let (code, logged) = run("agent", &with_source, &["--check"]);
    assert_eq!(code, Some(1), "{logged}");
    assert!(logged.contains("`discovery.sources[0].consul.tokenFile`: `/missing`"), "{logged}");

    let token = path("short.token");
    fs::write(&token, "short").expect("the folder takes a file");
    let registration = serde_json::json!({"tokens": [{"tokenFile": token, "namespaces": ["a"]}]});
    fs::write(&with_source, format!("{text}discovery: {{registration: {registration}}}\n"))
        .expect("the folder takes a file");
    let (code, logged) = run("agent", &with_source, &["--check"]);
    assert_eq!(code, Some(1), "{logged}");
    assert!(logged.contains("has fewer than 16 characters"), "{logged}");

    fs::write(&registry, "services:\n- {namespace: a, name: b, ports: [{port: x}]}\n")
        .expect("the folder takes a file");
    let (code, logged) = run("agent", &settings, &["--check"]);
    assert_eq!(code, Some(1), "{logged}");
    assert!(logged.contains("fleet.yaml:2:42: `services[0].ports[0].port`: expected"), "{logged}");
    assert!(!data.exists(), "nothing was started");
}

#[test]
fn a_check_warns_of_a_missing_directory_and_fails_on_a_broken_file() -> std::io::Result<()> {
    let dir = tempfile::tempdir()?;
    let [settings, registry, objects] =
        ["agent.yaml", "fleet.yaml", "objects"].map(|name| dir.path().join(name));
    fs::write(&registry, "services:\n- {namespace: a, name: b, ports: [{port: 80}]}\n")?;
    let config = serde_json::json!({
        "dataFolder": "/d",
        "socket": "/s",
        "registry": {"static": registry},
        "backendTls": {"objects": objects},
    });
    fs::write(&settings, config.to_string())?;
    let (code, logged) = run("agent", &settings, &["--check"]);
    assert!(code == Some(0) && logged.contains("objects` does not exist"), "{logged}");

    fs::create_dir(&objects)?;
    fs::write(objects.join("a.yaml"), "kind: [")?;
    let (code, logged) = run("agent", &settings, &["--check"]);
    assert!(code == Some(1) && logged.contains("a.yaml"), "{logged}");
    Ok(())
}
