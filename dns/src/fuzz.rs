//! Any bytes as a query, for fuzzing and for what fuzzing found.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, LazyLock};

use crate::config::clients_default;
use crate::forward::Forwarder;
use crate::metrics::Metrics;
use crate::packet;
use crate::server::{DnsServer, DnsTransport, QueryAction};
use crate::zone::DnsZone;

/// An answer is the query's, and walks as it should.
pub fn queries(bytes: &[u8]) {
    static SERVER: LazyLock<Arc<DnsServer>> = LazyLock::new(|| server_of(Arc::default(), &[]));
    let caller = IpAddr::V4(Ipv4Addr::LOCALHOST);
    if let QueryAction::Reply(answer) = SERVER.handle(bytes, caller, DnsTransport::Udp) {
        assert_eq!(answer[..2], bytes[..2]);
        // A question that cannot be read cannot be repeated.
        let is_header_only = answer.len() == packet::HEADER;
        assert!(is_header_only || packet::layout(&answer).is_some(), "{answer:?}");
    }
    for (at, _) in packet::layout(bytes).into_iter().flat_map(|layout| layout.ttls) {
        assert!(at + 4 <= bytes.len());
    }
}

/// With the usual settings.
pub(crate) fn server_of(names: Arc<DnsZone>, upstreams: &[SocketAddr]) -> Arc<DnsServer> {
    let metrics = Arc::new(Metrics::default());
    let forwarder =
        Forwarder::new(upstreams.iter().copied().map(Into::into).collect(), metrics.clone());
    Arc::new(DnsServer::new(names, forwarder, clients_default(), metrics))
}
