//! The limits of the tunnel, each with its unit and reason.

use std::time::Duration;

pub(crate) use rialto_types::limits::*;

// HTTP through the gateway

/// A destination gateway is skipped if it neither accepts nor refuses a stream within this time or
/// `OPEN_RESPONSE_ROUND_TRIPS`, whichever is longer.
pub(crate) const OPEN_RESPONSE_TIME_MIN: Duration = Duration::from_millis(200);
pub(crate) const OPEN_RESPONSE_ROUND_TRIPS: u32 = 3;
/// The same timeout for a peer that replies to pings. It may still be connecting.
pub const SLOW_RESPONSE_TIME_MAX: Duration = Duration::from_millis(1_500);

// tunnel

/// Largest UDP payload that path MTU discovery probes: 1,500 minus the IPv4 and UDP headers.
pub const TUNNEL_MTU_MAX: u16 = 1_472;
/// The ticks at which a new QUIC connection measures the round trip of small packets, from which
/// congestion control recognises a slow link. Early ones may queue behind other handshakes.
pub(crate) const TUNNEL_RTT_PROBE_TICKS: [u64; 4] = [2, 5, 10, 20];
/// Default for `tunnel.outageMax`: longer than a failover of a VPN or a router usually takes.
pub const OUTAGE_MAX_DEFAULT: Duration = Duration::from_secs(30);
/// The timeouts of QUIC and the kernel, in multiples of `tunnel.outageMax`. They only back up the
/// keep-alive, which accounts for time in which this process was suspended.
pub(crate) const OUTAGE_BACKSTOP_FACTOR: u32 = 4;
/// From this idle time on, flows with no other target wait for the peer. It is a little less than
/// `PEER_SILENCE_MIN`, at which the peer's health would make them fail.
pub(crate) const PEER_QUIET_TIME: Duration = Duration::from_millis(800);
/// How long those without a fallback wait, so that an outage of a few seconds fails no new call.
pub(crate) const OUTAGE_WAIT_MAX: Duration = Duration::from_secs(4);
/// The time in which the peer's health follows its recovery.
pub(crate) const RECOVERY_WAIT: Duration = Duration::from_millis(300);
/// Sockets on the tunnel's port: those of 85 processes with 12 workers each.
pub(crate) const TUNNEL_SOCKETS_MAX: usize = 1_024;
/// Over TCP, `Hello` is padded to fill a packet, so that a handshake shows whether those pass.
pub(crate) const TCP_HELLO_BYTES: usize = 1_600;
/// RFC 9002 6.2.2 recommends 333 ms for an unknown path. Rialto's paths are shorter, and a lost
/// first packet is retransmitted after three times this value. That must be well within
/// `TRANSPORT_HEAD_START`, or one lost packet would make UDP look blocked.
pub(crate) const TUNNEL_INITIAL_ROUND_TRIP: Duration = Duration::from_millis(50);
/// Paths with a shorter RTT keep the small send window; a large one only wastes CPU cache.
pub const TUNNEL_SHORT_PATH: Duration = Duration::from_millis(3);
/// Closer deadlines use a high-resolution timer, because the runtime's has 1 ms granularity.
pub(crate) const TUNNEL_FINE_TIMER: Duration = Duration::from_millis(4);
/// Above this many datagrams a second from long paths, the driver reads its socket at intervals.
/// The rate is measured over the window.
pub(crate) const TUNNEL_BATCH_RATE: f64 = 3_000.0;
pub(crate) const TUNNEL_BATCH_WINDOW: Duration = Duration::from_millis(10);
/// The interval is a small part of the round trip, and less than the queueing delay that the
/// peer's congestion window allows for.
pub(crate) const TUNNEL_BATCH_ROUND_TRIP_DIVISOR: u32 = 20;
pub(crate) const TUNNEL_BATCH_INTERVAL_MAX: Duration = Duration::from_millis(1);
/// Datagrams a second in a peer's burst: 5 Gbit/s. A small socket buffer shortens the interval, so
/// that such a burst does not overflow it.
pub(crate) const TUNNEL_BURST_RATE: f64 = 400_000.0;
/// Size of each datagram receive buffer: the most that the kernel coalesces (GRO).
pub(crate) const TUNNEL_RECEIVE_BYTES: usize = 64 * 1024;
/// Send calls for one connection before it yields to others: about 256 datagrams.
pub(crate) const TUNNEL_SENDS_PER_TURN: usize = 6;
/// Receive calls before the driver yields to flows: 128 datagrams without GRO.
pub(crate) const TUNNEL_RECEIVES_PER_TURN: usize = 8;
/// Loss rate above which small transmits on a long path are sent twice. Clean paths lose one packet
/// in 10,000 from bursts alone.
pub(crate) const TUNNEL_DUPLICATE_LOSS: f64 = 0.000_5;
/// The second copy follows after this time, so that one full queue does not drop both.
pub(crate) const TUNNEL_DUPLICATE_DELAY: Duration = Duration::from_millis(1);
/// Datagrams that one connection duplicates per `TUNNEL_TICK`: 2,000 small requests a second.
pub(crate) const TUNNEL_DUPLICATES_MAX: usize = 200;
/// Bytes of bursts that one connection sends twice per `TUNNEL_TICK`: a hundred requests of 1 KiB.
pub(crate) const TUNNEL_BURST_BYTES_MAX: u64 = 128 * 1024;
/// The pause that ends a burst. A sender that waits for acknowledgements pauses for one round trip.
pub(crate) const TUNNEL_BURST_PAUSE_ROUND_TRIPS: u32 = 3;
/// UDP socket buffers: with the system's default a burst loses packets.
pub(crate) const TUNNEL_SOCKET_BUFFER_BYTES: usize = 8 * 1024 * 1024;
/// Unacknowledged bytes per connection on a short path. More would not fit in the CPU cache.
pub const TUNNEL_SEND_WINDOW_BYTES: u64 = 1024 * 1024;
/// The same on a long path, in congestion windows. Data behind a lost packet stays buffered, so it
/// takes one for what is in flight, two for a packet that is lost twice, and one to write ahead.
pub(crate) const TUNNEL_SEND_WINDOW_FLIGHTS: u64 = 4;
/// That many round trips of 1 Gbit/s at 100 ms.
pub(crate) const TUNNEL_SEND_WINDOW_BYTES_MAX: u64 = 48 * 1024 * 1024;
/// Bytes that one stream may have in flight or unread: 1 Gbit/s at 115 ms. `quinn-proto` closes the
/// connection if unread data has more than 1,024 gaps. Data that was read leaves no gaps, so that
/// takes a reader that stalls at full speed while every eleventh packet is lost.
pub(crate) const TUNNEL_STREAM_WINDOW_BYTES: u32 = 16 * 1024 * 1024;
/// The same for a version 1 peer, which fills it for every stalled reader.
pub(crate) const TUNNEL_V1_STREAM_WINDOW_BYTES: u32 = 4 * 1024 * 1024;
/// How long after a dial to such a peer further dials offer that window. Short, because an upgraded
/// peer may come back at the same address.
pub(crate) const TUNNEL_V1_PEER_REMEMBERED: Duration = Duration::from_secs(10);
/// Out-of-order bytes buffered across all streams of a connection. A lost packet is retransmitted
/// after one or two round trips: 1 Gbit/s at 200 ms.
pub(crate) const TUNNEL_REORDER_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Minimum QUIC connection-level receive window. Per-stream credit keeps it from filling.
pub(crate) const TUNNEL_CONNECTION_WINDOW_BYTES: usize = 256 * 1024 * 1024;
/// The same for a version 1 peer, which has no such credit. The memory budget may add to it.
pub(crate) const TUNNEL_V1_CONNECTION_WINDOW_BYTES: u32 = TUNNEL_V1_STREAM_WINDOW_BYTES;
/// A version 1 stream can count as stalled only after this much was read; any socket accepts that.
pub(crate) const TUNNEL_V1_STALL_BYTES_MIN: u64 = 16 * 1024;
/// A reader may always take this much of a stream at once: one full write to its socket.
pub(crate) const TUNNEL_READ_BYTES_MIN: usize = 64 * 1024;
/// Smaller writes may use twice the send window, so they do not queue behind bulk transfers.
pub(crate) const TUNNEL_SMALL_WRITE_BYTES: usize = 4 * 1024;
/// A QUIC connection whose peak reached this many stream halves is replaced when idle, which is
/// checked at this interval. `quinn-proto` keeps a few KiB per stream until the connection closes.
pub(crate) const TUNNEL_REPLACE_HALVES_MIN: usize = 128;
pub(crate) const TUNNEL_REPLACE_INTERVAL: Duration = Duration::from_secs(5);
/// Interval at which streams return unused credit. Longer than any round trip.
pub(crate) const CREDIT_SWEEP_INTERVAL: Duration = Duration::from_secs(1);
/// A connection returns its spare credit after this many intervals without a flow.
pub(crate) const CREDIT_IDLE_SWEEPS: u32 = 10;
/// Bytes of credit updates that may be queued for a peer: about twenty per stream.
pub(crate) const CREDIT_UNSENT_BYTES_MAX: usize = 1024 * 1024;
/// With port 0, the number of attempts to find a port that is free for both UDP and TCP.
pub(crate) const TUNNEL_PORT_ATTEMPTS_MAX: usize = 16;
/// A direction of a flow is bulk if it transfers this many bytes in this time (20 Mbit/s). It then
/// migrates away from the connection that small flows use.
pub(crate) const BULK_BYTES: u32 = 256 * 1024;
pub(crate) const BULK_TIME: Duration = Duration::from_millis(100);
/// Queued migration requests. Flows that find the queue full try again after `BULK_TIME`.
pub(crate) const MIGRATIONS_PENDING_MAX: usize = 64;
/// Flows that a peer may have open on one connection.
pub(crate) const TUNNEL_STREAMS_MAX: u32 = 4_096;
/// The limit of a QUIC connection until a quarter of it is used. `quinn-proto` allocates for every
/// permitted stream, which is over 300 KB for each connection at the full limit.
pub(crate) const QUIC_STREAMS_INITIAL: u32 = 800;
/// Capacity that a connection's stream table keeps when it has no flows.
pub(crate) const TUNNEL_STREAM_TABLE_ENTRIES: usize = 64;
/// Concurrent handshakes in total, and the number above which peers must validate their address.
pub(crate) const TUNNEL_HANDSHAKES_MAX: usize = 256;
pub(crate) const TUNNEL_HANDSHAKES_UNVALIDATED: usize = 64;
/// Time from the first packet to the peer's `Hello`. A lost packet costs up to a second.
pub(crate) const HANDSHAKE_TIME_MAX: Duration = Duration::from_secs(5);
/// The same for QUIC to a peer that was last reached only over TCP. After a failed TCP dial, the
/// next one waits for this.
pub(crate) const BLOCKED_HANDSHAKE_TIME_MAX: Duration = Duration::from_secs(1);
/// Connections that a worker dials to each peer gateway.
pub(crate) const PEER_CONNECTIONS: usize = 2;
/// Connections that all workers together dial to one peer, although each dials at least one. A peer
/// with one worker accepts 32.
pub(crate) const PEER_CONNECTIONS_TOTAL: usize = 8;
pub(crate) const PEER_CONNECTIONS_MAX: usize = 32;
/// The same including those that only finish their flows, after outages and reloads.
pub(crate) const PEER_CONNECTIONS_WITH_OLD_MAX: usize = 1_024;
/// Messages that wait for one connection's control stream.
pub(crate) const PEER_OUTBOX_MAX: usize = 16;
/// How often a peer of format 9 needs the health summary. It forgets one after five seconds.
pub(crate) const SUMMARY_REPEAT_INTERVAL: Duration = Duration::from_secs(1);
/// Bytes of one message between gateways: a summary of 10,000 services of 100 bytes.
pub(crate) const PEER_MESSAGE_BYTES_MAX: usize = 2 * 1024 * 1024;
/// After a peer gateway is added or lost, flows with no other target wait this long for a
/// connection: `TRANSPORT_HEAD_START`, plus three round trips of up to 300 ms for the handshake and
/// `Hello`.
pub(crate) const DIAL_WAIT_MAX: Duration = Duration::from_millis(1_200);
/// Initial and maximum backoff before a peer gateway is dialled again.
pub(crate) const DIAL_DELAY_MIN: Duration = Duration::from_millis(50);
pub(crate) const DIAL_DELAY_MAX: Duration = Duration::from_secs(2);
/// How long a direct connection may take before a relay is tried too. It leaves time for both
/// transports, and for the relayed handshake within `DIAL_WAIT_MAX`.
pub(crate) const RELAY_DELAY: Duration = Duration::from_millis(500);
/// Connections that one worker relays for other clusters, leaving room for its own calls.
pub(crate) const RELAYED_CONNECTIONS_MAX: usize = 4_096;
/// How often a worker looks for a way to the peers that it has not dialled, and for how long after
/// a change. That outlasts the backoff of a relay. Later it looks with each heartbeat.
pub(crate) const POOL_UPKEEP_INTERVAL: Duration = Duration::from_millis(100);
pub(crate) const POOL_UPKEEP_TIME: Duration = Duration::from_secs(3);
/// A connection that has been idle for longer has missed a keep-alive, and is not borrowed.
pub(crate) const BORROW_IDLE_MAX: Duration = Duration::from_millis(400);
/// Bytes of a stream header's fields: the longest SPIFFE ID has 2,048, the rest needs 700.
pub(crate) const TUNNEL_HEADER_BYTES_MAX: usize = 4_096;
/// Bytes of the reason in a refusal; it ends up in a log line.
pub(crate) const REFUSAL_REASON_BYTES_MAX: usize = 512;
/// Gateways that a flow may pass: the source, one relay for gateways behind NAT, the destination.
pub(crate) const TUNNEL_HOPS_MAX: u8 = 3;

