//! A real control plane node: its REST API, and the command line that calls it.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::{Value, json};

use crate::support::program::PROGRAM;

/// One control plane node with an empty state, killed when dropped.
pub(crate) struct Bridge {
    child: Child,
    pub(crate) grpc: String,
    pub(crate) rest: String,
    /// The address of `restRemote`, if that is set.
    pub(crate) remote: String,
    pub(crate) admin: String,
    pub(crate) token: String,
    dir: tempfile::TempDir,
}

impl Drop for Bridge {
    fn drop(&mut self) {
        // The process may have exited already; in that case the test has failed.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

pub(crate) struct Answer {
    pub(crate) status: u16,
    /// In lower case, because header names are case-insensitive.
    pub(crate) head: String,
    /// The raw response.
    pub(crate) text: String,
    pub(crate) body: String,
}

impl Answer {
    /// Parses a raw response.
    pub(crate) fn of(text: &str) -> Self {
        let (head, body) = text.split_once("\r\n\r\n").expect("a head");
        let status = head.split(' ').nth(1).and_then(|status| status.parse().ok());
        Self {
            status: status.expect("a status"),
            head: head.to_ascii_lowercase(),
            text: text.to_string(),
            body: body.to_string(),
        }
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.body).expect("the answer is JSON")
    }

    pub(crate) fn code(&self) -> String {
        self.json()["code"].as_str().unwrap_or_default().to_string()
    }
}

impl Bridge {
    /// Starts the first control plane node, and reads its addresses and the credentials that it
    /// trusts from its stdout.
    pub(crate) fn start() -> Self {
        let dir = tempfile::tempdir().expect("a folder");
        let bridge = Self::run(dir, json!({}));
        assert!(!bridge.token.is_empty(), "the member said whom it believes");
        bridge
    }

    /// Starts another control plane node in the same federation.
    pub(crate) fn start_another(&self, id: &str, mut more: Value) -> Self {
        let issued = self.stdout_of(&["join", "token", "--member"]);
        let dir = tempfile::tempdir().expect("a folder");
        let token = dir.path().join("join-token");
        std::fs::write(&token, issued).expect("the folder takes a file");
        std::fs::write(dir.path().join("token"), &self.token).expect("the folder takes a file");
        more["id"] = id.into();
        more["joinTokenFile"] = json!(token);
        Self::run(dir, more)
    }

