//! The address of the client behind trusted proxies.

use std::net::{IpAddr, SocketAddr};

use rialto_types::edge::EdgeSettings;

/// Whether the `X-Forwarded-*` headers that `peer` sends are trusted. `peer` is the source in the
/// PROXY protocol header if there is one, otherwise the socket's peer.
pub fn trusts_forwarded_headers(settings: &EdgeSettings, peer: IpAddr) -> bool {
    settings.trusted_hops > 0 && settings.trusts(peer)
}

/// The client of a request from `peer`, given the values of its `X-Forwarded-For` headers.
///
/// Each trusted proxy appends one entry, so entries are counted from the right: a client can write
/// only to the left of them. If the entry is missing or is no address, the client is `peer`.
pub fn client_address<'a>(
    settings: &EdgeSettings,
    peer: IpAddr,
    forwarded_for: impl DoubleEndedIterator<Item = &'a [u8]>,
) -> IpAddr {
    if !trusts_forwarded_headers(settings, peer) {
        return peer.to_canonical();
    }
    let mut entries = forwarded_for.flat_map(|value| value.split(|byte| *byte == b','));
    let entry = entries.nth_back(usize::from(settings.trusted_hops) - 1);
    entry.and_then(parse_entry).unwrap_or(peer).to_canonical()
}

/// Some load balancers append the port.
fn parse_entry(entry: &[u8]) -> Option<IpAddr> {
    let text = std::str::from_utf8(entry.trim_ascii()).ok()?;
    text.parse().ok().or_else(|| text.parse::<SocketAddr>().ok().map(|address| address.ip()))
}
