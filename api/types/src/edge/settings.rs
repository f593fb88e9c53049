//! The settings of one Gateway that Gateway API has no field for.

use std::net::IpAddr;
use std::num::NonZeroU32;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use crate::limits;
use crate::resource::route::is_normalized_path;

/// A Gateway's annotation is this prefix and a setting's name.
pub const ANNOTATION_PREFIX: &str = "edge.rialto.dev/";

/// How an edge finds and limits its clients. The default trusts no proxy and limits nobody.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct EdgeSettings {
    /// Whether every TCP connection starts with a PROXY protocol header.
    pub proxy_protocol: bool,
    /// The addresses whose PROXY protocol header or `X-Forwarded-For` is trusted.
    pub trusted_proxies: Vec<IpNet>,
    /// How many proxies before the edge append to `X-Forwarded-For`; 0 ignores the header.
    pub trusted_hops: u8,
    pub max_connections_per_address: Option<NonZeroU32>,
    pub requests_per_second_per_address: Option<NonZeroU32>,
    /// The requests of one second by default.
    pub request_burst_per_address: Option<NonZeroU32>,
    /// The path at which HTTP and HTTPS listeners respond to a load balancer's health checks.
    pub health_path: Option<String>,
}

/// What is wrong with a setting, or with several together.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SettingError {
    #[error("`{value}` is not {expected}")]
    Value { value: String, expected: String },
    #[error("has {0} ranges, at most {max} are allowed", max = limits::EDGE_TRUSTED_PROXIES_MAX)]
    TooManyRanges(usize),
    #[error(
        "is not a setting: expected `proxy-protocol`, `trusted-proxies`, `trusted-hops`, \
         `max-connections-per-address`, `requests-per-second-per-address`, \
         `request-burst-per-address` or `health-path`"
    )]
    Unknown,
    #[error(
        "`proxy-protocol` and `trusted-hops` need `trusted-proxies`, or any client could forge its \
         address; list the addresses of your load balancers"
    )]
    NoTrustedProxies,
    #[error("`{setting}` has no effect alone; also set {needs}")]
    Alone { setting: &'static str, needs: &'static str },
}

impl EdgeSettings {
    /// Sets one setting from its text.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), SettingError> {
        let value = value.trim();
        let expected =
            |what: &str| SettingError::Value { value: value.into(), expected: what.into() };
        let count = || value.parse().map(NonZeroU32::new).map_err(|_| expected("a whole number"));
        match name {
            "proxy-protocol" => {
                self.proxy_protocol = value.parse().map_err(|_| expected("`true` or `false`"))?;
            }
            "trusted-proxies" => self.trusted_proxies = parse_ranges(value)?,
            "trusted-hops" => {
                let max = limits::EDGE_TRUSTED_HOPS_MAX;
                let hops = value.parse().ok().filter(|hops: &u8| *hops <= max);
                self.trusted_hops =
                    hops.ok_or_else(|| expected(&format!("between 0 and {max}")))?;
            }
            "max-connections-per-address" => self.max_connections_per_address = count()?,
            "requests-per-second-per-address" => self.requests_per_second_per_address = count()?,
            "request-burst-per-address" => self.request_burst_per_address = count()?,
            "health-path" if value.is_empty() => self.health_path = None,
            "health-path" => {
                let is_plain = value.bytes().all(|byte| byte.is_ascii_graphic());
                if !value.starts_with('/') || !is_plain || !is_normalized_path(value) {
                    return Err(expected("a path such as `/healthz`"));
                }
                self.health_path = Some(value.into());
            }
            _ => return Err(SettingError::Unknown),
        }
        Ok(())
    }

    /// Checks the settings that depend on each other.
    pub fn check(&self) -> Result<(), SettingError> {
        let has_proxy = self.proxy_protocol || self.trusted_hops > 0;
        let alone = |setting, needs| Err(SettingError::Alone { setting, needs });
        if has_proxy && self.trusted_proxies.is_empty() {
            Err(SettingError::NoTrustedProxies)
        } else if !has_proxy && !self.trusted_proxies.is_empty() {
            alone("trusted-proxies", "`proxy-protocol` or `trusted-hops`")
        } else if self.request_burst_per_address.is_some()
            && self.requests_per_second_per_address.is_none()
        {
            alone("request-burst-per-address", "`requests-per-second-per-address`")
        } else {
            Ok(())
        }
    }

    /// Whether `address` is one of the trusted proxies.
    pub fn trusts(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        self.trusted_proxies.iter().any(|range| range.contains(&address))
    }
}

fn parse_ranges(text: &str) -> Result<Vec<IpNet>, SettingError> {
    let parse = |range: &str| {
        let parsed = range.parse::<IpNet>().or_else(|_| range.parse::<IpAddr>().map(IpNet::from));
        let expected = "an address or a range such as `10.0.0.0/8`";
        parsed.map_err(|_| SettingError::Value { value: range.into(), expected: expected.into() })
    };
    let ranges = text.split([',', ' ', '\n']).filter(|range| !range.is_empty());
    let ranges = ranges.map(parse).collect::<Result<Vec<_>, _>>()?;
    if ranges.len() > limits::EDGE_TRUSTED_PROXIES_MAX {
        return Err(SettingError::TooManyRanges(ranges.len()));
    }
    Ok(ranges)
}
