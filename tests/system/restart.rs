//! Nodes go on when their machine starts again, and when their control plane does from a backup.

use std::fs;

use anyhow::Context as _;
use serde_json::{Value, json};

use crate::demo::{PROGRAM, demo_output, wait_until};
use crate::manual_setup::ByHand;

#[test]
fn a_node_that_is_its_machines_resolver_knows_other_names_after_a_restart() -> anyhow::Result<()> {
    let by_hand = ByHand::begin()?;
    let _bridge = by_hand.start_bridge(&json!({}))?;
    drop(by_hand.start_node("east", 1)?);
    let mut node: Value = serde_saphyr::from_str(&fs::read_to_string(by_hand.path("east.yaml"))?)?;
    node["dns"].as_object_mut().context("as written")?.remove("upstreams");
    let node = by_hand.write("east.yaml", &node)?;
    let resolvers = by_hand.path("resolv.conf");
    let dnsmasq = "/usr/sbin/dnsmasq -d --listen-address=10.89.1.9 --bind-interfaces --no-resolv \
                   --no-hosts --address=/test/192.0.2.7";
    let _company = by_hand.serve("east", &[], &dnsmasq.split(' ').collect::<Vec<_>>())?;

    let start = r#"mount --bind "$1" /etc/resolv.conf && exec "$2" node --config "$3""#;
    let start = ["unshare", "--mount", "sh", "-c", start, "sh", &resolvers, PROGRAM, &node];
    for (resolver, name) in [("10.89.1.9", "before.test"), ("10.89.1.1", "after.test")] {
        by_hand.until_node_gone("east")?;
        fs::write(&resolvers, format!("nameserver {resolver}\n"))?;
        let _node = by_hand.serve("east", &["--as", "node"], &start)?;
        let dig = ["exec", "east", "--", "dig", "+short", "+tries=1", "@10.89.1.1", name];
        wait_until(name, || Ok(demo_output(&by_hand.folder, &dig)?.stdout == b"192.0.2.7\n"))?;
    }
    Ok(())
}

#[test]
fn nodes_follow_a_control_plane_that_is_restored_to_an_earlier_revision() -> anyhow::Result<()> {
    let by_hand = ByHand::begin()?;
    let bridge = by_hand.start_bridge(&json!({}))?;
    let _nodes = (by_hand.start_node("east", 1)?, by_hand.start_node("west", 2)?);
    let _page = by_hand.serve_page("west")?;
    by_hand.until_page("east", "west")?;
    let backup = by_hand.path("backup");
    by_hand.verb(&["backup", &backup])?;
    by_hand.verb(&["fault", "pages/west", "--abort", "503", "--for", "50m", "--wait"])?;
    by_hand.expect_page("east", "west").expect_err("what came after the backup holds");
    drop(bridge);

    let anew = json!({ "id": "anew", "data": by_hand.path("anew"), "listen": "10.88.0.11:7600" });
    let settings = by_hand.write("anew.yaml", &anew)?;
    let restore = ["exec", "control", "--", PROGRAM, "restore", &backup, "--config", &settings];
    let restored = demo_output(&by_hand.folder, &restore)?;
    anyhow::ensure!(restored.status.success(), "{restored:?}");
    let _bridge = by_hand.start_bridge(&anew)?;
    by_hand.until_page("east", "west")
}
