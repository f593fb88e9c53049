//! Nodes keep working after their machine reboots, and after the control plane is restored from a
//! backup.

use std::fs;

use anyhow::Context as _;
use serde_json::{Value, json};

use crate::federation::demo::{PROGRAM, demo_output, wait_until};
use crate::federation::manual_setup::ManualSetup;

#[test]
fn a_node_that_is_its_hosts_resolver_still_forwards_after_a_restart() -> anyhow::Result<()> {
    let setup = ManualSetup::start()?;
    let _bridge = setup.start_bridge(&json!({}))?;
    drop(setup.start_node("east", 1)?);
    let mut node: Value = serde_saphyr::from_str(&fs::read_to_string(setup.path("east.yaml"))?)?;
    node["dns"].as_object_mut().context("as written")?.remove("upstreams");
    let node = setup.write("east.yaml", &node)?;
    let resolvers = setup.path("resolv.conf");
    let dnsmasq = "/usr/sbin/dnsmasq -d --listen-address=10.89.1.9 --bind-interfaces --no-resolv \
                   --no-hosts --address=/test/192.0.2.7";
    let _company = setup.serve("east", &[], &dnsmasq.split(' ').collect::<Vec<_>>())?;

    let start = r#"mount --bind "$1" /etc/resolv.conf && exec "$2" node --config "$3""#;
    let start = ["unshare", "--mount", "sh", "-c", start, "sh", &resolvers, PROGRAM, &node];
    for (resolver, name) in [("10.89.1.9", "before.test"), ("10.89.1.1", "after.test")] {
        setup.until_node_gone("east")?;
        fs::write(&resolvers, format!("nameserver {resolver}\n"))?;
        let _node = setup.serve("east", &["--as", "node"], &start)?;
        let dig = ["exec", "east", "--", "dig", "+short", "+tries=1", "@10.89.1.1", name];
        wait_until(name, || Ok(demo_output(&setup.dir, &dig)?.stdout == b"192.0.2.7\n"))?;
    }
    Ok(())
}

#[test]
fn nodes_follow_a_control_plane_that_is_restored_to_an_earlier_revision() -> anyhow::Result<()> {
    let setup = ManualSetup::start()?;
    let bridge = setup.start_bridge(&json!({}))?;
    let _nodes = (setup.start_node("east", 1)?, setup.start_node("west", 2)?);
    let _page = setup.serve_page("west")?;
    setup.until_page("east", "west")?;
    let backup = setup.path("backup");
    setup.rialto(&["backup", &backup])?;
    setup.rialto(&["fault", "pages/west", "--abort", "503", "--for", "50m", "--wait"])?;
    setup.expect_page("east", "west").expect_err("what came after the backup holds");
    drop(bridge);

    let anew = json!({ "id": "anew", "data": setup.path("anew"), "listen": "10.88.0.11:7600" });
    let settings = setup.write("anew.yaml", &anew)?;
    let restore = ["exec", "control", "--", PROGRAM, "restore", &backup, "--config", &settings];
    let restored = demo_output(&setup.dir, &restore)?;
    anyhow::ensure!(restored.status.success(), "{restored:?}");
    let _bridge = setup.start_bridge(&anew)?;
    setup.until_page("east", "west")
}
