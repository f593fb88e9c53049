//! Runs this release beside an earlier one, whose binary `RIALTO_RELEASED` names.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::process::Stdio;

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};

use crate::control_plane::statements::directory_with_statements;
use crate::federation::demo::{ChildGuard, PROGRAM, demo, demo_output, wait_until};
use crate::federation::manual_setup::{ManualSetup, REST};

const RELEASED: &str = "RIALTO_RELEASED";
const WEST_TCP: &str = "10.88.2.11:443";

fn released() -> anyhow::Result<String> {
    std::env::var(RELEASED).with_context(|| format!("{RELEASED} must name an earlier binary"))
}

#[test]
#[ignore = "needs an earlier release: run `make test-upgrade`"]
fn clusters_on_an_earlier_and_the_current_release_serve_each_other() -> anyhow::Result<()> {
    let released = released()?;
    let setup = ManualSetup::start()?;
    let _bridge = setup.start_bridge(&json!({}))?;
    let _east = setup.start_node_by(&released, "east", 1, &json!({}))?;
    let _west = start_west(&setup)?;
    let _pages = (setup.serve_page("east")?, setup.serve_page("west")?);
    wait_until("the new address is known", || Ok(tcp(&setup, REST)? == WEST_TCP))?;
    setup.until_page("east", "west")?;
    setup.until_page("west", "east")
}

#[test]
#[ignore = "needs an earlier release: run `make test-upgrade`"]
fn a_control_plane_can_be_downgraded_until_its_upgrade_is_finished() -> anyhow::Result<()> {
    let released = released()?;
    let setup = ManualSetup::start()?;
    drop(setup.start_bridge_by(&released, &json!({}))?);
    let bridge = setup.start_bridge(&json!({}))?;
    let _east = setup.start_node("east", 1)?;
    let _west = start_west(&setup)?;
    let _pages = (setup.serve_page("east")?, setup.serve_page("west")?);
    setup.until_page("east", "west")?;
    setup.until_page("west", "east")?;
    wait_until("the address is stored", || Ok(tcp(&setup, REST)? == WEST_TCP))?;
    let services = setup.rialto(&["get", "services", "-o", "name"])?;

    drop(bridge);
    let bridge = setup.start_bridge_by(&released, &json!({}))?;
    ensure!(setup.rialto(&["get", "services", "-o", "name"])? == services, "it has them all");
    write_workspace(&setup, REST, "back")?;
    setup.until_page("east", "west")?;

    drop(bridge);
    let bridge = setup.start_bridge(&json!({}))?;
    setup.rialto(&["upgrade", "finish"])?;
    wait_until("the new address is known", || Ok(tcp(&setup, REST)? == WEST_TCP))?;
    setup.until_page("east", "west")?;
    bridge.stop()?;
    refuses(&setup, &released, 1)
}

#[test]
#[ignore = "needs an earlier release: run `make test-upgrade`"]
fn an_earlier_release_rejects_a_federation_created_by_this_one() -> anyhow::Result<()> {
    let released = released()?;
    let setup = ManualSetup::start()?;
    setup.start_bridge(&json!({}))?.stop()?;
    refuses(&setup, &released, 1)
}

/// What one release stores in a node's directories does not break the other.
#[test]
#[ignore = "needs an earlier release: run `make test-upgrade`"]
fn a_node_can_be_downgraded_and_upgraded_again() -> anyhow::Result<()> {
    let released = released()?;
    let setup = ManualSetup::start()?;
    let _bridge = setup.start_bridge(&json!({}))?;
    let mut east = setup.start_node_by(&released, "east", 1, &json!({}))?;
    let _west = start_west(&setup)?;
    let _pages = (setup.serve_page("east")?, setup.serve_page("west")?);
    for program in [PROGRAM, &released, PROGRAM] {
        drop(east);
        east = setup.start_node_again_by(program, "east")?;
        // Make changes for the node to persist.
        setup.rialto(&["drain", "west", "--wait"])?;
        setup.rialto(&["undrain", "west", "--wait"])?;
        setup.until_page("east", "west")?;
        setup.until_page("west", "east")?;
        let changes = std::fs::metadata(setup.path("east.gateway/snapshot.more"))?;
        ensure!(changes.len() > 0, "they are apart from the whole snapshot");
    }
    drop(east);
    Ok(())
}

