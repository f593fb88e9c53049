//! Real programs that know nothing of Rialto, across clusters by name.
//!
//! Web servers, PostgreSQL, a DNS server and iperf3 run as a workload of `vms`; their clients call
//! them from `east` through the system's resolver. They are Debian packages that `make test`
//! installs.

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};

use crate::federation::demo::{ChildGuard, PROGRAM, demo, demo_output, register, wait_until};
use crate::support::running_demo::RunningDemo;

/// The unused workload of `vms`.
const ENDPOINT: &str = "10.89.3.9";
const NGINX: &str = "/usr/sbin/nginx";
const DNSMASQ: &str = "/usr/sbin/dnsmasq";
/// A control plane node, in its own network.
const REST: &str = "http://127.88.0.11:7601";
/// The name by which clients reach the database, and which its certificate contains.
const LEDGER: &str = "ledger.example.com";

#[test]
fn programs_find_each_other_across_clusters() -> anyhow::Result<()> {
    call_programs(&iperf("1M", 10, 50))
}

#[test]
#[ignore = "needs idle cores: run `make test-throughput`"]
fn throughput_of_udp_reaches_20_megabits() -> anyhow::Result<()> {
    call_programs(&iperf("20M", 1_000, 2))
}

fn call_programs(iperf: &str) -> anyhow::Result<()> {
    need_programs()?;
    let running = RunningDemo::start(&[])?;
    let (dir, parent) = (running.dir.clone(), &running.home);
    register(&dir, "vms", services())?;

    let pages = parent.path().join("pages");
    fs::create_dir(&pages)?;
    fs::write(pages.join("index.html"), "a page of nginx\n")?;
    fs::write(pages.join("file.txt"), "a file of python\n")?;
    let nginx = nginx_settings(parent.path(), &pages)?;
    let _nginx = serve(&dir, &[NGINX, "-c", &nginx])?;
    let directory = pages.display().to_string();
    let _python = serve(&dir, &["python3", "-m", "http.server", "8000", "-d", &directory])?;
    let certificate = make_certificate(parent.path())?;
    let _postgres = start_postgres(&dir, parent.path())?;
    let listen = format!("--listen-address={ENDPOINT}");
    let options = ["--bind-interfaces", "--no-resolv", "--no-hosts", "--address=/test/192.0.2.7"];
    let _names = serve(&dir, &[&[DNSMASQ, "-k", "-u", "root", &listen], &options[..]].concat())?;
    let _speed = serve(&dir, &["iperf3", "--server"])?;
    route_by_server_name(&dir, parent.path())?;

    // The name is only in the certificate; the address is the service's.
    let ledger = format!(
        "psql \"host={LEDGER} hostaddr=$(getent ahostsv4 databases.books.svc.clusterset.local |
         awk '{{ print $1; exit }}') user=tester dbname=postgres sslmode=verify-full \
         sslrootcert={certificate}\" -Atc 'select ssl from pg_stat_ssl where pid = pg_backend_pid()'"
    );
    let calls = [
        ("a page of nginx", "curl -sS -m 5 http://web.books.svc.clusterset.local/"),
        ("a page of nginx", "curl -sS -m 5 --http2 http://web.books.svc.clusterset.local/"),
        ("a page of nginx", "curl -sS -m 5 --http2-prior-knowledge web.books.svc.clusterset.local"),
        ("a file of python", "curl -sS -m 5 http://files.books.svc.clusterset.local:8000/file.txt"),
        ("42", "psql -h db.books.svc.clusterset.local -U tester -Atc 'select 41 + 1' postgres"),
        ("t", &ledger),
        ("192.0.2.7", "dig +short +tries=1 @names.books.svc.clusterset.local any.test"),
        ("few lost", iperf),
    ];
    for (expected, call) in &calls {
        let mut printed = String::new();
        let answered = wait_until(expected, || {
            let output = demo_output(&dir, &["exec", "east", "--", "sh", "-c", call])?;
            printed = format!("{output:?}");
            Ok(String::from_utf8_lossy(&output.stdout).trim() == *expected)
        });
        answered.with_context(|| printed.clone())?;
    }
    Ok(())
}

