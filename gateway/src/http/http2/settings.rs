//! Configures every limit of the `h2` crate, for client and endpoint connections.
//!
//! `h2` enforces most limits by closing the connection. A client's connection serves only that
//! client, so a flood may close it. All callers share a connection to an endpoint, so no single
//! caller may cause it to close.

use h2::{client, server};

use crate::config::Http2Config;
use crate::limits;

/// The smallest frame size that the protocol allows: streams take turns frame by frame.
const FRAME_BYTES: u32 = 16 * 1024;
/// The protocol's default HPACK table.
const HEADER_TABLE_BYTES: u32 = 4_096;
/// The most that `h2` charges for a small DATA frame that has not been read yet.
const SMALL_FRAME_COST: usize = 256;
/// The size of the smallest non-empty DATA frame.
const SMALL_FRAME_BYTES: usize = 10;

pub(super) fn for_client(config: &Http2Config, stream_window: u32) -> server::Builder {
    // Streams take their frames after every turn, so only a few turns' worth is ever charged.
    let small_frames = 4 * limits::HTTP2_READ_TURN_BYTES / SMALL_FRAME_BYTES;
    let mut settings = server::Builder::new();
    settings
        .max_concurrent_streams(config.streams_max)
        .initial_window_size(stream_window)
        .initial_connection_window_size(limits::HTTP2_ANNOUNCED_WINDOW_BYTES)
        .max_send_buffer_size(limits::HTTP2_SEND_BUFFER_BYTES_MAX)
        .max_frame_size(FRAME_BYTES)
        .header_table_size(HEADER_TABLE_BYTES)
        .max_header_list_size(header_list_bytes(config, 2))
        // `FloodGuard` limits these per second; one turn cannot contain this many.
        .max_pending_accept_reset_streams(limits::HTTP2_READ_TURN_BYTES)
        .max_concurrent_reset_streams(config.streams_max as usize)
        .reset_stream_duration(limits::HTTP2_RESET_STREAM_TTL)
        .max_local_error_reset_streams(Some(limits::HTTP2_STREAM_ERRORS_MAX))
        .data_frame_budget(small_frames * SMALL_FRAME_COST)
        .enable_connect_protocol();
    settings
}

pub(super) fn for_endpoint(config: &Http2Config, stream_window: u32) -> client::Builder {
    let mut settings = client::Builder::new();
    settings
        .initial_max_send_streams(limits::HTTP2_UPSTREAM_STREAMS_MAX)
        .initial_window_size(stream_window)
        .initial_connection_window_size(limits::HTTP2_ANNOUNCED_WINDOW_BYTES)
        .max_send_buffer_size(limits::HTTP2_SEND_BUFFER_BYTES_MAX)
        .max_frame_size(FRAME_BYTES)
        .header_table_size(HEADER_TABLE_BYTES)
        .max_header_list_size(header_list_bytes(config, 16))
        .enable_push(false)
        // Without push an endpoint opens no streams, so it can reset none before they are accepted.
        .max_concurrent_streams(0)
        .max_pending_accept_reset_streams(0)
        .max_concurrent_reset_streams(
            limits::HTTP2_UPSTREAM_STREAMS_MAX + limits::HTTP2_UPSTREAM_CANCELS_MAX,
        )
        .reset_stream_duration(limits::HTTP2_RESET_STREAM_TTL)
        .max_local_error_reset_streams(None)
        // The stream windows bound what small frames cost.
        .data_frame_budget(usize::MAX);
    settings
}

/// `h2`'s limit is a multiple of the configured one, because only the gateway's own check can name
/// the setting. `h2` counts 32 bytes more for each header.
fn header_list_bytes(config: &Http2Config, multiple: u32) -> u32 {
    multiple * config.header_bytes_max + 32 * config.header_count_max
}
