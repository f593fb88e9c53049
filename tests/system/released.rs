//! Parts of this release beside those of an earlier one, whose binary `RIALTO_RELEASED` names.
//!
//! What is told by the way: `west` states an address for its tunnel over TCP, which the first
//! releases cannot read.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::process::Stdio;

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};

use crate::demo::{Ended, PROGRAM, demo, wait_until};
use crate::manual_setup::{ByHand, REST};

const RELEASED: &str = "RIALTO_RELEASED";
const WEST_TCP: &str = "10.88.2.11:443";

fn released() -> anyhow::Result<String> {
    std::env::var(RELEASED).with_context(|| format!("{RELEASED} must name an earlier binary"))
}

#[test]
#[ignore = "needs an earlier release: run `make test-upgrade`"]
fn an_earlier_cluster_and_a_new_one_serve_each_other() -> anyhow::Result<()> {
    let released = released()?;
    let by_hand = ByHand::begin()?;
    let _bridge = by_hand.start_bridge(&json!({}))?;
    let _east = by_hand.start_node_by(&released, "east", 1, &json!({}))?;
    let _west = start_west(&by_hand)?;
    let _pages = (by_hand.serve_page("east")?, by_hand.serve_page("west")?);
    wait_until("the new address is known", || Ok(tcp(&by_hand, REST)? == WEST_TCP))?;
    by_hand.until_page("east", "west")?;
    by_hand.until_page("west", "east")
}

#[test]
#[ignore = "needs an earlier release: run `make test-upgrade`"]
fn a_bridge_goes_back_until_its_upgrade_is_finished() -> anyhow::Result<()> {
    let released = released()?;
    let by_hand = ByHand::begin()?;
    drop(by_hand.start_bridge_by(&released, &json!({}))?);
    let bridge = by_hand.start_bridge(&json!({}))?;
    let _east = by_hand.start_node("east", 1)?;
    let _west = start_west(&by_hand)?;
    let _pages = (by_hand.serve_page("east")?, by_hand.serve_page("west")?);
    by_hand.until_page("east", "west")?;
    by_hand.until_page("west", "east")?;
    ensure!(tcp(&by_hand, REST)?.is_null(), "the earlier bridge could not read it");
    let services = by_hand.verb(&["get", "services", "-o", "name"])?;

    drop(bridge);
    let bridge = by_hand.start_bridge_by(&released, &json!({}))?;
    ensure!(by_hand.verb(&["get", "services", "-o", "name"])? == services, "it has them all");
    write_workspace(&by_hand, REST, "back")?;
    by_hand.until_page("east", "west")?;

    drop(bridge);
    let bridge = by_hand.start_bridge(&json!({}))?;
    by_hand.verb(&["upgrade", "finish"])?;
    wait_until("the new address is known", || Ok(tcp(&by_hand, REST)? == WEST_TCP))?;
    by_hand.until_page("east", "west")?;
    bridge.stop()?;
    refuses(&by_hand, &released, 1)
}

#[test]
#[ignore = "needs an earlier release: run `make test-upgrade`"]
fn an_earlier_release_refuses_a_federation_that_this_one_founded() -> anyhow::Result<()> {
    let released = released()?;
    let by_hand = ByHand::begin()?;
    by_hand.start_bridge(&json!({}))?.stop()?;
    refuses(&by_hand, &released, 1)
}

/// What one release keeps in a node's folders is no obstacle to the other.
#[test]
#[ignore = "needs an earlier release: run `make test-upgrade`"]
fn a_node_goes_a_step_back_and_on_again() -> anyhow::Result<()> {
    let released = released()?;
    let by_hand = ByHand::begin()?;
    let _bridge = by_hand.start_bridge(&json!({}))?;
    let mut east = by_hand.start_node_by(&released, "east", 1, &json!({}))?;
    let _west = start_west(&by_hand)?;
    let _pages = (by_hand.serve_page("east")?, by_hand.serve_page("west")?);
    for program in [PROGRAM, &released, PROGRAM] {
        drop(east);
        east = by_hand.start_node_again_by(program, "east")?;
        // Changes for it to keep.
        by_hand.verb(&["drain", "west", "--wait"])?;
        by_hand.verb(&["undrain", "west", "--wait"])?;
        by_hand.until_page("east", "west")?;
        by_hand.until_page("west", "east")?;
        let changes = std::fs::metadata(by_hand.path("east.gateway/snapshot.more"))?;
        ensure!(changes.len() > 0, "they are apart from the whole snapshot");
    }
    drop(east);
    Ok(())
}

