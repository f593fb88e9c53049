//! Responds from the zone with `hickory-server`: over TCP and TLS, and to datagrams that had to
//! wait for a snapshot or an import.

use hickory_server::proto::op::{Edns, MessageType, Metadata, OpCode, ResponseCode};
use hickory_server::proto::rr::rdata::{PTR, SOA, SRV, TXT};
use hickory_server::proto::rr::{Name, RData, Record};
use hickory_server::proto::serialize::binary::{BinDecodable, BinDecoder, BinEncoder};
use hickory_server::zone_handler::{MessageResponseBuilder, Queries};
use rialto_routing::answer::{self, DnsAnswer, DnsRecord, RecordData, RecordGroup};

use crate::answers::ZoneAnswer;
use crate::convert::DnsQuery;
use crate::encode::EncodedAnswer;
use crate::limits;

#[derive(Debug, Default)]
pub(super) struct ZoneRecords {
    code: ResponseCode,
    groups: Vec<RecordGroup>,
    soa: Option<DnsRecord>,
    /// For a response that hickory would truncate: it compresses only 120 names, splits record
    /// groups, and counts omitted additional records as truncation.
    compact: EncodedAnswer,
}

impl ZoneAnswer for ZoneRecords {
    fn new(answer: &DnsAnswer, question: &[u8]) -> Option<Self> {
        let (code, groups, soa) = match answer.clone() {
            DnsAnswer::OutOfZone => return None,
            DnsAnswer::Records(groups) => (ResponseCode::NoError, groups, None),
            DnsAnswer::NoData { soa } => (ResponseCode::NoError, Vec::new(), Some(soa)),
            DnsAnswer::NxDomain { soa } => (ResponseCode::NXDomain, Vec::new(), Some(soa)),
        };
        Some(Self { code, groups, soa, compact: EncodedAnswer::new(answer, question)? })
    }

    fn size(&self) -> usize {
        let counts = self.groups.iter().map(|group| group.answers.len() + group.additional.len());
        // The records' names take about as much as their encoding.
        size_of::<Self>() + counts.sum::<usize>() * size_of::<DnsRecord>() + 2 * self.compact.size()
    }

    fn reply(&self, query: &DnsQuery, limit: usize, draw: u64) -> Vec<u8> {
        let complete = self.complete_response(query, draw).filter(|bytes| bytes.len() <= limit);
        complete.unwrap_or_else(|| self.compact.reply(query, limit, draw))
    }
}

impl ZoneRecords {
    /// Returns `None` if hickory cannot encode all the records in one message.
    fn complete_response(&self, query: &DnsQuery, draw: u64) -> Option<Vec<u8>> {
        let asked = Name::from_bytes(query.name()).ok()?;
        let convert = |record| to_hickory(record, &asked);
        let groups = || answer::rotate(&self.groups, draw, |group| group.answers.len());
        let answers: Vec<_> =
            groups().flat_map(|group| &group.answers).map(convert).collect::<Option<_>>()?;
        let additional: Vec<_> =
            groups().flat_map(|group| &group.additional).map(convert).collect::<Option<_>>()?;
        let soa: Vec<_> = self.soa.iter().map(convert).collect::<Option<_>>()?;

        let mut metadata = Metadata::new(query.header.id, MessageType::Response, OpCode::Query);
        metadata.response_code = self.code;
        metadata.authoritative = true;
        metadata.recursion_available = true;
        metadata.recursion_desired = query.header.recursion_desired;
        metadata.checking_disabled = query.header.checking_disabled;
        let edns = query.edns.map(|client| {
            let mut edns = Edns::new();
            edns.set_max_payload(limits::DNS_UDP_BYTES_MAX).set_dnssec_ok(client.dnssec_ok);
            edns
        });

        let queries = Queries::read(&mut BinDecoder::new(&query.question), 1).ok()?;
        let builder = MessageResponseBuilder::new(&queries, edns.as_ref());
        let response = builder.build(metadata, &answers, [], &soa, &additional);
        let mut bytes = Vec::new();
        let header = response.destructive_emit(&mut BinEncoder::new(&mut bytes)).ok()?;
        (!header.truncation).then_some(bytes)
    }
}

fn to_hickory(record: &DnsRecord, asked: &Name) -> Option<Record> {
    let data = match &record.data {
        RecordData::A(address) => RData::A((*address).into()),
        RecordData::Aaaa(address) => RData::AAAA((*address).into()),
        RecordData::Srv { priority, weight, port, target } => {
            RData::SRV(SRV::new(*priority, *weight, *port, Name::from_ascii(target).ok()?))
        }
        RecordData::Ptr(name) => RData::PTR(PTR(Name::from_ascii(name).ok()?)),
        RecordData::Txt(text) => {
            RData::TXT(TXT::try_new(text.as_bytes().chunks(u8::MAX.into())).ok()?)
        }
        RecordData::Soa(soa) => RData::SOA(SOA::new(
            Name::from_ascii(&soa.primary).ok()?,
            Name::from_ascii(&soa.responsible).ok()?,
            soa.serial,
            soa.refresh_s.cast_signed(),
            soa.retry_s.cast_signed(),
            soa.expire_s.cast_signed(),
            soa.minimum_s,
        )),
    };
    // Names compare without case, and a cached record has the spelling of an earlier client.
    let owner = Name::from_ascii(&record.name).ok()?;
    let owner = if owner == *asked { asked.clone() } else { owner };
    Some(Record::from_rdata(owner, record.ttl_s, data))
}

#[cfg(test)]
mod tests;
