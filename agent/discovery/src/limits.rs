//! The limits of discovery, each with its unit and reason. Also re-exports the shared limits.

use std::ops::RangeInclusive;
use std::time::Duration;

pub use rialto_types::limits::*;

// registry files and health checks

/// The poll interval of a static registry file. One `stat` a second costs nothing, and changes
/// appear to apply at once.
pub const STATIC_FILE_POLL: Duration = Duration::from_secs(1);
/// The coarsest file system timestamp resolution. A file modified more recently is read again,
/// because a further change could have the same timestamp.
pub(crate) const STATIC_FILE_MTIME_RESOLUTION: Duration = Duration::from_secs(2);
/// Errors shown for one static registry file; a broken file tends to repeat them.
pub(crate) const STATIC_FILE_ERRORS_MAX: usize = 20;
/// Endpoints and callers per cluster: enough for a large cluster plus Rialto's own components.
pub const ENDPOINTS_PER_CLUSTER_MAX: usize = 50_000;
pub const CALLERS_PER_CLUSTER_MAX: usize = 50_000;
/// The health check interval. With two failures, a dead endpoint is removed within 5 s; the
/// gateways' outlier detection is faster still.
pub(crate) const CHECK_INTERVAL_DEFAULT: Duration = Duration::from_secs(2);
pub(crate) const CHECK_INTERVAL_MIN: Duration = Duration::from_millis(100);
pub(crate) const CHECK_INTERVAL_MAX: Duration = Duration::from_secs(3600);
/// The health check timeout, capped at the interval.
pub(crate) const CHECK_TIMEOUT_DEFAULT: Duration = Duration::from_secs(1);
/// Consecutive failures that mark an endpoint unhealthy, and successes that mark it healthy. One
/// lost packet must not move traffic, while one success proves that the endpoint is up.
pub(crate) const CHECK_UNHEALTHY_AFTER_DEFAULT: u32 = 2;
pub(crate) const CHECK_HEALTHY_AFTER_DEFAULT: u32 = 1;
/// The maximum of both thresholds.
pub(crate) const CHECK_THRESHOLD_MAX: u32 = 100;

// name resolution

/// Bytes of exported metadata of all services of one source. A full report is one Raft command of
/// at most 4 MiB.
pub(crate) const SOURCE_METADATA_BYTES_MAX: usize = 1024 * 1024;
/// The timeout of one DNS query, and the attempts per name server; the C library's are 5 s and 2.
pub(crate) const RESOLVE_TIMEOUT: Duration = Duration::from_secs(2);
pub(crate) const RESOLVE_ATTEMPTS: usize = 2;
/// Name servers and search domains taken from `resolv.conf`, as in the C library.
pub(crate) const NAME_SERVERS_MAX: usize = 3;
pub(crate) const SEARCH_DOMAINS_MAX: usize = 6;
/// The range of a record's TTL. Consul answers with 0, and a day-long TTL would outlast a move.
pub(crate) const RESOLVE_TTL_MIN: Duration = Duration::from_secs(1);
pub(crate) const RESOLVE_TTL_MAX: Duration = Duration::from_secs(300);
/// How soon a name is resolved again that failed, does not exist, or is in `/etc/hosts`.
pub(crate) const RESOLVE_RETRY: Duration = Duration::from_secs(5);
/// Records taken from one response: more than a load balancer or a service's SRV set has.
pub(crate) const RESOLVE_RECORDS_MAX: usize = 256;
/// From so many records on, a datagram may be full. An SRV record brings additional records along.
pub(crate) const DATAGRAM_FULL_SRV_RECORDS: usize = 3;
pub(crate) const DATAGRAM_FULL_ADDRESSES: usize = 16;

// existing registries

