use std::cell::RefCell;
use std::io::Write as _;
use std::net::{IpAddr, SocketAddr};

use futures::FutureExt as _;
use rialto_client::machine::node_config::{NodeAddresses, NodePaths, render};
use tokio_util::sync::CancellationToken;

use super::{ComponentFn, LevelFilter, NodeConfig, limit_levels, read, run_and_stop_in_order};

#[tokio::test]
async fn the_components_of_a_node_shut_down_in_order() {
    let ends = RefCell::new(Vec::new());
    let part = |name: &'static str| -> ComponentFn<'_> {
        let ends = &ends;
        Box::new(move |stop: CancellationToken| {
            async move {
                stop.cancelled().await;
                // A component takes some time to shut down.
                tokio::task::yield_now().await;
                ends.borrow_mut().push(name);
                Ok(())
            }
            .boxed_local()
        })
    };
    let stop = CancellationToken::new();
    stop.cancel();
    let parts = ["gateway", "agent", "dns"].map(|name| (name, part(name)));
    run_and_stop_in_order(stop, parts).await.expect("nobody failed");
    assert_eq!(ends.into_inner(), ["gateway", "agent", "dns"]);
}

#[tokio::test]
async fn a_failing_component_shuts_down_the_others_in_order() {
    let ends = RefCell::new(Vec::new());
    let part = |name: &'static str| -> ComponentFn<'_> {
        let ends = &ends;
        Box::new(move |stop: CancellationToken| {
            async move {
                if name == "agent" {
                    anyhow::bail!("its file is gone");
                }
                stop.cancelled().await;
                ends.borrow_mut().push(name);
                Ok(())
            }
            .boxed_local()
        })
    };
    let parts = ["gateway", "agent", "dns"].map(|name| (name, part(name)));
    let error =
        run_and_stop_in_order(CancellationToken::new(), parts).await.expect_err("one failed");
    assert_eq!(format!("{error:#}"), "the node's agent ended: its file is gone");
    assert_eq!(ends.into_inner(), ["gateway", "dns"]);
}

fn refusal(text: &str) -> String {
    let mut file = tempfile::NamedTempFile::new().expect("a temporary file");
    file.write_all(text.as_bytes()).expect("the file takes it");
    let error = read::<rialto_bridge::Config>(file.path()).expect_err("not settings");
    format!("{error:#}")
}

#[test]
fn a_configuration_error_names_file_and_line() {
    let unknown = refusal("id: bridge-1\ncolour: red\n");
    assert!(unknown.contains("the configuration in `/"), "{unknown}");
    assert!(unknown.contains("unknown field `colour`"), "{unknown}");
    assert!(unknown.contains("line 2"), "{unknown}");
    let wrong = refusal("listen: everywhere\n");
    assert!(wrong.contains("line 1"), "{wrong}");
}

#[test]
fn a_missing_file_is_reported() {
    let error = read::<rialto_bridge::Config>("/nowhere/bridge.yaml".as_ref());
    let error = format!("{:#}", error.expect_err("no such file"));
    assert!(
        error.starts_with("cannot read the configuration in `/nowhere/bridge.yaml`"),
        "{error}"
    );
}

#[test]
fn log_levels_that_the_build_lacks_are_lowered() {
    for (filter, expected) in [
        ("", ""),
        ("info", "info"),
        ("TRACE", "debug"),
        ("warn,h2=trace,quinn=5", "warn,h2=debug,quinn=debug"),
        ("rialto_gateway::trace", "rialto_gateway::trace=debug"),
        ("h2[span{id=5}]=info", "h2[span{id=5}]=info"),
        ("h2=,h2[conn],[conn{id=5}]", "h2=debug,h2[conn]=debug,[conn{id=5}]=debug"),
        ("h2=loud", "h2=loud"),
    ] {
        assert_eq!(limit_levels(filter, LevelFilter::DEBUG), expected);
    }
}

#[test]
fn the_generated_configuration_is_valid() {
    for address in ["203.0.113.20", "2001:db8::20"] {
        let address: IpAddr = address.parse().expect("an address");
        let reached = NodeAddresses {
            membership: Default::default(),
            name: "vm-1".parse().expect("a name"),
            address,
            dns_port: 5353,
            outbound_only: false,
        };
        let text = render(&reached, &PLACES);
        let node: NodeConfig = serde_saphyr::from_str(&text).expect("settings");
        assert_eq!(
            node.gateway.tunnel.advertise.as_ref().and_then(|it| it.as_ip()),
            Some(SocketAddr::new(address, 9443))
        );
        node.gateway.check().expect("a gateway's settings");
        node.dns.check().expect("a DNS proxy's settings");
        node.agent.check().expect("an agent's settings");
    }
}

const PLACES: NodePaths =
    NodePaths { registry: "fleet.yaml", data: "node", run: "node", token: Some("join.token") };
