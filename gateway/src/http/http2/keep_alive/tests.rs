use std::cell::RefCell;
use std::pin::pin;
use std::rc::Rc;

use rialto_gateway_http::http2::frame::{self, flag};
use rialto_gateway_http::http2::session::{Http2Session, PeerRole};
use rialto_gateway_io::memory::MemoryBudget;

use super::*;

#[tokio::test(start_paused = true)]
async fn an_unresponsive_peer_is_detected_while_requests_are_pending() {
    let config = Http2Config::default();
    let session = Http2Session::new(PeerRole::Endpoint, config, &MemoryBudget::default());
    let session = Rc::new(RefCell::new(session));
    let receive = |bytes: &[u8]| session.borrow_mut().receive(bytes).expect("valid");
    receive(&frame::header(frame::SETTINGS, 0, 0, 0));
    let active = Cell::new(1);
    let (short, long) = (config.ping_time_max / 2, 3 * config.ping_interval);
    let mut detected = pin!(timed_out(&session, &config, &active));

    timeout(config.ping_interval + short, &mut detected).await.expect_err("the ping is recent");
    assert!(session.borrow_mut().output().ends_with(b"liveness"));
    for _ in 0..10 {
        session.borrow_mut().record_activity();
        timeout(short, &mut detected).await.expect_err("the ping waits behind data that is read");
    }
    receive(&[&frame::header(frame::PING, flag::ACK, 0, 8)[..], b"liveness"].concat());
    active.set(0);
    timeout(long, &mut detected).await.expect_err("no request waits");
    active.set(1);
    timeout(long, detected).await.expect("the next ping times out");
}
