//! The types that all Rialto components and API clients share.
//!
//! - [`id`]: validated names and identifiers; [`labels`]: those of endpoints
//! - [`object`]: the common shape of resources, and the table of their kinds
//! - [`resource`]: the spec and status of each kind
//! - [`api`]: REST types other than resources; [`view`]: what the web UI shows
//! - [`rbac`]: users, verbs and scopes; [`token`]: the contents of a join token
//! - [`snapshot`], [`local`]: data plane configuration from the control plane and the agent
//! - [`edge`]: Gateways, their routes and statuses, and the table that an edge gateway serves
//! - [`report`], [`finding`], [`usage`], [`local_rules`], [`inventory`]: what an agent reports
//! - [`traffic`], [`quota`]: a gateway's statistics, and its share of global rate limits
//! - [`format`]: document format versions
//! - [`validity`]: when a certificate is trusted, renewed and replaced
//! - [`error`]: the table of error codes
//! - [`limits`]: shared limits, each with its unit and reason
//! - [`map`]: a copy-on-write ordered map; [`ordered`]: sorting with little machine code
//! - [`duration`]: durations as text; [`text`]: decoding text files that users write

#[cfg(not(any(test, feature = "schemas")))]
extern crate rialto_no_schema as schemars;

pub mod api;
pub mod authorizer;
pub mod backend_tls;
pub mod duration;
pub mod edge;
pub mod error;
pub mod finding;
pub mod fleet;
pub mod format;
pub mod id;
pub mod inventory;
pub mod labels;
pub mod limits;
pub mod local;
pub mod local_rules;
pub mod map;
pub mod object;
pub mod ordered;
pub mod quota;
pub mod rbac;
pub mod report;
pub mod resource;
pub mod snapshot;
pub mod text;
pub mod token;
pub mod traffic;
pub mod usage;
pub mod validity;
pub mod view;
