//! The bounds of a member of the control plane, each with its unit and its reason, beside those
//! that several packages share.

use std::time::Duration;

pub(crate) use rialto_types::limits::*;

// join and identity

/// The longest life: what a stolen key is good for, and how long a control plane may be away twice.
pub(crate) const CERTIFICATE_TTL_MAX: Duration = Duration::from_secs(30 * 24 * 3600);

// REST

/// Watches open at once on one member.
pub(crate) const REST_WATCHES_MAX: usize = 1_000;

// what the page shows

/// A picture of the federation is this old at most; and for live streams it is made anew after a
/// change no sooner than this, however many follow.
pub(crate) const VIEW_AGE_MAX: Duration = Duration::from_secs(1);
pub(crate) const VIEW_AGE_MIN: Duration = Duration::from_millis(100);
/// Views that are kept as JSON with one picture: distinct questions of one second.
pub(crate) const VIEW_RENDERED_MAX: usize = 256;
/// A live stream looks at its views this often.
pub(crate) const LIVE_INTERVAL: Duration = Duration::from_secs(1);
/// A view of which only ages changed is sent this often.
pub(crate) const LIVE_REFRESH: Duration = Duration::from_secs(5);

// sessions of browsers

/// Such codes that one member remembers.
pub(crate) const SIGN_IN_CODES_MAX: usize = 64;
/// Failures of one address in `SIGN_IN_WINDOW`, after which it waits: people mistype a few times,
/// and tokens of 256 bits are not guessed at any rate, so this is about load and logs.
pub(crate) const SIGN_IN_FAILURES_MAX: u32 = 20;
pub(crate) const SIGN_IN_WINDOW: Duration = Duration::from_secs(60);
/// Addresses whose failures are counted one by one.
pub(crate) const SIGN_IN_ADDRESSES_MAX: usize = 1_024;

// control streams

/// A delta is sent in parts of about this many bytes.
pub(crate) const DELTA_PART_BYTES: usize = 1024 * 1024;
/// Deltas whose removals are remembered until the subscriber says that it took them: far more than
/// are ever on their way.
pub(crate) const DELTAS_UNACKED_MAX: usize = 1_024;
/// Snapshots of other clusters in which an entry is looked for before it is kept once more: most
/// are the same in all.
pub(crate) const PUBLISHED_SHARED_MAX: usize = 4;
/// How old the list of gateways may be by which a write names those of older releases.
pub(crate) const GATHER_CACHE_TTL: Duration = Duration::from_secs(3);
/// A member answers another within this time, or it is named as silent: a person waits for it.
pub(crate) const MEMBER_RPC_TIMEOUT: Duration = Duration::from_secs(1);
/// For every member to write the snapshot that ends an upgrade; well within a client's patience.
pub(crate) const UPGRADE_STORED_TIMEOUT: Duration = Duration::from_secs(5);
/// A gateway explains within this time, or another one is asked.
pub(crate) const EXPLAIN_TIMEOUT: Duration = Duration::from_secs(1);
/// A member that was asked to pass a question on answers within this time: two gateways' turns.
pub(crate) const EXPLAIN_RELAY_TIMEOUT: Duration = Duration::from_secs(2);
/// Questions that wait for one gateway; more are asked elsewhere.
pub(crate) const EXPLAIN_QUEUE_MAX: usize = 16;

// traffic figures

/// Bytes of one answer to a member that asks for figures, before the last interval in it; it asks
/// again for the rest.
pub(crate) const TRAFFIC_PAGE_BYTES: usize = 1024 * 1024;
/// Such answers in a row; the rest comes two seconds later.
pub(crate) const TRAFFIC_PAGES_MAX: usize = 64;
/// Figures of other members are given up if nobody asked for this long: memory.
pub(crate) const TRAFFIC_IDLE_TIMEOUT: Duration = Duration::from_secs(60);

// raft

