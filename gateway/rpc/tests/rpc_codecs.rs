//! Properties of both codecs, and a Dubbo connection's events.

use std::net::Ipv4Addr;

use bytes::Bytes;
use proptest::prelude::*;
use rialto_gateway_http::chunks::Chunks;
use rialto_gateway_io::memory::MemoryBudget;
use rialto_gateway_io::scratch::ScratchBuffer;
use rialto_gateway_rpc::client::{self, FinishedCall};
use rialto_gateway_rpc::endpoint::{Upload, deliver};
use rialto_gateway_rpc::read_only::ReadOnlyProviders;
use rialto_gateway_rpc::wrap::{self, ResponseCollector};
use rialto_gateway_rpc::{Buffer, Call, Message, Protocol, RpcError, Socket, fuzz, limits};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Barrier;
use tokio_util::sync::CancellationToken;

fn length(bytes: &[u8]) -> [u8; 4] {
    u32::try_from(bytes.len()).expect("small").to_be_bytes()
}

fn dubbo_frame(flags: u8, status: u8, id: u64, body: &[u8]) -> Vec<u8> {
    [&[0xda, 0xbb, flags, status][..], &id.to_be_bytes(), &length(body), body].concat()
}

/// The names are ASCII, and shorter than 32 bytes.
fn dubbo_call(is_hessian: bool, id: u64, service: &str, method: &str) -> Vec<u8> {
    let string = |text: &str| {
        let size = length(text.as_bytes())[3];
        let prefix = if is_hessian { vec![size] } else { vec![0, 0, 0, size + 1, 0x49 + size] };
        [&prefix[..], text.as_bytes()].concat()
    };
    let body = ["2.0.2", service, "1.0", method, ""].map(string).concat();
    dubbo_frame(if is_hessian { 0xc2 } else { 0xd7 }, 0, id, &body)
}

fn thrift_call(is_binary: bool, id: u8, name: &str, arguments: &[u8]) -> Vec<u8> {
    let (name, size) = (name.as_bytes(), length(name.as_bytes()));
    let message = match is_binary {
        true => [&[0x80, 1, 0, 1][..], &size, name, &[0, 0, 0, id], arguments].concat(),
        false => [&[0x82, 0x21, id, size[3]][..], name, arguments].concat(),
    };
    [&length(&message)[..], &message].concat()
}

fn call_of(protocol: Protocol, frame: &[u8]) -> Call {
    let Ok(Message::Call(call)) = protocol.decode(&Bytes::copy_from_slice(frame)) else {
        panic!("not a call: {frame:?}")
    };
    call
}

/// A frame in any encoding, with its ID and path.
fn any_call() -> impl Strategy<Value = (Protocol, Vec<u8>, u8, String)> {
    let name = || "[A-Za-z0-9_.$]{1,30}";
    (any::<[bool; 2]>(), 0..128_u8, name(), name()).prop_map(|(choices, id, service, method)| {
        let (protocol, frame) = match choices {
            [true, first] => (Protocol::Dubbo, dubbo_call(first, id.into(), &service, &method)),
            [false, first] => {
                (Protocol::Thrift, thrift_call(first, id, &format!("{service}:{method}"), &[0]))
            }
        };
        (protocol, frame, id, format!("/{service}/{method}"))
    })
}

