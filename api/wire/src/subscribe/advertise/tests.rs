use super::*;

#[test]
fn an_address_has_an_ip_or_a_name_and_a_port() {
    for text in ["192.0.2.1:443", "[2001:db8::1]:443", "gw.example.net:443"] {
        assert_eq!(text.parse::<AdvertisedAddress>().expect(text).to_string(), text);
    }
    for text in ["gw", "gw:0", "192.0.2.300:443", "2001:db8::1:443", "https://gw:443", ":443"] {
        assert!(text.parse::<AdvertisedAddress>().is_err(), "{text}");
    }
}

#[test]
fn a_rotating_response_changes_nothing_and_loopback_is_never_advertised() {
    let all = ["127.0.1.1", "2001:db8::1", "192.0.2.2", "192.0.2.1"]
        .map(|it| it.parse::<IpAddr>().expect(it));
    assert_eq!(choose(None, all.into_iter()), Some(all[3]));
    assert_eq!(choose(Some(all[2]), all.into_iter()), Some(all[2]));
    assert_eq!(choose(Some(all[2]), all.into_iter().take(1)), None);
}