#[test]
#[ignore = "needs an earlier release: run `make test-upgrade`"]
fn control_plane_nodes_are_replaced_one_at_a_time() -> anyhow::Result<()> {
    let released = released()?;
    let setup = ManualSetup::start()?;
    let mut members = start_members(&setup, &released)?;
    let _west = start_west(&setup)?;

    for number in [3, 2, 1] {
        replace_member(&setup, &mut members, number, PROGRAM)?;
        let objects = |number| setup.rialto_at(&rest(number), &["get", "workspaces", "-o", "json"]);
        wait_until("the members agree", || {
            let first = objects(1)?;
            Ok(first == objects(2)? && first == objects(3)?)
        })?;
        wait_until("the address is stored", || Ok(tcp(&setup, &rest(number))? == WEST_TCP))?;
        if number > 1 {
            let refused = setup.rialto_at(&rest(number), &["upgrade", "finish"]).err();
            let refused = refused.context("an earlier member is in the way")?.to_string();
            ensure!(refused.contains("bridge-1 runs an earlier release"), "{refused}");
        }
    }
    setup.rialto(&["upgrade", "finish"])?;
    for rest in [1, 2, 3].map(rest) {
        wait_until("the new address is known", || Ok(tcp(&setup, &rest)? == WEST_TCP))?;
    }
    for (number, member) in (1..).zip(members) {
        member.stop()?;
        refuses(&setup, &released, number)?;
    }
    Ok(())
}

/// Replaces the control plane nodes and cluster nodes one at a time, while a client calls a service
/// that two clusters export.
#[test]
#[ignore = "needs an earlier release: run `make test-upgrade`"]
fn an_upgrade_and_a_downgrade_lose_no_call() -> anyhow::Result<()> {
    let released = released()?;
    let setup = ManualSetup::start()?;
    let mut members = start_members(&setup, &released)?;
    let _east = setup.start_node("east", 1)?;
    let mut homes = BTreeMap::new();
    for (cluster, number) in [("west", 2), ("vms", 3)] {
        homes.insert(cluster, setup.start_node_by(&released, cluster, number, &json!({}))?);
        share_page(&setup, cluster, number)?;
    }
    let _pages = (setup.serve_page("west")?, setup.serve_page("vms")?);
    setup.until_page("east", "west")?;
    setup.until_page("east", "vms")?;
    setup.until_page("east", SHARED)?;

    let url = format!("http://{SHARED}.pages.svc.clusterset.local/page.txt");
    let load =
        ["exec", "east", "--", PROGRAM, "demo", "load", &url, "--for", "3600s", "--rate", "50"];
    let load = demo(&setup.dir, &load).args(["--parallel", "4"]).stdout(Stdio::piped()).spawn();
    let load = ChildGuard(load?);
    for program in [PROGRAM, &released] {
        for number in [3, 2, 1] {
            replace_member(&setup, &mut members, number, program)?;
        }
        for cluster in ["west", "vms"] {
            homes.remove(cluster).context("it runs")?.stop()?;
            homes.insert(cluster, setup.start_node_again_by(program, cluster)?);
            setup.until_page("east", cluster)?;
        }
    }
    let report: Value = serde_json::from_str(&load.stop()?)?;
    writeln!(std::io::stderr(), "{report:#}")?;
    ensure!(report["good"].as_u64() > Some(0) && report["failed"] == json!({}), "{report:#}");
    Ok(())
}

