use super::*;
use crate::serve::config::NodeConfig;

#[test]
fn the_generated_configuration_is_valid() {
    for address in ["203.0.113.20", "2001:db8::20"] {
        let address: IpAddr = address.parse().expect("an address");
        let reached = NodeAddresses {
            name: "vm-1".parse().expect("a name"),
            address,
            dns_port: 5353,
            outbound_only: false,
        };
        let text = render(&reached, &PLACES);
        let node: NodeConfig = serde_saphyr::from_str(&text).expect("settings");
        assert_eq!(node.gateway.tunnel.advertise, Some(SocketAddr::new(address, 9443)));
        node.gateway.check().expect("a gateway's settings");
        node.dns.check().expect("a DNS proxy's settings");
        node.agent.check().expect("an agent's settings");
    }
}

const PLACES: NodePaths =
    NodePaths { registry: "fleet.yaml", data: "node", run: "node", token: Some("join.token") };

#[test]
fn the_address_is_the_one_that_routes_to_the_control_plane() {
    assert_eq!(address_towards("127.0.0.1:7600"), Some(Ipv4Addr::LOCALHOST.into()));
    assert_eq!(address_towards("no port"), None);
}
