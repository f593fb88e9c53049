//! The limits of parsing, each with its unit and reason. Those of the result are in `api/types`.

/// An OpenAPI document, or the different files of one reflection. The agent holds it in memory.
pub const DOCUMENT_BYTES_MAX: usize = 4 * 1024 * 1024;
/// One response of reflection: a file descriptor with those that it imports.
pub const REFLECTION_MESSAGE_BYTES_MAX: usize = 1024 * 1024;
/// What a file of reflection counts as, beside its bytes.
pub(crate) const FILE_OVERHEAD_BYTES: usize = 64;
/// gRPC services of one server. Each costs a request.
pub(crate) const REFLECTION_SERVICES_MAX: usize = 100;
/// Entries of one object that is read, such as `paths`: twenty times the operations that are kept.
pub(crate) const OBJECT_ENTRIES_MAX: usize = 10_000;
/// Characters that are kept of a text; more than any path or summary may have in the result.
pub(crate) const TEXT_CHARS_MAX: usize = 512;
/// YAML's nesting, which the parser follows on the stack. Schemas nest some tens of levels.
pub(crate) const YAML_DEPTH_MAX: usize = 64;
/// YAML's nodes and text with aliases expanded, so that a small document cannot become a huge one.
pub(crate) const YAML_NODES_MAX: usize = 500_000;
pub(crate) const YAML_TEXT_BYTES_MAX: usize = 2 * DOCUMENT_BYTES_MAX;