// the tunnel over TCP

/// The initial and smallest window of a stream in version 1 of the protocol, which fixes it.
pub(crate) const TLS_V1_STREAM_WINDOW_BYTES: usize = 1024 * 1024;
/// The window of a connection in version 1, and how much is read before it is renewed.
pub(crate) const TLS_V1_CONNECTION_WINDOW_BYTES: usize = 256 * 1024 * 1024;
pub(crate) const TLS_V1_CONNECTION_RENEWAL_BYTES: usize = 4 * 1024 * 1024;
/// Interval between timed pings, which measure the RTT past a TCP proxy.
pub(crate) const TLS_PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// The retransmission timeout of a path through a proxy or relay, in round trips of those pings.
pub(crate) const TLS_INDIRECT_RTO_ROUND_TRIPS: u32 = 2;
/// Unread chunks of a stream are merged up to this size, so tiny ones do not waste memory.
pub(crate) const TLS_MERGED_BYTES_MAX: usize = 4 * 1024;
/// Bytes of one stream that wait to be sent: a few reads of its source.
pub(crate) const TLS_STREAM_QUEUE_BYTES_MAX: usize = 256 * 1024;
/// Queued bytes of all streams. Above it, each stream may queue only the minimum, one TLS record,
/// so small flows still make progress.
pub(crate) const TLS_QUEUE_BYTES: usize = 1024 * 1024;
pub(crate) const TLS_STREAM_QUEUE_BYTES_MIN: usize = 16 * 1024;
/// Bytes of queued control frames. Above it, the connection stops reading from the peer.
pub(crate) const TLS_FRAMES_BYTES_MAX: usize = 64 * 1024;
/// Maximum length of a close reason, which is logged. `Close` is the largest control frame.
pub(crate) const TLS_CLOSE_BYTES_MAX: usize = 512;
/// Payloads up to this size are copied after their frame header, which is cheaper than a slice.
pub(crate) const TLS_COPIED_BYTES_MAX: usize = 1024;
/// Writes up to this size are framed at once, while such frames fill less than one record.
pub(crate) const TLS_DIRECT_WRITE_BYTES_MAX: usize = 2 * 1024;
pub(crate) const TLS_DIRECT_FRAMES_BYTES_MAX: usize = 15 * 1024;
/// Bytes read from a connection's socket at once: one system call for eight records.
pub(crate) const TLS_READ_BYTES_MAX: usize = 128 * 1024;
/// Bytes that a connection reads before it yields to other tasks on its thread.
pub(crate) const TLS_TURN_BYTES_MAX: usize = 1024 * 1024;
/// How long a closing connection waits for the peer to close its side.
pub(crate) const TLS_CLOSE_TIME_MAX: Duration = Duration::from_secs(1);
/// How long a stopping gateway waits for its QUIC connections to close. They take three probe
/// timeouts, which are many seconds after a stalled peer has inflated the round-trip time.
pub(crate) const QUIC_CLOSE_TIME_MAX: Duration = Duration::from_secs(1);

