use std::net::Ipv4Addr;

use bytes::Bytes;
use socket2::SockFilter;
use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;

use super::*;

const ACK_TIMEOUT: Duration = Duration::from_millis(400);
/// More than the kernel socket buffers hold for a connection with a slow reader.
const UPLOAD_BYTES: usize = 16 << 20;

#[tokio::test]
async fn a_service_may_stop_reading_while_its_host_is_reachable() {
    let (mut outbound, mut inbound) = connect().await;
    let mut sink = sink(&mut outbound);
    let mut chunks = upload();
    let taken = timeout(4 * ACK_TIMEOUT, sink.write(&mut chunks)).await;
    assert!(taken.is_err(), "who reads nothing has not taken it: {taken:?}");
    let mut content = vec![0; UPLOAD_BYTES];
    let (written, read) = tokio::join!(sink.write(&mut chunks), inbound.read_exact(&mut content));
    written.expect("the connection has waited");
    assert_eq!(read.expect("all of it"), UPLOAD_BYTES);
}

#[tokio::test]
async fn an_upload_to_a_dead_host_fails() {
    let (mut outbound, inbound) = connect().await;
    // From here on the server's kernel drops all segments of this connection and acknowledges none.
    let take_nothing = SockFilter::new(0x06, 0, 0, 0);
    SockRef::from(&inbound).attach_filter(&[take_nothing]).expect("a filter");
    let ended = timeout(50 * ACK_TIMEOUT, sink(&mut outbound).write(&mut upload())).await;
    let error = ended.expect("it ends").expect_err("nobody took it");
    assert_eq!(error.kind(), io::ErrorKind::TimedOut);
}

fn sink(stream: &mut TcpStream) -> EndpointSink<'_> {
    SockRef::from(&*stream).set_tcp_user_timeout(Some(ACK_TIMEOUT)).expect("an option");
    EndpointSink::new(stream.split().1, None, ACK_TIMEOUT)
}

fn upload() -> Chunks {
    let mut chunks = Chunks::default();
    chunks.push(Bytes::from(vec![b'x'; UPLOAD_BYTES]));
    chunks
}

async fn connect() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("binds");
    let address = listener.local_addr().expect("bound");
    let (outbound, inbound) = tokio::join!(TcpStream::connect(address), listener.accept());
    (outbound.expect("connects"), inbound.expect("accepts").0)
}
