//! A running demo, and what people do with it.

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::sync::MutexGuard;

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::demo::{Ended, PROGRAM, alone, demo, demo_output, need_namespaces, wait_until};

pub(crate) struct People {
    pub(crate) folder: PathBuf,
    /// The member that they ask, in the members' own network.
    pub(crate) server: &'static str,
    _demo: Ended,
    pub(crate) home: TempDir,
    _alone: MutexGuard<'static, ()>,
}

impl People {
    pub(crate) fn start(options: &[&str]) -> anyhow::Result<Self> {
        need_namespaces()?;
        let _alone = alone();
        let home = tempfile::tempdir()?;
        fs::set_permissions(home.path(), fs::Permissions::from_mode(0o755))?;
        let folder = home.path().join("demo");
        let printed = home.path().join("printed");
        let mut command = demo(&folder, &[]);
        command.args(["--rest", "127.0.0.1:0"]).args(options).stderr(File::create(printed)?);
        let _demo = Ended(command.spawn()?);
        let people = Self { folder, server: "http://127.88.0.11:7601", _demo, home, _alone };
        wait_until("the demo is ready", || Ok(people.run(&["ps"]).is_ok()))
            .with_context(|| people.printed().unwrap_or_default())?;
        Ok(people)
    }

    /// What the demo has said.
    pub(crate) fn printed(&self) -> anyhow::Result<String> {
        Ok(fs::read_to_string(self.home.path().join("printed"))?)
    }

    /// What a verb of `rialto demo` prints.
    pub(crate) fn run(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let output = demo_output(&self.folder, arguments)?;
        ensure!(output.status.success(), "{arguments:?}: {output:?}");
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// The same of a verb of the client.
    pub(crate) fn told(&self, verb: &[&str]) -> anyhow::Result<String> {
        let token = self.folder.join("admin.token").display().to_string();
        let connection = ["--server", self.server, "--token-file", &token];
        self.run(&[&["exec", "control", "--", PROGRAM], verb, &connection].concat())
    }

    pub(crate) fn curl(&self, site: &str, arguments: &[&str]) -> anyhow::Result<String> {
        self.run(&[&["exec", site, "--", "curl", "-sS", "-m", "60"], arguments].concat())
    }

    /// The TrafficPolicy of a service of the bookstore, in the place of the one before.
    pub(crate) fn treat(&self, service: &str, spec: &Value) -> anyhow::Result<()> {
        let file = self.home.path().join("policy.json");
        fs::write(&file, policy("TrafficPolicy", &format!("books/{service}"), spec).to_string())?;
        self.told(&["apply", "-f", &file.display().to_string(), "--wait"]).map(drop)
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
