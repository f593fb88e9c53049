//! The paths and bodies of the registration API.

use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU16;
use std::time::Duration;

use rialto_types::duration;
use rialto_types::error::{Code, Problem};
use rialto_types::id::ServiceName;
use rialto_types::resource::service::AppProtocol;
use serde::{Deserialize, Serialize};

const PATH_PREFIX: &str = "/v1/registrations/";
const USAGE: &str = "PUT or DELETE /v1/registrations/NAMESPACE/NAME/[ADDRESS:]PORT";

pub(super) fn unknown_path() -> Problem {
    Problem::new(Code::PathUnknown, "the registration API has no such method and path")
        .with_hint(USAGE)
}

/// The instance that a request's path names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InstancePath {
    pub service: ServiceName,
    /// Defaults to the address that the request comes from.
    pub address: Option<IpAddr>,
    pub port: NonZeroU16,
}

impl InstancePath {
    pub(super) fn parse(path: &str) -> Result<Self, Problem> {
        let path = percent_encoding::percent_decode_str(path).decode_utf8_lossy();
        let parts = path.strip_prefix(PATH_PREFIX).and_then(|rest| rest.rsplit_once('/'));
        let parts = parts.filter(|(service, _)| service.matches('/').count() == 1);
        let (service, instance) = parts.ok_or_else(unknown_path)?;
        let invalid = |why: String| Problem::new(Code::Invalid, why).with_hint(USAGE);
        let service = service.parse().map_err(|error| invalid(format!("{error}")))?;
        let (address, port) = match instance.parse::<SocketAddr>() {
            Ok(socket) => (Some(socket.ip().to_canonical()), NonZeroU16::new(socket.port())),
            Err(_) => (None, instance.parse().ok()),
        };
        let port = port.ok_or_else(|| {
            invalid(format!(
                "{instance:?} is not a port from 1 to 65535, or an IP address with one"
            ))
        })?;
        Ok(Self { service, address, port })
    }

    pub(super) fn to_path(&self) -> String {
        let Self { service, address, port } = self;
        match address {
            Some(address) => {
                format!("{PATH_PREFIX}{service}/{}", SocketAddr::new(*address, port.get()))
            }
            None => format!("{PATH_PREFIX}{service}/{port}"),
        }
    }
}

/// The optional body of a `PUT`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct RegistrationOptions {
    /// The time without another `PUT` after which the instance is removed.
    #[serde(with = "duration::option", skip_serializing_if = "Option::is_none")]
    pub ttl: Option<Duration>,
    /// The port that callers dial. Defaults to the service's, or else to the instance's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service_port: Option<NonZeroU16>,
    /// Defaults to the service's, or else to `tcp`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub protocol: Option<AppProtocol>,
    /// A service is exported if one of its instances asks for it.
    pub export: bool,
}

/// A registered instance: the response to a `PUT`, and what is stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Registration {
    pub service: ServiceName,
    pub address: SocketAddr,
    pub service_port: NonZeroU16,
    pub protocol: AppProtocol,
    pub export: bool,
    #[serde(with = "duration")]
    pub ttl: Duration,
}