/// `west` runs the earlier release, `vms` this one, and `east` has stated policies and is gone.
#[test]
#[ignore = "needs an earlier release: run `make test-upgrade`"]
fn an_earlier_gateway_follows_statements_and_weights_and_verifies_jwts() -> anyhow::Result<()> {
    let released = released()?;
    let from_vms = json!({ "action": "ALLOW", "rules": [{ "from": [{ "clusters": ["vms"] }] }] });
    let stated = [
        policy("FailoverPolicy", SHARED, json!({ "weights": { "west": 1, "vms": 1 } })),
        policy("AccessPolicy", "west", from_vms),
    ];
    let stored = tokio::runtime::Runtime::new()?.block_on(directory_with_statements(&stated));
    let setup = ManualSetup::start()?;
    std::fs::copy(stored.path().join("token"), setup.path("admin.token"))?;
    let _bridge = setup.start_bridge(&json!({ "data": stored.path().join("data") }))?;
    wait_until("its new address", || Ok(setup.rialto(&["members"])?.contains("10.88.0.11")))?;
    let _west = setup.start_node_by(&released, "west", 2, &json!({}))?;
    let _vms = setup.start_node("vms", 3)?;
    share_page(&setup, "west", 2)?;
    share_page(&setup, "vms", 3)?;
    let _pages = (setup.serve_page("west")?, setup.serve_page("vms")?);
    for (caller, home) in [("vms", "west"), ("west", "vms"), ("west", SHARED), ("vms", SHARED)] {
        setup.until_page(caller, home)?;
    }
    expect_status(&setup, ("west", "west"), "", "403")?;
    check_weighted_calls(&setup)?;

    let vectors: Value =
        serde_json::from_str(include_str!("../../../gateway/testdata/pyjwt.json"))?;
    let token = vectors["valid"]["RS256"].as_str().context("a token")?;
    let keys = vectors["keySet"].to_string();
    let jwt = json!({ "issuer": "https://id.example", "audiences": ["reviews"], "jwks": keys });
    for home in ["west", "vms"] {
        let spec = json!({ "action": "ALLOW", "jwt": jwt, "rules": [{}] });
        let file = setup.write("jwt.yaml", &policy("AccessPolicy", home, spec))?;
        setup.rialto(&["apply", "-f", &file, "--take-over", "--wait"])?;
    }
    for caller in ["west", "vms"] {
        for home in ["west", "vms"] {
            expect_status(&setup, (caller, home), "", "401")?;
            expect_status(&setup, (caller, home), token, "200")?;
        }
        setup.expect_page(caller, SHARED)?;
    }
    Ok(())
}

/// Without the weights, `west` would serve all its own calls.
fn check_weighted_calls(setup: &ManualSetup) -> anyhow::Result<()> {
    let log = || std::fs::read_to_string(setup.path("log"));
    let served_by_vms = || anyhow::Ok(log()?.matches("\n10.89.3.").count());
    // Calls also succeed while only `west` has a healthy endpoint of the shared page.
    let at_start = served_by_vms()?;
    wait_until("a call from west that vms serves", || {
        setup.expect_page("west", SHARED)?;
        Ok(served_by_vms()? > at_start)
    })?;
    let (before, calls) = (served_by_vms()?, 30);
    for _ in 0..calls {
        setup.expect_page("west", SHARED)?;
    }
    let remote = served_by_vms()? - before;
    ensure!(0 < remote && remote < calls, "vms served {remote} of {calls} calls: {}", log()?);
    Ok(())
}

