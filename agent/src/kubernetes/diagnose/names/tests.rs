use super::*;
use tokio::net::UdpSocket;

/// Answers one query with this response code and an optional TXT record.
async fn serve(server: &UdpSocket, code: u8, text: Option<&str>) -> std::io::Result<()> {
    let mut buffer = [0; 512];
    let (size, client) = server.recv_from(&mut buffer).await?;
    let mut message = buffer[..size].to_vec();
    message[2] |= 0x80;
    message[3] |= code;
    if let Some(text) = text {
        message[7] = 1;
        // A compression pointer to the name, type TXT, class IN, a TTL of five seconds.
        message.extend([0xc0, 12, 0, 16, 0, 1, 0, 0, 0, 5, 0, text.len() as u8 + 1]);
        message.push(text.len() as u8);
        message.extend(text.as_bytes());
    }
    server.send_to(&message, client).await.map(|_| ())
}

#[tokio::test]
async fn a_resolver_is_recognized_by_its_version_record() -> std::io::Result<()> {
    let cases = [
        (0, Some("1.1.0"), ForwardingStatus::Forwarded),
        (0, None, ForwardingStatus::NxDomain),
        (3, None, ForwardingStatus::NxDomain),
        (2, None, ForwardingStatus::Refused(2)),
    ];
    for (code, text, expected) in cases {
        let server = UdpSocket::bind("127.0.0.1:0").await?;
        let (asked, served) =
            tokio::join!(query_server(server.local_addr()?), serve(&server, code, text));
        served?;
        assert_eq!(asked.expect("a response"), expected, "{code} {text:?}");
    }
    Ok(())
}

#[tokio::test]
async fn a_file_without_a_nameserver_is_reported() {
    let dir = tempfile::tempdir().expect("a folder");
    let file = dir.path().join("resolv.conf");
    std::fs::write(&file, "search shop\n").expect("written");
    let reported = query(&file).await.expect_err("no server").to_string();
    assert!(reported.contains("names no server"), "{reported}");
}
