use super::*;

#[test]
fn the_address_is_the_one_that_routes_to_the_control_plane() {
    assert_eq!(address_towards("127.0.0.1:7600"), Some(Ipv4Addr::LOCALHOST.into()));
    assert_eq!(address_towards("no port"), None);
}