/// A policy for the service of its name.
fn policy(kind: &str, name: &str, mut spec: Value) -> Value {
    let target = json!({ "group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": name });
    spec["targetRefs"] = json!([target]);
    let metadata = json!({ "namespace": "pages", "name": name });
    json!({ "apiVersion": "rialto.dev/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec })
}

/// An empty `token` sends none.
fn expect_status(
    setup: &ManualSetup,
    (caller, home): (&str, &str),
    token: &str,
    expected: &str,
) -> anyhow::Result<()> {
    let url = format!("http://{home}.pages.svc.clusterset.local/page.txt");
    let mut curl = vec!["exec", caller, "--", "curl", "-s", "-m", "5", "-w", "%{http_code}", &url];
    if !token.is_empty() {
        curl.extend(["--oauth2-bearer", token]);
    }
    let printed = String::from_utf8(demo_output(&setup.dir, &curl)?.stdout)?;
    ensure!(printed.ends_with(expected), "{caller} got from {home}, not {expected}: {printed}");
    Ok(())
}

const SHARED: &str = "shared";

/// Both clusters export this service; each also exports its own page.
fn share_page(setup: &ManualSetup, cluster: &str, number: u8) -> anyhow::Result<()> {
    let page = |name: &str| {
        json!({
            "namespace": "pages",
            "name": name,
            "export": true,
            "ports": [{ "port": 80, "targetPort": 8000, "protocol": "http" }],
            "endpoints": [{ "address": format!("10.89.{number}.9") }],
        })
    };
    let registry = json!({ "services": [page(cluster), page(SHARED)] });
    setup.write(&format!("{cluster}.registry.yaml"), &registry)?;
    Ok(())
}

fn start_members(setup: &ManualSetup, program: &str) -> anyhow::Result<Vec<ChildGuard>> {
    let mut members = vec![setup.start_bridge_by(program, &json!({}))?];
    for number in [2, 3] {
        let token = setup.path(&format!("member-{number}.token"));
        std::fs::write(&token, setup.rialto(&["join", "token", "--member"])?)?;
        let mut settings = member(setup, number);
        settings["joinTokenFile"] = token.into();
        members.push(setup.start_bridge_by(program, &settings)?);
    }
    Ok(members)
}

/// Two of the three nodes keep running; afterwards all three accept writes.
fn replace_member(
    setup: &ManualSetup,
    members: &mut Vec<ChildGuard>,
    number: usize,
    program: &str,
) -> anyhow::Result<()> {
    members.remove(number - 1).stop()?;
    let again = setup.start_bridge_by(program, &member(setup, number))?;
    members.insert(number - 1, again);
    let release = if program == PROGRAM { "new" } else { "old" };
    for rest in [1, 2, 3].map(rest) {
        let name = format!("{release}-{number}-{}", &rest[rest.len() - 2..]);
        write_workspace(setup, &rest, &name)?;
    }
    Ok(())
}

/// Checks that the binary refuses to start on this node's directory, and reports why.
fn refuses(setup: &ManualSetup, program: &str, number: usize) -> anyhow::Result<()> {
    let data = if number == 1 { "bridge".into() } else { format!("member-{number}") };
    let id = format!("bridge-{number}");
    let data = setup.path(&data);
    let any = "127.0.0.1:0";
    let settings = json!({ "id": id, "data": data, "listen": any, "rest": any, "admin": any });
    let settings = setup.write("refused.yaml", &settings)?;
    let start =
        ["exec", "control", "--", "timeout", "30", program, "bridge", "--config", &settings];
    let ended = demo(&setup.dir, &start).output()?;
    let printed = String::from_utf8_lossy(&ended.stderr);
    ensure!(
        !ended.status.success() && printed.contains("run the release that wrote it"),
        "{ended:?}"
    );
    Ok(())
}

fn start_west(setup: &ManualSetup) -> anyhow::Result<ChildGuard> {
    setup.start_node_by(PROGRAM, "west", 2, &json!({ "advertiseTcp": WEST_TCP }))
}

/// The TCP address of `west`, as a control plane node reports it.
fn tcp(setup: &ManualSetup, rest: &str) -> anyhow::Result<Value> {
    let shown = setup.rialto_at(rest, &["get", "clusters", "west", "-o", "json"])?;
    let shown: Value = serde_json::from_str(&shown)?;
    let gateways = shown["status"]["gateways"].as_array().context("its gateways")?;
    Ok(gateways.first().map_or(Value::Null, |gateway| gateway["tcp"].clone()))
}

/// The configuration of one of three control plane nodes on one machine.
fn member(setup: &ManualSetup, number: usize) -> Value {
    if number == 1 {
        return json!({});
    }
    json!({
        "id": format!("bridge-{number}"),
        "listen": format!("10.88.0.11:76{number}0"),
        "rest": rest(number),
        "admin": format!("127.0.0.1:76{number}2"),
        "data": setup.path(&format!("member-{number}")),
    })
}

fn rest(number: usize) -> String {
    if number == 1 { REST.to_owned() } else { format!("127.88.0.11:76{number}1") }
}

/// Uses this control plane node; a leader may have to be elected first.
fn write_workspace(setup: &ManualSetup, rest: &str, name: &str) -> anyhow::Result<()> {
    let workspace = json!({
        "apiVersion": "rialto.dev/v1alpha1",
        "kind": "Workspace",
        "metadata": { "name": name },
        "spec": { "namespaces": [name] },
    });
    let file = setup.write(&format!("{name}.yaml"), &workspace)?;
    wait_until("a write", || Ok(setup.rialto_at(rest, &["apply", "-f", &file]).is_ok()))
}
