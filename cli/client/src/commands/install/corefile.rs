//! Adds Rialto's server block to a CoreDNS Corefile, or removes it. No I/O.
//!
//! The block goes first, between markers, so that removing it leaves every other byte unchanged.

use std::collections::BTreeSet;
use std::net::IpAddr;

use rialto_types::id::Hostname;

const ZONE: &str = "clusterset.local";
const BEGIN: &str = "# BEGIN rialto: `rialto uninstall dns` takes this block out";
const END: &str = "# END rialto";

/// Why the block cannot be added or removed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Error {
    #[error(
        "the configuration has a block for `{ZONE}` already that Rialto did not make: `{0}`; \
         remove it, or let it forward to Rialto"
    )]
    Taken(String),
    #[error("Rialto's block has no end: `{END}` is missing; repair the ConfigMap by hand")]
    NoEnd,
}

/// What the cluster's DNS forwards, and where to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Forwarding {
    pub(crate) proxies: IpAddr,
    /// The names of ServiceAliases and ExternalServices.
    pub(crate) hostnames: BTreeSet<Hostname>,
}

impl Forwarding {
    pub(crate) fn zones(&self) -> impl Iterator<Item = &str> {
        [ZONE].into_iter().chain(self.hostnames.iter().map(Hostname::as_str))
    }
}

/// The server blocks without markers. They have no cache, because names change within seconds.
/// `other` is the Corefile that they go into or next to.
pub(crate) fn server_block(other: &str, forwarding: &Forwarding) -> String {
    let Forwarding { proxies, hostnames } = forwarding;
    let port = port(other);
    // A node-local cache shares the host's addresses, so keep its `bind` line.
    let bind = other.lines().map(str::trim).find(|line| line.starts_with("bind "));
    let bind = bind.map(|line| format!("    {line}\n")).unwrap_or_default();
    let body = format!("    errors\n{bind}    forward . {proxies}\n");
    // The view leaves the names below a host name to the other blocks.
    let of_hosts = hostnames.iter().map(|name| {
        let view = format!("    view rialto {{\n        expr name() == '{name}.'\n    }}\n");
        format!("{name}:{port} {{\n{view}{body}}}\n")
    });
    [format!("{ZONE}:{port} {{\n{body}}}\n")].into_iter().chain(of_hosts).collect()
}

/// The block between the markers that identify it later.
pub(crate) fn marked_block(other: &str, forwarding: &Forwarding) -> String {
    format!("{BEGIN}\n{}{END}\n", server_block(other, forwarding))
}

/// The host names that Rialto's server blocks forward.
pub(crate) fn forwarded_hostnames(corefile: &str) -> BTreeSet<Hostname> {
    let views = corefile.split("view rialto {").skip(1);
    views.filter_map(|view| view.split('\'').nth(1)?.parse().ok()).collect()
}

/// Adds or replaces the block. Idempotent.
pub(crate) fn with_block(corefile: &str, forwarding: &Forwarding) -> Result<String, Error> {
    let rest = without_block(corefile)?;
    if let Some(block) = block_keys(&rest).find(|line| zones(line).any(|name| name == ZONE)) {
        return Err(Error::Taken(block.to_owned()));
    }
    Ok(marked_block(&rest, forwarding) + &rest)
}

/// Removes the block. Idempotent.
pub(crate) fn without_block(corefile: &str) -> Result<String, Error> {
    let mut lines = corefile.split_inclusive('\n');
    let mut rest = String::new();
    while let Some(line) = lines.next() {
        if line.trim_end() != BEGIN {
            rest.push_str(line);
            continue;
        }
        if !lines.by_ref().any(|line| line.trim_end() == END) {
            return Err(Error::NoEnd);
        }
    }
    Ok(rest)
}

/// Whether the Corefile imports server blocks from `coredns-custom`, as on platforms that manage
/// the rest of it. Imports of snippets or other files do not count.
pub(crate) fn imports_custom_blocks(corefile: &str) -> bool {
    let between = lines_with_depth(corefile).filter(|(depth, _)| *depth == 0);
    let mut imported = between.filter_map(|(_, line)| line.strip_prefix("import "));
    imported.any(|files| files.trim().ends_with("custom/*.server"))
}

/// Whether CoreDNS reloads its configuration automatically.
pub(crate) fn has_reload(corefile: &str) -> bool {
    corefile.lines().map(str::trim).any(|line| line == "reload" || line.starts_with("reload "))
}

/// The port that CoreDNS serves: that of the root zone's block.
fn port(corefile: &str) -> u16 {
    let roots = block_keys(corefile).flat_map(|line| line.split([' ', ',', '\t']));
    let ports = roots.filter_map(|key| strip_scheme(key).strip_prefix(".:")?.parse().ok());
    ports.max().unwrap_or(53)
}

/// The lines that begin a block.
fn block_keys(corefile: &str) -> impl Iterator<Item = &str> {
    let begins =
        lines_with_depth(corefile).filter(|(depth, line)| *depth == 0 && line.ends_with('{'));
    begins.map(|(_, line)| line.trim_end_matches('{').trim())
}

/// Lines without comments, each with its nesting depth.
fn lines_with_depth(corefile: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut depth = 0_usize;
    corefile.lines().map(move |line| {
        let line = line.split('#').next().unwrap_or_default().trim();
        let own = depth;
        depth += line.matches('{').count();
        depth = depth.saturating_sub(line.matches('}').count());
        (own, line)
    })
}

/// The zones of a line that begins a block.
fn zones(line: &str) -> impl Iterator<Item = &str> {
    line.split([' ', ',', '\t']).map(|key| {
        let key = strip_scheme(key);
        let name = key.rsplit_once(':').map_or(key, |(name, _)| name);
        name.trim_end_matches('.')
    })
}

fn strip_scheme(key: &str) -> &str {
    key.strip_prefix("dns://").unwrap_or(key)
}

#[cfg(test)]
mod tests;
