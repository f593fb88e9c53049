//! The types that all Rialto components and API clients share.
//!
//! - [`id`]: validated names and identifiers
//! - [`object`]: the common shape of resources, and the table of their kinds
//! - [`spec`]: the trait that the spec of every kind implements
//! - [`validate`]: field errors, and the checks that several specs share
//! - [`owner`]: who may change a resource
//! - [`cluster`], [`service`], [`route`], [`policy`]: specs and status, by subject
//! - [`naming`]: aliases of services, and external services
//! - [`api`]: REST types other than resources
//! - [`backup`]: control plane backups
//! - [`upgrade`]: upgrade status, and whether a downgrade is still possible
//! - [`import`]: service properties of the Multi-Cluster Services API
//! - [`report`]: what an agent reports to the control plane
//! - [`statement`]: routes and policies that a cluster has as Kubernetes objects
//! - [`edge`]: Gateways, their routes and statuses, and the table that an edge gateway serves
//! - [`finding`]: an agent's diagnostics
//! - [`format`]: document format versions
//! - [`snapshot`], [`local`]: data plane configuration from the control plane and the agent
//! - [`rollout`]: progressive traffic shifts with automatic rollback
//! - [`fault`]: starting and stopping fault injection
//! - [`plan`]: the predicted effect of a change or an outage
//! - [`quota`]: global rate limits and each gateway's share
//! - [`traffic`]: traffic statistics
//! - [`validity`]: when a certificate is trusted, renewed and replaced
//! - [`rotation`]: replacing a CA or the sealing key
//! - [`check`]: what `rialto check`, the web UI and the alerts report
//! - [`token`]: the contents of a join token
//! - [`rbac`]: users, verbs and scopes; [`tenancy`]: tenants, role bindings and API tokens
//! - [`access_review`]: who may do what, and who may call a service
//! - [`suggest`]: AccessPolicies suggested from observed traffic
//! - [`session`]: browser sign-in
//! - [`view`]: what the web UI shows
//! - [`error`]: the table of error codes
//! - [`map`]: a copy-on-write ordered map
//! - [`limits`]: shared limits, each with its unit and reason
//! - [`duration`]: durations as text
//! - [`text`]: decoding text files that users write
//! - [`command`]: the CLI equivalents of API actions

pub mod resource;
pub mod api;
pub mod duration;
pub mod edge;
pub mod error;
pub mod finding;
pub mod format;
pub mod id;
pub mod limits;
pub mod local;
pub mod map;
pub mod object;
pub mod quota;
pub mod rbac;
pub mod report;
pub mod snapshot;
pub mod text;
pub mod token;
pub mod traffic;
pub mod usage;
pub mod validity;
pub mod view;
