//! Request mirroring (Gateway API, HTTPRequestMirrorFilter).

use std::num::NonZeroU16;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{RefGroup, RefKind};
use crate::id::{Namespace, ResourceName, ServiceName};
use crate::resource::validate::{FieldError, invalid};

/// Mirrors all requests, or a share of them, to another service. Its responses are discarded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RequestMirror {
    pub backend_ref: MirrorRef,
    /// 0 to 100; either this or `fraction`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub percent: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fraction: Option<Fraction>,
}

/// The service that gets the copies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MirrorRef {
    pub group: RefGroup,
    pub kind: RefKind,
    pub name: ResourceName,
    /// The route's own namespace by default; no other is allowed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<Namespace>,
    /// The port that the client dialled by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<u16>")]
    pub port: Option<NonZeroU16>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Fraction {
    pub numerator: u32,
    #[serde(default = "denominator_default")]
    pub denominator: u32,
}

fn denominator_default() -> u32 {
    100
}

impl MirrorRef {
    /// The referenced service, for a route in `namespace`.
    pub fn service(&self, namespace: &Namespace) -> ServiceName {
        let namespace = self.namespace.as_ref().unwrap_or(namespace);
        ServiceName::new(namespace.clone(), self.name.clone())
    }
}

impl RequestMirror {
    /// The share of the requests that are copied; all by default.
    pub fn share(&self) -> Fraction {
        let of_percent = |numerator| Fraction { numerator, denominator: denominator_default() };
        self.fraction.unwrap_or_else(|| of_percent(self.percent.unwrap_or(denominator_default())))
    }

    pub(super) fn check(&self, field: &str) -> Result<(), FieldError> {
        if self.percent.is_some() && self.fraction.is_some() {
            return invalid(field, "set `percent` or `fraction`, not both");
        }
        let Fraction { numerator, denominator } = self.share();
        if denominator == 0 || numerator > denominator {
            let name = if self.percent.is_some() { "percent" } else { "fraction" };
            let reason =
                format!("{numerator} of {denominator} is not a valid fraction of the requests");
            return invalid(format!("{field}.{name}"), reason);
        }
        Ok(())
    }
}
