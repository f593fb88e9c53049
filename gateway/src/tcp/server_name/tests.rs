use std::sync::Arc;

use rustls::pki_types::ServerName;
use tokio::net::TcpListener;

use super::*;

/// A TLS ClientHello for `name`.
fn greeting(name: &str) -> Vec<u8> {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = rustls::ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("versions")
        .with_root_certificates(rustls::RootCertStore::empty())
        .with_no_client_auth();
    let name = ServerName::try_from(name.to_owned()).expect("a name");
    let mut client = rustls::ClientConnection::new(Arc::new(config), name).expect("a client");
    let mut bytes = Vec::new();
    client.write_tls(&mut bytes).expect("a Vec takes all");
    bytes
}

#[test]
fn sni_is_read_only_from_a_complete_client_hello() {
    let greeting = greeting("db.example.com");
    for end in 0..greeting.len() {
        assert_eq!(parse_server_name(&greeting[..end]), None, "of {end} bytes");
    }
    assert_eq!(parse_server_name(&greeting), Some(Some("db.example.com".into())));
    assert_eq!(parse_server_name(b"GET / HTTP/1.1\r\n"), Some(None));
    assert_eq!(parse_server_name(&self::greeting("10.0.0.1")), Some(None), "an address is no name");
}

#[tokio::test]
async fn a_client_hello_may_be_fragmented_and_stays_in_the_socket() -> io::Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let (client, accepted) =
        tokio::join!(TcpStream::connect(listener.local_addr()?), listener.accept());
    let mut client = client?;
    let (mut server, _) = accepted?;
    client.set_nodelay(true)?;
    let greeting = greeting("db.example.com");
    let send = async {
        for piece in greeting.chunks(100) {
            client.write_all(piece).await?;
            tokio::task::yield_now().await;
        }
        io::Result::Ok(())
    };
    let (asked, sent) = tokio::join!(TlsPreread::read(&mut server), send);
    sent?;
    assert_eq!(
        asked,
        TlsPreread { server_name: Some("db.example.com".into()), is_postgres: false }
    );
    let mut held = vec![0; greeting.len()];
    assert_eq!(server.peek(&mut held).await?, greeting.len());
    Ok(())
}

#[tokio::test]
async fn postgresql_clients_request_tls_before_they_send_sni() -> io::Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let (client, accepted) =
        tokio::join!(TcpStream::connect(listener.local_addr()?), listener.accept());
    let mut client = client?;
    let (mut server, _) = accepted?;
    let ask = async {
        client.write_all(&POSTGRES_SSL_REQUEST).await?;
        let mut answer = [0];
        client.read_exact(&mut answer).await?;
        assert_eq!(answer, [POSTGRES_AGREED]);
        client.write_all(&greeting("ledger.example.com")).await
    };
    let (asked, sent) = tokio::join!(TlsPreread::read(&mut server), ask);
    sent?;
    assert_eq!(
        asked,
        TlsPreread { server_name: Some("ledger.example.com".into()), is_postgres: true }
    );
    Ok(())
}

#[test]
fn a_client_of_tls_1_0_has_a_server_name() {
    let rest = b"\0\0\x02\0\x2f\x01\0\0\x0f\0\x17\0\0\0\0\0\x07\0\x05\0\0\x02Db";
    let hello = [&b"\x16\x03\x01\0\x3e\x01\0\0\x3a\x03\x01"[..], &[7; 32], rest].concat();
    assert_eq!(parse_server_name(&hello), Some(Some("db".into())));
}