// transport selection: QUIC or TCP

/// Head start of the preferred transport before the other is dialled too. Longer than most round
/// trips worldwide, and barely noticeable to a caller.
pub(crate) const TRANSPORT_HEAD_START: Duration = Duration::from_millis(250);
/// Interval at which the preferred transport for each peer gateway is evaluated.
pub(crate) const TRANSPORT_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Consecutive evaluations that must agree before the transport is switched again.
pub(crate) const TRANSPORT_SWITCH_CHECKS: u32 = 3;
/// TCP is chosen below this RTT, and abandoned at `TUNNEL_SHORT_PATH`.
pub(crate) const TRANSPORT_SHORT_PATH: Duration = Duration::from_millis(2);
/// Loss per thousand packets up to which TCP is chosen, and above which it is abandoned. Fewer than
/// `TRANSPORT_LOST_MIN` lost packets are ignored.
pub(crate) const TRANSPORT_CLEAN_PER_MILLE: u64 = 1;
pub(crate) const TRANSPORT_LOSSY_PER_MILLE: u64 = 10;
pub(crate) const TRANSPORT_LOST_MIN: u64 = 3;
/// Initial and maximum backoff before a blocked transport is retried.
pub(crate) const TRANSPORT_RETRY_MIN: Duration = Duration::from_secs(5);
pub(crate) const TRANSPORT_RETRY_MAX: Duration = Duration::from_secs(60);

// datagrams

/// Datagrams queued per flow: a burst of about 300 KB.
pub const UDP_QUEUE_MAX: usize = 256;
/// Bytes of datagrams queued in one tunnel connection, per direction. This is 20 ms at 100 Mbit/s;
/// older datagrams would be too late.
pub(crate) const TUNNEL_DATAGRAMS_BYTES_MAX: usize = 256 * 1024;

// flows