/// Bytes of a registry's response: 50,000 instances of 2 KiB, with headroom.
pub(crate) const REGISTRY_RESPONSE_BYTES_MAX: usize = 128 * 1024 * 1024;
/// The timeout of a request to a registry, other than a long poll.
pub(crate) const REGISTRY_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Characters of a registry's own error text that are shown.
pub(crate) const REGISTRY_ERROR_CHARS_MAX: usize = 200;
/// How long instances are kept that a restarted registry does not list. Eureka's clients register
/// again within one lease of 90 s, and Consul's agents within 60 s in a small datacenter.
pub(crate) const REGISTRY_RESTART_GRACE: Duration = Duration::from_secs(90);
/// How often published entries are compared with the registry when nothing changes.
pub(crate) const PUBLISH_RESYNC: Duration = Duration::from_secs(30);
/// Existing registries of one agent; each has its own tasks and its own file.
pub(crate) const SOURCES_MAX: usize = 16;
/// Instances up to which a source has the default health check interval: 200 checks a second.
pub(crate) const SMALL_SOURCE_INSTANCES_MAX: usize = 400;
/// The interval beyond that. Checks share the agent's thread, and would delay changes.
pub(crate) const LARGE_SOURCE_CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The longest `restartGrace`; a longer one would only keep dead instances.
pub(crate) const REGISTRY_RESTART_GRACE_MAX: Duration = Duration::from_secs(3_600);
/// Bytes of a service's name in a registry: room for a Java package and class.
pub(crate) const REGISTRY_NAME_BYTES_MAX: usize = 255;
/// The fewest instances whose loss between two polls may mean a restart. Fewer are an ordinary
/// deployment, even in a small registry.
pub(crate) const REGISTRY_MASS_LOSS_MIN: usize = 4;
/// How long the first local table waits for sources and names that have no stored result.
pub(crate) const DISCOVERY_START_WAIT: Duration = Duration::from_secs(15);
/// How long a later change waits for a new name, so that its endpoint does not vanish meanwhile.
pub(crate) const DISCOVERY_NAME_WAIT: Duration = Duration::from_millis(500);
/// Names that are kept resolved, and lookups in flight.
pub(crate) const NAMES_MAX: usize = 10_000;
pub(crate) const LOOKUPS_CONCURRENT_MAX: usize = 128;
/// How long Consul may hold a blocking query: less than the idle timeout of common proxies.
pub(crate) const CONSUL_WAIT: Duration = Duration::from_secs(50);
/// How often a Consul server that holds a blocking query is asked whether it has a leader.
pub(crate) const CONSUL_LEADER_INTERVAL: Duration = Duration::from_secs(5);
/// How long stored names wait for the stored snapshot, which says which addresses are virtual.
pub(crate) const NAMES_SNAPSHOT_WAIT: Duration = Duration::from_secs(2);
/// The least time between the starts of two queries, so that a busy catalog is read in batches.
pub(crate) const CONSUL_QUERY_INTERVAL_MIN: Duration = Duration::from_millis(200);
/// Concurrent reads of single services or nodes; Consul accepts 200 connections from one address.
pub(crate) const CONSUL_READS_CONCURRENT_MAX: usize = 8;
/// Services or nodes that are searched for a change in one such interval: 160 requests a second.
pub(crate) const CONSUL_SWEEP_BATCH: usize = 32;
/// How long a published entry passes without a renewal. The default outlasts an agent's restart.
pub(crate) const CONSUL_CHECK_TTL_DEFAULT: Duration = Duration::from_secs(30);
pub(crate) const CONSUL_CHECK_TTL_RANGE: RangeInclusive<Duration> =
    Duration::from_secs(3)..=Duration::from_secs(7 * 86_400);
/// How long a critical entry stays visible to operators before Consul removes it.
pub(crate) const CONSUL_CRITICAL_RETENTION: Duration = Duration::from_secs(600);
/// How long a deletion waits for the Consul agents that are not in use.
pub(crate) const CONSUL_CLEANUP_TIMEOUT: Duration = Duration::from_secs(1);
/// Consul's limits for a service's metadata: pairs, and bytes of a key and of a value.
pub(crate) const CONSUL_META_PAIRS_MAX: usize = 64;
pub(crate) const CONSUL_META_KEY_BYTES_MAX: usize = 128;
pub(crate) const CONSUL_META_VALUE_BYTES_MAX: usize = 512;
/// Concurrent writes to a registry; Consul accepts 200 connections from one address.
pub(crate) const PUBLISH_CONCURRENCY: usize = 8;
/// How long to batch changes before publishing them.
pub(crate) const PUBLISH_DEBOUNCE: Duration = Duration::from_millis(50);
/// The pause after undoing somebody else's change, so that two writers cannot flood a registry.
pub(crate) const PUBLISH_REPAIR_PAUSE: Duration = Duration::from_secs(1);
/// How long entries stay without any gateway. Clients cache a withdrawal, so a restart causes none.
pub(crate) const PUBLISH_GATEWAY_GRACE: Duration = Duration::from_secs(10);

