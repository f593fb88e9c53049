//! Control plane nodes that form their Raft group automatically, and the jobs that their chart
//! runs beside them.

use serde_json::{Value, json};

use crate::control_plane::rest::{Bridge, SHOP, workspace};
use crate::support::program::wait_until;

const TOKEN: &str = "0123456789abcdef0123456789abcdef";

fn start(id: &str, peers: &[&Bridge]) -> Bridge {
    let dir = tempfile::tempdir().expect("a folder");
    let token = dir.path().join("token");
    std::fs::write(&token, format!("{TOKEN}\r\n")).expect("the folder takes a file");
    let peer = |it: &&Bridge| json!({"admin": format!("http://{}", it.admin), "rest": format!("https://{}", it.remote)});
    let peers: Vec<Value> = peers.iter().map(peer).collect();
    let group = json!({"bootstrap": id == "bridge-1", "peers": peers});
    let settings = json!({
        "id": id, "restRemote": "127.0.0.1:0", "adminTokenFile": null, "givenTokenFile": token,
        "group": group,
    });
    let mut bridge = Bridge::run(dir, settings);
    bridge.token = TOKEN.into();
    bridge
}

#[test]
fn nodes_join_by_token_and_one_that_lost_its_disk_does_not_bootstrap_again() {
    let first = start("bridge-1", &[]);
    let second = start("bridge-2", &[&first]);
    let third = start("bridge-3", &[&first, &second]);
    assert_eq!(third.put(SHOP, "", &workspace("shop", "books")).status, 201);

    drop(first);
    let first = start("bridge-1", &[&second, &third]);
    wait_until("it has the state", || Ok(first.get(SHOP).status == 200)).expect("it joined");
    assert_eq!(first.stdout_of(&["members", "-o", "name"]).lines().count(), 3);
}

#[test]
fn backups_over_tls_need_only_the_token_and_the_newest_are_kept() {
    let bridge = start("bridge-1", &[]);
    let directory = tempfile::tempdir().expect("a folder");
    std::fs::write(directory.path().join("rialto-other-20200101T000000.000Z.backup"), "")
        .expect("written");
    let server = format!("https://{}", bridge.remote);
    let admin = format!("http://{}", bridge.admin);
    let place = directory.path().display().to_string();
    for _ in 0..3 {
        bridge.stdout_of(&[
            "backup",
            &place,
            "--keep",
            "2",
            "--server",
            &server,
            "--ca-from",
            &admin,
        ]);
    }
    assert_eq!(std::fs::read_dir(directory.path()).expect("a folder").count(), 3);
}

#[test]
fn applying_a_cluster_does_not_end_its_drain() {
    let bridge = Bridge::start();
    let text = "{apiVersion: rialto.dev/v1alpha1, kind: Cluster, metadata: {name: east}, spec: {region: eu}}";
    let apply = |text: &str| {
        bridge.stdout_of(&["apply", "-f", &bridge.file("east.yaml", text).display().to_string()]);
        bridge.get("/api/v1/clusters/east").json()["spec"]["drained"].clone()
    };
    assert_eq!(apply(text), false);
    bridge.stdout_of(&["drain", "east"]);
    assert_eq!(apply(&text.replace("eu", "us")), true);
    assert_eq!(apply(&text.replace("region: eu", "drained: false")), false);
}
