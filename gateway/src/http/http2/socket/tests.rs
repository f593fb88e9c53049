use std::net::Ipv4Addr;
use std::pin::pin;

use rialto_gateway_http::config::Http2Config;
use rialto_gateway_http::http2::session::PeerRole;
use tokio::net::TcpListener;

use super::*;

#[tokio::test(start_paused = true)]
async fn only_a_drained_connection_waits_long_for_its_client_to_close() {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("binds");
    let (budget, scratch) = Default::default();
    for (end, waits) in [(ConnectionEnd::Drained, true), (Violation::flood("test").into(), false)] {
        let _client = TcpStream::connect(listener.local_addr().expect("bound")).await;
        let (stream, _) = listener.accept().await.expect("a client");
        let session = Http2Session::new(PeerRole::Client, Http2Config::default(), &budget);
        let closed = pin!(Http2Socket::new(stream, None, session, &budget).close(&end, &scratch));
        assert_eq!(timeout(20 * limits::HTTP2_LINGER_TIME_MAX, closed).await.is_err(), waits);
    }
}
