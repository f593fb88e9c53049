//! Minimal parsing of the DNS wire format (RFC 1035, 4.1): only what a forwarder must read and
//! patch, without decoding record data.

/// Bytes of a message's header.
pub(crate) const HEADER_LEN: usize = 12;
/// Bytes of a question's type and class.
pub(crate) const QTYPE_QCLASS_LEN: usize = 4;

/// Response codes (RFC 1035, 4.1.1; RFC 6891, 9).
pub(crate) mod code {
    pub(crate) const NO_ERROR: u8 = 0;
    pub(crate) const FORMAT_ERROR: u8 = 1;
    pub(crate) const SERVER_FAILURE: u8 = 2;
    pub(crate) const NXDOMAIN: u8 = 3;
    pub(crate) const NOT_IMPLEMENTED: u8 = 4;
    pub(crate) const REFUSED: u8 = 5;
    pub(crate) const BAD_VERSION: u16 = 16;
}

pub(crate) const CLASS_IN: u16 = 1;
const TYPE_SOA: u16 = 6;
pub(crate) const TYPE_OPT: u16 = 41;
/// Bytes of an OPT record without options.
pub(crate) const OPT_BYTES: usize = 11;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct DnsHeader {
    pub(crate) id: u16,
    pub(crate) is_response: bool,
    pub(crate) opcode: u8,
    pub(crate) is_truncated: bool,
    pub(crate) recursion_desired: bool,
    pub(crate) checking_disabled: bool,
    pub(crate) code: u8,
    /// Questions, answers, authorities, additionals.
    pub(crate) counts: [u16; 4],
}

/// The header, unless the message is too short to have one.
pub(crate) fn header(packet: &[u8]) -> Option<DnsHeader> {
    let fixed = packet.get(..HEADER_LEN)?;
    let number = |at: usize| u16::from_be_bytes([fixed[at], fixed[at + 1]]);
    Some(DnsHeader {
        id: number(0),
        is_response: fixed[2] & 0x80 != 0,
        opcode: fixed[2] >> 3 & 0x0f,
        is_truncated: fixed[2] & 0x02 != 0,
        recursion_desired: fixed[2] & 0x01 != 0,
        checking_disabled: fixed[3] & 0x10 != 0,
        code: fixed[3] & 0x0f,
        counts: [number(4), number(6), number(8), number(10)],
    })
}

/// The first question.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct WireQuestion<'a> {
    /// In wire form, with the root label.
    pub(crate) name: &'a [u8],
    pub(crate) kind: u16,
    pub(crate) class: u16,
    /// The offset after the question.
    pub(crate) end: usize,
}

impl WireQuestion<'_> {
    /// Compares names case-insensitively (RFC 1035, 2.3.3; RFC 4343).
    pub(crate) fn is_same(&self, other: &WireQuestion<'_>) -> bool {
        // Length bytes are below 64 and so not letters.
        self.name.eq_ignore_ascii_case(other.name)
            && (self.kind, self.class) == (other.kind, other.class)
    }
}

/// Reads the first question. It cannot be compressed, because no name precedes it.
pub(crate) fn question(packet: &[u8]) -> Option<WireQuestion<'_>> {
    let mut at = HEADER_LEN;
    loop {
        let length = usize::from(*packet.get(at)?);
        at += 1;
        if length == 0 {
            break;
        }
        if length > 63 {
            return None;
        }
        at += length;
        // 255 octets with the root label (RFC 1035, 2.3.4).
        if at - HEADER_LEN > 254 {
            return None;
        }
    }
    let end = at + QTYPE_QCLASS_LEN;
    let fixed = packet.get(at..end)?;
    Some(WireQuestion {
        name: &packet[HEADER_LEN..at],
        kind: u16::from_be_bytes([fixed[0], fixed[1]]),
        class: u16::from_be_bytes([fixed[2], fixed[3]]),
        end,
    })
}

/// The sender's EDNS parameters from an OPT record (RFC 6891, 6.1.2).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Edns {
    /// The sender's maximum UDP payload size.
    pub(crate) payload: u16,
    pub(crate) version: u8,
    pub(crate) dnssec_ok: bool,
}

