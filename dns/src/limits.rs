//! The bounds of a DNS proxy, each with its unit and its reason, beside those that several packages
//! share.

use std::time::Duration;

pub(crate) use rialto_types::limits::*;

// The machine

/// How long ago the machine's resolvers and routes were looked at, at most: a person who repairs
/// them looks again within seconds.
pub(crate) const HOST_POLL_INTERVAL: Duration = Duration::from_secs(1);

// DNS

/// Bytes of queries that wait in the kernel. It counts some 800 for each, so that 5,000 may come at
/// once: with the system's 208 KiB, 165 of 1,000 were lost. They are read within a tenth of a
/// second, so that none is answered after its client gave up.
pub(crate) const DNS_SOCKET_BYTES: usize = 4 * 1024 * 1024;
/// UDP sockets of one address, each with a thread: one for each core, and a second one at least for
/// those whom a flood does not hit.
pub(crate) const DNS_SOCKETS_MIN: usize = 2;
pub(crate) const DNS_SOCKETS_MAX: usize = 16;
/// Queries read by one system call, and bytes of one: none with its options comes near.
pub(crate) const DNS_BATCH: usize = 32;
pub(crate) const DNS_QUERY_BYTES_MAX: usize = 2_048;
/// Bytes of ready answers that each thread keeps: some 15,000 questions of one address.
pub(crate) const DNS_ANSWERS_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Refused clients are told of no more often than this.
pub(crate) const REFUSAL_LOG_INTERVAL: Duration = Duration::from_secs(60);
/// Ports that the system may choose until one is free for both UDP and TCP: few are in use for one.
pub(crate) const DNS_PORT_ATTEMPTS_MAX: usize = 100;
/// Bytes of a UDP answer to a client without EDNS (RFC 1035, 2.3.4).
pub(crate) const DNS_UDP_BYTES_PLAIN: u16 = 512;
/// Bytes of a UDP answer at most: fits every path unfragmented (DNS flag day 2020).
pub(crate) const DNS_UDP_BYTES_MAX: u16 = 1_232;
/// TCP connections of all clients, some 2 KiB each, and of one source address: a cluster's DNS
/// server asks for all pods, on a connection for each lookup that waits.
pub(crate) const DNS_TCP_CONNECTIONS_MAX: usize = 4_096;
pub(crate) const DNS_TCP_CONNECTIONS_PER_SOURCE_MAX: usize = 1_024;
/// Queries of one TCP connection that wait for an upstream; no more is read meanwhile.
pub(crate) const DNS_TCP_WAITING_MAX: usize = 64;
/// A TCP connection that brings no whole query for this long is closed (RFC 7766, 6.2.3).
pub(crate) const DNS_TCP_IDLE: Duration = Duration::from_secs(10);
/// After so many queries in a row without an answer people are told that the resolvers are silent.
pub(crate) const DNS_UNANSWERED_MAX: usize = 3;
/// Queries that wait for an upstream resolver, of all clients and of one source address; more get
/// SERVFAIL, so that one flood cannot take the others' places.
pub(crate) const DNS_FORWARDS_MAX: usize = 1_024;
pub(crate) const DNS_FORWARDS_PER_SOURCE_MAX: usize = 256;
/// Upstream resolvers, each asked once per query, in order.
pub(crate) const DNS_UPSTREAMS_MAX: usize = 3;
/// One upstream resolver has this long: three fit in the 5 s that clients wait.
pub(crate) const DNS_FORWARD_TIMEOUT: Duration = Duration::from_millis(1_500);
/// A query over TLS that has no answer by then is also sent on a new connection.
pub(crate) const DNS_TLS_HEDGE_DELAY: Duration = Duration::from_millis(700);
/// Answers with a wrong id or question after which UDP is given up for TCP: somebody is guessing.
pub(crate) const DNS_FORGERIES_MAX: usize = 3;
/// Answers in the cache, and bytes of one: at most 32 MiB in all.
pub(crate) const DNS_CACHE_ENTRIES_MAX: usize = 8_192;
pub(crate) const DNS_CACHE_ENTRY_BYTES_MAX: usize = 4_096;
/// Answers are kept no longer than this, whatever their time to live.
pub(crate) const DNS_CACHE_TTL_MAX: Duration = Duration::from_secs(3_600);
/// Negative answers are kept no longer than this (RFC 2308, 5 allows hours; people fix typos).
pub(crate) const DNS_CACHE_NEGATIVE_TTL_MAX: Duration = Duration::from_secs(60);
