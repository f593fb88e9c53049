//! Limits of a control plane node, each with its unit and rationale. Re-exports the shared limits.

use std::time::Duration;

pub(crate) use rialto_types::limits::*;

// join and identity

/// The maximum certificate lifetime. It bounds how long a stolen key is usable. Half of it is how
/// long the control plane can be down without a certificate expiring.
pub(crate) const CERTIFICATE_TTL_MAX: Duration = Duration::from_secs(30 * 24 * 3600);

// REST

/// Concurrent watches on one node.
pub(crate) const REST_WATCHES_MAX: usize = 1_000;
/// The last of them are for users with a grant in the whole federation, who repair it.
pub(crate) const REST_WATCHES_RESERVED: usize = 100;
/// Those of one workspace, tenant or cluster: a few browser tabs for each of fifty people.
pub(crate) const SCOPE_WATCHES_MAX: usize = 200;
/// The time between two of their batches, so that all have a change within a second.
pub(crate) const SCOPE_WATCH_TURN: Duration = Duration::from_millis(5);

// web UI

/// The maximum age of the data behind the views. For live streams, changes rebuild that data at
/// most once per `VIEW_AGE_MIN`.
pub(crate) const VIEW_AGE_MAX: Duration = Duration::from_secs(1);
pub(crate) const VIEW_AGE_MIN: Duration = Duration::from_millis(100);
/// The longest pause between the builds of that data that nobody has asked for.
pub(crate) const VIEW_PAUSE_MAX: Duration = Duration::from_secs(20);
/// From this many services on, those builds take long enough to delay a change, and get a low
/// priority.
pub(crate) const VIEW_LOW_PRIORITY_SERVICES_MIN: usize = 1_000;
/// Added to the nice value for a low priority: a sixth of a core that is shared with one thread.
pub(crate) const LOW_PRIORITY_NICENESS: i32 = 7;
/// Plans and rehearsals that a node computes at once. Each occupies a core, and further ones wait.
pub(crate) const PLANS_CONCURRENT_MAX: usize = 2;
/// Objects in one plan: about as many documents as fit in a request body.
pub(crate) const PLAN_OBJECTS_MAX: usize = 2_000;
/// Rendered views cached per frame: the distinct queries of one second.
pub(crate) const VIEW_RENDERED_MAX: usize = 256;
/// Distinct sets of grants whose views are cached: a few for each of some dozen teams. Beyond it,
/// views are still correct, but are built more often.
pub(crate) const VIEW_SCOPES_MAX: usize = 128;
/// How long the views of a set of grants stay cached without a request; they hold on to a state.
pub(crate) const VIEW_SCOPE_IDLE_MAX: Duration = Duration::from_secs(30);
/// How often a live stream checks its views for changes.
pub(crate) const LIVE_INTERVAL: Duration = Duration::from_secs(1);
/// How often a view is resent when only its ages have changed.
pub(crate) const LIVE_RESEND_INTERVAL: Duration = Duration::from_secs(5);

// browser sessions

/// Unredeemed sign-in codes that one node stores.
pub(crate) const SIGN_IN_CODES_MAX: usize = 64;
/// Failed sign-ins from one address in `SIGN_IN_WINDOW` before it is throttled. It allows for
/// typos. A 256-bit token cannot be guessed at any rate, so this only limits load and logs.
pub(crate) const SIGN_IN_FAILURES_MAX: u32 = 20;
pub(crate) const SIGN_IN_WINDOW: Duration = Duration::from_secs(60);
/// Addresses whose failures are counted individually.
pub(crate) const SIGN_IN_ADDRESSES_MAX: usize = 1_024;
/// Failed sign-ins that one node records singly in `SIGN_IN_AUDIT_PERIOD`. Each is a Raft write
/// that an unauthenticated client causes.
pub(crate) const SIGN_IN_AUDIT_FAILURES_MAX: u32 = 20;
pub(crate) const SIGN_IN_AUDIT_PERIOD: Duration = Duration::from_secs(600);
/// How long a sign-in or a refusal waits for its audit entry. With a quorum, it takes milliseconds.
pub(crate) const AUDIT_ENTRY_WAIT: Duration = Duration::from_secs(1);

// single sign-on

