//! What only the final binary knows. It is passed in, so that a new commit recompiles no library.

/// The build and the commands of the running binary.
pub struct Binary {
    /// The version, followed by the commit if it is known.
    pub release: &'static str,
    /// Empty if the binary was not built in a checkout.
    pub commit: &'static str,
    pub commands: fn() -> clap::Command,
}
