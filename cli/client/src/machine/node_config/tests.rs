use super::*;

#[test]
fn the_address_is_the_one_that_routes_to_the_control_plane() {
    assert_eq!(address_towards("127.0.0.1:7600"), Some(Ipv4Addr::LOCALHOST.into()));
    assert_eq!(address_towards("no port"), None);
}

#[test]
fn a_host_name_becomes_an_id() {
    for (host, id) in [("web-1\n", "web-1"), ("WIN-Db_01.Corp.Example", "win-db-01"), ("_", "node")]
    {
        assert_eq!(instance_id_of(host).as_str(), id);
    }
}
