//! The fuzzing entry point, also used by regression tests: handles arbitrary bytes as a query.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, LazyLock};

use crate::config::clients_default;
use crate::forward::Forwarder;
use crate::metrics::Metrics;
use crate::packet;
use crate::server::{DnsServer, DnsTransport, QueryAction};
use crate::zone::DnsZone;

/// Checks that any response has the query's id and is well-formed.
pub fn queries(bytes: &[u8]) {
    static SERVER: LazyLock<Arc<DnsServer>> = LazyLock::new(|| server_of(Arc::default(), &[]));
    let caller = IpAddr::V4(Ipv4Addr::LOCALHOST);
    if let QueryAction::Reply(answer) = SERVER.handle(bytes, caller, DnsTransport::Udp) {
        assert_eq!(answer[..2], bytes[..2]);
        // An unparsable question cannot be echoed, so the response may be a bare header.
        let is_header_only = answer.len() == packet::HEADER_LEN;
        assert!(is_header_only || packet::parse_layout(&answer).is_some(), "{answer:?}");
    }
    for (at, _) in packet::parse_layout(bytes).into_iter().flat_map(|layout| layout.ttls) {
        assert!(at + 4 <= bytes.len());
    }
}

/// A server with the default configuration.
pub(crate) fn server_of(names: Arc<DnsZone>, upstreams: &[SocketAddr]) -> Arc<DnsServer> {
    let metrics = Arc::new(Metrics::default());
    let forwarder =
        Forwarder::new(upstreams.iter().copied().map(Into::into).collect(), metrics.clone());
    Arc::new(DnsServer::new(names, forwarder, clients_default(), metrics))
}