proptest! {
    #[test]
    fn calls_keep_their_names_however_they_arrive(
        (protocol, frame, id, path) in any_call(),
        chunk_size in 1..200_usize,
    ) {
        let call = call_of(protocol, &frame);
        prop_assert_eq!((call.id, call.path()), (id.into(), path));
        let found = fuzz::messages(protocol, &frame.repeat(3), chunk_size);
        prop_assert_eq!(found, vec![Message::Call(call); 3]);
    }

    #[test]
    fn damaged_frames_are_handled(
        (protocol, mut frame, ..) in any_call(),
        changes in prop::collection::vec(any::<(usize, u8)>(), 1..4),
    ) {
        let size = frame.len();
        changes.into_iter().for_each(|(at, byte)| frame[at % size] = byte);
        if protocol == Protocol::Dubbo { fuzz::dubbo(&frame) } else { fuzz::thrift(&frame) }
    }

    #[test]
    fn any_response_becomes_a_reply_to_its_call(
        (protocol, frame, ..) in any_call(),
        text in "(RIA2002 )?\\PC{0,2000}",
        missing in 0..3_usize,
    ) {
        let (call, budget) = (call_of(protocol, &frame), MemoryBudget::default());
        let size = text.len() + missing;
        let response = format!("HTTP/1.1 503 No\r\ncontent-length: {size}\r\n\r\n{text}");
        let mut collector = ResponseCollector::new(&budget);
        collector.write(&mut Bytes::from(response).into()).expect("a response");
        let reply = collector.into_reply(protocol, &call);
        prop_assert!(reply.windows(3).any(|it| it == b"RIA"));
        let reply = protocol.decode(&reply);
        let is_reply = matches!(&reply, Ok(Message::Reply(it)) if call.is_answered_by(it));
        prop_assert!(is_reply, "{:?}", reply);
    }
}

#[test]
fn a_name_cannot_add_segments_or_headers() {
    let frame = dubbo_call(true, 1, "a/../b", "c\r\nx: y");
    assert_eq!(call_of(Protocol::Dubbo, &frame).path(), "/a%2F..%2Fb/c%0D%0Ax%3A%20y");
    assert_eq!(call_of(Protocol::Thrift, &thrift_call(true, 1, "ping", &[0])).path(), "/_/ping");
    let in_kryo = dubbo_frame(0xc8, 0, 1, b"anything");
    assert_eq!(call_of(Protocol::Dubbo, &in_kryo).path(), "/_/_");
}

#[test]
fn a_dubbo_exception_is_a_failure_and_a_callers_mistake_is_not() {
    for (flags, status, body, expected) in [
        (2, 20, &[0x94, b'N'][..], 200),
        (2, 20, &[0x93, b'N'], 500),
        (23, 20, &[0, 0, 0, 2, 0xbd, 4], 200),
        (23, 20, &[0, 0, 0, 2, 0xbd, 3], 500),
        (2, 40, &[], 400),
        (2, 70, &[], 500),
    ] {
        let reply = Protocol::Dubbo.decode(&dubbo_frame(flags, status, 1, body).into());
        assert!(matches!(reply, Ok(Message::Reply(it)) if it.status == expected), "{body:?}");
    }
}

#[test]
fn thrift_arguments_are_limited_in_depth_and_end_with_the_frame() {
    let decode = |it: &[u8]| Protocol::Thrift.decode(&thrift_call(false, 1, "a", it).into());
    let nested = |depth| [vec![0x1c; depth], vec![0; depth + 1]].concat();
    assert!(decode(&nested(limits::THRIFT_DEPTH_MAX)).is_ok());
    let huge_list = vec![0x19, 0xfc, 0xff, 0xff, 0xff, 0xff, 0x07, 0];
    for arguments in [nested(limits::THRIFT_DEPTH_MAX + 1), vec![0, 0], vec![], huge_list] {
        assert_eq!(decode(&arguments), Err(RpcError::Malformed));
    }
}

#[test]
fn a_large_frame_is_charged_and_refused_when_the_budget_is_used_up() {
    let budget = MemoryBudget::new(1 << 20);
    let mut buffer = Buffer::new(&budget);
    let pushed = (0..100).try_for_each(|_| buffer.push(vec![0; limits::READ_BYTES_MAX].into()));
    assert_eq!(pushed, Err(RpcError::OverBudget));
    assert!(budget.usage().used >= buffer.bytes().len());
    drop(buffer);
    assert_eq!(budget.usage().used, 0);
}

async fn connected() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("a port");
    let dialled = TcpStream::connect(listener.local_addr().expect("bound")).await;
    (dialled.expect("connected"), listener.accept().await.expect("accepted").0)
}

