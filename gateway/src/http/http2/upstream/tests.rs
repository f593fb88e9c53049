use std::net::Ipv4Addr;

use rialto_types::resource::service::AppProtocol;
use socket2::{SockFilter, SockRef};
use tokio::net::TcpListener;
use tokio::task::LocalSet;
use tokio::time::interval;

use super::*;

#[tokio::test]
async fn requests_to_a_dead_host_fail_with_its_connection() {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("binds");
    let endpoint = listener.local_addr().expect("bound");
    let server = async {
        let (stream, _) = listener.accept().await.expect("a connection");
        let kernel = SockRef::from(&stream).try_clone().expect("a descriptor");
        (h2::server::handshake(stream).await.expect("HTTP/2"), kernel)
    };
    let connections = Http2Pool::default();
    let key = UpstreamKey { endpoint, caller: 0, is_exclusive: false };
    let client = async {
        connections
            .dial(key, EndpointSocket::dial(endpoint, None, AppProtocol::Http2, Duration::MAX))
            .await
            .expect("HTTP/2")
    };
    let test = async {
        let ((_server, kernel), slot) = tokio::join!(server, client);
        // From here on the server's kernel drops all packets of this connection and sends no
        // replies.
        kernel.attach_filter(&[SockFilter::new(0x06, 0, 0, 0)]).expect("a filter");
        let head = RequestHead::parse("\x10GET /\r\n\r\n".into()).expect("a request");
        let stream = slot.send_request(&head, None).expect("valid").expect("room for it");
        let sweep = async {
            let mut turns = interval(Duration::from_millis(50));
            loop {
                turns.tick().await;
                connections.close_expired(Duration::from_millis(300));
            }
        };
        tokio::select! {
            () = stream.failed() => {}
            () = sweep => {}
        }
        assert!(connections.checkout(key).is_none());
    };
    LocalSet::new().run_until(test).await;
}
