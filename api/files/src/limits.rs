//! The limits of the reader, each with its unit and reason. Callers limit the size of a text.

/// Levels of nesting in one YAML file: no resource has a quarter of them.
pub(crate) const YAML_DEPTH_MAX: usize = 64;
/// Nodes that the aliases of one YAML file may expand to: as many as in a large file of objects.
pub(crate) const ALIAS_EVENTS_MAX: usize = 100_000;
/// The parser's stack: 64 levels take more than 2 MiB in an unoptimised build.
pub(crate) const PARSER_STACK_BYTES: usize = 8 * 1024 * 1024;
