//! Encodes an answer once, so that it can be sent to every client that asks the same question.
//!
//! Names are compressed only against the question (RFC 1035, 4.1.4), which has the same length in
//! all equal queries. Encoded records are therefore position independent, and each response copies
//! a rotating subset of them.

use rialto_routing::answer::{self, DnsAnswer, DnsRecord, RecordData, RecordGroup, Soa};

use crate::answers::ZoneAnswer;
use crate::convert::{DnsQuery, DnsResponseBuilder, Section};
use crate::packet::{self, CLASS_IN, code};

/// The bits that mark a compression pointer.
const POINTER: usize = 0xc000;

#[derive(Debug, Default)]
pub(crate) struct EncodedAnswer {
    code: u8,
    groups: Vec<EncodedGroup>,
    bytes: Vec<u8>,
    /// The SOA record of a negative answer.
    authority: Vec<u8>,
}

/// One record group: `bytes[start..middle]` is for the answer section, `bytes[middle..end]` for the
/// additional section.
#[derive(Debug, Clone, Copy)]
struct EncodedGroup {
    start: usize,
    middle: usize,
    end: usize,
    answers: u16,
    additional: u16,
}

impl ZoneAnswer for EncodedAnswer {
    fn new(answer: &DnsAnswer, question: &[u8]) -> Option<Self> {
        let mut encoded = Self::default();
        match answer {
            DnsAnswer::OutOfZone => return None,
            DnsAnswer::Records(groups) => {
                encoded.groups.reserve(groups.len());
                for group in groups {
                    encoded.push(group, question);
                }
            }
            DnsAnswer::NoData { soa } => put_record(&mut encoded.authority, soa, question),
            DnsAnswer::NxDomain { soa } => {
                encoded.code = code::NXDOMAIN;
                put_record(&mut encoded.authority, soa, question);
            }
        }
        Some(encoded)
    }

    fn size(&self) -> usize {
        self.bytes.len() + self.authority.len() + self.groups.len() * size_of::<EncodedGroup>()
    }

    fn reply(&self, query: &DnsQuery, limit: usize, draw: u64) -> Vec<u8> {
        let mut reply = DnsResponseBuilder::new(query, self.code.into(), limit);
        reply.set_authoritative();
        let rotated = || answer::rotate(&self.groups, draw, |part| part.answers.into());
        for part in rotated() {
            if !reply.try_add(Section::Answer, &self.bytes[part.start..part.middle], part.answers) {
                // Keep the records that fit, for clients that cannot retry over TCP (RFC 2181, 9).
                reply.set_truncated();
                return reply.finish();
            }
        }
        let authority_count = u16::from(!self.authority.is_empty());
        if !reply.try_add(Section::Authority, &self.authority, authority_count) {
            reply.set_truncated();
        }
        // Additional addresses for SRV records are optional (RFC 2782), so omitting them is not
        // truncation.
        for part in rotated().filter(|part| part.additional > 0) {
            let records = &self.bytes[part.middle..part.end];
            if !reply.try_add(Section::Additional, records, part.additional) {
                break;
            }
        }
        reply.finish()
    }
}

impl EncodedAnswer {
    fn push(&mut self, group: &RecordGroup, question: &[u8]) {
        let start = self.bytes.len();
        group.answers.iter().for_each(|record| put_record(&mut self.bytes, record, question));
        let middle = self.bytes.len();
        group.additional.iter().for_each(|record| put_record(&mut self.bytes, record, question));
        let end = self.bytes.len();
        let count = |records: &[DnsRecord]| u16::try_from(records.len()).unwrap_or(u16::MAX);
        let answers = count(&group.answers);
        let additional = count(&group.additional);
        self.groups.push(EncodedGroup { start, middle, end, answers, additional });
    }
}

fn put_record(out: &mut Vec<u8>, record: &DnsRecord, question: &[u8]) {
    put_name(out, &record.name, question);
    let kind: u16 = match record.data {
        RecordData::A(_) => 1,
        RecordData::Soa(_) => 6,
        RecordData::Ptr(_) => 12,
        RecordData::Txt(_) => 16,
        RecordData::Aaaa(_) => 28,
        RecordData::Srv { .. } => 33,
    };
    out.extend(kind.to_be_bytes());
    out.extend(CLASS_IN.to_be_bytes());
    out.extend(record.ttl_s.to_be_bytes());
    let length_at = out.len();
    out.extend([0, 0]);
    put_data(out, &record.data, question);
    let length = u16::try_from(out.len() - length_at - 2).expect("our data is short");
    out[length_at..length_at + 2].copy_from_slice(&length.to_be_bytes());
}

fn put_data(out: &mut Vec<u8>, data: &RecordData, question: &[u8]) {
    match data {
        RecordData::A(address) => out.extend(address.octets()),
        RecordData::Aaaa(address) => out.extend(address.octets()),
        RecordData::Srv { priority, weight, port, target } => {
            [priority, weight, port].into_iter().for_each(|field| out.extend(field.to_be_bytes()));
            // Never compressed (RFC 2782).
            put_name(out, target, &[]);
        }
        RecordData::Txt(text) => {
            for part in text.as_bytes().chunks(u8::MAX.into()) {
                out.push(u8::try_from(part.len()).expect("at most 255"));
                out.extend(part);
            }
        }
        RecordData::Ptr(name) => put_name(out, name, question),
        RecordData::Soa(soa) => put_soa(out, soa, question),
    }
}

fn put_soa(out: &mut Vec<u8>, soa: &Soa, question: &[u8]) {
    put_name(out, &soa.primary, question);
    put_name(out, &soa.responsible, question);
    for field in [soa.serial, soa.refresh_s, soa.retry_s, soa.expire_s, soa.minimum_s] {
        out.extend(field.to_be_bytes());
    }
}

/// Writes a name, replacing a suffix that it shares with the question by a compression pointer.
fn put_name(out: &mut Vec<u8>, text: &str, question: &[u8]) {
    let labels = text.split('.').filter(|label| !label.is_empty());
    let start = out.len();
    for label in labels {
        out.push(u8::try_from(label.len()).expect("a label is short"));
        out.extend(label.as_bytes());
    }
    out.push(0);
    let name = &out[start..];
    let shared = label_offsets(name).find_map(|at| {
        let rest = &name[at..];
        let offset = question.len().checked_sub(rest.len())?;
        let is_same = question[offset..].eq_ignore_ascii_case(rest)
            && label_offsets(question).any(|start| start == offset);
        is_same.then_some((at, offset))
    });
    if let Some((at, offset)) = shared {
        out.truncate(start + at);
        let pointer =
            u16::try_from(POINTER + packet::HEADER_LEN + offset).expect("a name is short");
        out.extend(pointer.to_be_bytes());
    }
}

/// The offsets of a name's labels, without the root label.
fn label_offsets(name: &[u8]) -> impl Iterator<Item = usize> {
    let next = move |at: &usize| Some(at + 1 + usize::from(*name.get(*at)?));
    std::iter::successors(Some(0), next)
        .take_while(move |at| name.get(*at).is_some_and(|len| *len > 0))
}

#[cfg(test)]
mod tests;
