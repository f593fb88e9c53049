//! Starts a whole demo for a test, and runs commands in it.

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::sync::MutexGuard;

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::federation::demo::{
    ChildGuard, PROGRAM, demo, demo_output, lock_demo, need_namespaces, wait_until,
};

/// The control plane node that commands use, inside the control plane's network.
const SERVER: &str = "http://127.88.0.11:7601";

pub(crate) struct RunningDemo {
    pub(crate) dir: PathBuf,
    _demo: ChildGuard,
    pub(crate) home: TempDir,
    _lock: MutexGuard<'static, ()>,
}

impl RunningDemo {
    pub(crate) fn start(options: &[&str]) -> anyhow::Result<Self> {
        need_namespaces()?;
        let _lock = lock_demo();
        let home = tempfile::tempdir()?;
        fs::set_permissions(home.path(), fs::Permissions::from_mode(0o755))?;
        let dir = home.path().join("demo");
        let printed = home.path().join("printed");
        let mut command = demo(&dir, &[]);
        command.args(["--rest", "127.0.0.1:0"]).args(options).stderr(File::create(printed)?);
        let _demo = ChildGuard(command.spawn()?);
        let running = Self { dir, _demo, home, _lock };
        wait_until("the demo is ready", || Ok(running.run(&["ps"]).is_ok()))
            .with_context(|| running.stderr().unwrap_or_default())?;
        Ok(running)
    }

    /// The demo's stderr so far.
    pub(crate) fn stderr(&self) -> anyhow::Result<String> {
        Ok(fs::read_to_string(self.home.path().join("printed"))?)
    }

    /// Runs a subcommand of `rialto demo`, and returns its stdout.
    pub(crate) fn run(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let output = demo_output(&self.dir, arguments)?;
        ensure!(output.status.success(), "{arguments:?}: {output:?}");
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Runs a client command, and returns its stdout.
    pub(crate) fn rialto(&self, command: &[&str]) -> anyhow::Result<String> {
        let token = self.dir.join("admin.token").display().to_string();
        let connection = ["--server", SERVER, "--token-file", &token];
        self.run(&[&["exec", "control", "--", PROGRAM], command, &connection].concat())
    }

    pub(crate) fn curl(&self, site: &str, arguments: &[&str]) -> anyhow::Result<String> {
        self.run(&[&["exec", site, "--", "curl", "-sS", "-m", "60"], arguments].concat())
    }

    /// Leaves `vms` with one gateway, which then has the whole of each limit.
    pub(crate) fn remove_second_machine(&self) -> anyhow::Result<()> {
        self.run(&["stop", "vms.machine-2"])?;
        let hosts = self.rialto(&["get", "hosts"])?;
        let name = hosts.split_whitespace().find(|it| it.starts_with("machine-2-"));
        self.rialto(&["delete", "host", name.context("no second machine")?])?;
        wait_until("vms has one gateway", || {
            Ok(!self.rialto(&["get", "cluster", "vms", "-o", "json"])?.contains("10.88.3.12"))
        })
    }

    /// Replaces the TrafficPolicy of a bookstore service.
    pub(crate) fn apply_traffic_policy(&self, service: &str, spec: &Value) -> anyhow::Result<()> {
        let file = self.home.path().join("policy.json");
        fs::write(&file, policy("TrafficPolicy", &format!("books/{service}"), spec).to_string())?;
        self.rialto(&["apply", "-f", &file.display().to_string(), "--wait"]).map(drop)
    }
}

pub(crate) fn url(service: &str, path: &str) -> String {
    format!("http://{service}.books.svc.clusterset.local:9080{path}")
}

/// A policy for a service, `NAMESPACE/NAME`, under the same name.
pub(crate) fn policy(kind: &str, service: &str, spec: &Value) -> Value {
    let (namespace, name) = service.split_once('/').expect("a namespace and a name");
    let mut spec = spec.clone();
    spec["targetRefs"] =
        json!([{ "group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": name }]);
    json!({
        "apiVersion": "rialto.dev/v1alpha1",
        "kind": kind,
        "metadata": { "namespace": namespace, "name": name },
        "spec": spec,
    })
}