/// The unit of raft's time. An election begins after 1 to 2 s of silence, drawn anew each time:
/// above what a busy disk or a lost packet costs, below what people take for an outage.
pub(crate) const RAFT_TICK: Duration = Duration::from_millis(100);
pub(crate) const RAFT_ELECTION_TICKS_MIN: usize = 10;
pub(crate) const RAFT_ELECTION_TICKS_MAX: usize = 20;
/// A leader speaks this often: four times may be lost before an election.
pub(crate) const RAFT_HEARTBEAT_TICKS: usize = 2;
/// A read that got no confirmation is asked again after this many ticks: raft forgets questions
/// without a word when there is no leader, or a new one.
pub(crate) const RAFT_READ_RETRY_TICKS: u32 = 5;
/// Snapshot files kept: the newest, and the one before it for an operator who must go back by hand.
pub(crate) const RAFT_SNAPSHOTS_KEPT: usize = 2;
/// A segment of the raft log: small enough to fill with zeros in a fraction of an election timeout
/// on a disk of 100 MB/s, large enough that one is made every 30,000 commits.
pub(crate) const RAFT_LOG_SEGMENT_BYTES: usize = 16 * 1024 * 1024;
/// A batch is cut into frames of this size, so that a frame and one command always fit a segment.
pub(crate) const RAFT_LOG_FRAME_BYTES_MAX: usize = 4 * 1024 * 1024;
/// One command: an object, or a full report of one cluster (10,000 services of 200 bytes), with
/// room.
pub(crate) const RAFT_COMMAND_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Entries of one append message, unless a single one is larger.
pub(crate) const RAFT_APPEND_BYTES_MAX: u64 = 1024 * 1024;
/// One message between members: an append with the largest command, and what surrounds it.
pub(crate) const RAFT_MESSAGE_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Append messages on the way to one member; with 1 MiB each, the memory that a slow peer costs.
pub(crate) const RAFT_INFLIGHT_APPENDS_MAX: usize = 64;
/// What the leader accepts beyond the last committed entry before it refuses more.
pub(crate) const RAFT_UNCOMMITTED_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// Entries applied in one go, so that messages are answered in between.
pub(crate) const RAFT_COMMITTED_BYTES_MAX: u64 = 16 * 1024 * 1024;
/// Entries applied between two snapshots: what a restart reads again.
pub(crate) const RAFT_SNAPSHOT_INTERVAL_ENTRIES: u64 = 10_000;
/// Bytes of commands between two snapshots: memory of every member, which holds them all.
pub(crate) const RAFT_SNAPSHOT_INTERVAL_BYTES: usize = 64 * 1024 * 1024;
/// Entries and bytes kept below a snapshot, so that a member that was away shortly needs none.
pub(crate) const RAFT_TRAILING_ENTRIES: usize = 2_000;
pub(crate) const RAFT_TRAILING_BYTES: usize = 16 * 1024 * 1024;
/// A snapshot file; sender and receiver hold one in memory.
pub(crate) const RAFT_SNAPSHOT_BYTES_MAX: usize = 256 * 1024 * 1024;
/// Pieces in which a snapshot file travels.
pub(crate) const RAFT_SNAPSHOT_CHUNK_BYTES: usize = 256 * 1024;
/// A member that stops waits this long for another one to lead and for its callers' answers: a few
/// round trips, and less than an election without it.
pub(crate) const RAFT_HANDOVER_TIMEOUT: Duration = Duration::from_secs(1);
/// A learner this many entries behind, or fewer, may be promoted: it catches up within a second.
pub(crate) const RAFT_PROMOTE_LAG_MAX: u64 = 1_000;
/// Events waiting for the raft thread; above it messages are dropped and callers told to wait.
pub(crate) const RAFT_EVENTS_MAX: usize = 4_096;
/// Proposals and reads of this member in the air; fewer than the events, so peers always get in.
pub(crate) const RAFT_REQUESTS_MAX: usize = 2_048;
/// Events handled before one flush: the size of a group commit.
pub(crate) const RAFT_EVENTS_PER_BATCH_MAX: usize = 512;
/// Messages waiting for one peer; above it they are dropped and the peer is probed.
pub(crate) const RAFT_PEER_QUEUE_MAX: usize = 1_024;
/// Between two attempts to reach a member. Few members, so no herd: a fraction of an election.
pub(crate) const RAFT_RECONNECT_DELAY: Duration = Duration::from_millis(200);
/// Messages handed to a connection and not yet sent; the rest waits in the peer's queue.
pub(crate) const RAFT_CONNECTION_QUEUE_MAX: usize = 16;
/// A snapshot is sent and restored within this time, or begun anew: 256 MiB at 20 Mbit/s.
pub(crate) const RAFT_SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(120);
/// How often a caller whose leader is gone looks for the next one.
pub(crate) const RAFT_LEADER_RETRY_DELAY: Duration = Duration::from_millis(100);

// audit log

/// How often it is looked for refused writes, which nothing else announces.
pub(crate) const AUDIT_POLL_INTERVAL: Duration = Duration::from_secs(1);

// joining, restoring and checking

/// How often a join looks again whether the cluster's agent is alive.
pub(crate) const VACANCY_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// A node that joins its group gives one attempt this long, and waits so long before the next.
pub(crate) const GROUP_JOIN_TIMEOUT: Duration = Duration::from_secs(30);
pub(crate) const GROUP_JOIN_RETRY_DELAY: Duration = Duration::from_secs(1);
/// A node that has found no quorum for so long lets an orchestrator start the next node.
pub(crate) const QUORUM_WAIT: Duration = Duration::from_secs(15);
/// Characters of an administrator's token that somebody else made: its hash is the key of a proof
/// that anybody can fetch, so it must not be guessable.
pub(crate) const ADMIN_TOKEN_CHARS_MIN: usize = 32;
/// After a restore, gateways keep their configuration until all agents have reported, or so long.
pub(crate) const RESTORE_HOLD_MAX: Duration = Duration::from_secs(60);
/// How often lost nodes are told to stop: more often than they could elect a leader.
pub(crate) const DISMISSAL_INTERVAL: Duration = Duration::from_millis(500);
/// The federation is checked for metrics and the web UI this often, and for at most one part in
/// `CHECK_DUTY_DIVISOR` of the time.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_secs(5);
pub(crate) const CHECK_DUTY_DIVISOR: u32 = 20;
/// Failures and warnings that become metrics and that the web UI shows.
pub(crate) const CHECKS_SHOWN_MAX: usize = 100;
/// Bytes of a backup that a node restores at its first start.
pub(crate) const BACKUP_BYTES_MAX: u64 = 1024 * 1024 * 1024;
