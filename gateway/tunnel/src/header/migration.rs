//! The header that starts a stream to which one direction of a flow migrates.

use bytes::Bytes;

use super::{CRITICAL, Error, FieldWriter, KIND_MIGRATION, fixed_value, next_field};
use crate::ConnectionId;

const FIELD_CONNECTION: u8 = 1 | CRITICAL;
const FIELD_STREAM: u8 = 2 | CRITICAL;

/// Identifies the stream that this one continues.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MigrationHeader {
    /// The old stream's connection, by the ID that the receiver assigned to it.
    pub connection: ConnectionId,
    pub stream: u64,
}

impl MigrationHeader {
    pub fn encode(&self) -> Bytes {
        let mut writer = FieldWriter::new(KIND_MIGRATION);
        writer.field(FIELD_CONNECTION, &self.connection.0.to_be_bytes());
        writer.field(FIELD_STREAM, &self.stream.to_be_bytes());
        writer.finish()
    }

    pub fn decode(mut fields: &[u8]) -> Result<Self, Error> {
        let mut seen = 0u128;
        let mut connection = None;
        let mut stream = None;
        while let Some((field, value)) = next_field(&mut fields, &mut seen)? {
            match field {
                FIELD_CONNECTION => {
                    connection = Some(u64::from_be_bytes(fixed_value("connection", value)?));
                }
                FIELD_STREAM => stream = Some(u64::from_be_bytes(fixed_value("stream", value)?)),
                unknown if unknown & CRITICAL != 0 => return Err(Error::NotUnderstood(unknown)),
                _ => {}
            }
        }
        Ok(Self {
            connection: ConnectionId(connection.ok_or(Error::Missing("connection"))?),
            stream: stream.ok_or(Error::Missing("stream"))?,
        })
    }
}
