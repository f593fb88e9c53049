use super::*;
use crate::testing::{packet as packet_of, query, query_edns, question, record};

fn read_good(bytes: &[u8]) -> DnsQuery {
    parse_query(bytes).expect("a good query")
}

#[test]
fn an_upstream_answer_is_rewritten_for_the_client() {
    let client = read_good(&query("ExAmPlE.com", 1));
    let upstream = packet_of(
        // AA, TC would be retried, RA, AD.
        0x85a0,
        [1, 1, 0, 0],
        &[&question("example.com", 1, 1), &record(&[0xc0, 12], 1, 60, &[192, 0, 2, 1])],
    );
    let answer = client.relay_response(&upstream, 512);
    let header = packet::header(&answer).expect("a header");
    assert_eq!(header.id, 0xabcd);
    assert_eq!(answer[2..4], [0x81, 0x80], "neither AA nor AD, recursion offered");
    assert_eq!(answer[12..29], question("ExAmPlE.com", 1, 1)[..], "the client's case");
    assert_eq!(answer[29..], upstream[29..]);
}

#[test]
fn a_long_upstream_answer_is_truncated() {
    let client = read_good(&query_edns("example.com", 16, 4_096));
    let text = record(&[0xc0, 12], 16, 60, &[&[200][..], &[b'x'; 200]].concat());
    let parts: Vec<&[u8]> = std::iter::repeat_n(&text[..], 10).collect();
    let question = question("example.com", 16, 1);
    let parts: Vec<&[u8]> = [&question[..]].into_iter().chain(parts).collect();
    let upstream = packet_of(0x8180, [1, 10, 0, 0], &parts);
    let answer = client.relay_response(&upstream, client.udp_limit());
    let header = packet::header(&answer).expect("a header");
    assert!(header.is_truncated);
    assert_eq!(header.counts, [1, 0, 0, 1]);
    assert_eq!(client.relay_response(&upstream, 65_535).len(), upstream.len());
}

#[test]
fn only_the_clients_question_is_sent_upstream() {
    let client = read_good(&query_edns("secret.example.com", 1, 4_096));
    let bytes = upstream_query(7, &client);
    let header = packet::header(&bytes).expect("a header");
    assert_eq!((header.id, header.recursion_desired, header.counts), (7, true, [1, 0, 0, 1]));
    assert!(packet::parse_layout(&bytes).is_some() && crate::testing::ends_with_opt(&bytes));
    assert!(parse_query(&bytes).is_ok());
    let plain = upstream_query(7, &read_good(&query("example.com", 1)));
    assert_eq!(packet::header(&plain).expect("a header").counts, [1, 0, 0, 0]);
}
