//! Rialto's vocabulary: what every part and every outsider calls things.
//!
//! - [`id`]: names that are valid because they exist
//! - [`object`]: the one shape of every resource, and the kinds
//! - [`owner`]: who may change one
//! - [`cluster`], [`service`], [`route`], [`policy`]: specs and status, by subject
//! - [`api`]: what REST answers besides resources
//! - [`backup`]: a control plane as one file
//! - [`upgrade`]: whether the release before can still be started
//! - [`import`]: what the Multi-Cluster Services API says of a service
//! - [`report`]: what a cluster says upward
//! - [`finding`]: what an agent found out about its cluster, for people
//! - [`format`]: which form of all these documents a part reads
//! - [`snapshot`], [`local`]: what a gateway or DNS proxy gets from the bridge and from its agent
//! - [`rollout`]: traffic that moves step by step, watched
//! - [`fault`]: faults on demand, started and stopped
//! - [`quota`]: limits of the whole federation, and the gateways' shares
//! - [`traffic`]: what gateways count of what they carry, and what is told of it
//! - [`validity`]: when a certificate is trusted, renewed and replaced
//! - [`rotation`]: replacing a CA or the sealing key
//! - [`check`]: what `rialto check`, the web UI and the alerts report
//! - [`token`]: what a join token carries
//! - [`session`]: how a person's browser signs in
//! - [`view`]: what the web page shows
//! - [`error`]: the table of error codes
//! - [`map`]: maps whose copies share what neither writes
//! - [`limits`]: every bound, with unit and reason
//! - [`duration`]: durations as text
//! - [`text`]: text files as people save them
//! - [`command`]: the command line that does the same

pub mod api;
pub mod backup;
pub mod check;
pub mod cluster;
pub mod command;
pub mod duration;
pub mod error;
pub mod fault;
pub mod finding;
pub mod format;
pub mod id;
pub mod import;
pub mod limits;
pub mod local;
pub mod map;
pub mod object;
pub mod owner;
pub mod policy;
pub mod quota;
pub mod report;
pub mod rollout;
pub mod rotation;
pub mod route;
pub mod service;
pub mod session;
pub mod snapshot;
pub mod text;
pub mod token;
pub mod traffic;
pub mod upgrade;
pub mod usage;
pub mod validity;
pub mod view;
