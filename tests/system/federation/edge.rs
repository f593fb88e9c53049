//! Edge gateways as they run on Linux machines: the agents read a directory of objects, and
//! `rialto edge` reads its certificates from files. One demo serves all steps, to save its start.

use std::fs;
use std::process::Command;

use anyhow::{Context as _, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rcgen::{CertificateParams, KeyPair, SigningKey as _};
use serde_json::{Value, json};

use crate::commands::support_bundle::unpacked;
use crate::federation::demo::{PROGRAM, wait_until};
use crate::support::running_demo::{RunningDemo, policy};

const HOST: &str = "shop.example";
const EAST: &str = "10.88.1.11";
const WEST: &str = "10.88.2.11";
/// The admin address of east's edge, on its node.
const ADMIN: &str = "127.88.1.1:9906";
const ISSUER: &str = "https://id.example";

#[test]
fn edges_serve_https_through_changes_and_outages() -> anyhow::Result<()> {
    let running = RunningDemo::start(&[])?;
    // The first request after the demo's start succeeds.
    let page = open_bookstore(&running)?;
    ensure!(page.contains("Comedy of Errors"), "{page}");
    wait_until("check knows of an edge for every Gateway", || {
        Ok(!output_of(&running, &["check"]).contains("no edge of Gateway"))
    })?;

    write_gateway(&running)?;
    let explain = ["explain", "--gateway", "books/public", "https://shop.example:8443/"];
    wait_until("explain notices the missing certificate", || {
        Ok(output_of(&running, &explain).contains("cannot load the certificate of listener https"))
    })?;
    install_certificate(&running)?;
    route_to(&running, "ServiceImport", "missing")?;
    until_response(&running, EAST, "/about", &["status 500"])?;
    until_check_says(&running, "port 9080 of ServiceImport books/missing")?;
    route_to(&running, "ServiceImport", "ratings")?;
    // Only `vms` has this service.
    until_response(&running, EAST, "/about", &[r#""cluster":"vms""#, "status 200 by HTTP/2"])?;
    let old = request(&running, EAST, "/about", &["--http1.1"])?;
    ensure!(old.ends_with("status 200 by HTTP/1.1"), "{old}");

    // The client now trusts only the new certificate.
    let key = install_certificate(&running)?;
    until_response(&running, EAST, "/about", &["status 200"])?;

    require_token(&running)?;
    drain(&running)?;
    ensure_key_stays_local(&running, &key)?;
    // The gateway that the edges have called does not take them for gateways of their clusters.
    let log = fs::read_to_string(running.dir.join("logs/vms.gateway-1.log"))?;
    let peers: Vec<&str> = log.lines().filter(|it| it.contains("peer gateway is up")).collect();
    ensure!(!peers.is_empty() && peers.iter().all(|it| it.contains("gateway-")), "{peers:?}");
    running.run(&["kill", "west.edge"])?;
    until_check_says(&running, "no edge of Gateway books/public is connected")?;
    running.run(&["start", "west.edge"])?;
    until_response(&running, WEST, "/about", &["status 200"])?;
    change_routes_without_control_plane(&running)?;

    running.run(&["kill", "east"])?;
    wait_until("west serves the bookstore", || {
        let page = open_bookstore(&running)?;
        Ok(page.contains("Comedy of Errors") && !page.contains("east") && !page.contains("failed"))
    })
}

fn require_token(running: &RunningDemo) -> anyhow::Result<()> {
    let key = KeyPair::generate_for(&rcgen::PKCS_ED25519)?;
    let public = URL_SAFE_NO_PAD.encode(key.public_key_raw());
    let keys = json!({ "keys": [{ "kty": "OKP", "crv": "Ed25519", "x": public }] });
    let jwt = json!({ "issuer": ISSUER, "audiences": ["ratings"], "jwks": keys.to_string() });
    let spec = json!({ "action": "ALLOW", "jwt": jwt, "rules": [{}] });
    let file = path(running, "policy.json");
    fs::write(&file, policy("AccessPolicy", "books/ratings", &spec).to_string())?;
    running.rialto(&["apply", "-f", &file, "--wait"])?;

    let with_token = |audience: &str| {
        let claims = json!({ "iss": ISSUER, "aud": audience, "exp": 4_000_000_000_u64 });
        let parts = [json!({ "alg": "EdDSA" }), claims];
        let signed = parts.map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        let signature = URL_SAFE_NO_PAD.encode(key.sign(signed.as_bytes())?);
        let header = format!("authorization: Bearer {signed}.{signature}");
        request(running, EAST, "/about", &["-H", &header])
    };
    // The body names no service and no policy.
    let refused = "RIA2017 Unauthorized\nstatus 401 by HTTP/2";
    for response in [request(running, EAST, "/about", &[])?, with_token("reviews")?] {
        ensure!(response == refused, "{response}");
    }
    let served = with_token("ratings")?;
    ensure!(served.contains("status 200"), "{served}");
    running.rialto(&["delete", "accesspolicy", "books/ratings", "--wait"]).map(drop)
}

/// A drained cluster fails its health path, and still serves the clients that arrive.
fn drain(running: &RunningDemo) -> anyhow::Result<()> {
    until_response(running, EAST, "/healthz", &["status 200"])?;
    running.rialto(&["drain", "east", "--wait"])?;
    until_response(running, EAST, "/healthz", &["status 503"])?;
    until_response(running, EAST, "/about", &["status 200"])?;
    until_response(running, WEST, "/healthz", &["status 200"])?;
    running.rialto(&["undrain", "east", "--wait"])?;
    until_response(running, EAST, "/healthz", &["status 200"])
}

fn ensure_key_stays_local(running: &RunningDemo, key: &KeyPair) -> anyhow::Result<()> {
    let pem = key.serialize_pem();
    // The first line ends in the key's secret part, which the second continues.
    let secret = pem.lines().nth(2).context("a second line of base64")?;
    let backup = path(running, "federation.backup");
    running.rialto(&["backup", &backup])?;
    // Every component's stored state, every log, and the backup.
    let mut search = Command::new("grep");
    // A file that is being written may be renamed before it is opened.
    search.args(["-rlF", "--exclude=*.new", "-e", secret, &backup]);
    let found = search.args(["data", "logs"].map(|name| running.dir.join(name))).output()?;
    ensure!(found.stdout.is_empty() && found.status.code() == Some(1), "{found:?}");

    let archive = running.home.path().join("case.tar.gz");
    let name = archive.display().to_string();
    let parts = ["--part", ADMIN, "--part", "127.88.1.1:9902"];
    let support = ["exec", "east", "--as", "node", "--", PROGRAM, "support", &name];
    running.run(&[&support[..], &parts].concat())?;
    let inside = tempfile::tempdir()?;
    let files = unpacked(&archive, inside.path());
    ensure!(files.iter().any(|(_, text)| text.contains("tls.key")), "no page of the edge");
    for (name, text) in files {
        ensure!(!text.contains(secret) && !text.contains("PRIVATE KEY"), "{name} has the key");
    }
    Ok(())
}

fn change_routes_without_control_plane(running: &RunningDemo) -> anyhow::Result<()> {
    for node in ["bridge-1", "bridge-2", "bridge-3"] {
        running.run(&["kill", node])?;
    }
    route_to(running, "Service", "productpage")?;
    until_response(running, EAST, "/about", &["productpage", r#""cluster":"east""#])?;
    let metrics = format!("http://{ADMIN}/metrics");
    wait_until("metrics of the local Service", || {
        let page = running.run(&["exec", "east", "--as", "node", "--", "curl", "-s", &metrics])?;
        Ok(page.contains(r#"rialto_gateway_requests_total{service="books/productpage.local""#))
    })?;

    route_to(running, "ServiceImport", "details")?;
    until_response(running, EAST, "/about", &["details", r#""cluster":"east""#])?;
    running.run(&["kill", "east.details-1"])?;
    until_response(running, EAST, "/about", &["details", r#""cluster":"west""#])
}

fn until_check_says(running: &RunningDemo, text: &str) -> anyhow::Result<()> {
    wait_until(text, || Ok(output_of(running, &["check"]).contains(text)))
}

/// What a command prints, also if it fails.
fn output_of(running: &RunningDemo, command: &[&str]) -> String {
    running.rialto(command).unwrap_or_else(|error| format!("{error:#}"))
}

/// The response at the URL that the demo has printed, from the host's network.
fn open_bookstore(running: &RunningDemo) -> anyhow::Result<String> {
    let printed = running.stderr()?;
    let mut lines = printed.lines().skip_while(|line| !line.starts_with("The bookstore"));
    let url = lines.find(|line| line.starts_with("http://127.0.0.1:")).context("no URL")?;
    let output = Command::new("curl").args(["-s", "-m", "60", "--noproxy", "*", url]).output()?;
    Ok(String::from_utf8(output.stdout)?)
}

/// The body, status and HTTP version of a response of the edge at `address`, or curl's error.
fn request(
    running: &RunningDemo,
    address: &str,
    target: &str,
    options: &[&str],
) -> anyhow::Result<String> {
    let resolve = format!("{HOST}:8443:{address}");
    let trusted = path(running, "trusted.crt");
    let url = format!("https://{HOST}:8443{target}");
    let summary = "status %{http_code} by HTTP/%{http_version}";
    let common = ["--resolve", &resolve, "--cacert", &trusted, "-w", summary, &url];
    let response = running.curl("control", &[options, &common].concat());
    Ok(response.unwrap_or_else(|error| error.to_string()))
}

fn until_response(
    running: &RunningDemo,
    address: &str,
    target: &str,
    expected: &[&str],
) -> anyhow::Result<()> {
    let mut last = String::new();
    let waited = wait_until(&format!("{expected:?} from {address}{target}"), || {
        last = request(running, address, target, &[])?;
        Ok(expected.iter().all(|part| last.contains(part)))
    });
    waited.context(last)
}

/// Replaces the listener's certificate, and the one that clients trust.
fn install_certificate(running: &RunningDemo) -> anyhow::Result<KeyPair> {
    let key = KeyPair::generate()?;
    let chain = CertificateParams::new(vec![HOST.to_owned()])?.self_signed(&key)?.pem();
    let dir = running.dir.join("settings/tls/books/shop");
    fs::create_dir_all(&dir)?;
    // As Notepad saves it.
    fs::write(dir.join("tls.crt"), format!("\u{feff}{}", chain.replace('\n', "\r\n")))?;
    fs::write(dir.join("tls.key"), key.serialize_pem())?;
    fs::write(path(running, "trusted.crt"), chain)?;
    Ok(key)
}

/// Adds an HTTPS listener to the demo's Gateway.
fn write_gateway(running: &RunningDemo) -> anyhow::Result<()> {
    let text = fs::read_to_string(running.dir.join("settings/edge/gateway.yaml"))?;
    let mut gateway: Value = serde_saphyr::from_str(&text)?;
    gateway["spec"]["listeners"].as_array_mut().context("listeners")?.push(json!({
        "name": "https",
        "port": 8443,
        "protocol": "HTTPS",
        "hostname": HOST,
        "tls": { "certificateRefs": [{ "name": "shop" }] },
    }));
    write_object(running, "gateway", &gateway)
}

fn route_to(running: &RunningDemo, kind: &str, service: &str) -> anyhow::Result<()> {
    let group = if kind == "Service" { "" } else { "multicluster.x-k8s.io" };
    let backend = json!({ "group": group, "kind": kind, "name": service, "port": 9080 });
    let route = json!({
        "apiVersion": "gateway.networking.k8s.io/v1",
        "kind": "HTTPRoute",
        "metadata": { "namespace": "books", "name": "shop" },
        "spec": {
            "parentRefs": [{ "name": "public", "sectionName": "https" }],
            "hostnames": [HOST],
            "rules": [{ "backendRefs": [backend] }],
        },
    });
    write_object(running, "shop", &route)
}

fn write_object(running: &RunningDemo, name: &str, object: &Value) -> anyhow::Result<()> {
    let file = running.dir.join(format!("settings/edge/{name}.yaml"));
    let aside = file.with_extension("new");
    fs::write(&aside, serde_saphyr::to_string(object)?)?;
    Ok(fs::rename(aside, file)?)
}

fn path(running: &RunningDemo, name: &str) -> String {
    running.home.path().join(name).display().to_string()
}
