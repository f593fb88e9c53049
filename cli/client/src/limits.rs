//! The limits of the client commands, each with its unit and reason.

use std::time::Duration;

pub(crate) use rialto_types::limits::*;

// command line

/// Bytes of one input file: `get all -o yaml` of 50,000 objects.
pub(crate) const INPUT_FILE_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// Files and directories that one command reads: one for each of those objects, twice over.
pub(crate) const INPUT_FILES_MAX: usize = 100_000;
/// Bytes of one line of an audit log: a revert of 50,000 objects. It limits the memory for a file
/// that is no log.
pub(crate) const AUDIT_LINE_BYTES_MAX: u64 = 16 * 1024 * 1024;
/// How long the cluster's DNS must keep answering before `install dns` ends. Its replicas reload
/// one by one and cache a failure for 5 s, and the agent must report the change to `rialto check`.
pub(crate) const INSTALL_DNS_STEADY_TIME: Duration = Duration::from_secs(6);
/// The poll interval of `install` and `uninstall`.
pub(crate) const INSTALL_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The timeout for Kubernetes' garbage collection, which normally takes seconds.
pub(crate) const CLEANUP_TIMEOUT: Duration = Duration::from_secs(60);
/// The default step duration of `shift --steps`: the period for which traffic statistics are
/// retained.
pub(crate) const ROLLOUT_STEP_DEFAULT: Duration = Duration::from_secs(300);
/// How often `rollout wait` asks. The leader decides every two seconds.
pub(crate) const ROLLOUT_POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long it keeps asking a control plane that fails: enough for a restart and an election.
pub(crate) const ROLLOUT_OUTAGE_MAX: Duration = Duration::from_secs(60);
/// How long `--wait` waits for gateways by default; a healthy one takes milliseconds.
pub(crate) const WAIT_TIME_DEFAULT: Duration = Duration::from_secs(60);
/// `--wait` polls every tenth of the time waited so far, within these limits. Most changes are live
/// within milliseconds, and users do not notice 200 ms.
pub(crate) const WAIT_POLL_INTERVAL_MIN: Duration = Duration::from_millis(10);
pub(crate) const WAIT_POLL_INTERVAL_MAX: Duration = Duration::from_millis(200);
/// How long `join machine` waits for its node, which takes a second if the control plane is up.
pub(crate) const JOIN_WAIT_MAX: Duration = Duration::from_secs(30);
/// How long `join kubernetes --install` waits; the cluster's nodes may have to pull the image.
pub(crate) const INSTALL_WAIT_MAX: Duration = Duration::from_secs(300);
/// The default lifetime of a join token for a Secret: a change in Git waits for its review.
pub(crate) const JOIN_SECRET_TTL_DEFAULT: Duration = Duration::from_secs(7 * 24 * 3600);
/// Rows in each section of a plan, without `--output wide`: a screen of them.
pub(crate) const PLAN_ROWS_SHOWN_MAX: usize = 20;
/// Warnings that a change of many objects shows: a screen of them.
pub(crate) const WARNINGS_SHOWN_MAX: usize = 20;
/// The delay between reconnection attempts of `get --watch`.
pub(crate) const WATCH_RECONNECT_DELAY: Duration = Duration::from_secs(1);
/// Pairs of clusters that `status` lists for each transport: two lines of a terminal.
pub(crate) const STATUS_PAIRS_MAX: usize = 8;
/// Entries that `history` shows by default: one screen.
pub(crate) const HISTORY_SHOWN: usize = 20;
/// How many of an object's changes `describe` shows, and how many history entries it searches.
pub(crate) const DESCRIBE_CHANGES_MAX: usize = 5;
pub(crate) const DESCRIBE_LOOK_BACK_MAX: usize = 200;
/// How often `rotate` asks whether the next phase can begin.
pub(crate) const ROTATION_POLL_INTERVAL: Duration = Duration::from_millis(500);

// login and contexts

/// The shortest time between two polls of `login`, whatever the identity provider allows.
pub(crate) const LOGIN_POLL_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// What `slow_down` adds to the interval (RFC 8628, 3.5).
pub(crate) const LOGIN_SLOW_DOWN_STEP: Duration = Duration::from_secs(5);
/// Bytes of the contexts file: two thousand contexts.
pub(crate) const CONTEXTS_FILE_BYTES_MAX: u64 = 1024 * 1024;

// support

/// The overall timeout of `support`; a user is waiting for it.
pub(crate) const SUPPORT_TIME_MAX: Duration = Duration::from_secs(60);
/// The timeout of each request, so that an unresponsive component does not starve the others.
pub(crate) const SUPPORT_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Uncompressed bytes of one file: the metrics of a large gateway.
pub(crate) const SUPPORT_FILE_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Uncompressed bytes of all files. Compressed to a tenth, they fit in an email.
pub(crate) const SUPPORT_BYTES_MAX: usize = 64 * 1024 * 1024;
/// History entries in the bundle: those of the last few days.
pub(crate) const SUPPORT_HISTORY_MAX: usize = 200;
/// Unhealthy services that `top` explains below its table; `check` has all.
pub(crate) const TOP_WARNINGS_MAX: usize = 10;
