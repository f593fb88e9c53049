use std::future::poll_fn;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Wake, Waker};

use super::*;

const READABLE: SocketEvents = SocketEvents { readable: true, writable: false };
const WRITABLE: SocketEvents = SocketEvents { readable: false, writable: true };

#[tokio::test]
async fn an_unwatched_socket_wakes_nobody_and_can_still_be_read() {
    let (socket, mut readiness) = looped_socket();
    let wakes = Arc::new(WakeCounter::default());
    let waker = Waker::from(Arc::clone(&wakes));
    let context = &mut Context::from_waker(&waker);
    assert!(readiness.poll_ready(context, READABLE).is_pending());
    assert!(readiness.poll_ready(context, SocketEvents::default()).is_pending());
    let before = wakes.0.load(Ordering::Relaxed);
    socket.send(b"one").expect("sent");
    // Waiting for another socket makes the runtime handle all events so far.
    let (_, mut other) = looped_socket();
    poll_fn(|context| other.poll_ready(context, WRITABLE)).await.expect("has room");
    assert_eq!(wakes.0.load(Ordering::Relaxed), before);
    assert_eq!(readiness.receive(context, || (socket.recv(&mut [0; 8]).expect("one"), true)).0, 3);
}

#[tokio::test]
async fn a_datagram_that_arrived_while_unwatched_is_reported_until_it_is_read() {
    let (socket, mut readiness) = looped_socket();
    socket.send(b"one").expect("sent");
    poll_fn(|context| readiness.poll_ready(context, READABLE)).await.expect("readable");
    let context = &mut Context::from_waker(Waker::noop());
    assert_eq!(readiness.receive(context, || (1, false)), (1, false));
    assert!(readiness.poll_ready(context, READABLE).is_ready());
    readiness.receive(context, || (socket.recv(&mut [0; 8]).expect("one"), true));
    assert!(readiness.poll_ready(context, READABLE).is_pending());
    assert_eq!(readiness.receive(context, || unreachable!("known to be empty")), (0, true));
}

#[tokio::test]
async fn room_to_write_is_reported_once() {
    let (_, mut readiness) = looped_socket();
    poll_fn(|context| readiness.poll_ready(context, WRITABLE)).await.expect("has room");
    assert!(readiness.poll_ready(&mut Context::from_waker(Waker::noop()), WRITABLE).is_pending());
}

/// A socket that sends to itself.
fn looped_socket() -> (Arc<UdpSocket>, SocketReadiness) {
    let socket = Arc::new(UdpSocket::bind("127.0.0.1:0").expect("binds"));
    socket.connect(socket.local_addr().expect("bound")).expect("connects");
    (Arc::clone(&socket), SocketReadiness::new(socket))
}

#[derive(Default)]
struct WakeCounter(AtomicUsize);

impl Wake for WakeCounter {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}
