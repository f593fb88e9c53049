use super::*;

#[test]
fn a_frame_goes_to_the_site_of_its_link_layer_address() {
    let mut frame = vec![0; VNET_HEADER_BYTES];
    frame.extend([0x02, 0, 0, 0, 0x58, DemoSite::West.number()]);
    assert_eq!(destination_port(&frame), Some(2));
    assert!(mac(DemoSite::West).ends_with(":02"));
    frame.truncate(12);
    assert_eq!(destination_port(&frame), None);
}

#[test]
fn a_broadcast_is_dropped() {
    let frame = vec![0xff; VNET_HEADER_BYTES + 14];
    assert!(destination_port(&frame).is_some_and(|to| to >= DemoSite::ALL.len()));
}

#[test]
fn udp_is_detected_by_protocol_number_in_ipv4_and_ipv6() {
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

#[test]
fn frames_that_the_switch_cannot_forward_are_counted() -> anyhow::Result<()> {
    let (port, peer) = UnixDatagram::pair()?;
    port.set_nonblocking(true)?;
    // Sending fails on a socket that is not connected.
    let ports = vec![port.into(), UnixDatagram::unbound()?.into()];
    let line = |_| Shaper::new(Shape::default(), 1, Instant::now());
    let lines = vec![(0..2).map(line).collect()];
    let commands = UnixDatagram::unbound()?;
    let mut switch = LinkSwitch { ports, commands, shapers: lines };
    for size in [FRAME_BYTES_MAX + 1, FRAME_BYTES_MAX] {
        // Every byte is 1, so the frame is addressed to the second port.
        peer.send(&vec![1; size])?;
    }
    switch.receive(0);
    assert_eq!(switch.shapers[0][1].counters().overflowed, 1, "too large");
    switch.deliver_due(Instant::now() + limits::LINK_DELAY);
    assert_eq!(switch.shapers[0][1].counters().overflowed, 2, "refused by the kernel");
    Ok(())
}
