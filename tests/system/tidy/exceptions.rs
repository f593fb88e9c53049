//! Justified exceptions to the rules. An unused exception is a finding.

/// Files over 600 product lines.
pub(super) const LONG_FILES: &[(&str, &str)] = &[];

/// Functions over 70 lines.
pub(super) const LONG_FUNCTIONS: &[(&str, &str)] = &[
    ("cli/client/src/codes.rs: hint_for", "a table with one row for each error code"),
    ("core/control/src/state.rs: dispatch", "a table with one row for each command"),
    ("core/insight/src/plan/caveats.rs: text", "a table with one sentence for each limitation"),
];

/// Test and benchmark files that may sleep.
pub(super) const WAITS: &[(&str, &str)] = &[
    ("bench/scale/measure.rs", "the pause between changes is part of the load"),
    ("bench/scale/stand_in.rs", "a stand-in backs off as a real component does"),
    ("bench/tools/src/bin/grpc-watch/fan_out.rs", "the pause between rounds is part of the load"),
    ("bench/tools/src/bin/http-load/burst.rs", "the pause between rounds is part of the load"),
    ("gateway/src/http/exchange/tests.rs", "a silence of one millisecond is what is tested"),
    ("gateway/src/worker/tests/long_path.rs", "it emulates the delay of a network"),
];

/// Files that define a limit next to its use.
pub(super) const BOUNDS: &[(&str, &str)] = &[
    ("demo/src/link.rs", "the size of an Ethernet frame"),
    ("core/control/src/traffic/ring.rs", "computed from two bounds"),
    ("dns/src/server.rs", "the size of a message by TCP, which has two bytes for its length"),
    ("gateway/http/src/body.rs", "digits of a chunk's size that fit a number"),
    ("gateway/http/src/head/headers.rs", "digits of a length that fit a number"),
    ("gateway/http/src/hop.rs", "room for the headers that are added"),
    ("gateway/tunnel/src/quic.rs", "quinn's own settings, which mean nothing outside of it"),
];

/// Files that may use gRPC types: the client and server of a service, and the loop that opens a
/// stream.
pub(super) const GRPC: &[&str] = &[
    "agent/src/machines/server",
    "gateway/host/src/admin",
    "dns/xds/src/server",
    "api/wire/src/",
    "bridge/src/raft/transport",
    "bridge/src/service",
    "bridge/src/members",
    "agent/src/apis/grpc",
    "agent/src/check/grpc",
    "agent/src/feed",
    "agent/src/link",
    "agent/src/control",
    "gateway/src/control",
];

/// Files that read or write YAML, the user-facing format.
pub(super) const YAML: &[&str] =
    &["api/files/src/", "agent/apis/src/openapi", "api/rest/src/diff", "cli/", "demo/src/"];

/// Where system calls are made.
pub(super) const SYSTEM: &[&str] = &["gateway/", "agent/", "dns/src/listen", "cli/", "demo/src/"];
