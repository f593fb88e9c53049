use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use proptest::prelude::*;
use rialto_types::edge::EdgeSettings;

use super::some_time;
use crate::edge::{ClientLimiter, ProxyHeaderError, client_address, parse_proxy_header};
use crate::limits;

const V2: &[u8] = b"\r\n\r\n\0\r\nQUIT\n";

/// Trusts `10.0.0.0/8`.
fn settings(pairs: &[(&str, &str)]) -> EdgeSettings {
    let mut settings = EdgeSettings::default();
    for (name, value) in pairs.iter().chain(&[("trusted-proxies", "10.0.0.0/8")]) {
        settings.set(name, value).expect("a valid setting");
    }
    settings
}

fn ip(text: &str) -> IpAddr {
    text.parse().expect("an address")
}

#[test]
fn a_client_cannot_forge_its_address() {
    for (hops, peer, headers, expected) in [
        ("0", "10.0.0.1", vec!["192.0.2.1"], "10.0.0.1"),
        ("1", "198.51.100.1", vec!["192.0.2.1"], "198.51.100.1"),
        ("1", "10.0.0.1", vec!["192.0.2.66, 192.0.2.1"], "192.0.2.1"),
        ("1", "::ffff:10.0.0.1", vec!["192.0.2.1:4711"], "192.0.2.1"),
        ("2", "10.0.0.1", vec!["192.0.2.66,2001:db8::1", "192.0.2.2"], "2001:db8::1"),
        ("2", "10.0.0.1", vec!["192.0.2.1"], "10.0.0.1"),
        ("1", "10.0.0.1", vec!["192.0.2.66, unknown"], "10.0.0.1"),
        ("1", "10.0.0.1", vec![], "10.0.0.1"),
    ] {
        let values = headers.iter().map(|value| value.as_bytes());
        let found = client_address(&settings(&[("trusted-hops", hops)]), ip(peer), values);
        assert_eq!(found, ip(expected), "{headers:?}");
    }
}

#[test]
fn proxy_headers_are_parsed_from_any_number_of_pieces() {
    let v4: &[u8] = &[0x21, 0x11, 0, 15, 192, 0, 2, 1, 10, 0, 0, 2, 0, 99, 1, 187, 4, 0, 0];
    let source = "2001:db8::1".parse::<std::net::Ipv6Addr>().expect("an address").octets();
    let v6 = [V2, &[0x21, 0x21, 0, 36], &source, &[0; 16], &[0, 99, 1, 187]].concat();
    for (header, expected) in [
        (b"PROXY TCP4 192.0.2.1 10.0.0.2 99 443\r\n".to_vec(), Some("192.0.2.1:99")),
        (b"PROXY TCP6 2001:db8::1 ::1 99 443\r\n".to_vec(), Some("[2001:db8::1]:99")),
        (b"PROXY UNKNOWN\r\n".to_vec(), None),
        ([V2, v4].concat(), Some("192.0.2.1:99")),
        (v6, Some("[2001:db8::1]:99")),
        ([V2, &[0x20, 0, 0, 0]].concat(), None),
    ] {
        let parse = |bytes: &[u8]| parse_proxy_header(&settings(&[]), ip("10.0.0.1"), bytes);
        for length in 0..header.len() {
            assert_eq!(parse(&header[..length]), Ok(None), "{length} bytes of {header:?}");
        }
        let bytes = [header.as_slice(), b"GET /\r\n"].concat();
        let parsed = parse(&bytes).expect("valid").expect("complete");
        assert_eq!(parsed.length, header.len());
        assert_eq!(parsed.source.map(|it| it.to_string()).as_deref(), expected);
    }
}

