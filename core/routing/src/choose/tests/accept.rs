//! When a host should prefer another gateway of its fleet.

use crate::choose::{PeerId, is_cut_off};
use crate::testing::world::{World, parse};

#[test]
fn a_gateway_is_cut_off_if_it_reaches_no_cluster_that_could_serve() {
    let (lost, routed) = ("peer west w lost", "route b/web http to=b/next*1");
    let cases: [(&[&str], bool); 11] = [
        (&[], false),
        (&["peer west w connected"], false),
        (&[lost], true),
        (&[lost, "service b/web ports=80/http clusters=west,north"], false),
        (&[lost, "service b/web ports=80/http clusters=west,north", "dead north b/web 80"], true),
        (
            &[lost, "service b/web ports=80/http clusters=west,north", "boundary b/web only=west"],
            true,
        ),
        (&[lost, "boundary b/web only=north"], false),
        (&["peer west w connected", "dead west b/web 80"], false),
        (
            &[
                lost,
                "service b/web ports=80/http clusters=east,west",
                "endpoint b/web 10.0.0.1 80=80 healthy",
            ],
            false,
        ),
        (&["peer north n lost"], false),
        (&["peer north n lost", routed], true),
    ];
    for (lines, expected) in cases {
        assert_eq!(check(lines, &[]), expected, "{lines:?}");
    }
    assert!(check(&[], &[PeerId::new(parse("west"), parse("w"))]));
}

#[test]
fn a_gateway_is_cut_off_if_it_reaches_no_endpoint_of_its_own_cluster() {
    let (local, down) =
        ("service b/web ports=80/http clusters=east", "endpoint b/web 10.0.0.1 80=80 unhealthy");
    let cases: [(&[&str], bool); 6] = [
        (&[local, "endpoint b/web 10.0.0.1 80=80 healthy"], false),
        (&[local, down], true),
        (&["service b/web ports=80/http clusters=east,west", down], false),
        (&[local, down, "route b/web http to=b/next*1"], false),
        (&["service b/next ports=80/http clusters=east", "route b/web http to=b/next*1"], true),
        (&[local, down, "route b/web http to=b/next*99,b/web*1"], false),
    ];
    for (lines, expected) in cases {
        assert_eq!(check(lines, &[]), expected, "{lines:?}");
    }
}

fn check(lines: &[&str], unreachable: &[PeerId]) -> bool {
    let mut world = World::new();
    let common = [
        "own east",
        "cluster east",
        "cluster west gateways=w@10.2.0.1:7000",
        "cluster north gateways=n@10.1.0.1:7000",
        "service b/web ports=80/http clusters=west",
        "service b/next ports=80/http clusters=north",
    ];
    for line in common.iter().chain(lines) {
        world.run(line);
    }
    let World { snapshot, table, health, now, .. } = &world;
    is_cut_off(snapshot, table, (health, unreachable), (&parse("b/web"), 80), *now)
}
