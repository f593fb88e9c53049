//! The limits of the DNS proxy, each with its unit and rationale. Re-exports those that several
//! crates share.

use std::time::Duration;

pub(crate) use rialto_types::limits::*;

// Host

/// How often the host's resolvers and routes are polled, so that an operator sees a fix within
/// seconds.
pub(crate) const HOST_POLL_INTERVAL: Duration = Duration::from_secs(1);

// DNS

/// The receive buffer of a UDP socket. The kernel counts about 800 bytes per query, so this holds a
/// burst of 5,000; with the default 208 KiB, 165 of 1,000 were lost. A full buffer is read within
/// 0.1 s, before clients time out.
pub(crate) const DNS_RECV_BUFFER_BYTES: usize = 4 * 1024 * 1024;
/// UDP sockets per address, each with a thread: one per core, and at least two, so that one
/// flooding client does not block all others.
pub(crate) const DNS_SOCKETS_MIN: usize = 2;
pub(crate) const DNS_SOCKETS_MAX: usize = 16;
/// A read has room for this many queries for each one that the read before it returned.
pub(crate) const DNS_BATCH_GROWTH: usize = 4;
/// Queries read per system call, and the maximum size of one, which no real query comes near.
pub(crate) const DNS_BATCH: usize = 32;
pub(crate) const DNS_QUERY_BYTES_MAX: usize = 2_048;
/// Bytes in each thread's answer cache: about 15,000 single-address answers.
pub(crate) const DNS_ZONE_CACHE_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The minimum interval between log messages about refused clients.
pub(crate) const REFUSAL_LOG_INTERVAL: Duration = Duration::from_secs(60);
/// Attempts to find an ephemeral port that is free for both UDP and TCP; conflicts are rare.
pub(crate) const DNS_PORT_ATTEMPTS_MAX: usize = 100;
/// Bytes of a UDP answer to a client without EDNS (RFC 1035, 2.3.4).
pub(crate) const DNS_UDP_BYTES_PLAIN: u16 = 512;
/// Bytes of a UDP answer at most: fits every path unfragmented (DNS flag day 2020).
pub(crate) const DNS_UDP_BYTES_MAX: u16 = 1_232;
/// TCP connections in total, at about 2 KiB each, and per source address. A cluster's DNS server
/// forwards for all pods and opens a connection for each pending lookup.
pub(crate) const DNS_TCP_CONNECTIONS_MAX: usize = 4_096;
pub(crate) const DNS_TCP_CONNECTIONS_PER_SOURCE_MAX: usize = 1_024;
/// Queries per TCP connection that wait for an upstream; reading pauses at this limit.
pub(crate) const DNS_TCP_WAITING_MAX: usize = 64;
/// A TCP connection without a complete query for this long is closed (RFC 7766, 6.2.3).
pub(crate) const DNS_TCP_IDLE: Duration = Duration::from_secs(10);
/// Consecutive queries without a response after which the upstream resolvers are reported as
/// unreachable.
pub(crate) const DNS_UNANSWERED_MAX: usize = 3;
/// Queries that wait for an upstream resolver, in total and per source address. Further ones get
/// SERVFAIL, so that one flooding client cannot starve the others.
pub(crate) const DNS_FORWARDS_MAX: usize = 1_024;
pub(crate) const DNS_FORWARDS_PER_SOURCE_MAX: usize = 256;
/// Upstream resolvers, each asked once per query, in order.
pub(crate) const DNS_UPSTREAMS_MAX: usize = 3;
/// The timeout per upstream resolver: three fit in the 5 s that clients wait.
pub(crate) const DNS_FORWARD_TIMEOUT: Duration = Duration::from_millis(1_500);
/// A query over TLS that has no answer by then is also sent on a new connection.
pub(crate) const DNS_TLS_HEDGE_DELAY: Duration = Duration::from_millis(700);
/// Responses with a wrong id or question after which the query switches to TCP, because they
/// suggest spoofing.
pub(crate) const DNS_FORGERIES_MAX: usize = 3;
/// Answers in the cache, and bytes of one: at most 32 MiB in all.
pub(crate) const DNS_CACHE_ENTRIES_MAX: usize = 8_192;
pub(crate) const DNS_CACHE_ENTRY_BYTES_MAX: usize = 4_096;
/// The maximum time for which a response is cached, regardless of its TTL.
pub(crate) const DNS_CACHE_TTL_MAX: Duration = Duration::from_secs(3_600);
/// The maximum time for which a negative answer is cached (RFC 2308, 5 allows hours, but users fix
/// typos sooner).
pub(crate) const DNS_CACHE_NEGATIVE_TTL_MAX: Duration = Duration::from_secs(60);
/// Queries that wait for an import. Further ones get SERVFAIL.
pub(crate) const DNS_IMPORT_QUERIES_MAX: usize = 1_024;
/// Requests for one import, and the pause between them. They are few, so that a lookup fails
/// quickly while all nodes refuse connections.
pub(crate) const DNS_IMPORT_ATTEMPTS_MAX: u32 = 3;
pub(crate) const DNS_IMPORT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// For this long after the start, a query waits for the first snapshot instead of failing.
pub(crate) const DNS_STARTUP_WAIT_MAX: Duration = Duration::from_secs(2);
/// Names for which the control plane has no service, and how long it is not asked again: as long as
/// clients cache the negative answer.
pub(crate) const DNS_UNKNOWN_SERVICES_MAX: usize = 4_096;
pub(crate) const DNS_UNKNOWN_SERVICE_TIME: Duration = Duration::from_secs(5);

/// How long a thread blocks in a read, which a reload cannot interrupt. After that it waits with
/// `poll`, which costs one more system call but needs no timeout.
pub(crate) const DNS_READ_TIME_MAX: Duration = Duration::from_secs(1);

// xDS

/// Connections in total and per source address: one for each stream that the server accepts.
pub(crate) const XDS_CONNECTIONS_MAX: usize = 4_096;
pub(crate) const XDS_CONNECTIONS_PER_SOURCE_MAX: usize = 256;
/// The default of `xdsMemoryBytes`: half of the memory that the chart allows a proxy.
pub(crate) const XDS_MEMORY_BYTES: usize = 128 * 1024 * 1024;
