//! The hosts that are dialled without the proxy, written as in `NO_PROXY`.

use std::net::IpAddr;

use ipnet::IpNet;
use rustls::pki_types::DnsName;

#[derive(Debug)]
pub(super) enum BypassRule {
    /// Matches only a host that is given by address. Names are not resolved.
    Range(IpNet),
    /// Matches the name and all below it.
    Domain(String),
}

impl BypassRule {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let text = normalize(text.trim());
        if let Ok(range) = text.parse().or_else(|_| text.parse::<IpAddr>().map(IpNet::from)) {
            return Some(Self::Range(range));
        }
        let domain = text.strip_prefix("*.").or(text.strip_prefix('.')).unwrap_or(&text);
        DnsName::try_from(domain).is_ok().then(|| Self::Domain(domain.into()))
    }

    pub(super) fn matches(&self, host: &str) -> bool {
        let host = normalize(host);
        match self {
            Self::Range(range) => {
                host.parse().is_ok_and(|ip: IpAddr| range.contains(&ip.to_canonical()))
            }
            Self::Domain(domain) => {
                host.strip_suffix(domain).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
            }
        }
    }
}

fn normalize(host: &str) -> String {
    host.trim_matches(['[', ']']).trim_end_matches('.').to_ascii_lowercase()
}
