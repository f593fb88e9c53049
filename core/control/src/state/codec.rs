//! Encodes the state for Raft snapshots: one byte for the oldest format that can read it, then
//! JSON.
//!
//! The encoding has no checksum; the snapshot file has one.

use rialto_types::format::Format;

use super::State;

/// Why a state could not be decoded.
#[derive(Debug, thiserror::Error)]
pub enum StateDecodeError {
    #[error("the encoded state is empty")]
    Empty,
    #[error(
        "a state of format {0}, but this node reads up to format {own}; run the release that \
         wrote it, or a newer one",
        own = Format::CURRENT.number()
    )]
    Newer(u8),
    #[error("cannot parse the state")]
    Body(#[source] serde_json::Error),
}

pub fn encode(state: &State) -> Vec<u8> {
    let mut bytes = vec![state.stored_format().number()];
    serde_json::to_writer(&mut bytes, state).expect("a state has text keys only");
    bytes
}

pub fn decode(bytes: &[u8]) -> Result<State, StateDecodeError> {
    let (format, body) = bytes.split_first().ok_or(StateDecodeError::Empty)?;
    Format::from_stored(*format).ok_or(StateDecodeError::Newer(*format))?;
    let mut state: State = serde_json::from_slice(body).map_err(StateDecodeError::Body)?;
    state.rebuild_indexes();
    Ok(state)
}
