use super::*;

#[test]
fn a_frame_goes_to_the_site_of_its_link_layer_address() {
    let mut frame = vec![0; VNET_HEADER_BYTES];
    frame.extend([0x02, 0, 0, 0, 0x58, DemoSite::West.number()]);
    assert_eq!(receiver(&frame), Some(2));
    assert!(mac(DemoSite::West).ends_with(":02"));
    frame.truncate(12);
    assert_eq!(receiver(&frame), None);
}

#[test]
fn a_broadcast_goes_nowhere() {
    let frame = vec![0xff; VNET_HEADER_BYTES + 14];
    assert!(receiver(&frame).is_some_and(|to| to >= DemoSite::ALL.len()));
}

#[test]
fn udp_is_known_by_its_number_in_both_versions_of_ip() {
    let frame = |kind: [u8; 2], at: usize, protocol: u8| {
        let mut frame = vec![0; VNET_HEADER_BYTES + 12];
        frame.extend(kind);
        let mut packet = [0; 40];
        packet[at] = protocol;
        frame.extend(packet);
        frame
    };
    assert!(is_udp(&frame([0x08, 0x00], 9, 17)));
    assert!(is_udp(&frame([0x86, 0xdd], 6, 17)));
    assert!(!is_udp(&frame([0x08, 0x00], 9, 6)), "TCP");
    assert!(!is_udp(&frame([0x08, 0x06], 9, 17)), "ARP");
    assert!(!is_udp(&[0; VNET_HEADER_BYTES + 3]));
}
