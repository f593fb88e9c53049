use super::*;

const OWN: &str = "\
fd780001000000000000000000000000 40 00000000000000000000000000000000 00 \
00000000000000000000000000000000 00000100 00000001 00000000 00000001      wl0
fd780001000000000000000000000001 80 00000000000000000000000000000000 00 \
00000000000000000000000000000000 00000000 00000003 00000000 80200001      wl0
";
const LOOPBACK: &str = "\
00000000000000000000000000000001 80 00000000000000000000000000000000 00 \
00000000000000000000000000000000 00000000 00000002 00000000 80200001       lo
fe800000000000000000000000000001 80 00000000000000000000000000000000 00 \
00000000000000000000000000000000 00000000 00000002 00000000 80200001      wl0
";
const VIRTUAL: &str = "\
fd5269616c746f000000000000000000 40 00000000000000000000000000000000 00 \
00000000000000000000000000000000 00000400 00000001 00000000 80000001       lo
";

#[test]
fn kernel_routes_determine_which_addresses_are_local() {
    let address: Ipv6Addr = "fd52:6961:6c74:6f00::7".parse().expect("an address");
    let judge = |routes: &[&str]| check_route(address, &local_ranges(&routes.concat()));
    assert_eq!(judge(&[LOOPBACK, OWN, VIRTUAL]), None);
    // Two hosts without the route: one has an IPv6 network, and the other does not need the route.
    assert_eq!(judge(&[LOOPBACK, OWN]), Some(UnroutedV6 { address, host_has_ipv6: true }));
    assert_eq!(judge(&[LOOPBACK]), Some(UnroutedV6 { address, host_has_ipv6: false }));
    assert_eq!(judge(&["", "nonsense\n"]), Some(UnroutedV6 { address, host_has_ipv6: false }));
}

#[test]
fn findings_include_a_fix() {
    let id: InstanceId = "one".parse().expect("an id");
    let address = "fd52:6961:6c74:6f00::7".parse().expect("an address");
    let unrouted = |is_missed| Some(UnroutedV6 { address, host_has_ipv6: is_missed });
    let found = |resolvers, unrouted| {
        let found = findings(
            &id,
            &HostStatus {
                is_bypassed: false,
                resolvers,
                unrouted_v6: unrouted,
                unrouted_v4: None,
                unreachable: Vec::new(),
            },
        );
        found.into_iter().map(|f| (f.about, f.fix.unwrap_or_default())).collect::<Vec<_>>()
    };
    assert_eq!(found(Some(vec![SocketAddr::from(([192, 0, 2, 1], 53))]), unrouted(false)), []);
    assert_eq!(found(None, None), []);
    let unreached = Some(Ipv4Addr::new(246, 0, 0, 7));
    let reported = findings(
        &id,
        &HostStatus {
            is_bypassed: false,
            resolvers: None,
            unrouted_v6: None,
            unrouted_v4: unreached,
            unreachable: Vec::new(),
        },
    );
    let fix = reported[0].fix.as_deref().expect("what to do");
    assert!(fix.contains("ip route replace local 246.0.0.0/16 dev lo"), "{fix}");
    let both = found(Some(Vec::new()), unrouted(true));
    assert!(both[0].1.contains("`upstreams`"), "{both:?}");
    assert!(both[1].1.contains("ip -6 route replace local fd52:6961:6c74:6f00::/64"), "{both:?}");
}

#[test]
fn unresponsive_resolvers_are_reported() {
    let silent = ["192.0.2.53:53", "192.0.2.54:53"];
    let silent = silent.map(|it| Upstream::from(it.parse::<SocketAddr>().expect("an address")));
    let seen = HostStatus {
        is_bypassed: false,
        resolvers: None,
        unrouted_v6: None,
        unrouted_v4: None,
        unreachable: silent.into(),
    };
    let found = findings(&"dns-1".parse().expect("an id"), &seen);
    let [Finding { level: FindingLevel::Failed, text, .. }] = &found[..] else {
        panic!("{found:?}")
    };
    assert!(text.contains("no answer from 192.0.2.53:53, 192.0.2.54:53"), "{text}");
}
