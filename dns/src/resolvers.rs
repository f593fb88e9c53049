//! Discovers the host's resolvers, which are used if `upstreams` is not configured.
//!
//! Once workloads use this proxy, `/etc/resolv.conf` may list only the proxy. The next sources are
//! the files in which the platform stores the network's resolvers, and then the resolvers that were
//! last discovered.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6, UdpSocket};
use std::path::{Path, PathBuf};

use rialto_wire::text_file;

use crate::limits;

/// What the C library reads (resolv.conf(5)).
pub(crate) const SYSTEM_FILE: &str = "/etc/resolv.conf";
/// The files of systemd-resolved and NetworkManager that list the real resolvers instead of their
/// stubs.
const PLATFORM_FILES: &[&str] =
    &["/run/systemd/resolve/resolv.conf", "/run/NetworkManager/no-stub-resolv.conf"];

const PORT: u16 = 53;

/// The files in which to look for resolvers, in order of preference.
#[derive(Debug, Clone)]
pub(crate) struct ResolverDiscovery {
    files: Vec<PathBuf>,
    /// Where discovered resolvers are persisted, in resolv.conf format.
    cache_file: PathBuf,
    /// The addresses that this proxy listens on.
    own: Vec<SocketAddr>,
}

impl ResolverDiscovery {
    pub(crate) fn new(data_dir: &Path, own: Vec<SocketAddr>) -> Self {
        let files = [&[SYSTEM_FILE], PLATFORM_FILES].concat();
        Self::with_files(files.into_iter().map(PathBuf::from).collect(), data_dir, own)
    }

    pub(crate) fn with_files(files: Vec<PathBuf>, data_dir: &Path, own: Vec<SocketAddr>) -> Self {
        Self { files, cache_file: data_dir.join("resolvers.conf"), own }
    }

    /// The resolvers in the first file that lists one other than this proxy. They are persisted for
    /// a later start at which no file does.
    pub(crate) fn discover_and_persist(&self) -> io::Result<Vec<SocketAddr>> {
        let others = |path: &PathBuf| {
            let bytes = text_file::empty_if_absent(std::fs::read(path))?;
            let listed = parse_resolv_conf(&String::from_utf8_lossy(&bytes));
            io::Result::Ok(without_self(listed, &self.own))
        };
        let cached = others(&self.cache_file)?;
        let mut listings = self.files.iter().map(others);
        let Some(found) = listings.find(|it| !it.as_ref().is_ok_and(Vec::is_empty)).transpose()?
        else {
            // Like the C library, fall back to localhost.
            let local = SocketAddr::from((Ipv4Addr::LOCALHOST, PORT));
            return Ok(if cached.is_empty() { without_self([local], &self.own) } else { cached });
        };
        if found != cached
            && let Err(error) = std::fs::write(&self.cache_file, format_resolv_conf(&found))
        {
            let path = self.cache_file.display();
            tracing::debug!(%path, %error, "the machine's resolvers could not be saved");
        }
        Ok(found)
    }

    /// Whether the machine's programs ask other machines first, although they could ask this proxy.
    /// A resolver on loopback is assumed to forward to it.
    pub(crate) fn is_bypassed(&self) -> bool {
        let text = self.files.first().and_then(|path| std::fs::read_to_string(path).ok());
        let first = parse_resolv_conf(&text.unwrap_or_default()).first().copied();
        self.own.iter().any(|own| own.port() == PORT)
            && first.is_some_and(|it| !it.ip().is_loopback() && !is_own(it, &self.own))
    }
}

/// Parses `nameserver` lines as glibc and musl do: the keyword starts the line, the address ends at
/// whitespace, and a link-local address may name its interface.
fn parse_resolv_conf(text: &str) -> Vec<SocketAddr> {
    let address = |line: &str| {
        let rest = line.strip_prefix("nameserver")?;
        let word = rest.strip_prefix([' ', '\t'])?.split_whitespace().next()?;
        let (address, interface) = word.split_once('%').unwrap_or((word, ""));
        Some(match address.parse().ok()? {
            // A connection to "any" address goes to this machine.
            IpAddr::V4(Ipv4Addr::UNSPECIFIED) => (Ipv4Addr::LOCALHOST, PORT).into(),
            IpAddr::V6(Ipv6Addr::UNSPECIFIED) => (Ipv6Addr::LOCALHOST, PORT).into(),
            IpAddr::V4(address) => (address, PORT).into(),
            IpAddr::V6(address) => {
                SocketAddrV6::new(address, PORT, 0, interface_index(interface)).into()
            }
        })
    };
    text.lines().filter_map(address).collect()
}

/// The kernel's index of an interface; 0 if there is none.
fn interface_index(interface: &str) -> u32 {
    if let Ok(number) = interface.parse() {
        return number;
    }
    // A slash in the name would point at another file.
    let is_name = !interface.is_empty() && !interface.contains('/');
    let path = Path::new("/sys/class/net").join(interface).join("ifindex");
    let text = is_name.then(|| std::fs::read_to_string(path).ok()).flatten();
    text.and_then(|text| text.trim().parse().ok()).unwrap_or(0)
}

fn format_resolv_conf(resolvers: &[SocketAddr]) -> String {
    let mut text = String::from("# The machine's resolvers, kept by the DNS proxy.\n");
    for resolver in resolvers {
        let scope = match resolver {
            SocketAddr::V6(resolver) if resolver.scope_id() != 0 => {
                format!("%{}", resolver.scope_id())
            }
            SocketAddr::V4(_) | SocketAddr::V6(_) => String::new(),
        };
        text.push_str(&format!("nameserver {}{scope}\n", resolver.ip()));
    }
    text
}

/// The resolvers other than this proxy, up to the maximum number of upstreams.
pub(crate) fn without_self(
    resolvers: impl IntoIterator<Item = SocketAddr>,
    own: &[SocketAddr],
) -> Vec<SocketAddr> {
    let others = resolvers.into_iter().filter(|resolver| !is_own(*resolver, own));
    others.take(limits::DNS_UPSTREAMS_MAX).collect()
}

pub(crate) fn is_own(resolver: SocketAddr, own: &[SocketAddr]) -> bool {
    own.iter().any(|own| {
        own.port() == resolver.port()
            && (own.ip().to_canonical() == resolver.ip().to_canonical()
                // A wildcard listener has every address that can be bound here.
                || own.ip().is_unspecified() && UdpSocket::bind((resolver.ip(), 0)).is_ok())
    })
}

#[cfg(test)]
mod tests;
