//! Fuzz targets for every parser of untrusted or stored input. Each takes arbitrary bytes and
//! panics if the parser misbehaves.

use std::str::FromStr;

use rialto_agent::provider::static_file::document;
use rialto_types::duration;
use rialto_types::id::{AccountName, Revision, ServiceName, SpiffeId, Timestamp};
use rialto_types::text;
use rialto_wire::identity::token;

pub(crate) type FuzzTarget = fn(&[u8]);

pub(crate) const TARGETS: [(&str, FuzzTarget); 7] = [
    ("http", rialto_gateway::fuzz::messages),
    ("http2", rialto_gateway::fuzz::http2),
    ("tunnel", rialto_gateway::fuzz::frames),
    ("dns", rialto_dns::fuzz::queries),
    ("log", rialto_bridge::raft::fuzz::records),
    ("registry", registry),
    ("words", words),
];

fn registry(bytes: &[u8]) {
    if let Ok(text) = text::decode(bytes.to_vec()) {
        // Either outcome is fine, as long as the parser does not panic.
        let _ = document::parse("fleet.yaml", &text);
    }
}

/// Checks that tokens, durations and identifiers survive a round trip through text.
fn words(bytes: &[u8]) {
    let Ok(text) = std::str::from_utf8(bytes) else { return };
    if let Ok(token) = token::decode(text) {
        assert_eq!(token::decode(&token::encode(&token)).expect("our own token"), token);
    }
    if let Ok(duration) = duration::parse(text) {
        assert_eq!(duration::parse(&duration::format(duration)), Ok(duration));
    }
    round_trip::<AccountName>(text);
    round_trip::<Revision>(text);
    round_trip::<ServiceName>(text);
    round_trip::<SpiffeId>(text);
    round_trip::<Timestamp>(text);
}

fn round_trip<T: FromStr + ToString + PartialEq>(text: &str) {
    if let Ok(value) = text.parse::<T>() {
        assert!(value.to_string().parse::<T>().is_ok_and(|again| again == value), "{text:?}");
    }
}
