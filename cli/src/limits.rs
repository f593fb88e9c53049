//! The bounds of the command line and the demo, each with its unit and its reason, beside those
//! that several packages share.

use std::time::Duration;

pub(crate) use rialto_types::limits::*;

// command line

/// Levels of nesting in one YAML file: no resource has a quarter of them.
pub(crate) const YAML_DEPTH_MAX: usize = 64;
/// Nodes that the aliases of one YAML file may write: as much as a large file of objects.
pub(crate) const ALIAS_EVENTS_MAX: usize = 100_000;

/// `install` and `uninstall` look this often whether what they wait for has come.
pub(crate) const INSTALL_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A cluster's garbage collection is done within this time; it takes seconds.
pub(crate) const UNINSTALL_CLEAN_MAX: Duration = Duration::from_secs(60);
/// Questions that a cluster's DNS must answer in a row: with three servers of which one does not
/// know yet, one in 26 passes by chance.
pub(crate) const PROBE_NAMES: usize = 8;
/// How long a step of `shift --steps` lasts unless said otherwise: what the gateways' figures look
/// back at.
pub(crate) const ROLLOUT_STEP_DEFAULT: Duration = Duration::from_secs(300);
/// Between two looks of `--wait`, a tenth of the time waited so far, within these bounds: most
/// changes are live within milliseconds, and 200 ms are below what a person notices.
pub(crate) const WAIT_POLL_INTERVAL_MIN: Duration = Duration::from_millis(10);
pub(crate) const WAIT_POLL_INTERVAL_MAX: Duration = Duration::from_millis(200);
/// `join machine` waits so long for its node, which takes a second where the bridge answers.
pub(crate) const JOIN_WAIT_MAX: Duration = Duration::from_secs(30);
/// `join kubernetes --install` waits so long for the cluster: its nodes may have to pull the image.
pub(crate) const INSTALL_WAIT_MAX: Duration = Duration::from_secs(300);
/// The default lifetime of a join token for a Secret: a change in Git waits for its review.
pub(crate) const JOIN_SECRET_TTL_DEFAULT: Duration = Duration::from_secs(7 * 24 * 3600);
/// Warnings that a change of many objects shows: a screen of them.
pub(crate) const WARNINGS_SHOWN_MAX: usize = 20;
/// Between two attempts of `get --watch` to reach the bridge again.
pub(crate) const WATCH_RECONNECT_DELAY: Duration = Duration::from_secs(1);
/// Pairs of clusters that `status` names for each carrier: two lines of a terminal.
pub(crate) const STATUS_PAIRS_MAX: usize = 8;
/// Changes of an object that `describe` shows, and newest changes among which it looks for them.
pub(crate) const DESCRIBE_CHANGES_MAX: usize = 5;
pub(crate) const DESCRIBE_LOOK_BACK_MAX: usize = 200;
/// How often `rotate` asks whether the next phase can begin.
pub(crate) const ROTATION_POLL_INTERVAL: Duration = Duration::from_millis(500);

// support

/// All that `support` waits for: a person sits in front of it.
pub(crate) const SUPPORT_TIME_MAX: Duration = Duration::from_secs(60);
/// One answer of them, so that a silent part does not take the time of the others.
pub(crate) const SUPPORT_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Bytes of one file before it is packed: the metrics of a large gateway.
pub(crate) const SUPPORT_FILE_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Bytes of all before they are packed; a tenth of it goes into a mail.
pub(crate) const SUPPORT_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Changes that are told: those of the last days.
pub(crate) const SUPPORT_HISTORY_MAX: usize = 200;