/// The default of `oidc.refreshInterval`. It leaves half a minute for a slow provider, so that a
/// group change takes effect within a minute.
pub(crate) const OIDC_REFRESH_INTERVAL: Duration = Duration::from_secs(30);
/// Each refresh costs two Raft writes and a request to the provider.
pub(crate) const OIDC_REFRESH_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// How long after its last confirmation a session works while the provider responds to its refresh
/// with an error that may be a refusal. Under a minute, and one failed refresh is tolerated.
pub(crate) const OIDC_UNCONFIRMED_MAX: Duration = Duration::from_secs(45);
/// The same while the provider is down: the usual lifetime of an ID token.
pub(crate) const OIDC_OUTAGE_MAX: Duration = Duration::from_secs(3600);
/// How long requests wait for a refresh before they use the stored groups; a user is waiting.
pub(crate) const OIDC_REFRESH_WAIT: Duration = Duration::from_secs(5);
/// The time for one request to the provider, kept short because a user is waiting.
pub(crate) const OIDC_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The time for the request that uses a refresh token. Giving up loses a rotated token, and with it
/// the session, so this is as long as proxies commonly wait.
pub(crate) const OIDC_REFRESH_REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// The time for all requests of one refresh: two for discovery, the refresh token's, and UserInfo.
pub(crate) const OIDC_REFRESH_TIMEOUT: Duration = Duration::from_secs(90);
/// When a node takes over a session's lock: after the holder's refresh and commit have timed out.
pub(crate) const OIDC_LOCK_TTL: Duration = Duration::from_secs(100);
/// How often a node looks whether another has finished a refresh, which takes tens of milliseconds.
pub(crate) const OIDC_LOCK_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Attempts to store the result of a refresh; enough for one election.
pub(crate) const OIDC_COMMIT_ATTEMPTS_MAX: u32 = 3;
/// How long the provider's endpoints and keys are cached, and so how long a withdrawn key works.
pub(crate) const OIDC_DISCOVERY_TTL: Duration = Duration::from_secs(300);
/// The time between two fetches of the keys. Sign-ins wait for it, so it is short.
pub(crate) const OIDC_DISCOVERY_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// Concurrent requests to the provider for sign-ins; each takes tens of milliseconds.
pub(crate) const OIDC_SIGN_INS_MAX: usize = 32;
/// Characters of the provider's text in a message: two lines of a terminal.
pub(crate) const OIDC_QUOTED_CHARS_MAX: usize = 160;

// control streams

/// A delta is sent in parts of about this many bytes.
pub(crate) const DELTA_PART_BYTES: usize = 1024 * 1024;
/// Deltas on their way to one subscriber: one that it applies, and the next.
pub(crate) const DELTAS_IN_FLIGHT_MAX: usize = 2;
/// Unacknowledged deltas whose removals are remembered; far more than are ever in flight.
pub(crate) const DELTAS_UNACKED_MAX: usize = 1_024;
/// Snapshots of other clusters that are searched for an identical entry to share. Most entries are
/// the same in all clusters.
pub(crate) const DEDUP_SNAPSHOTS_MAX: usize = 4;
/// The maximum age of the cached gateway list that a write uses to warn about older releases.
pub(crate) const LIVENESS_CACHE_TTL: Duration = Duration::from_secs(3);
/// A node that does not respond in this time is reported as unreachable. A user is waiting.
pub(crate) const MEMBER_RPC_TIMEOUT: Duration = Duration::from_secs(1);
/// Time for every node to write the snapshot that finishes an upgrade; well below the client
/// timeout.
pub(crate) const UPGRADE_STORED_TIMEOUT: Duration = Duration::from_secs(5);
/// Time for a gateway to respond to `explain`; enough for one that is starved of CPU.
pub(crate) const EXPLAIN_TIMEOUT: Duration = Duration::from_secs(3);
/// After this time without a response, the next gateway is asked too. Most take milliseconds.
pub(crate) const EXPLAIN_HEDGE_DELAY: Duration = Duration::from_millis(250);
/// Clusters that are asked for their endpoints at once; each response may have half a megabyte.
pub(crate) const ENDPOINT_REQUESTS_MAX: usize = 64;
/// Time for a node to relay an `explain` request; enough to try four gateways.
pub(crate) const EXPLAIN_RELAY_TIMEOUT: Duration = Duration::from_secs(4);
/// Edges of one Gateway that are asked to `explain`; each may take the timeout above.
pub(crate) const EXPLAIN_EDGES_MAX: usize = 3;
/// Queued `explain` requests per gateway. Further requests go to other gateways.
pub(crate) const EXPLAIN_QUEUE_MAX: usize = 16;

// statements