#[tokio::test]
async fn a_dubbo_client_gets_heartbeats_and_replies_while_another_call_waits() {
    let (mut consumer, mut stream) = connected().await;
    let (budget, scratch, meeting) =
        (MemoryBudget::default(), ScratchBuffer::default(), &Barrier::new(2));
    let proxy = move |call: Call, frame: Bytes| async move {
        if call.method == "wait" {
            meeting.wait().await;
        }
        FinishedCall { size: frame.len(), reply: dubbo_frame(2, 20, call.id, b"N").into() }
    };
    let (socket, gone) =
        (Socket::new(&mut stream, None, &scratch, &budget), CancellationToken::new());
    let consume = async {
        for (sent, expected) in [
            (dubbo_call(true, 1, "a", "wait"), vec![]),
            (dubbo_frame(0xe2, 0, 2, b"N"), dubbo_frame(0x22, 20, 2, b"N")),
            (dubbo_call(true, 3, "a", "now"), dubbo_frame(2, 20, 3, b"N")),
        ] {
            consumer.write_all(&sent).await.expect("sent");
            let mut received = vec![0; expected.len()];
            consumer.read_exact(&mut received).await.expect("a response");
            assert_eq!(received, expected);
        }
        meeting.wait().await;
        consumer.write_all(b"ls\r\n").await.expect("sent");
    };
    let serve =
        client::serve(Protocol::Dubbo, socket, (&gone, Box::pin(std::future::pending())), proxy);
    let (served, ()) = tokio::join!(serve, consume);
    assert_eq!(served, Err(RpcError::Malformed));
}

#[tokio::test]
async fn a_draining_gateway_closes_a_connection_after_its_open_calls() {
    let (mut stream, mut consumer) = connected().await;
    let (budget, scratch) = (MemoryBudget::default(), ScratchBuffer::default());
    let (gone, has_call) = (CancellationToken::new(), &CancellationToken::new());
    let reply = dubbo_frame(2, 20, 1, b"N");
    let proxy = |_: Call, frame: Bytes| {
        let reply = reply.clone().into();
        async move {
            has_call.cancel();
            tokio::task::yield_now().await;
            FinishedCall { size: frame.len(), reply }
        }
    };
    consumer.write_all(&dubbo_call(true, 1, "a", "b")).await.expect("sent");
    let socket = Socket::new(&mut stream, None, &scratch, &budget);
    let served =
        client::serve(Protocol::Dubbo, socket, (&gone, Box::pin(has_call.cancelled())), proxy);
    assert_eq!(served.await, Ok(()));
    drop(stream);
    let mut received = Vec::new();
    consumer.read_to_end(&mut received).await.expect("the reply, and the end");
    assert_eq!(received, reply);
}

#[tokio::test]
async fn a_provider_is_read_only_until_a_second_after_it_closes_the_connection_that_said_so() {
    let (mut stream, mut provider) = connected().await;
    let address = stream.peer_addr().expect("connected");
    let (budget, scratch) = (MemoryBudget::default(), ScratchBuffer::default());
    let frame = dubbo_call(true, 9, "a", "b");
    let call = call_of(Protocol::Dubbo, &frame);
    let head = wrap::request_head(Protocol::Dubbo, &call, frame.len(), "host").expect("valid");
    let upload = Upload::new(&head, &budget);
    upload.write(&mut Bytes::from(frame.clone()).into());
    let reply = dubbo_frame(2, 20, 9, &[0x92]);
    let sent = [dubbo_frame(0xa2, 0, 0, b"\x01R"), reply.clone()].concat();
    provider.write_all(&sent).await.expect("sent");

    let providers = ReadOnlyProviders::default();
    let mark = providers.mark(address);
    let socket = Socket::new(&mut stream, None, &scratch, &budget);
    let mut response: Chunks = deliver(Protocol::Dubbo, &upload, socket, &mark).await.expect("ok");
    let mut collector = ResponseCollector::new(&budget);
    collector.write(&mut response).expect("a response");
    assert_eq!(collector.into_reply(Protocol::Dubbo, &call), reply);
    assert!(mark.is_set() && providers.contains(address));

    providers.keep(address, stream, None);
    drop(mark);
    assert!(providers.contains(address));
    drop(provider);
    tokio::time::pause();
    let closed = tokio::time::Instant::now();
    while providers.contains(address) {
        tokio::time::advance(std::time::Duration::from_millis(100)).await;
    }
    assert!((1..100).contains(&closed.elapsed().as_secs()), "{:?}", closed.elapsed());
}