#[test]
#[ignore = "needs an earlier release: run `make test-upgrade`"]
fn members_are_replaced_one_after_another() -> anyhow::Result<()> {
    let released = released()?;
    let by_hand = ByHand::begin()?;
    let mut members = start_members(&by_hand, &released)?;
    let _west = start_west(&by_hand)?;

    for number in [3, 2, 1] {
        replace_member(&by_hand, &mut members, number, PROGRAM)?;
        let objects = |number| by_hand.verb_at(&rest(number), &["get", "workspaces", "-o", "json"]);
        wait_until("the members agree", || {
            let first = objects(1)?;
            Ok(first == objects(2)? && first == objects(3)?)
        })?;
        ensure!(tcp(&by_hand, REST)?.is_null(), "the earlier release could not read it");
        if number > 1 {
            let refused = by_hand.verb_at(&rest(number), &["upgrade", "finish"]).err();
            let refused = refused.context("an earlier member is in the way")?.to_string();
            ensure!(refused.contains("bridge-1 runs an earlier release"), "{refused}");
        }
    }
    by_hand.verb(&["upgrade", "finish"])?;
    for rest in [1, 2, 3].map(rest) {
        wait_until("the new address is known", || Ok(tcp(&by_hand, &rest)? == WEST_TCP))?;
    }
    for (number, member) in (1..).zip(members) {
        member.stop()?;
        refuses(&by_hand, &released, number)?;
    }
    Ok(())
}

/// Member by member and node by node, while a client calls what two clusters have.
#[test]
#[ignore = "needs an earlier release: run `make test-upgrade`"]
fn an_upgrade_and_the_way_back_lose_no_call() -> anyhow::Result<()> {
    let released = released()?;
    let by_hand = ByHand::begin()?;
    let mut members = start_members(&by_hand, &released)?;
    let _east = by_hand.start_node("east", 1)?;
    let mut homes = BTreeMap::new();
    for (cluster, number) in [("west", 2), ("vms", 3)] {
        homes.insert(cluster, by_hand.start_node_by(&released, cluster, number, &json!({}))?);
        share_page(&by_hand, cluster, number)?;
    }
    let _pages = (by_hand.serve_page("west")?, by_hand.serve_page("vms")?);
    by_hand.until_page("east", "west")?;
    by_hand.until_page("east", "vms")?;
    by_hand.until_page("east", SHARED)?;

    let url = format!("http://{SHARED}.pages.svc.clusterset.local/page.txt");
    let load =
        ["exec", "east", "--", PROGRAM, "demo", "load", &url, "--for", "3600s", "--rate", "50"];
    let load =
        demo(&by_hand.folder, &load).args(["--parallel", "4"]).stdout(Stdio::piped()).spawn();
    let load = Ended(load?);
    for program in [PROGRAM, &released] {
        for number in [3, 2, 1] {
            replace_member(&by_hand, &mut members, number, program)?;
        }
        for cluster in ["west", "vms"] {
            homes.remove(cluster).context("it runs")?.stop()?;
            homes.insert(cluster, by_hand.start_node_again_by(program, cluster)?);
            by_hand.until_page("east", cluster)?;
        }
    }
    let report: Value = serde_json::from_str(&load.stop()?)?;
    writeln!(std::io::stderr(), "{report:#}")?;
    ensure!(report["good"].as_u64() > Some(0) && report["failed"] == json!({}), "{report:#}");
    Ok(())
}

const SHARED: &str = "shared";

