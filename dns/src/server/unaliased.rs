//! `NAME.upstream.clusterset.local` has the addresses that the upstream resolvers give for `NAME`.
//! The agent finds a service's endpoints there once a ServiceAlias has taken their name.

use std::net::IpAddr;

use hickory_server::proto::op::Message;
use rialto_routing::answer::DnsQueryType;

use crate::convert::{DnsQuery, DnsResponseBuilder, Section};
use crate::packet::{self, QTYPE_QCLASS_LEN};

const SUFFIX: &[u8] = b"\x08upstream\x0aclusterset\x05local\0";
/// A compression pointer to the question's name.
const QUESTION_NAME: [u8; 2] = [0xc0, 12];

/// The query to forward; `None` unless `query` asks for an address under the suffix.
pub(super) fn inner_query(query: &DnsQuery) -> Option<DnsQuery> {
    let name = query.name();
    let (inner, suffix) = name.split_at(name.len().checked_sub(SUFFIX.len())?);
    if !suffix.eq_ignore_ascii_case(SUFFIX)
        || !matches!(query.kind(), DnsQueryType::A | DnsQueryType::Aaaa)
    {
        return None;
    }
    // The suffix's first byte may be part of a longer label.
    let mut end = 0;
    while let Some(length) = inner.get(end) {
        end += 1 + usize::from(*length);
    }
    let question = [inner, &[0], &query.question[name.len()..]].concat();
    (end > 0 && end == inner.len()).then_some(DnsQuery { question, ..*query })
}

/// Gives the addresses in the response to the inner query under the name that `query` asks for.
pub(super) fn response(query: &DnsQuery, upstream: &[u8], limit: usize) -> Vec<u8> {
    let (Some(header), Ok(message)) = (packet::header(upstream), Message::from_vec(upstream))
    else {
        return query.servfail_response();
    };
    let mut response = DnsResponseBuilder::new(query, header.code.into(), limit);
    let type_and_class = &query.question[query.question.len() - QTYPE_QCLASS_LEN..];
    let ttl = message.answers.iter().map(|record| record.ttl).min().unwrap_or(0).to_be_bytes();
    for address in message.answers.iter().filter_map(|record| record.data.ip_addr()) {
        let data = match (address, query.kind()) {
            (IpAddr::V4(v4), DnsQueryType::A) => [&[0, 4], &v4.octets()[..]].concat(),
            (IpAddr::V6(v6), DnsQueryType::Aaaa) => [&[0, 16], &v6.octets()[..]].concat(),
            _ => continue,
        };
        let record = [&QUESTION_NAME, type_and_class, &ttl, &data].concat();
        if !response.try_add(Section::Answer, &record, 1) {
            response.set_truncated();
        }
    }
    response.finish()
}

#[cfg(test)]
mod tests;
