//! The limits of tunnels and buffers, each with its unit and reason.

use std::time::Duration;

pub(crate) use rialto_types::limits::*;

// a gateway's memory

/// The budget of a gateway without a container limit: a quarter of the chart's limit.
pub(crate) const MEMORY_BUDGET_BYTES: usize = 256 * 1024 * 1024;
/// The budget is this part of a container's limit. The rest is for the kernel's socket buffers, the
/// state of each flow and the configuration.
pub(crate) const MEMORY_CONTAINER_DIVISOR: usize = 4;
/// The smallest budget: one download still gets the window of a short path.
pub const MEMORY_BUDGET_BYTES_MIN: usize = 16 * 1024 * 1024;
/// One buffer takes at most this part of what is free, so that the next one finds room.
pub(crate) const MEMORY_SHARE_DIVISOR: usize = 8;
/// Bytes read from a socket at once when the budget is used up: one page.
pub(crate) const MEMORY_READ_BYTES_MIN: usize = 4 * 1024;
/// HTTP/2 headers that are accepted even when the budget is used up; few requests have more.
pub(crate) const MEMORY_HEADER_BYTES_MIN: usize = 8 * 1024;
/// Bytes that a new stream may send without credit. The tunnel protocol fixes it.
pub(crate) const WINDOW_INITIAL_BYTES: usize = 32 * 1024;
/// The window that every stream gets regardless of the budget, so that no call waits for another.
pub(crate) const WINDOW_BYTES_MIN: usize = 16 * 1024;
/// The smallest window while the budget has room: smaller ones cost many credit frames.
pub(crate) const WINDOW_STEADY_BYTES: usize = 64 * 1024;
/// The largest window on a short path, where more only falls out of the cache, and on any path:
/// 1 Gbit/s at 100 ms with room for retransmissions.
pub(crate) const WINDOW_SHORT_PATH_BYTES_MAX: usize = 1024 * 1024;
pub(crate) const WINDOW_BYTES_MAX: usize = 48 * 1024 * 1024;
/// Credit is granted at least this often, because what is read but not granted is lost to the path.
pub(crate) const WINDOW_GRANT_BYTES_MAX: usize = 1024 * 1024;
/// A reader may seem to take this much without reading: Linux's usual largest receive buffer.
pub(crate) const WINDOW_UNPROVEN_BYTES: usize = 6 * 1024 * 1024;
/// The same on a long path, where waiting for more proof costs much time. A receive buffer grows
/// beyond this only if its application reads, or sets the size.
pub(crate) const WINDOW_LONG_PATH_UNPROVEN_BYTES: usize = 512 * 1024;
/// The fastest link that windows are sized for: 10 Gbit/s.
pub(crate) const WINDOW_LINK_BYTES_PER_US: usize = 1_250;
/// A window holds what the reader takes in so many round trips: one for the data, one for credit
/// that is not yet granted, and two for lost packets. That is doubled, because a loss also pauses
/// the reader, whose rate then seems lower, and because the rate doubles in slow start.
pub(crate) const WINDOW_ROUND_TRIPS: usize = 8;
/// A window is at most this multiple of what its reader has taken without falling behind.
pub(crate) const WINDOW_STREAK_FACTOR: usize = 4;
/// From this round trip on, a new sender's rate can grow eightfold in a round trip, and a lost
/// packet hides that from the reader for another. The multiple is larger there, and so is the
/// number of round trips during a stream's first bytes.
pub(crate) const WINDOW_LONG_PATH: Duration = Duration::from_millis(50);
pub(crate) const WINDOW_LONG_PATH_STREAK_FACTOR: usize = 16;
pub(crate) const WINDOW_START_ROUND_TRIPS: usize = 24;
pub(crate) const WINDOW_START_BYTES: u64 = 8 * 1024 * 1024;
/// The reader's rate is measured over at least this time: busy hosts delay credit for as long.
pub(crate) const WINDOW_SAMPLE_TIME_MIN: Duration = Duration::from_millis(10);
/// When the budget is short, a window is at most this fraction of what its reader has consumed
/// without falling behind. Readers that only filled their socket buffers stay near the minimum.
pub(crate) const WINDOW_STREAK_DIVISOR: usize = 16;
/// One stream borrows at most this part of its connection's spare credit.
pub(crate) const WINDOW_BORROW_DIVISOR: usize = 4;