/// Both clusters export it; each has its own page beside it.
fn share_page(by_hand: &ByHand, cluster: &str, number: u8) -> anyhow::Result<()> {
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
    by_hand.write(&format!("{cluster}.registry.yaml"), &registry)?;
    Ok(())
}

fn start_members(by_hand: &ByHand, program: &str) -> anyhow::Result<Vec<Ended>> {
    let mut members = vec![by_hand.start_bridge_by(program, &json!({}))?];
    for number in [2, 3] {
        let token = by_hand.path(&format!("member-{number}.token"));
        std::fs::write(&token, by_hand.verb(&["join", "token", "--member"])?)?;
        let mut settings = member(by_hand, number);
        settings["joinTokenFile"] = token.into();
        members.push(by_hand.start_bridge_by(program, &settings)?);
    }
    Ok(members)
}

/// Of three, two go on; then all three take writes.
fn replace_member(
    by_hand: &ByHand,
    members: &mut Vec<Ended>,
    number: usize,
    program: &str,
) -> anyhow::Result<()> {
    members.remove(number - 1).stop()?;
    let again = by_hand.start_bridge_by(program, &member(by_hand, number))?;
    members.insert(number - 1, again);
    let release = if program == PROGRAM { "new" } else { "old" };
    for rest in [1, 2, 3].map(rest) {
        let name = format!("{release}-{number}-{}", &rest[rest.len() - 2..]);
        write_workspace(by_hand, &rest, &name)?;
    }
    Ok(())
}

/// The program does not start on the folder of this member, and says why.
fn refuses(by_hand: &ByHand, program: &str, number: usize) -> anyhow::Result<()> {
    let data = if number == 1 { "bridge".into() } else { format!("member-{number}") };
    let id = format!("bridge-{number}");
    let data = by_hand.path(&data);
    let any = "127.0.0.1:0";
    let settings = json!({ "id": id, "data": data, "listen": any, "rest": any, "admin": any });
    let settings = by_hand.write("refused.yaml", &settings)?;
    let start =
        ["exec", "control", "--", "timeout", "30", program, "bridge", "--config", &settings];
    let ended = demo(&by_hand.folder, &start).output()?;
    let told = String::from_utf8_lossy(&ended.stderr);
    ensure!(!ended.status.success() && told.contains("run the release that wrote it"), "{ended:?}");
    Ok(())
}

fn start_west(by_hand: &ByHand) -> anyhow::Result<Ended> {
    by_hand.start_node_by(PROGRAM, "west", 2, &json!({ "advertiseTcp": WEST_TCP }))
}

/// Where `west` is reached over TCP, as a member knows it.
fn tcp(by_hand: &ByHand, rest: &str) -> anyhow::Result<Value> {
    let shown = by_hand.verb_at(rest, &["get", "clusters", "west", "-o", "json"])?;
    let shown: Value = serde_json::from_str(&shown)?;
    let gateways = shown["status"]["gateways"].as_array().context("its gateways")?;
    Ok(gateways.first().map_or(Value::Null, |gateway| gateway["tcp"].clone()))
}

/// The settings of one of three members on one machine.
fn member(by_hand: &ByHand, number: usize) -> Value {
    if number == 1 {
        return json!({});
    }
    json!({
        "id": format!("bridge-{number}"),
        "listen": format!("10.88.0.11:76{number}0"),
        "rest": rest(number),
        "admin": format!("127.0.0.1:76{number}2"),
        "data": by_hand.path(&format!("member-{number}")),
    })
}

fn rest(number: usize) -> String {
    if number == 1 { REST.to_owned() } else { format!("127.88.0.11:76{number}1") }
}

/// Through this member; a leader may have to be found first.
fn write_workspace(by_hand: &ByHand, rest: &str, name: &str) -> anyhow::Result<()> {
    let workspace = json!({
        "apiVersion": "rialto.dev/v1alpha1",
        "kind": "Workspace",
        "metadata": { "name": name },
        "spec": { "namespaces": [name] },
    });
    let file = by_hand.write(&format!("{name}.yaml"), &workspace)?;
    wait_until("a write", || Ok(by_hand.verb_at(rest, &["apply", "-f", &file]).is_ok()))
}