/// Batches of one agent that wait. An agent sends one at a time.
pub(crate) const STATEMENT_BATCHES_QUEUED_MAX: usize = 4;
/// The delay before a batch is retried: a fraction of an election.
pub(crate) const STATEMENTS_RETRY_DELAY: Duration = Duration::from_millis(250);
/// Rejected statements whose status one session keeps: as many as there are objects of one kind.
pub(crate) const STATEMENT_REJECTIONS_MAX: usize = 10_000;
/// How often a session looks whether gateways serve a change. The interval doubles, because most
/// do within milliseconds and one that is stuck may never.
pub(crate) const STATUS_POLL_INTERVAL_MIN: Duration = Duration::from_millis(50);
pub(crate) const STATUS_POLL_INTERVAL_MAX: Duration = Duration::from_secs(1);
/// After evaluating its statuses, a session pauses this many times as long, so that a large
/// cluster does not occupy a core while the state keeps changing.
pub(crate) const STATUS_PAUSE_FACTOR: u32 = 9;

// traffic statistics

/// Bytes in one page of statistics sent to another node, not counting its last interval.
pub(crate) const TRAFFIC_PAGE_BYTES: usize = 1024 * 1024;
/// Pages fetched in a row. The rest is fetched by the next poll.
pub(crate) const TRAFFIC_PAGES_MAX: usize = 64;

// raft

/// One Raft tick. The election timeout is randomized between 1 and 2 s: longer than a busy disk or
/// a lost packet takes, shorter than users notice as an outage.
pub(crate) const RAFT_TICK: Duration = Duration::from_millis(100);
pub(crate) const RAFT_ELECTION_TICKS_MIN: usize = 10;
pub(crate) const RAFT_ELECTION_TICKS_MAX: usize = 20;
/// The leader's heartbeat interval. Four heartbeats can be lost before an election.
pub(crate) const RAFT_HEARTBEAT_TICKS: usize = 2;
/// The time between the ticks of an idle node that is the only member. It has no heartbeats or
/// elections, and only looks whether its owner is gone.
pub(crate) const RAFT_TICK_ALONE: Duration = Duration::from_secs(10);
/// An unconfirmed read is retried after this many ticks. raft silently drops read requests when
/// there is no leader or the leader changes.
pub(crate) const RAFT_READ_RETRY_TICKS: u32 = 5;
/// Snapshot files kept: the newest, and the previous one for a manual rollback.
pub(crate) const RAFT_SNAPSHOTS_KEPT: usize = 2;
/// A segment of the raft log: small enough to fill with zeros in a fraction of an election timeout
/// on a disk of 100 MB/s, large enough that one is made every 30,000 commits.
pub(crate) const RAFT_LOG_SEGMENT_BYTES: usize = 16 * 1024 * 1024;
/// A batch is split into frames of this size, so that a frame plus one command always fits a
/// segment.
pub(crate) const RAFT_LOG_FRAME_BYTES_MAX: usize = 4 * 1024 * 1024;
/// One command: an object, or a full report of one cluster (10,000 services of 200 bytes), plus
/// headroom.
pub(crate) const RAFT_COMMAND_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Entries of one append message, unless a single one is larger.
pub(crate) const RAFT_APPEND_BYTES_MAX: u64 = 1024 * 1024;
/// The same for a follower whose position is not yet confirmed. raft repeats such an append after
/// each heartbeat response, and large copies would occupy a slow link for minutes.
pub(crate) const RAFT_PROBE_BYTES_MAX: u64 = 16 * 1024;
/// One message between nodes: an append with the largest command, plus overhead.
pub(crate) const RAFT_MESSAGE_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Append messages in flight to one node. At 1 MiB each, this bounds the memory a slow peer uses.
pub(crate) const RAFT_INFLIGHT_APPENDS_MAX: usize = 64;
/// What the leader accepts beyond the last committed entry before it refuses more.
pub(crate) const RAFT_UNCOMMITTED_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// Bytes of entries applied in one batch, so that messages are handled between batches.
pub(crate) const RAFT_COMMITTED_BYTES_MAX: u64 = 16 * 1024 * 1024;
/// Entries applied between two snapshots of a small state.
pub(crate) const RAFT_SNAPSHOT_INTERVAL_ENTRIES: u64 = 10_000;
/// How many times longer that interval may be for a large state. It limits what a restart replays.
pub(crate) const RAFT_SNAPSHOT_INTERVAL_FACTOR_MAX: u64 = 5;
/// Ticks between two checks of a snapshot file whose transfers fail.
pub(crate) const RAFT_SNAPSHOT_CHECK_TICKS: usize = 50;
/// Changed objects between two snapshots, times the number of clusters, because each cluster may
/// need addresses for a changed service. A restart replays this much in about a second.
pub(crate) const RAFT_REPLAY_WORK_MAX: usize = 1_000_000;
/// Bytes of commands between two snapshots. Every node holds them all in memory.
pub(crate) const RAFT_SNAPSHOT_INTERVAL_BYTES: usize = 64 * 1024 * 1024;
/// Entries and bytes kept before a snapshot, so that a briefly offline node needs no snapshot.
pub(crate) const RAFT_TRAILING_ENTRIES: usize = 2_000;
pub(crate) const RAFT_TRAILING_BYTES: usize = 16 * 1024 * 1024;
/// A snapshot file; sender and receiver hold one in memory.
pub(crate) const RAFT_SNAPSHOT_BYTES_MAX: usize = 256 * 1024 * 1024;
pub(crate) const RAFT_SNAPSHOT_CHUNK_BYTES: usize = 256 * 1024;
/// How long a stopping node waits for the leadership transfer and for in-flight requests: a few
/// round trips, and less than an election would take.
pub(crate) const RAFT_HANDOVER_TIMEOUT: Duration = Duration::from_secs(1);
/// A node this many entries behind, or fewer, catches up within a second. It is ready, and may be
/// promoted if it is a learner.
pub(crate) const RAFT_PROMOTE_LAG_MAX: u64 = 1_000;
/// Events queued for the Raft thread. Above this, messages are dropped and requests fail as
/// overloaded.
pub(crate) const RAFT_EVENTS_MAX: usize = 4_096;
/// In-flight proposals and reads. Below `RAFT_EVENTS_MAX`, so that peer messages always fit.
pub(crate) const RAFT_REQUESTS_MAX: usize = 2_048;
/// Events handled before one flush: the size of a group commit.
pub(crate) const RAFT_EVENTS_PER_BATCH_MAX: usize = 512;
/// With this many concurrent writers, the leader lets them run before it begins the next commit.
pub(crate) const RAFT_PAUSE_WRITERS_MIN: usize = 8;
/// How often it gives up its core for them. On an idle core, that takes a few microseconds in all.
pub(crate) const RAFT_PAUSE_YIELDS_MAX: usize = 16;
/// On a busy core, it does not yield again after this time, in which about 100 writes arrive.
pub(crate) const RAFT_PAUSE_TIME_MAX: Duration = Duration::from_millis(5);
/// Messages waiting for one peer; above it they are dropped and the peer is probed.
pub(crate) const RAFT_PEER_QUEUE_MAX: usize = 1_024;
/// The delay before reconnecting to a node: a fraction of the election timeout. There are too few
/// nodes for a thundering herd.
pub(crate) const RAFT_RECONNECT_DELAY: Duration = Duration::from_millis(200);
/// Messages handed to a connection and not yet sent; the rest waits in the peer's queue.
pub(crate) const RAFT_CONNECTION_QUEUE_MAX: usize = 16;
/// Time to send and restore a snapshot before the transfer restarts: 256 MiB at 20 Mbit/s.
pub(crate) const RAFT_SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(120);
/// How often a request without a leader checks for a new one.
pub(crate) const RAFT_LEADER_RETRY_DELAY: Duration = Duration::from_millis(100);

