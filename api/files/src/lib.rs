//! The one reader of the YAML and JSON that users write, without I/O. `rialto_types::text::decode`
//! turns a file's bytes into text first.
//!
//! ```text
//!  text ─┬─▶ read_objects ─▶ Located ─┬─▶ resources (apply, validate), Istio's objects (import)
//!        │                            └─▶ edge (Gateway files: the agent, validate)
//!        └─▶ deserialize ─▶ configuration, the registry file, a host's workloads
//! ```

pub mod edge;
mod limits;
mod located;
mod spaces;
pub mod workloads;
mod yaml;

pub use located::{InputError, LineColumn, Located, YamlField, YamlNode};
pub use serde_saphyr::{Location, Spanned};
pub use spaces::with_plain_spaces;
pub use yaml::{Booleans, ParseError, deserialize, read_objects};
