//! Parses and validates DNS queries, and builds responses and upstream queries.

use hickory_server::proto::op::Message;
use rialto_routing::answer::DnsQueryType;

use crate::limits;
use crate::packet::{self, CLASS_IN, DnsHeader, Edns, HEADER_LEN, QTYPE_QCLASS_LEN, code};

/// A valid query: one question of class IN, for a data type.
#[derive(Debug, Clone)]
pub(crate) struct DnsQuery {
    pub(crate) header: DnsHeader,
    /// The question in wire form, in the client's case.
    pub(crate) question: Vec<u8>,
    pub(crate) edns: Option<Edns>,
}

/// Why a packet is not a valid query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct InvalidQuery {
    /// The metric label, from a fixed set.
    pub(crate) reason: &'static str,
    /// The error response; `None` drops the packet.
    pub(crate) reply: Option<Vec<u8>>,
}

/// Parses as much of a packet as is needed to validate it.
pub(crate) fn parse_query(bytes: &[u8]) -> Result<DnsQuery, InvalidQuery> {
    let silent = |reason| InvalidQuery { reason, reply: None };
    let header = packet::header(bytes).ok_or(silent("short"))?;
    // Responding to a response could make two servers loop forever.
    if header.is_response {
        return Err(silent("answer"));
    }
    let bare =
        |reason, code| InvalidQuery { reason, reply: Some(packet::bare_error(&header, code)) };
    if header.opcode != 0 {
        return Err(bare("operation", code::NOT_IMPLEMENTED));
    }
    if header.counts[0] != 1 {
        return Err(bare("questions", code::FORMAT_ERROR));
    }
    if header.counts[1] != 0 || header.counts[2] != 0 {
        return Err(bare("sections", code::FORMAT_ERROR));
    }
    let malformed = || bare("malformed", code::FORMAT_ERROR);
    let question = packet::question(bytes).ok_or_else(malformed)?;
    let only = packet::parse_sole_opt(bytes, question.end).filter(|_| header.counts[3] == 1);
    let edns = match header.counts[3] {
        0 if question.end == bytes.len() => None,
        _ if only.is_some() => only,
        _ => read_additionals(bytes).ok_or_else(malformed)?,
    };

    let query = DnsQuery { header, question: bytes[HEADER_LEN..question.end].to_vec(), edns };
    let refused = |reason, code| InvalidQuery { reason, reply: Some(query.error_response(code)) };
    if edns.is_some_and(|edns| edns.version != 0) {
        return Err(refused("edns-version", code::BAD_VERSION));
    }
    if question.class != CLASS_IN {
        return Err(refused("class", code::REFUSED.into()));
    }
    // 128 to 255 are questions and meta types (RFC 6895, 3.1): ANY, AXFR, IXFR, TSIG and others.
    let kind = question.kind;
    if kind == 0 || kind == packet::TYPE_OPT || (128..=255).contains(&kind) {
        return Err(refused("type", code::REFUSED.into()));
    }
    Ok(query)
}

/// Parses unusual additional sections, such as signatures, with hickory. Returns `None` if the
/// message is malformed.
fn read_additionals(bytes: &[u8]) -> Option<Option<Edns>> {
    // Check the layout first, because hickory ignores trailing bytes.
    packet::parse_layout(bytes)?;
    let message = Message::from_vec(bytes).ok()?;
    Some(message.edns.map(|edns| Edns {
        payload: edns.max_payload(),
        version: edns.version(),
        dnssec_ok: edns.flags().dnssec_ok,
    }))
}

impl DnsQuery {
    /// The name in wire form.
    pub(crate) fn name(&self) -> &[u8] {
        &self.question[..self.question.len() - QTYPE_QCLASS_LEN]
    }

    pub(crate) fn kind(&self) -> DnsQueryType {
        match self.wire_question().kind {
            1 => DnsQueryType::A,
            6 => DnsQueryType::Soa,
            12 => DnsQueryType::Ptr,
            16 => DnsQueryType::Txt,
            28 => DnsQueryType::Aaaa,
            33 => DnsQueryType::Srv,
            _ => DnsQueryType::Other,
        }
    }