#[test]
fn bad_proxy_headers_are_refused() {
    use ProxyHeaderError::{Malformed, Missing, Untrusted};
    for (peer, bytes, expected) in [
        ("192.0.2.1", b"PROXY UNKNOWN\r\n".to_vec(), Untrusted),
        ("10.0.0.1", b"GET / HTTP/1.1\r\n".to_vec(), Missing),
        ("10.0.0.1", b"PROXY TCP4 ::1 ::1 1 2\r\n".to_vec(), Malformed),
        ("10.0.0.1", b"PROXY TCP4 192.0.2.1 10.0.0.2 65536 2\r\n".to_vec(), Malformed),
        ("10.0.0.1", "PROXY ".repeat(20).into_bytes(), Malformed),
        ("10.0.0.1", [V2, &[0x31, 0x11, 0, 0]].concat(), Malformed),
        ("10.0.0.1", [V2, &[0x21, 0x11, 0, 2, 1, 2]].concat(), Malformed),
        ("10.0.0.1", [V2, &[0x21, 0x11, 0xff, 0xff]].concat(), Malformed),
    ] {
        assert_eq!(parse_proxy_header(&settings(&[]), ip(peer), &bytes), Err(expected));
    }
}

proptest! {
    #[test]
    fn a_proxy_header_lies_within_the_bytes(
        start in prop::sample::select(vec![b"PROXY ".to_vec(), [V2, &[0x21, 0x11, 0]].concat()]),
        rest in prop::collection::vec(any::<u8>(), 0..300),
    ) {
        let bytes = [start, rest].concat();
        match parse_proxy_header(&settings(&[]), ip("10.0.0.1"), &bytes) {
            Ok(Some(header)) => prop_assert!(header.length <= bytes.len()),
            Ok(None) => prop_assert!(bytes.len() < 16 + 256),
            Err(error) => prop_assert_eq!(error, ProxyHeaderError::Malformed),
        }
    }
}

#[test]
fn connections_are_limited_for_each_address() {
    let settings = settings(&[("max-connections-per-address", "2"), ("trusted-hops", "1")]);
    let mut limiter = ClientLimiter::default();
    let mut open = Vec::new();
    for (address, is_admitted) in [
        ("192.0.2.1", true),
        ("::ffff:192.0.2.1", true),
        ("192.0.2.1", false),
        ("2001:db8::1", true),
        ("2001:db8::2", true),
        ("2001:db8::3", false),
        ("2001:db8:0:1::1", true),
        ("10.0.0.1", true),
        ("10.0.0.1", true),
        ("10.0.0.1", true),
    ] {
        assert_eq!(limiter.open(&settings, ip(address)).is_ok(), is_admitted, "{address}");
        open.extend(is_admitted.then(|| ip(address)));
    }
    for address in open {
        limiter.close(address);
    }
    assert_eq!(limiter.entry_count(), 0);
}

#[test]
fn a_client_gets_its_burst_and_then_its_rate() {
    let pairs = [("requests-per-second-per-address", "10"), ("request-burst-per-address", "2")];
    let settings = settings(&pairs);
    let mut limiter = ClientLimiter::default();
    let start = some_time();
    for (address, at_ms, wait_ms) in [
        ("192.0.2.1", 0, None),
        ("192.0.2.1", 0, None),
        ("192.0.2.1", 0, Some(100)),
        ("192.0.2.2", 0, None),
        ("192.0.2.1", 60, Some(40)),
        ("192.0.2.1", 100, None),
        ("192.0.2.1", 9_000, None),
        ("192.0.2.1", 9_000, None),
        ("192.0.2.1", 9_000, Some(100)),
    ] {
        let now = start + Duration::from_millis(at_ms);
        let wait = limiter.admit_request(&settings, ip(address), now).err();
        assert_eq!(wait, wait_ms.map(Duration::from_millis), "{address} at {at_ms}");
    }
}

#[test]
fn a_flood_of_addresses_neither_grows_memory_nor_frees_a_busy_client() {
    let settings = settings(&[("requests-per-second-per-address", "1")]);
    let mut limiter = ClientLimiter::default();
    let (busy, now) = (ip("192.0.2.1"), some_time());
    assert!(limiter.admit_request(&settings, busy, now).is_ok());
    for number in 0..200_000_u32 {
        let address = Ipv4Addr::from_bits(number).into();
        assert!(limiter.admit_request(&settings, address, now).is_ok());
        if number.is_multiple_of(10_000) {
            assert!(limiter.admit_request(&settings, busy, now).is_err());
        }
    }
    assert!(limiter.entry_count() <= limits::EDGE_CLIENTS_MAX);
}