// congestion control of the tunnel

/// Initial congestion window: enough for a burst of a hundred new flows.
pub(crate) const CONGESTION_INITIAL_WINDOW_PACKETS: u32 = 200;
/// The queueing delay that the initial window may cause on a link that is known to be slow. Other
/// tunnels on that link are avoided after a second of silence.
pub(crate) const CONGESTION_INITIAL_QUEUE_MAX: Duration = Duration::from_millis(200);
/// In slow start, a window leaves in a burst that takes this part of the round trip, but no less
/// than this time, in which the hosts' delays are small.
pub(crate) const CONGESTION_BURST_DIVISOR: u32 = 8;
pub(crate) const CONGESTION_BURST_TIME_MIN: Duration = Duration::from_millis(5);
/// Bursts are no faster than 1.2 Gbit/s. Above that, the window only doubles.
pub(crate) const CONGESTION_BURST_BYTES_PER_SECOND_MAX: f64 = 150e6;
/// The range of the queueing delay that the window allows for, so that late acknowledgements do not
/// leave the link idle. Within it, the delay is an eighth of the round trip. A long path
/// exceeds it, with a sixteenth.
pub(crate) const CONGESTION_QUEUE_TARGET_MIN: Duration = Duration::from_micros(1_500);
pub(crate) const CONGESTION_QUEUE_TARGET_MAX: Duration = Duration::from_micros(2_500);
/// The smallest window while the queue drains, as a fraction of the usual one.
pub(crate) const CONGESTION_DRAIN_GAIN_MIN: f64 = 0.85;
/// Smaller delays are attributed to the hosts, not to a queue.
pub(crate) const CONGESTION_QUEUE_THRESHOLD: Duration = Duration::from_millis(2);
/// Intervals between RTT probes: normally, after a probe suggested competing traffic, and while
/// that traffic keeps a queue. Each probe costs two round trips at half the rate.
pub(crate) const CONGESTION_PROBE_INTERVAL: Duration = Duration::from_secs(5);
pub(crate) const CONGESTION_REPROBE_DELAY: Duration = Duration::from_secs(1);
pub(crate) const CONGESTION_CONTESTED_PROBE_INTERVAL: Duration = Duration::from_secs(10);
/// The longest queue that the controller competes for. Behind a longer one it keeps this many
/// packets in flight, or what the path held before, so that it does not starve.
pub(crate) const CONGESTION_CONTESTED_QUEUE_MAX: Duration = Duration::from_millis(400);
pub(crate) const CONGESTION_CONTESTED_WINDOW_PACKETS: u32 = 32;
/// Losses within this time count as one queue overflow.
pub(crate) const CONGESTION_CUT_INTERVAL: Duration = Duration::from_secs(1);
/// After this long without an overflow, the window grows faster than Cubic's.
pub(crate) const CONGESTION_CALM_TIME: Duration = Duration::from_secs(4);
/// Send records awaiting acknowledgement: more than any window has packets.
pub(crate) const CONGESTION_SEND_RECORDS_MAX: usize = 65_536;
/// Maximum factor that compensates for late timers: about 5 ms with bursts of 2 ms.
pub(crate) const PACING_SLACK_MAX: f64 = 4.0;
/// From this round trip on, a path without overflows is paced 1.5 times as fast.
pub(crate) const PACING_LONG_PATH: Duration = Duration::from_millis(10);

// liveness of tunnel connections