/// Sends datagrams at `rate` for a second, and asks by TCP, on the same port, how many arrived.
fn iperf(rate: &str, packets_min: u32, lost_percent_max: u32) -> String {
    format!(
        "iperf3 --client speed.books.svc.clusterset.local -u -b {rate} -t 1 -J |
    python3 -c 'import json, sys; sum = json.load(sys.stdin)[\"end\"][\"sum\"]
good = sum[\"packets\"] > {packets_min} and sum[\"lost_percent\"] < {lost_percent_max}
print(\"few lost\" if good else sum)'"
    )
}

/// Returns the path of the certificate, which its clients trust.
fn make_certificate(parent: &Path) -> anyhow::Result<String> {
    let made = rcgen::generate_simple_self_signed([LEDGER.to_owned()])?;
    let path = parent.join("ledger.crt");
    fs::write(&path, made.cert.pem())?;
    fs::write(parent.join("ledger.key"), made.signing_key.serialize_pem())?;
    Ok(path.display().to_string())
}

/// Routes connections to `databases` with the ledger's TLS server name to `db`.
fn route_by_server_name(dir: &Path, parent: &Path) -> anyhow::Result<()> {
    let service = |name: &str| json!({ "group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": name });
    let route = json!({
        "apiVersion": "gateway.networking.k8s.io/v1",
        "kind": "TLSRoute",
        "metadata": { "namespace": "books", "name": "databases" },
        "spec": {
            "parentRefs": [service("databases")],
            "hostnames": [LEDGER],
            "rules": [{ "backendRefs": [service("db")] }],
        },
    });
    let path = parent.join("route.yaml");
    fs::write(&path, serde_saphyr::to_string(&route)?)?;
    let token = format!("RIALTO_TOKEN_FILE={}", dir.join("admin.token").display());
    let subcommand = ["env", &format!("RIALTO_SERVER={REST}"), &token, PROGRAM, "apply", "-f"];
    let path = path.display().to_string();
    let place = ["exec", "control", "--"];
    let applied = demo_output(dir, &[&place[..], &subcommand, &[&path]].concat())?;
    ensure!(applied.status.success(), "{applied:?}");
    Ok(())
}

/// If it were skipped, this test would pass and prove nothing.
fn need_programs() -> anyhow::Result<()> {
    let mut missing = Vec::new();
    let programs = [
        ("curl", "curl"),
        ("python3", "python3"),
        (NGINX, "nginx-light"),
        (DNSMASQ, "dnsmasq-base"),
        ("iperf3", "iperf3"),
    ];
    for (program, package) in programs {
        if Command::new(program).arg("--help").output().is_err() {
            missing.push(package);
        }
    }
    if postgres_dir().is_none() {
        missing.push("postgresql");
    }
    ensure!(missing.is_empty(), "programs are missing: apt-get install {}", missing.join(" "));
    Ok(())
}

fn postgres_dir() -> Option<PathBuf> {
    let versions = fs::read_dir("/usr/lib/postgresql").ok()?;
    versions.flatten().map(|version| version.path().join("bin")).find(|bin| bin.is_dir())
}

fn services() -> Vec<Value> {
    let port =
        |port: u16, protocol: &str| json!({ "name": protocol, "port": port, "protocol": protocol });
    let serving = vec![json!({ "address": ENDPOINT })];
    let services = [
        ("web", vec![port(80, "http")], &serving),
        ("files", vec![port(8000, "http")], &serving),
        ("db", vec![port(5432, "tcp")], &serving),
        ("databases", vec![port(5432, "tcp")], &Vec::new()),
        ("names", vec![port(53, "udp")], &serving),
        ("speed", vec![port(5201, "tcp"), port(5201, "udp")], &serving),
    ];
    let service = |(name, ports, endpoints)| {
        json!({
            "namespace": "books",
            "name": name,
            "export": true,
            "ports": ports,
            "endpoints": endpoints,
        })
    };
    services.map(service).into()
}

fn serve(dir: &Path, command: &[&str]) -> anyhow::Result<ChildGuard> {
    let mut serving = demo(dir, &["exec", "vms", "--"]);
    Ok(ChildGuard(serving.args(command).spawn().context("could not start a program")?))
}

fn nginx_settings(parent: &Path, pages: &Path) -> anyhow::Result<String> {
    let shown = parent.display();
    let pages = pages.display();
    let user = if nix::unistd::geteuid().is_root() { "user root;" } else { "" };
    let text = format!(
        "daemon off; {user} pid {shown}/nginx.pid; error_log stderr;\n\
         events {{}}\n\
         http {{\n\
           access_log off; client_body_temp_path {shown}/body; proxy_temp_path {shown}/proxy;\n\
           fastcgi_temp_path {shown}/fastcgi; uwsgi_temp_path {shown}/uwsgi;\n\
           scgi_temp_path {shown}/scgi;\n\
           server {{ listen 80; root {pages}; }}\n\
         }}\n"
    );
    let path = parent.join("nginx.conf");
    fs::write(&path, text)?;
    Ok(path.display().to_string())
}

/// PostgreSQL refuses to run as root: there it runs as its own user.
fn start_postgres(dir: &Path, parent: &Path) -> anyhow::Result<ChildGuard> {
    let bin = postgres_dir().context("postgresql is installed")?;
    let data = parent.join("postgres");
    fs::create_dir(&data)?;
    let mut other_user: Vec<String> = Vec::new();
    if nix::unistd::geteuid().is_root() {
        let owned = Command::new("chown").arg("postgres").arg(&data).status()?;
        ensure!(owned.success(), "could not give `{}` to postgres", data.display());
        other_user = ["runuser", "-u", "postgres", "--"].map(str::to_owned).to_vec();
    }
    let tls = data.with_extension("tls");
    fs::create_dir(&tls)?;
    for name in ["ledger.crt", "ledger.key"] {
        fs::copy(parent.join(name), tls.join(name))?;
        fs::set_permissions(tls.join(name), fs::Permissions::from_mode(0o600))?;
    }
    if !other_user.is_empty() {
        let owned = Command::new("chown").args(["-R", "postgres"]).arg(&tls).status()?;
        ensure!(owned.success(), "could not give `{}` to postgres", tls.display());
    }
    let path = data.display().to_string();
    let program = |name: &str| bin.join(name).display().to_string();
    let run = |name: &str, arguments: &[&str]| {
        let mut command = other_user.clone();
        command.push(program(name));
        command.extend(arguments.iter().map(|argument| (*argument).to_owned()));
        command
    };
    let made = run("initdb", &["-D", &path, "-U", "tester", "-A", "trust", "--no-sync"]);
    let made = Command::new(&made[0]).args(&made[1..]).output()?;
    ensure!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    let rule = "host all all 10.89.0.0/16 trust\n";
    fs::OpenOptions::new()
        .append(true)
        .open(data.join("pg_hba.conf"))?
        .write_all(rule.as_bytes())?;
    let file = |setting: &str, name: &str| format!("{setting}={}", tls.join(name).display());
    let certificate = file("ssl_cert_file", "ledger.crt");
    let key = file("ssl_key_file", "ledger.key");
    let options = ["-c", "ssl=on", "-c", &certificate, "-c", &key];
    let server =
        run("postgres", &[&["-D", &path, "-h", ENDPOINT, "-k", &path], &options[..]].concat());
    let server: Vec<_> = server.iter().map(String::as_str).collect();
    serve(dir, &server)
}
