//! Reads the kernel's statistics of a TCP connection (`TCP_INFO`).

use std::os::fd::AsFd;
use std::time::Duration;

use nix::libc;
use nix::sys::socket::getsockopt;
use rialto_transport::memory::PathRtt;
use tokio::time::Instant;

/// Size of `struct tcp_info` in 32-bit words, as of Linux 4.9. Later kernels only append fields,
/// and write no more than the buffer holds.
const WORDS: usize = 40;
const COUNTS: usize = 0;
const FLAGS: usize = 1;
const TIMEOUT_US: usize = 2;
const SEGMENT_BYTES: usize = 4;
const UNACKNOWLEDGED: usize = 6;
const LAST_ACK_MS: usize = 14;
const PATH_MTU: usize = 15;
const ROUND_TRIP_US: usize = 17;
const CONGESTION_WINDOW_SEGMENTS: usize = 20;
const RETRANSMITTED: usize = 25;
const BYTES_ACKED: usize = 30;
const BYTES_RECEIVED: usize = 32;
const SENT: usize = 34;
const ROUND_TRIP_MIN_US: usize = 37;

#[derive(Debug, Clone, Copy)]
struct TcpInfo;

nix::getsockopt_impl!(
    TcpInfo,
    libc::IPPROTO_TCP,
    libc::TCP_INFO,
    [u32; WORDS],
    nix::sys::socket::sockopt::GetStruct<[u32; WORDS]>
);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TcpStats {
    pub round_trip: Duration,
    /// The minimum over the last five minutes.
    pub round_trip_min: Duration,
    /// The retransmission timeout, without backoff.
    pub rto: Duration,
    /// Consecutive expiries of the retransmission timer.
    pub timeouts: u8,
    pub segments_sent: u64,
    pub segments_retransmitted: u64,
    pub bytes_acked: u64,
    pub bytes_received: u64,
    pub mtu: u16,
    pub congestion_window_bytes: u32,
    /// Whether data or a zero-window probe is unacknowledged.
    pub awaits_ack: bool,
    pub since_last_ack: Duration,
}

/// Measures how long an acknowledgement has been outstanding. The kernel's time since the last ACK
/// is also long on an idle connection, so only observed time counts.
#[derive(Debug, Default)]
pub struct AckTimer {
    began: Option<Instant>,
}

impl AckTimer {
    /// Returns how long the acknowledgement has been outstanding, counted from its first
    /// observation.
    pub fn observe(&mut self, stats: &TcpStats, now: Instant) -> Duration {
        let lasted = self.began.map(|began| now.saturating_duration_since(began));
        match lasted.filter(|lasted| stats.awaits_ack && *lasted <= stats.since_last_ack) {
            Some(lasted) => lasted,
            None => {
                self.began = stats.awaits_ack.then_some(now);
                Duration::ZERO
            }
        }
    }
}

impl TcpStats {
    /// `None` if the kernel does not provide them.
    pub fn from_socket(socket: &impl AsFd) -> Option<Self> {
        let words = getsockopt(socket, TcpInfo).ok()?;
        // The first byte of the second word counts how often the timeout was doubled.
        let doubled = u32::from(words[FLAGS].to_ne_bytes()[0]).min(31);
        // The kernel probes a peer whose receive window is zero. The last byte of the first word
        // counts unacknowledged probes; the latest may have just been sent.
        let [_, _, timeouts, probes] = words[COUNTS].to_ne_bytes();
        let double_word = |at: usize| {
            u64::from_ne_bytes(std::array::from_fn(|it| words[at + it / 4].to_ne_bytes()[it % 4]))
        };
        Some(Self {
            round_trip: Duration::from_micros(words[ROUND_TRIP_US].into()),
            round_trip_min: Duration::from_micros(words[ROUND_TRIP_MIN_US].into()),
            rto: Duration::from_micros((words[TIMEOUT_US] >> doubled).into()),
            timeouts,
            segments_sent: words[SENT].into(),
            segments_retransmitted: words[RETRANSMITTED].into(),
            bytes_acked: double_word(BYTES_ACKED),
            bytes_received: double_word(BYTES_RECEIVED),
            mtu: u16::try_from(words[PATH_MTU]).unwrap_or(u16::MAX),
            congestion_window_bytes: words[CONGESTION_WINDOW_SEGMENTS]
                .saturating_mul(words[SEGMENT_BYTES]),
            awaits_ack: words[UNACKNOWLEDGED] > 0 || probes > 1,
            since_last_ack: Duration::from_millis(words[LAST_ACK_MS].into()),
        })
    }

    pub fn path_rtt(&self) -> PathRtt {
        PathRtt { round_trip: self.round_trip, round_trip_min: self.round_trip_min }
    }
}