    pub(crate) fn wire_question(&self) -> packet::WireQuestion<'_> {
        let (name, fixed) = self.question.split_at(self.question.len() - QTYPE_QCLASS_LEN);
        packet::WireQuestion {
            name,
            kind: u16::from_be_bytes([fixed[0], fixed[1]]),
            class: u16::from_be_bytes([fixed[2], fixed[3]]),
            end: HEADER_LEN + self.question.len(),
        }
    }

    /// Writes the question to `key` as a cache key. Only the name is lower-cased: the type HTTPS is
    /// 65, which would otherwise become 97.
    pub(crate) fn write_cache_key(&self, key: &mut Vec<u8>) {
        key.clear();
        key.extend(&self.question);
        key[..self.question.len() - QTYPE_QCLASS_LEN].make_ascii_lowercase();
    }

    /// The maximum size of a UDP response to this client.
    pub(crate) fn udp_limit(&self) -> usize {
        let payload = self.edns.map_or(limits::DNS_UDP_BYTES_PLAIN, |edns| edns.payload);
        payload.clamp(limits::DNS_UDP_BYTES_PLAIN, limits::DNS_UDP_BYTES_MAX).into()
    }

    /// A response with this code and no records.
    pub(crate) fn error_response(&self, code: u16) -> Vec<u8> {
        DnsResponseBuilder::new(self, code, usize::MAX).finish()
    }

    /// A SERVFAIL response: the snapshot or the upstream resolvers are unavailable.
    pub(crate) fn servfail_response(&self) -> Vec<u8> {
        self.error_response(code::SERVER_FAILURE.into())
    }

    pub(crate) fn refused_response(&self) -> Vec<u8> {
        self.error_response(code::REFUSED.into())
    }

    /// Adapts an upstream response, possibly fetched for another client, to this query.
    pub(crate) fn relay_response(&self, upstream: &[u8], limit: usize) -> Vec<u8> {
        if upstream.len() > limit {
            let mut reply = DnsResponseBuilder::new(self, u16::from(upstream[3] & 0x0f), limit);
            reply.set_truncated();
            return reply.finish();
        }
        let mut bytes = upstream.to_vec();
        bytes[..2].copy_from_slice(&self.header.id.to_be_bytes());
        bytes[HEADER_LEN..HEADER_LEN + self.question.len()].copy_from_slice(&self.question);
        // Not authoritative, never AD: nothing was validated here.
        bytes[2] = bytes[2] & !0x05 | u8::from(self.header.recursion_desired);
        bytes[3] = bytes[3] & !0x30 | 0x80 | u8::from(self.header.checking_disabled) << 4;
        bytes
    }
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Section {
    Answer,
    Authority,
    Additional,
}

/// Builds the response to a query. The question is copied from the query byte for byte.
#[derive(Debug)]
pub(crate) struct DnsResponseBuilder<'a> {
    query: &'a DnsQuery,
    code: u16,
    bytes: Vec<u8>,
    /// Records by [`Section`].
    counts: [u16; 3],
    /// The size up to which records may be added.
    max_len: usize,
}

impl<'a> DnsResponseBuilder<'a> {
    pub(crate) fn new(query: &'a DnsQuery, code: u16, limit: usize) -> Self {
        let DnsHeader { id, recursion_desired, checking_disabled, .. } = query.header;
        let mut bytes = Vec::with_capacity(limit.min(limits::DNS_UDP_BYTES_PLAIN.into()));
        bytes.extend(id.to_be_bytes());
        let low = u8::try_from(code & 0x0f).expect("four bits");
        bytes.push(0x80 | u8::from(recursion_desired));
        bytes.push(0x80 | u8::from(checking_disabled) << 4 | low);
        bytes.extend([0, 1, 0, 0, 0, 0, 0, 0]);
        bytes.extend(&query.question);
        let max_len = limit - query.edns.map_or(0, |_| packet::OPT_BYTES);
        Self { query, code, bytes, counts: [0; 3], max_len }
    }

    pub(crate) fn set_authoritative(&mut self) {
        self.bytes[2] |= 0x04;
    }

    pub(crate) fn set_truncated(&mut self) {
        self.bytes[2] |= 0x02;
    }

    /// Adds records; `false` if they do not fit. Sections must be filled in order.
    pub(crate) fn try_add(&mut self, section: Section, records: &[u8], count: u16) -> bool {
        let fits = self.bytes.len() + records.len() <= self.max_len;
        if fits {
            self.bytes.extend(records);
            self.counts[section as usize] += count;
        }
        fits
    }

    pub(crate) fn finish(mut self) -> Vec<u8> {
        if let Some(client) = self.query.edns {
            self.counts[Section::Additional as usize] += 1;
            // The code's upper bits go in the OPT record (RFC 6891, 6.1.3).
            let high = u8::try_from(self.code >> 4).expect("eight bits");
            put_opt(&mut self.bytes, high, client.dnssec_ok);
        }
        for (section, count) in self.counts.iter().enumerate() {
            let at = 6 + 2 * section;
            self.bytes[at..at + 2].copy_from_slice(&count.to_be_bytes());
        }
        self.bytes
    }
}

/// Our OPT record, without options.
fn put_opt(out: &mut Vec<u8>, code: u8, dnssec_ok: bool) {
    out.push(0);
    out.extend(packet::TYPE_OPT.to_be_bytes());
    out.extend(limits::DNS_UDP_BYTES_MAX.to_be_bytes());
    out.extend([code, 0, u8::from(dnssec_ok) << 7, 0, 0, 0]);
}

/// Builds a query for an upstream resolver, with the client's question and DNSSEC flags but none of
/// its options.
pub(crate) fn upstream_query(id: u16, query: &DnsQuery) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(HEADER_LEN + query.question.len() + packet::OPT_BYTES);
    bytes.extend(id.to_be_bytes());
    let checking_disabled = u8::from(query.header.checking_disabled) << 4;
    let additionals = u8::from(query.edns.is_some());
    bytes.extend([0x01, checking_disabled, 0, 1, 0, 0, 0, 0, 0, additionals]);
    bytes.extend(&query.question);
    // Use EDNS only if the client did, so that the response has an OPT record only if the client
    // accepts one.
    if let Some(client) = query.edns {
        put_opt(&mut bytes, 0, client.dnssec_ok);
    }
    bytes
}

#[cfg(test)]
mod tests;