/// A connection without a reply for this long pings, which reveals an outage of one direction.
pub(crate) const REPLY_INTERVAL: Duration = Duration::from_millis(500);
/// A connection rests when it has carried no data for this long: two sweeps return its credit.
pub(crate) const REST_DELAY: Duration = Duration::from_millis(2_500);
/// The idle time, besides the round trip, from which a reply is overdue: one ping was lost. The
/// round trip counts up to the second limit, so that this comes before new flows avoid the peer.
pub(crate) const REPLY_OVERDUE: Duration = Duration::from_millis(400);
pub(crate) const REPLY_OVERDUE_ROUND_TRIP_MAX: Duration = Duration::from_millis(300);
/// Connections that wake for another's silence start with its idle time, up to this. They then have
/// time to get a reply before new flows avoid them.
pub(crate) const INHERITED_IDLE_TIME_MAX: Duration = Duration::from_millis(500);
/// A peer is pinged every `TUNNEL_KEEP_ALIVE` for this long after its last flow.
pub(crate) const PEER_IN_USE_TIME: Duration = Duration::from_secs(30);
/// The interval after that. With the silence that follows, it stays below `SILENT_ALONE_MAX`.
pub(crate) const UNUSED_PEER_PING_INTERVAL: Duration = Duration::from_secs(2);
/// How often the dialling side pings a resting connection. NATs forget UDP after as little as 30 s
/// (RFC 9308, 3.2), and load balancers close idle TCP connections after 50 or 60 s.
pub const QUIC_RESTING_PING_INTERVAL: Duration = Duration::from_secs(25);
pub const TCP_RESTING_PING_INTERVAL: Duration = Duration::from_secs(45);
/// The same while flows are open on it, which would not survive its loss. Some firewalls and
/// proxies forget a connection after 15 to 30 s.
pub const RESTING_FLOWS_PING_INTERVAL: Duration = Duration::from_secs(10);
/// Either side pings within this multiple of `tunnel.outageMax`. QUIC times out at four times that.
pub const RESTING_PING_OUTAGES_MAX: u32 = 3;
/// Flows resume within this time after an outage.
pub const OUTAGE_PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// How long a gateway may be the only unresponsive one of its cluster. After a common outage, the
/// connections to all of them recover within two probe intervals.
pub(crate) const SILENT_ALONE_MAX: Duration = Duration::from_secs(5);

// what a path delivers

/// A path is judged in periods of this length. Each has two samples of every worker.
pub(crate) const DELIVERY_PERIOD: Duration = Duration::from_millis(1_950);
/// Consecutive periods that must agree.
pub(crate) const DELIVERY_PERIODS_MIN: u32 = 2;
/// The loss in percent that starves a sender of full packets, and any sender. QUIC copes with less.
pub(crate) const STARVED_BULK_LOSS_PERCENT: u64 = 8;
pub(crate) const STARVED_LOSS_PERCENT: u64 = 25;
/// Fewer lost packets in a sample say nothing.
pub(crate) const STARVED_LOST_MIN: u64 = 3;
/// The mean size from which packets count as full.
pub(crate) const STARVED_PACKET_BYTES_MIN: u64 = 800;
/// How long TCP is tried, which leaves time for the next large call.
pub(crate) const TCP_TRIAL_TIME: Duration = Duration::from_secs(60);
/// TCP must deliver this many times as much as QUIC did.
pub(crate) const TCP_TRIAL_GAIN: u64 = 2;
/// How long the result of a trial holds. The next trial slows some calls down again.
pub(crate) const TCP_TRIAL_RESULT_TIME: Duration = Duration::from_secs(600);
/// The queueing delay from which a path is reported as congested.
pub(crate) const CONGESTED_QUEUE_DELAY: Duration = Duration::from_millis(500);
/// How often a path that drops large packets is tested again. Its report lasts twice as long.
pub const LARGE_PACKET_TEST_INTERVAL: Duration = Duration::from_secs(30);

// the tunnel over TCP

/// How long the data in each of a connection's two send queues should take to leave. It is twice
/// the interval at which a gateway adjusts them.
pub(crate) const SEND_QUEUE_TIME: Duration = Duration::from_millis(200);
/// Bounds of those queues, both powers of two. The largest is one write of eight full TLS records;
/// the smallest keeps the records' overhead below 2 %.
pub(crate) const SEND_QUEUE_BYTES_MAX: usize = 128 * 1024;
pub(crate) const SEND_QUEUE_BYTES_MIN: usize = 16 * 1024;
/// TLS records in a full queue. Streams take turns of one record.
pub(crate) const SEND_QUEUE_RECORDS: usize = 8;