    /// Starts a control plane node in a directory; `more` is additional configuration.
    pub(crate) fn run(dir: tempfile::TempDir, more: Value) -> Self {
        let any = "127.0.0.1:0";
        let mut settings = json!({
            "listen": any,
            "rest": any,
            "admin": any,
            "data": dir.path().join("data"),
            "adminTokenFile": dir.path().join("token"),
        });
        settings
            .as_object_mut()
            .expect("as written")
            .extend(more.as_object().cloned().unwrap_or_default());
        let config = dir.path().join("bridge.yaml");
        std::fs::write(&config, settings.to_string()).expect("the folder takes a file");
        // With the limit of open files that a login shell has.
        let mut child = Command::new("sh")
            .args(["-c", r#"ulimit -Sn 1024; exec "$0" "$@""#, PROGRAM])
            .args(["bridge", "--log", "warn", "--config"])
            .arg(&config)
            .stdout(Stdio::piped())
            .spawn()
            .expect("the program starts");
        let stdout = BufReader::new(child.stdout.take().expect("it is piped"));
        let mut grpc = String::new();
        let mut rest = String::new();
        let mut admin = String::new();
        let mut remote = String::new();
        for line in stdout.lines() {
            let line = line.expect("text");
            match line.split_once(' ') {
                Some(("rest-remote", address)) => remote = address.to_string(),
                Some(("grpc", address)) => grpc = address.to_string(),
                Some(("rest", address)) => rest = address.to_string(),
                Some(("admin", address)) => admin = address.to_string(),
                _ if line == "ready" => break,
                _ => {}
            }
        }
        assert!(!rest.is_empty(), "the member said where");
        let token = std::fs::read_to_string(dir.path().join("token")).unwrap_or_default();
        Self { child, grpc, rest, remote, admin, token, dir }
    }

    /// Kills the node as a machine failure would; its directory stays.
    pub(crate) fn kill(mut self) -> tempfile::TempDir {
        self.child.kill().and_then(|()| self.child.wait()).expect("ended");
        std::mem::replace(&mut self.dir, tempfile::tempdir().expect("a folder"))
    }

    /// Asks the node to shut down, as a supervisor does.
    pub(crate) fn stop(&self) {
        let process = Pid::from_raw(self.child.id().cast_signed());
        kill(process, Signal::SIGTERM).expect("a child of ours");
    }

    /// Waits until the node exits by itself.
    pub(crate) fn ended(&mut self) -> std::process::ExitStatus {
        self.child.wait().expect("a child of ours")
    }

    pub(crate) fn authorization(&self) -> String {
        format!("Authorization: Bearer {}\r\n", self.token)
    }

    /// Sends a raw request, and reads the whole response.
    pub(crate) fn raw(&self, method: &str, path: &str, head: &str, body: &[u8]) -> Answer {
        let mut stream = self.open(method, path, head, body);
        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("a whole answer");
        Answer::of(&answer)
    }

    pub(crate) fn open(&self, method: &str, path: &str, head: &str, body: &[u8]) -> TcpStream {
        let head = format!("Connection: close\r\nContent-Length: {}\r\n{head}", body.len());
        let mut stream = self.send(method, path, &head);
        // A body that is too large may be refused before it was read whole.
        let _ = stream.write_all(body);
        stream
    }

    /// Sends only the request headers.
    pub(crate) fn send(&self, method: &str, path: &str, head: &str) -> TcpStream {
        let mut stream = TcpStream::connect(&self.rest).expect("the member listens");
        stream.set_read_timeout(Some(Duration::from_secs(20))).expect("a time limit");
        let request = format!("{method} {path} HTTP/1.1\r\nHost: {}\r\n{head}\r\n", self.rest);
        stream.write_all(request.as_bytes()).expect("the member reads the head");
        stream
    }

    pub(crate) fn get(&self, path: &str) -> Answer {
        self.raw("GET", path, &self.authorization(), b"")
    }

    pub(crate) fn put(&self, path: &str, head: &str, body: &str) -> Answer {
        let head = format!("{}Content-Type: application/json\r\n{head}", self.authorization());
        self.raw("PUT", path, &head, body.as_bytes())
    }

    pub(crate) fn rialto(&self, arguments: &[&str]) -> Output {
        self.subcommand(arguments).output().expect("the program starts")
    }

    /// The output of a command that must succeed.
    pub(crate) fn stdout_of(&self, arguments: &[&str]) -> String {
        let output = self.rialto(arguments);
        assert!(output.status.success(), "{arguments:?}: {output:?}");
        String::from_utf8(output.stdout).expect("text")
    }

    fn subcommand(&self, arguments: &[&str]) -> Command {
        let mut subcommand = Command::new(PROGRAM);
        subcommand
            .args(arguments)
            .env("RIALTO_SERVER", format!("http://{}", self.rest))
            .env("RIALTO_TOKEN_FILE", self.dir.path().join("token"))
            .stdin(Stdio::null());
        subcommand
    }

    pub(crate) fn file(&self, name: &str, text: &str) -> PathBuf {
        let path = self.dir.path().join(name);
        std::fs::write(&path, text).expect("the folder takes a file");
        path
    }
}

pub(crate) fn workspace(name: &str, namespace: &str) -> String {
    json!({
        "apiVersion": "rialto.dev/v1alpha1",
        "kind": "Workspace",
        "metadata": { "name": name },
        "spec": { "namespaces": [namespace] },
    })
    .to_string()
}

pub(crate) const SHOP: &str = "/api/v1/workspaces/shop";

#[test]
fn a_stale_write_changes_nothing() {
    let bridge = Bridge::start();
    let created = bridge.put(SHOP, "If-None-Match: *\r\n", &workspace("shop", "a"));
    assert_eq!(created.status, 201, "{}", created.body);
    let again = bridge.put(SHOP, "If-None-Match: *\r\n", &workspace("shop", "a"));
    assert_eq!((again.status, again.code().as_str()), (412, "RIA6011"));

    let first = bridge.get(SHOP);
    let tag = first.head.lines().find_map(|line| line.strip_prefix("etag: ")).expect("a tag");
    let changed = bridge.put(SHOP, &format!("If-Match: {tag}\r\n"), &workspace("shop", "b"));
    assert_eq!(changed.status, 200, "{}", changed.body);
    let stale = bridge.put(SHOP, &format!("If-Match: {tag}\r\n"), &workspace("shop", "c"));
    assert_eq!((stale.status, stale.code().as_str()), (412, "RIA6004"), "{}", stale.body);
    assert_eq!(bridge.get(SHOP).json()["spec"]["namespaces"], json!(["b"]));
}

#[test]
fn conditional_requests_and_auth_challenges_follow_http() {
    let bridge = Bridge::start();
    let absent = bridge.put(SHOP, "If-Match: *\r\n", &workspace("shop", "a"));
    assert_eq!((absent.status, absent.code().as_str()), (412, "RIA6004"), "{}", absent.body);
    bridge.put(SHOP, "", &workspace("shop", "a"));
    let present = bridge.put(SHOP, "If-Match: *\r\n", &workspace("shop", "b"));
    assert_eq!(present.status, 200, "{}", present.body);

    let tag = |answer: &Answer| {
        let tag = answer.head.lines().find_map(|line| line.strip_prefix("etag: "));
        tag.expect("a tag").to_owned()
    };
    let read_again = |path: &str, tag: &str| {
        let head = format!("{}If-None-Match: \"0.0\", {tag}\r\n", bridge.authorization());
        bridge.raw("GET", path, &head, b"")
    };
    let held = tag(&bridge.get(SHOP));
    let same = read_again(SHOP, &held);
    assert_eq!((same.status, same.body.as_str()), (304, ""));
    bridge.put(SHOP, "", &workspace("shop", "c"));
    assert_eq!(read_again(SHOP, &held).status, 200);

    // An object's observed status changes without a new ETag, so it is always returned.
    const EXPORT: &str = "/api/v1/namespaces/books/serviceexports/ledger";
    let export = |clusters: Value| {
        json!({
            "apiVersion": "multicluster.x-k8s.io/v1beta1",
            "kind": "ServiceExport",
            "metadata": { "name": "ledger", "namespace": "books" },
            "spec": { "clusters": clusters },
        })
        .to_string()
    };
    bridge.put(EXPORT, "", &export(json!([])));
    let told = bridge.get(EXPORT);
    assert!(told.json()["status"]["problems"].is_array(), "{}", told.body);
    assert_eq!(read_again(EXPORT, &tag(&told)).status, 200);
    let changed = format!("If-Match: {}\r\n", tag(&told));
    assert_eq!(bridge.put(EXPORT, &changed, &export(json!(["east"]))).status, 200);

    let outsider = bridge.raw("GET", SHOP, "", b"");
    assert_eq!(outsider.status, 401);
    assert!(outsider.head.contains("www-authenticate: bearer"), "{}", outsider.head);
}

#[test]
fn a_single_change_can_be_reverted() {
    let bridge = Bridge::start();
    for (name, namespace) in [("shop", "a"), ("shop", "b"), ("other", "c")] {
        bridge.put(&format!("/api/v1/workspaces/{name}"), "", &workspace(name, namespace));
    }
    let history = bridge.get("/api/v1/history").json();
    let revision = history["items"][1]["revision"].as_str().expect("a revision").to_owned();
    let told = bridge.stdout_of(&["revert", "--only", &revision, "--dry-run"]);
    assert!(told.contains("would be reverted"), "{told}");
    let path = format!("/api/v1/revisions/{revision}:undo?dryRun=server");
    let asked = bridge.raw("POST", &path, &bridge.authorization(), b"").json();
    let command = asked["command"].as_str().expect("a command").to_owned();
    bridge.stdout_of(&command.split(' ').skip(1).collect::<Vec<_>>());
    assert_eq!(bridge.get(SHOP).json()["spec"]["namespaces"], json!(["a"]));
    assert_eq!(bridge.get("/api/v1/workspaces/other").status, 200, "it came later, and stays");
    let newest = &bridge.get("/api/v1/history").json()["items"][0];
    assert_eq!(newest["reason"], format!("undo {revision}"));
    assert_eq!(bridge.rialto(&["revert", "--only", &revision]).status.code(), Some(5));
}

#[test]
fn an_earlier_command_line_gets_a_history_without_the_kinds_that_it_cannot_read() {
    let bridge = Bridge::start();
    let tenant = json!({
        "apiVersion": "rialto.dev/v1alpha1", "kind": "Tenant", "metadata": { "name": "retail" },
    });
    assert_eq!(bridge.put("/api/v1/tenants/retail", "", &tenant.to_string()).status, 201);
    // Like an earlier command line, `get` sends no `User-Agent`.
    let earlier = bridge.get("/api/v1/history");
    assert_eq!(earlier.json()["items"][0]["summary"], "created Tenant retail");
    assert!(!earlier.body.contains(r#""Tenant""#), "{}", earlier.body);
    let current = bridge.stdout_of(&["history", "-o", "json"]);
    assert!(current.contains(r#""Tenant""#), "{current}");
}

#[test]
fn a_dry_run_reports_the_result_and_stores_nothing() {
    let bridge = Bridge::start();
    let told = bridge.put(&format!("{SHOP}?dryRun=server"), "", &workspace("shop", "books"));
    assert_eq!(told.json()["outcome"], "created", "{}", told.body);
    assert_eq!(bridge.get(SHOP).status, 404);

    let path = bridge.file("shop.yaml", &workspace("shop", "books"));
    let path = path.display().to_string();
    let output = bridge.rialto(&["apply", "-f", &path, "--dry-run"]);
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success() && text.contains("+kind: Workspace"), "{output:?}");
    assert!(!text.contains('\x1b'), "no escape codes into a pipe: {text:?}");
    assert_eq!(bridge.get(SHOP).status, 404);
}

#[test]
fn paginated_results_add_up_to_the_full_list() {
    let bridge = Bridge::start();
    for name in ["a", "b", "c", "d", "e"] {
        let put = bridge.put(&format!("/api/v1/workspaces/{name}"), "", &workspace(name, name));
        assert_eq!(put.status, 201, "{}", put.body);
    }
    let mut names = Vec::new();
    let mut path = "/api/v1/workspaces?limit=2".to_string();
    let mut remaining = Vec::new();
    loop {
        let page = bridge.get(&path).json();
        let items = page["items"].as_array().expect("items").clone();
        names.extend(items.iter().map(|item| item["metadata"]["name"].clone()));
        remaining.push(page["remaining"].clone());
        let Some(token) = page["continue"].as_str() else { break };
        path = format!("/api/v1/workspaces?limit=2&continue={token}");
    }
    assert_eq!(json!(names), json!(["a", "b", "c", "d", "e"]));
    assert_eq!(json!(remaining), json!([3, 1, 0]));
}

/// Reads lines of an event stream until one matches; the earlier lines are collected.
pub(crate) fn until(
    reader: &mut impl std::io::BufRead,
    wanted: impl Fn(&str) -> bool,
) -> Vec<String> {
    let mut lines = Vec::new();
    loop {
        let mut line = String::new();
        let read = reader.read_line(&mut line).expect("the watch goes on");
        assert!(read > 0, "the watch ended after {lines:?}");
        let line = line.trim_end().to_string();
        lines.push(line.clone());
        if wanted(&line) {
            return lines;
        }
    }
}

#[test]
fn a_watch_sends_the_current_state_and_then_changes() {
    let bridge = Bridge::start();
    bridge.put(SHOP, "", &workspace("shop", "a"));
    let head = format!("{}Accept: text/event-stream\r\n", bridge.authorization());
    let stream = bridge.open("GET", "/api/v1/workspaces?watch=true", &head, b"");
    let mut events = BufReader::new(stream);
    let first = until(&mut events, |line| line == "event: bookmark").join("\n");
    assert!(first.contains("event: put") && first.contains("\"name\":\"shop\""), "{first}");

    let deleted = bridge.raw("DELETE", SHOP, &bridge.authorization(), b"");
    assert_eq!(deleted.status, 200, "{}", deleted.body);
    until(&mut events, |line| line == "event: delete");
}

/// A cluster with no connected component.
pub(crate) const EAST: &str =
    "apiVersion: rialto.dev/v1alpha1\nkind: Cluster\nmetadata: {name: east}\n";

#[test]
fn a_watch_and_a_list_report_the_same_cluster_status() {
    let bridge = Bridge::start();
    let east = bridge.file("east.yaml", EAST);
    assert!(bridge.rialto(&["apply", "-f", as_text(&east)]).status.success());
    let listed = bridge.get("/api/v1/clusters").json()["items"][0]["status"].clone();
    assert_eq!(listed["agent"]["state"], "Unknown");

    let head = format!("{}Accept: text/event-stream\r\n", bridge.authorization());
    let stream = bridge.open("GET", "/api/v1/clusters?watch=true", &head, b"");
    let lines = until(&mut BufReader::new(stream), |line| line == "event: bookmark");
    let put = lines.iter().find_map(|line| line.strip_prefix("data: ")).expect("a put");
    let put: Value = serde_json::from_str(put).expect("an object");
    assert_eq!(put["status"], listed);

    // The same holds for the table output, which shows no dash for a known value.
    let mut subcommand = bridge.subcommand(&["get", "clusters", "--watch"]);
    let mut subcommand = subcommand.stdout(Stdio::piped()).spawn().expect("the program starts");
    let mut table = BufReader::new(subcommand.stdout.take().expect("it is piped"));
    let row = until(&mut table, |line| line.starts_with("east")).pop().expect("a row");
    subcommand.kill().and_then(|()| subcommand.wait()).expect("ended");
    assert!(row.contains("Unknown"), "{row}");
}

#[test]
fn the_exit_code_reflects_the_outcome() {
    let bridge = Bridge::start();
    let exit = |arguments: &[&str]| bridge.rialto(arguments).status.code();
    let path = bridge.file("shop.yaml", &workspace("shop", "books")).display().to_string();
    let wrong = bridge.file("wrong.yaml", "a: 1\n").display().to_string();
    assert_eq!(exit(&["apply", "-f", &path, "--wait=5s"]), Some(0));
    assert_eq!(exit(&["status"]), Some(0));
    assert_eq!(exit(&["check"]), Some(0));
    assert_eq!(exit(&["check", "--fail-on", "warning"]), Some(8));
    assert_eq!(exit(&["history"]), Some(0));
    assert_eq!(exit(&["apply", "-f", &wrong]), Some(1));
    assert_eq!(exit(&["get", "pods"]), Some(2));
    assert_eq!(exit(&["get", "workspaces", "none"]), Some(3));
    assert_eq!(exit(&["delete", "workspaces", "shop", "none"]), Some(7));
    assert_eq!(exit(&["get", "workspaces", "--token-file", "/nowhere"]), Some(2));
    let outsider = bridge.file("stranger", "rialto-admin.00").display().to_string();
    assert_eq!(exit(&["get", "workspaces", "--token-file", &outsider]), Some(4));
    assert_eq!(exit(&["status", "--server", "http://127.0.0.1:1"]), Some(9));
    assert_eq!(exit(&["explain-code", "RIA0000"]), Some(3));
}

#[test]
fn apply_accepts_the_output_of_get() {
    let bridge = Bridge::start();
    for name in ["a", "b"] {
        bridge.put(&format!("/api/v1/workspaces/{name}"), "", &workspace(name, name));
    }
    for format in ["yaml", "json"] {
        let printed = bridge.rialto(&["get", "workspaces", "-o", format]);
        let text = String::from_utf8(printed.stdout).expect("text");
        let path = bridge.file("again.yaml", &text);
        let applied = bridge.rialto(&["apply", "-f", as_text(&path)]);
        let text = String::from_utf8_lossy(&applied.stdout).into_owned();
        assert_eq!(text, "Workspace a unchanged\nWorkspace b unchanged\n", "{applied:?}");
    }
}

fn as_text(path: &Path) -> &str {
    path.to_str().expect("a temporary folder has a plain name")
}

#[test]
fn a_server_may_open_as_many_files_as_the_hard_limit_allows() {
    let bridge = Bridge::start();
    let limits = std::fs::read_to_string(format!("/proc/{}/limits", bridge.child.id()));
    let limits = limits.expect("it runs");
    let files = limits.lines().find_map(|line| line.strip_prefix("Max open files"));
    let files: Vec<_> = files.expect("a line").split_whitespace().collect();
    assert_eq!(files[0], files[1], "soft and hard");
}
