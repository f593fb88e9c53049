//! The `http` section of the configuration: every limit that can end a legitimate HTTP call.

use std::ops::RangeInclusive;
use std::time::Duration;

use rialto_types::duration;
use serde::{Deserialize, Serialize};

use crate::limits;

/// Limits for both HTTP versions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct HttpConfig {
    /// Time allowed from the first byte of a request to the end of its headers.
    #[serde(with = "duration")]
    pub header_time_max: Duration,
    /// A client connection without requests is closed after this time.
    #[serde(with = "duration")]
    pub idle_time_max: Duration,
    /// An endpoint that does not accept a connection within this time is skipped.
    #[serde(with = "duration")]
    pub connect_time_max: Duration,
    /// A request ends if its client stops sending the body or reading the response for this long.
    /// An edge defaults to `http1.bodyIdleTimeMax`, and other gateways to no limit.
    #[serde(with = "duration::option", skip_serializing_if = "Option::is_none")]
    pub stall_time_max: Option<Duration>,
    /// Maximum number of interim (1xx) responses before the final response.
    pub interim_responses_max: u32,
    pub http1: Http1Config,
    pub http2: Http2Config,
}

/// Limits for messages from clients and endpoints that speak HTTP/1.1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Http1Config {
    /// Size of a message's headers, and of its trailers.
    pub header_bytes_max: u32,
    pub header_count_max: u32,
    /// How long a client may pause its request body before the response begins.
    #[serde(with = "duration")]
    pub body_idle_time_max: Duration,
    /// Idle timeout of a response after the client has half-closed the connection (FIN) during it.
    #[serde(with = "duration")]
    pub half_close_time_max: Duration,
    /// How long the rest of a request is read and dropped after an early response.
    #[serde(with = "duration")]
    pub linger_time_max: Duration,
    /// An idle connection to an endpoint is not used again after this time.
    #[serde(with = "duration")]
    pub endpoint_idle_time_max: Duration,
}

/// Limits for clients and endpoints that speak HTTP/2.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Http2Config {
    /// Size of a message's headers, and of its trailers.
    pub header_bytes_max: u32,
    pub header_count_max: u32,
    /// Concurrent streams on one client connection.
    pub streams_max: u32,
    /// The flow control window of each stream that the gateway receives.
    pub stream_window_bytes: u32,
    /// Streams that a client may reset each second before the gateway has started to serve them.
    pub resets_per_second_max: u32,
    /// Time between pings on a connection that has open streams.
    #[serde(with = "duration")]
    pub ping_interval: Duration,
    /// The connection is closed if nothing is received for this long after a ping.
    #[serde(with = "duration")]
    pub ping_time_max: Duration,
}

impl Default for HttpConfig {
    fn default() -> Self {
        Self {
            header_time_max: limits::HTTP_HEAD_TIMEOUT,
            idle_time_max: limits::HTTP_CLIENT_IDLE,
            connect_time_max: limits::ENDPOINT_CONNECT_TIME_MAX,
            stall_time_max: None,
            interim_responses_max: limits::HTTP_INTERIM_RESPONSES_MAX,
            http1: Http1Config::default(),
            http2: Http2Config::default(),
        }
    }
}

impl Default for Http1Config {
    fn default() -> Self {
        Self {
            header_bytes_max: limits::HTTP1_HEADER_BYTES_MAX,
            header_count_max: limits::HTTP1_HEADER_COUNT_MAX,
            body_idle_time_max: limits::HTTP1_BODY_IDLE_TIME_MAX,
            half_close_time_max: limits::HTTP1_HALF_CLOSE_TIME_MAX,
            linger_time_max: limits::HTTP1_LINGER_TIME_MAX,
            endpoint_idle_time_max: limits::HTTP_UPSTREAM_IDLE,
        }
    }
}

impl Default for Http2Config {
    fn default() -> Self {
        Self {
            header_bytes_max: limits::HTTP2_HEADER_BYTES_MAX,
            header_count_max: limits::HTTP2_HEADER_COUNT_MAX,
            streams_max: limits::HTTP2_STREAMS_MAX,
            stream_window_bytes: limits::HTTP2_STREAM_WINDOW_BYTES,
            resets_per_second_max: limits::HTTP2_RESETS_PER_SECOND_MAX,
            ping_interval: limits::HTTP2_PING_INTERVAL,
            ping_time_max: limits::HTTP2_PING_TIME_MAX,
        }
    }
}

/// Why the `http` section cannot be used.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidLimit {
    #[error("http.{field} is {value}; it must be from {} to {}", range.start(), range.end())]
    OutOfRange { field: &'static str, value: u32, range: RangeInclusive<u32> },
    #[error("http.{0} must be longer than 0s and at most a year")]
    Duration(&'static str),
    #[error(
        "http.http2.streamsMax times http.http2.streamWindowBytes must be less than 2 GiB, the \
         largest window of an HTTP/2 connection; lower one of them"
    )]
    ConnectionWindow,
}

impl HttpConfig {
    pub fn check(&self) -> Result<(), InvalidLimit> {
        const BYTES: RangeInclusive<u32> = 1024..=16 << 20;
        const COUNT: RangeInclusive<u32> = 16..=16_384;
        let year = Duration::from_secs(365 * 24 * 3_600);
        let Self { http1, http2, .. } = self;
        let numbers = [
            ("interimResponsesMax", self.interim_responses_max, 1..=100_000),
            ("http1.headerBytesMax", http1.header_bytes_max, BYTES),
            ("http1.headerCountMax", http1.header_count_max, COUNT),
            ("http2.headerBytesMax", http2.header_bytes_max, BYTES),
            ("http2.headerCountMax", http2.header_count_max, COUNT),
            ("http2.streamsMax", http2.streams_max, 1..=32_768),
            ("http2.streamWindowBytes", http2.stream_window_bytes, 65_535..=8 << 20),
            ("http2.resetsPerSecondMax", http2.resets_per_second_max, 1..=1_000_000),
        ];
        for (field, value, range) in numbers {
            if !range.contains(&value) {
                return Err(InvalidLimit::OutOfRange { field, value, range });
            }
        }
        let durations = [
            ("headerTimeMax", self.header_time_max),
            ("idleTimeMax", self.idle_time_max),
            ("connectTimeMax", self.connect_time_max),
            ("http1.bodyIdleTimeMax", http1.body_idle_time_max),
            ("stallTimeMax", self.stall_time_max.unwrap_or(year)),
            ("http1.halfCloseTimeMax", http1.half_close_time_max),
            ("http1.lingerTimeMax", http1.linger_time_max),
            ("http1.endpointIdleTimeMax", http1.endpoint_idle_time_max),
            ("http2.pingInterval", http2.ping_interval),
            ("http2.pingTimeMax", http2.ping_time_max),
        ];
        for (field, value) in durations {
            if value.is_zero() || value > year {
                return Err(InvalidLimit::Duration(field));
            }
        }
        let all_windows = u64::from(http2.streams_max) * u64::from(http2.stream_window_bytes);
        if all_windows > limits::HTTP2_CONNECTION_WINDOW_BYTES.into() {
            return Err(InvalidLimit::ConnectionWindow);
        }
        Ok(())
    }
}
