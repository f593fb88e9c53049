//! The headers that start a relayed connection: the source's to the relay, and the relay's to the
//! target. The TLS records of the connection follow them.

use bytes::Bytes;
use rialto_types::id::{ClusterName, InstanceId};

use super::{CRITICAL, Error, FieldWriter, KIND_RELAY, KIND_RELAYED, name_value, next_field};

const FIELD_CLUSTER: u8 = 1 | CRITICAL;
const FIELD_GATEWAY: u8 = 2 | CRITICAL;

/// Tells the target that a connection follows. Its certificate says who opened it.
pub const RELAYED_HEADER: Bytes = Bytes::from_static(&[KIND_RELAYED, 0, 0]);

/// Asks a relay to join the stream to one of a connected gateway. It never names an address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RelayHeader {
    pub cluster: ClusterName,
    pub gateway: InstanceId,
}

impl RelayHeader {
    pub fn encode(&self) -> Bytes {
        let mut writer = FieldWriter::new(KIND_RELAY);
        writer.field(FIELD_CLUSTER, self.cluster.as_str().as_bytes());
        writer.field(FIELD_GATEWAY, self.gateway.as_str().as_bytes());
        writer.finish()
    }

    pub fn decode(mut fields: &[u8]) -> Result<Self, Error> {
        let mut seen = 0u128;
        let mut cluster = None;
        let mut gateway = None;
        while let Some((field, value)) = next_field(&mut fields, &mut seen)? {
            match field {
                FIELD_CLUSTER => cluster = Some(name_value("cluster", value)?),
                FIELD_GATEWAY => gateway = Some(name_value("gateway", value)?),
                unknown if unknown & CRITICAL != 0 => return Err(Error::NotUnderstood(unknown)),
                _ => {}
            }
        }
        Ok(Self {
            cluster: cluster.ok_or(Error::Missing("cluster"))?,
            gateway: gateway.ok_or(Error::Missing("gateway"))?,
        })
    }
}

/// Checks the fields of [`RELAYED_HEADER`], of which this release knows none.
pub(super) fn check_relayed(mut fields: &[u8]) -> Result<(), Error> {
    let mut seen = 0u128;
    while let Some((field, _)) = next_field(&mut fields, &mut seen)? {
        if field & CRITICAL != 0 {
            return Err(Error::NotUnderstood(field));
        }
    }
    Ok(())
}