// state hashes

/// How often a node looks at a changing state. One that is unchanged since the last look is idle.
pub(crate) const STATE_HASH_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// After a hash, a node hashes no idle state for this many times as long as the hash took.
pub(crate) const STATE_HASH_PAUSE_FACTOR: u32 = 100;
/// Hashes that a node reports: those of half a minute or more, which is longer than a check waits.
pub(crate) const STATE_HASHES_MAX: usize = 16;

// audit log

/// How often a node retries an audit log that it cannot write.
pub(crate) const AUDIT_RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// How long a shutdown waits for the last audit log entries: ample for three syncs of a disk.
pub(crate) const AUDIT_FINISH_TIMEOUT: Duration = Duration::from_secs(2);

// joining, restoring and checking

/// How often a join rechecks whether the cluster's agent is alive.
pub(crate) const VACANCY_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The timeout of one attempt to join a group, and the delay before the next.
pub(crate) const GROUP_JOIN_TIMEOUT: Duration = Duration::from_secs(30);
pub(crate) const GROUP_JOIN_RETRY_DELAY: Duration = Duration::from_secs(1);
/// After this long without a quorum, a node lets the orchestrator start the next node.
pub(crate) const QUORUM_WAIT: Duration = Duration::from_secs(15);
/// After a restore, gateways keep their configuration until all agents have reported, or at most
/// this long.
pub(crate) const RESTORE_HOLD_MAX: Duration = Duration::from_secs(60);
/// For this long after a restore, gateways keep the services that a missing agent may still report.
/// It leaves a week for handing out join tokens.
pub(crate) const RESTORE_KEEP_MAX: Duration = Duration::from_secs(7 * 24 * 3600);
/// How often lost nodes are told to stop; shorter than the time they need to elect a leader.
pub(crate) const DISMISSAL_INTERVAL: Duration = Duration::from_millis(500);
/// How often the federation is checked for metrics and the web UI. Checks take at most `1 /
/// CHECK_DUTY_DIVISOR` of the time.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_secs(5);
pub(crate) const CHECK_DUTY_DIVISOR: u32 = 20;
/// Failures and warnings that become metrics and that the web UI shows.
pub(crate) const CHECKS_SHOWN_MAX: usize = 100;
/// Bytes of a backup that a node restores at its first start.
pub(crate) const BACKUP_BYTES_MAX: u64 = 1024 * 1024 * 1024;
/// How often an open stream checks that its token or session has not expired.
pub(crate) const STREAM_AUTH_INTERVAL: Duration = Duration::from_secs(1);
/// How long a stream stays open on a node without a leader: longer than two elections take.
pub(crate) const STREAM_LEADERLESS_MAX: Duration = Duration::from_secs(5);

