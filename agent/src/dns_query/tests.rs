use super::*;

/// A server's answer to the given query; its records use a compression pointer as their name.
fn answer(asked: &[u8], code: u8, records: &[(u16, &[u8])]) -> Vec<u8> {
    let mut message = asked.to_vec();
    message[2] |= 0x80;
    message[3] = code;
    message[7] = records.len() as u8;
    for (kind, data) in records {
        message.extend([0xc0, 12]);
        message.extend(kind.to_be_bytes());
        message.extend([0, 1, 0, 0, 0, 5]);
        message.extend((data.len() as u16).to_be_bytes());
        message.extend(*data);
    }
    message
}

fn asked() -> Vec<u8> {
    encode("a.test", LookupType::A).expect("a name").1
}

#[test]
fn an_address_is_resolved_through_a_cname() -> io::Result<()> {
    let read = decode(&answer(&asked(), 0, &[(5, b"\x01b\x00"), (1, &[246, 0, 0, 7])]))?;
    assert_eq!(read.addresses, [IpAddr::from([246, 0, 0, 7])]);
    assert_eq!((read.code, read.records), (0, 2));
    Ok(())
}

#[test]
fn nxdomain_and_nodata_are_distinguished() -> io::Result<()> {
    for code in [0, NXDOMAIN, 5] {
        let read = decode(&answer(&asked(), code, &[]))?;
        assert_eq!(read, QueryResponse { code, ..QueryResponse::default() });
    }
    Ok(())
}

#[test]
fn every_truncation_of_an_answer_is_an_error() {
    let message = answer(&asked(), 0, &[(1, &[246, 0, 0, 7])]);
    for size in 0..message.len() {
        assert!(decode(&message[..size]).is_err(), "{size}");
    }
}

#[tokio::test]
async fn only_an_answer_matching_the_query_is_accepted() -> io::Result<()> {
    let server = UdpSocket::bind("127.0.0.1:0").await?;
    let address = server.local_addr()?;
    let serve = async {
        let mut buffer = [0; 512];
        let (size, client) = server.recv_from(&mut buffer).await?;
        let mut other = answer(&buffer[..size], 0, &[(1, &[127, 0, 0, 1])]);
        other[0] ^= 0xff;
        server.send_to(&other, client).await?;
        let ours = answer(&buffer[..size], 0, &[(1, &[127, 241, 0, 1])]);
        server.send_to(&ours, client).await
    };
    let (answered, served) = tokio::join!(query(address, "a.test.", LookupType::A), serve);
    served?;
    assert_eq!(answered?.addresses, [IpAddr::from([127, 241, 0, 1])]);
    Ok(())
}
