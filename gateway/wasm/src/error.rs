//! Why a filter cannot be loaded, or fails a request.

use rialto_gateway_http::error::CodecError;
use wasmi::TrapCode;

/// Each text continues a sentence about the filter.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FilterError {
    #[error("its module is not valid WebAssembly: {0}")]
    Invalid(String),
    #[error("its module does not export `proxy_abi_version_0_2_1`; build it for that ABI")]
    Abi,
    #[error("its module imports `{0}`, which is not part of the ABI")]
    Import(String),
    #[error("its module lacks the export `{0}`, or has it with another type")]
    Export(&'static str),
    #[error("it rejects its `configuration`; the gateway's log may say why")]
    Configuration,
    #[error("the modules of its namespace would have more than 64 MiB together")]
    ModulesTooLarge,
    #[error("it trapped: {0}")]
    Trap(String),
    #[error("it exceeded its limit of instructions")]
    Fuel,
    #[error("it exceeded its limit of memory, or that of all filters of its namespace")]
    Memory,
    #[error("the filters of its namespace need more than half of a worker's time")]
    Busy,
    #[error("it paused the request, and has no call open whose response could resume it")]
    Stalled,
    #[error("it closed the request")]
    Closed,
    #[error("it was restarted, and then treated an open request differently")]
    Diverged,
    #[error("it wrote a message that is not valid: {0}")]
    Message(#[from] CodecError),
    #[error("it changed the method or status to one with other rules for the body")]
    Framing,
}

impl FilterError {
    /// The `reason` label in metrics and the access log.
    pub fn label(&self) -> &'static str {
        match self {
            Self::Invalid(_)
            | Self::Abi
            | Self::Import(_)
            | Self::Export(_)
            | Self::ModulesTooLarge
            | Self::Configuration
            | Self::Trap(_)
            | Self::Diverged => "filter_trapped",
            Self::Fuel => "filter_fuel",
            Self::Memory => "filter_memory",
            Self::Busy => "filter_busy",
            Self::Stalled | Self::Closed => "filter_stopped",
            Self::Message(_) | Self::Framing => "filter_bad_message",
        }
    }
}

impl From<wasmi::Error> for FilterError {
    fn from(error: wasmi::Error) -> Self {
        match error.as_trap_code() {
            Some(TrapCode::OutOfFuel) => Self::Fuel,
            Some(TrapCode::GrowthOperationLimited) => Self::Memory,
            Some(_) | None => Self::Trap(excerpt(&error.to_string())),
        }
    }
}

/// A module chooses the names that errors quote, and findings show them.
pub(crate) fn excerpt(text: &str) -> String {
    text.chars().filter(|it| !it.is_control()).take(200).collect()
}