// Imports on request

/// How long a first lookup waits for gateways and the platform; less than its caller waits.
pub(crate) const IMPORT_SERVED_WAIT_MAX: Duration = Duration::from_secs(3);
/// How often it looks at the gateways' acknowledgements meanwhile.
pub(crate) const IMPORT_SERVED_POLL_INTERVAL: Duration = Duration::from_millis(5);
/// How long Kubernetes takes to route a new Service: kube-proxy writes its rules once a second.
pub(crate) const IMPORT_PLATFORM_DELAY: Duration = Duration::from_millis(1_500);

// REST watches

/// Encoded events that watches share: the changes of a few thousand objects.
pub(crate) const WATCH_CACHE_BYTES_MAX: usize = 1024 * 1024;
/// Objects of a watch's list that are encoded at once: about one TLS record of usual objects.
pub(crate) const WATCH_PAGE_OBJECTS: usize = 32;

/// How often `rialto login` asks whether the web UI has confirmed it. No poll reaches the provider.
pub(crate) const LOGIN_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long `rialto login` waits for the provider's device flow, which is only an alternative.
pub(crate) const LOGIN_DEVICE_WAIT: Duration = Duration::from_secs(3);

/// How long a new token for hosts waits for the agent's address, which takes two polls.
pub(crate) const FLEET_OPEN_WAIT_MAX: Duration = Duration::from_secs(4);
/// Hosts that one command forgets; its audit entry names them.
pub(crate) const HOSTS_FORGOTTEN_MAX: usize = 64;
/// Different digests of CAs in one poll. Two show that not all machines have renewed.
pub(crate) const FLEET_DIGESTS_MAX: usize = 2;

/// How soon a new caller is stored, and so what a crash of the only node can lose.
pub(crate) const CALLERS_STORE_INTERVAL: Duration = Duration::from_secs(30);
/// How often the times of known callers are stored, and other nodes are asked for theirs.
pub(crate) const CALLERS_REFRESH_INTERVAL: Duration = Duration::from_secs(3600);
/// Callers in one message between nodes. With the longest names they fit a gRPC message.
pub(crate) const CALLERS_PAGE: usize = 4_000;
/// Pages of callers from one node: twice as many as it can have.
pub(crate) const CALLERS_PAGES_MAX: usize = 50;
/// Bytes of `callers.json`: 100,000 callers with the longest names.
pub(crate) const CALLERS_FILE_BYTES_MAX: u64 = 128 * 1024 * 1024;

// taps

/// Open taps at one node. Each polls every gateway twice a second.
pub(crate) const TAPS_MAX: usize = 16;
/// Those of one workspace or tenant. As many are kept for users with a grant in the federation.
pub(crate) const SCOPE_TAPS_MAX: usize = 4;
/// Time for a gateway to respond to a poll, and for another node to poll its gateways.
pub(crate) const TAP_POLL_TIMEOUT: Duration = Duration::from_secs(1);
pub(crate) const TAP_RELAY_TIMEOUT: Duration = Duration::from_secs(2);
/// Updates that wait for a slow client, and how long a tap drops further ones before it ends.
pub(crate) const TAP_UPDATES_QUEUED_MAX: usize = 4;
pub(crate) const TAP_UNREAD_TIME_MAX: Duration = Duration::from_secs(10);
/// A gateway's response to a poll. A hundred calls usually need 100 KiB.
pub(crate) const TAP_BATCH_BYTES_MAX: usize = 2 * 1024 * 1024;
