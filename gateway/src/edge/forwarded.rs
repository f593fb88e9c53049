//! The headers with which an edge tells a service about the client. The edge replaces them and
//! never appends, so a service can trust whichever entry it reads.

use std::fmt::Write as _;
use std::net::IpAddr;

use rialto_routing::normalize::is_same_header;

use crate::http::RequestHead;
use crate::limits;

/// Counts the edges that a request has passed. The first edge does not write it.
const HOPS: &str = "rialto-hops";

/// How many edges a request has passed before this one. A client can only harm itself by lying.
pub(super) fn earlier_hops(head: &RequestHead) -> u8 {
    let text = |name: &str| str::from_utf8(head.headers().value(name.as_bytes())?).ok();
    let is_from_edge = || text("forwarded").is_some_and(|value| value.contains(";host=\""));
    text(HOPS).and_then(|count| count.parse().ok()).unwrap_or_else(|| is_from_edge().into())
}

/// Replaces the reserved headers. `host` is a validated `Host`, which has no quote or backslash.
pub(super) fn replace(head: &mut RequestHead, client: IpAddr, scheme: &str, host: &str) {
    let address = client.to_string();
    // RFC 7239, sections 4 and 6: a value with a colon is quoted.
    let (open, close) = if client.is_ipv6() { ("\"[", "]\"") } else { ("", "") };
    let forwarded = ["for=", open, &address, close, ";proto=", scheme, ";host=\"", host, "\""];
    let hops = earlier_hops(head);
    head.remove_headers(is_reserved);
    if hops > 0 {
        head.add_header(HOPS, hops.saturating_add(1).to_string().as_bytes());
    }
    head.add_header("x-forwarded-for", address.as_bytes());
    head.add_header("x-forwarded-proto", scheme.as_bytes());
    head.add_header("x-forwarded-host", host.as_bytes());
    head.add_header("forwarded", forwarded.concat().as_bytes());
    // The listener's port may differ from the one that the client dialled.
    let port = host.rsplit_once(':').map(|(_, port)| port).filter(|it| it.parse::<u16>().is_ok());
    head.add_header(
        "x-forwarded-port",
        port.unwrap_or(if scheme == "https" { "443" } else { "80" }).as_bytes(),
    );
    head.add_header("x-forwarded-scheme", scheme.as_bytes());
    head.add_header("x-scheme", scheme.as_bytes());
    head.add_header("x-real-ip", address.as_bytes());
}

/// Adds `X-Request-ID` unless the client has sent one, and returns it for the access log.
pub(super) fn ensure_request_id(head: &mut RequestHead) -> String {
    const NAME: &str = "x-request-id";
    if let Some(id) = head.headers().value(NAME.as_bytes()) {
        return String::from_utf8_lossy(&id[..id.len().min(limits::EDGE_REQUEST_ID_BYTES_MAX)])
            .into();
    }
    let mut id = String::with_capacity(32);
    write!(id, "{:032x}", rand::random::<u128>()).expect("a String takes all");
    head.add_header(NAME, id.as_bytes());
    id
}

/// Whether only proxies may write this header, so that an edge drops it from a client's request.
/// `_` counts as `-`, because CGI and WSGI servers cannot tell them apart.
fn is_reserved(name: &[u8]) -> bool {
    const PREFIXES: [&str; 3] = ["x-forwarded-", "rialto-", "x-rialto-"];
    // CGI servers turn `Proxy` into the variable HTTP_PROXY.
    const NAMES: [&str; 5] = ["forwarded", "x-scheme", "x-forwarded", "x-real-ip", "proxy"];
    // The default header of session persistence. Its token is sealed, and clients return it.
    const SESSION: &[u8] = b"rialto-session";
    let starts_with =
        |known: &str| name.get(..known.len()).is_some_and(|it| is_same_header(it, known));
    NAMES.into_iter().any(|known| is_same_header(name, known))
        || (PREFIXES.into_iter().any(starts_with) && !name.eq_ignore_ascii_case(SESSION))
}

/// The scheme in a trusted proxy's `X-Forwarded-Proto`. A client may have written the entries
/// before the last.
pub(super) fn parse_scheme(value: &[u8]) -> Option<&'static str> {
    let last = value.rsplit(|byte| *byte == b',').next()?.trim_ascii();
    ["http", "https"].into_iter().find(|scheme| last.eq_ignore_ascii_case(scheme.as_bytes()))
}

#[cfg(test)]
mod tests;
