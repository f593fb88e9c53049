//! The header that precedes the second and later requests on a reusable stream.

use bytes::Bytes;

use super::{
    CRITICAL, Error, FIELD_DEADLINE, FIELD_FLOW, FieldWriter, HeaderReadError, KIND_NEXT,
    fixed_value, next_field, read_frame,
};
use crate::RecvStream;

/// Starts the next request. All other values come from the stream's open header.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NextRequestHeader {
    pub flow: u128,
    pub deadline_ms: Option<u32>,
}

impl NextRequestHeader {
    pub fn encode(&self) -> Bytes {
        let mut writer = FieldWriter::new(KIND_NEXT);
        writer.field(FIELD_FLOW, &self.flow.to_be_bytes());
        if let Some(deadline_ms) = self.deadline_ms {
            writer.field(FIELD_DEADLINE, &deadline_ms.to_be_bytes());
        }
        writer.finish()
    }

    #[inline]
    pub fn decode(mut fields: &[u8]) -> Result<Self, Error> {
        let mut seen = 0u128;
        let mut next = Self { flow: 0, deadline_ms: None };
        while let Some((field, value)) = next_field(&mut fields, &mut seen)? {
            match field {
                FIELD_FLOW => next.flow = u128::from_be_bytes(fixed_value("flow", value)?),
                FIELD_DEADLINE => {
                    next.deadline_ms = Some(u32::from_be_bytes(fixed_value("deadline", value)?));
                }
                unknown if unknown & CRITICAL != 0 => return Err(Error::NotUnderstood(unknown)),
                _ => {}
            }
        }
        Ok(next)
    }
}

/// Waits for the next request. Returns `None` if the peer finishes the stream instead. Cancel-safe:
/// the bytes of an incomplete header stay in the stream.
pub async fn read_next(
    stream: &mut RecvStream,
) -> Result<Option<NextRequestHeader>, HeaderReadError> {
    let decode = |kind, fields: &[u8]| match kind {
        KIND_NEXT => Ok(NextRequestHeader::decode(fields)),
        _ => Err(Error::Kind(kind)),
    };
    match read_frame(stream, decode).await {
        Ok(next) => next.map(Some).map_err(HeaderReadError::Header),
        Err(HeaderReadError::Header(Error::Truncated)) if stream.unread.is_empty() => Ok(None),
        Err(error) => Err(error),
    }
}