/// Parses the common case in which a single OPT record follows `at`; `None` for anything else.
pub(crate) fn parse_sole_opt(packet: &[u8], at: usize) -> Option<Edns> {
    let record = packet.get(at..)?;
    let [0, 0, 41, payload_high, payload_low, _, version, flags, _, high, low] =
        *record.first_chunk::<OPT_BYTES>()?
    else {
        return None;
    };
    let mut options = &record[OPT_BYTES..];
    if options.len() != usize::from(u16::from_be_bytes([high, low])) {
        return None;
    }
    while !options.is_empty() {
        let [_, _, high, low] = *options.first_chunk::<4>()?;
        options = options.get(4 + usize::from(u16::from_be_bytes([high, low]))..)?;
    }
    let payload = u16::from_be_bytes([payload_high, payload_low]);
    Some(Edns { payload, version, dnssec_ok: flags & 0x80 != 0 })
}

/// A name in presentation format (RFC 1035, 5.1) with a trailing dot; empty for the root.
pub(crate) fn name_to_string(name: &[u8]) -> String {
    let mut text = String::with_capacity(name.len());
    let mut rest = name;
    while let [length, more @ ..] = rest
        && let Some((label, next)) = more.split_at_checked(usize::from(*length))
        && !label.is_empty()
    {
        for byte in label {
            match byte {
                b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' => text.push((*byte).into()),
                _ => text.push_str(&format!("\\{byte:03}")),
            }
        }
        text.push('.');
        rest = next;
    }
    text
}

/// The offsets and TTLs in a response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Layout {
    /// The offset and value of each record's TTL, except OPT's.
    pub(crate) ttls: Vec<(usize, u32)>,
    /// The TTL of a negative answer (RFC 2308, 5): the smaller of the SOA record's TTL and its
    /// minimum field.
    pub(crate) negative_ttl: Option<u32>,
}

impl Layout {
    pub(crate) fn ttl_min(&self) -> Option<u32> {
        self.ttls.iter().map(|(_, ttl)| *ttl).min()
    }
}

/// Walks a message with one question; `None` if it is malformed or incomplete.
pub(crate) fn parse_layout(packet: &[u8]) -> Option<Layout> {
    let [questions, answers, authorities, additionals] = header(packet)?.counts;
    if questions != 1 {
        return None;
    }
    let mut layout = Layout { ttls: Vec::new(), negative_ttl: None };
    let mut at = question(packet)?.end;
    let before_additionals = u32::from(answers) + u32::from(authorities);
    for number in 0..before_additionals + u32::from(additionals) {
        at = skip_name(packet, at)?;
        let fixed = packet.get(at..at + 10)?;
        let kind = u16::from_be_bytes([fixed[0], fixed[1]]);
        let ttl = u32::from_be_bytes([fixed[4], fixed[5], fixed[6], fixed[7]]);
        let data = at + 10;
        let end = data + usize::from(u16::from_be_bytes([fixed[8], fixed[9]]));
        let bytes = packet.get(data..end)?;
        if kind != TYPE_OPT {
            // A TTL with the top bit set counts as 0 (RFC 2181, 8).
            layout.ttls.push((at + 4, if ttl >> 31 == 1 { 0 } else { ttl }));
        }
        let is_authority = number >= u32::from(answers) && number < before_additionals;
        if kind == TYPE_SOA
            && is_authority
            && let Some(minimum) = bytes.last_chunk::<4>()
        {
            layout.negative_ttl = Some(ttl.min(u32::from_be_bytes(*minimum)));
        }
        at = end;
    }
    (at == packet.len()).then_some(layout)
}

/// The offset after a name. Does not follow compression pointers.
fn skip_name(packet: &[u8], mut at: usize) -> Option<usize> {
    let start = at;
    loop {
        let length = *packet.get(at)?;
        match length >> 6 {
            0 if length == 0 => return Some(at + 1),
            0 => at += 1 + usize::from(length),
            3 => {
                packet.get(at + 1)?;
                return Some(at + 2);
            }
            _ => return None,
        }
        if at - start > 255 {
            return None;
        }
    }
}

/// A header-only error response, for a query that could not be parsed further.
pub(crate) fn bare_error(query: &DnsHeader, code: u8) -> Vec<u8> {
    let [high, low] = query.id.to_be_bytes();
    let flags = 0x80 | (query.opcode & 0x0f) << 3 | u8::from(query.recursion_desired);
    vec![high, low, flags, 0x80 | code & 0x0f, 0, 0, 0, 0, 0, 0, 0, 0]
}

#[cfg(test)]
mod tests;
