use std::net::{TcpListener, TcpStream};

use super::*;

#[test]
fn only_an_open_socket_has_a_user() {
    let (users, listener) = (
        SocketUsers::open().expect("a socket"),
        TcpListener::bind("127.0.0.1:0").expect("a socket"),
    );
    let server = listener.local_addr().expect("a socket");
    let stream = TcpStream::connect(server).expect("a socket");
    let client = stream.local_addr().expect("a socket");
    assert_eq!(users.user_of(client, server), Some(nix::unistd::geteuid().as_raw()));
    drop(stream);
    assert_eq!(users.user_of(client, server), None);
    assert_eq!(users.user_of(server, server), None, "a listener is no client");
}