// self-registration

/// Registered instances. Each change rewrites one file with all of them.
pub(crate) const REGISTRATIONS_MAX: usize = 10_000;
/// The same for one token by default, so that one team cannot use up the whole limit.
pub(crate) const REGISTRATIONS_PER_TOKEN_DEFAULT: usize = 1_000;
/// Tokens of one agent. Their files are read for each request.
pub(crate) const REGISTRATION_TOKENS_MAX: usize = 64;
/// Characters that a token has at least, so that it cannot be guessed.
pub(crate) const REGISTRATION_TOKEN_CHARS_MIN: usize = 16;
/// The time without a heartbeat after which an instance is removed.
pub(crate) const REGISTRATION_TTL_DEFAULT: Duration = Duration::from_secs(30);
pub(crate) const REGISTRATION_TTL_MIN: Duration = Duration::from_secs(1);
pub(crate) const REGISTRATION_TTL_MAX: Duration = Duration::from_secs(24 * 3_600);
/// Bytes of a request's body, which has a few short fields.
pub(crate) const REGISTRATION_BODY_BYTES_MAX: usize = 4 * 1024;
/// Bytes of a request's headers: the least that hyper accepts.
pub(crate) const REGISTRATION_HEADER_BYTES_MAX: usize = 8 * 1024;
/// Open connections, and those of one address. Each carries one request.
pub(crate) const REGISTRATION_CONNECTIONS_MAX: usize = 512;
pub(crate) const REGISTRATION_CONNECTIONS_PER_ADDRESS_MAX: usize = 64;
/// The lifetime of such a connection.
pub(crate) const REGISTRATION_CONNECTION_TIME_MAX: Duration = Duration::from_secs(10);

// Eureka and ZooKeeper

/// How often Eureka is read. By default its server renews the response only every 30 s.
pub(crate) const EUREKA_POLL_DEFAULT: Duration = Duration::from_secs(10);
pub(crate) const EUREKA_POLL_RANGE: RangeInclusive<Duration> =
    Duration::from_secs(1)..=Duration::from_secs(300);
/// How often a published instance's lease is renewed. The server's self-preservation expects this.
pub(crate) const EUREKA_RENEW_INTERVAL: Duration = Duration::from_secs(30);
/// How long a published instance outlives the agent, since gateways work without it. The minimum is
/// three renewals; the server's arithmetic overflows at 24 days.
pub(crate) const EUREKA_LEASE_DEFAULT: Duration = Duration::from_secs(3600);
pub(crate) const EUREKA_LEASE_RANGE: RangeInclusive<Duration> =
    Duration::from_secs(90)..=Duration::from_secs(7 * 86_400);
/// The session timeout, which also limits how long a request waits for a lost ensemble.
pub(crate) const ZOOKEEPER_SESSION_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a server may be silent before the next one is tried.
pub(crate) const ZOOKEEPER_CONNECTION_TIMEOUT: Duration = Duration::from_secs(5);
/// How long changes are collected, because a starting provider writes a node for each interface.
pub(crate) const ZOOKEEPER_CHANGE_DELAY: Duration = Duration::from_millis(200);
/// How often all nodes are read again although no watch fired.
pub(crate) const ZOOKEEPER_RESYNC: Duration = Duration::from_secs(300);
/// Directories that are read at a time, and nodes in each. Together they stay below the 1,000
/// outstanding requests at which a server throttles all its clients.
pub(crate) const ZOOKEEPER_REQUESTS_CONCURRENT_MAX: usize = 16;
/// Nodes that are kept: 50,000 instances with four Dubbo interfaces each.
pub(crate) const ZOOKEEPER_NODES_MAX: usize = 250_000;
/// Connections that a Dubbo consumer opens to a port that is carried as TCP. With two providers
/// that are chosen at random, all lead to the one that stops once in 256 times.
pub(crate) const DUBBO_CONNECTIONS: usize = 8;

// findings

/// Items listed in one finding, so that it fits on a line.
pub const FINDING_ITEMS_MAX: usize = 8;
