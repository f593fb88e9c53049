//! HTTP/3 between workloads: they terminate TLS, and gateways only see datagrams.

use bytes::{Buf, Bytes};
use http::{Request, Response};
use rustls::pki_types::PrivatePkcs8KeyDer;

use super::*;
use rialto_wire::identity::crypto::provider;

const NAME: &str = "reviews.example.com";
const PAGE_BYTES: usize = 300_000;

/// Serves the same page to every client.
fn serve(endpoint: quinn::Endpoint) -> tokio::task::JoinHandle<()> {
    tokio::task::spawn_local(async move {
        while let Some(incoming) = endpoint.accept().await {
            tokio::task::spawn_local(async move {
                let connection = incoming.await.expect("a handshake");
                let connection = h3_quinn::Connection::new(connection);
                let connection = h3::server::Connection::new(connection).await;
                let mut connection = connection.expect("HTTP/3");
                while let Ok(Some(asked)) = connection.accept().await {
                    let (_, mut stream) = asked.resolve_request().await.expect("a request");
                    stream.send_response(Response::new(())).await.expect("sends");
                    stream.send_data(Bytes::from(vec![7; PAGE_BYTES])).await.expect("sends");
                    stream.finish().await.expect("ends");
                }
            });
        }
    })
}

async fn fetch(endpoint: &quinn::Endpoint, address: SocketAddr) -> anyhow::Result<usize> {
    let connection = endpoint.connect(address, NAME)?.await?;
    let (mut driver, mut client) = h3::client::new(h3_quinn::Connection::new(connection)).await?;
    let driving = tokio::task::spawn_local(async move {
        std::future::poll_fn(|context| driver.poll_close(context)).await;
    });
    let request = Request::get(format!("https://{NAME}/")).body(())?;
    let mut stream = client.send_request(request).await?;
    stream.finish().await?;
    assert_eq!(stream.recv_response().await?.status(), 200);
    let mut length = 0;
    while let Some(data) = stream.recv_data().await? {
        length += data.remaining();
    }
    driving.abort();
    Ok(length)
}

#[tokio::test]
async fn http3_passes_through_as_udp_datagrams() {
    local(async {
        let made = rcgen::generate_simple_self_signed([NAME.to_owned()]).expect("a certificate");
        let key = PrivatePkcs8KeyDer::from(made.signing_key.serialize_der());
        let mut tls = rustls::ServerConfig::builder_with_provider(provider().clone())
            .with_safe_default_protocol_versions()
            .expect("versions")
            .with_no_client_auth()
            .with_single_cert(vec![made.cert.der().clone()], key.into())
            .expect("a key that fits");
        tls.alpn_protocols = vec![b"h3".to_vec()];
        let tls = quinn::crypto::rustls::QuicServerConfig::try_from(tls).expect("TLS 1.3");
        let any = (Ipv4Addr::LOCALHOST, 0).into();
        let server = quinn::ServerConfig::with_crypto(Arc::new(tls));
        let server = quinn::Endpoint::server(server, any).expect("binds");

        let mut world = World::new(&["east", "west"]);
        world.protocol = AppProtocol::Udp;
        let address = server.local_addr().expect("bound");
        world.serve("west", &Origin { address, task: serve(server) });
        world.start().await;

        let mut roots = rustls::RootCertStore::empty();
        roots.add(made.cert.der().clone()).expect("a root");
        let mut tls = rustls::ClientConfig::builder_with_provider(provider().clone())
            .with_safe_default_protocol_versions()
            .expect("versions")
            .with_root_certificates(roots)
            .with_no_client_auth();
        tls.alpn_protocols = vec![b"h3".to_vec()];
        let tls = quinn::crypto::rustls::QuicClientConfig::try_from(tls).expect("TLS 1.3");
        let mut client = quinn::Endpoint::client(any).expect("binds");
        client.set_default_client_config(quinn::ClientConfig::new(Arc::new(tls)));
        let port = datagrams::open(&world, "east");
        assert_eq!(fetch(&client, port).await.expect("the page"), PAGE_BYTES);
    })
    .await;
}
