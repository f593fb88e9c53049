//! A client that floods its connection is disconnected, and other clients are unaffected.

use super::*;

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const CONTINUATION: u8 = 9;
const END_HEADERS: u8 = 4;
const RESETS_MAX: u32 = 200;
/// `POST http://a/` in HPACK.
const HEAD: &[u8] = b"\x83\x86\x84\x01\x01a";

#[tokio::test]
async fn a_rapid_reset_flood_closes_the_connection() {
    check(cancelled(4 * RESETS_MAX), GOAWAY).await;
}

#[tokio::test]
async fn a_cancelled_fan_out_leaves_the_connection_open() {
    check([cancelled(RESETS_MAX), frame(PING, 0, 0, b"still up")].concat(), PING).await;
}

#[tokio::test]
async fn empty_frames_between_others_leave_the_connection_open() {
    let pair = [frame(DATA, 0, 1, &[]), frame(DATA, 0, 1, b"x")].concat();
    let frames =
        [frame(HEADERS, END_HEADERS, 1, HEAD), pair.repeat(2_000), frame(PING, 0, 0, b"still up")];
    check(frames.concat(), PING).await;
}

fn cancelled(count: u32) -> Vec<u8> {
    let cancel = u32::from(Reason::CANCEL).to_be_bytes();
    let pair = |id| [frame(HEADERS, END_HEADERS, id, HEAD), frame(RST_STREAM, 0, id, &cancel)];
    (1..2 * count).step_by(2).flat_map(pair).flatten().collect()
}

#[tokio::test]
async fn a_continuation_flood_closes_the_connection() {
    let flood = [frame(HEADERS, 0, 1, HEAD), frame(CONTINUATION, 0, 1, &[]).repeat(1_000)];
    check(flood.concat(), GOAWAY).await;
}

#[tokio::test]
async fn an_empty_data_frame_flood_closes_the_connection() {
    let flood = [frame(HEADERS, END_HEADERS, 1, HEAD), frame(DATA, 0, 1, &[]).repeat(5_000)];
    check(flood.concat(), GOAWAY).await;
}

#[tokio::test]
async fn an_hpack_bomb_gets_a_local_response() {
    // One 100-byte header goes into the dynamic table, and each further byte references it again.
    let head = [HEAD, b"\x40\x01x\x64", &[b'v'; 100], &[0xbe; 2_000]].concat();
    check(frame(HEADERS, END_HEADERS, 1, &head), HEADERS).await;
}

#[tokio::test]
async fn a_ping_is_answered() {
    check(frame(PING, 0, 0, b"still up"), PING).await;
}

/// The endpoint responds only to complete requests, and none of these requests is complete.
async fn check(frames: Vec<u8>, expected: u8) {
    local(async {
        let mut world = World::new(&["east"]);
        world.protocol = AppProtocol::Http2;
        world.http.http2.resets_per_second_max = RESETS_MAX;
        world.serve("east", &saying("one").await);
        world.start().await;
        let mut client = world.connect("east").await;
        let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
        // The gateway may not read all of the frames.
        let _ = client.write_all(&[preface, frame(SETTINGS, 0, 0, &[]), frames].concat()).await;
        let mut head = [0xff; 9];
        while head[3] != expected {
            client.read_exact(&mut head).await.expect("a frame");
            let mut payload = vec![0; u16::from_be_bytes([head[1], head[2]]).into()];
            client.read_exact(&mut payload).await.expect("its payload");
        }
        let (_, content, _) = Caller::of(&world).await.call(grpc("/a.B/C"), "hi").await;
        assert_eq!(content, "one: POST /a.B/C hi");
    })
    .await;
}

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).expect("short").to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}
