//! A minimal gRPC client over cleartext HTTP/2 that counts messages and does not decode them.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
const ACK: u8 = 1;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;

/// An encoded request.
pub struct Call {
    headers: Vec<u8>,
    body: Vec<u8>,
}

impl Call {
    pub fn new(authority: &str, path: &str, message: &[u8]) -> Self {
        // HPACK: `:method: POST` and `:scheme: http` by index, then literals without indexing.
        let mut headers = vec![0x83, 0x86];
        let literals: [(&[u8], &str); 4] = [
            (&[0x04], path),
            (&[0x01], authority),
            (&[0x0f, 0x10], "application/grpc"),
            (b"\x00\x02te", "trailers"),
        ];
        for (name, value) in literals {
            assert!(value.len() < 127, "{value} is longer than 126 bytes");
            headers.extend([name, &[value.len() as u8], value.as_bytes()].concat());
        }
        Self { headers, body: [&[0][..], &(message.len() as u32).to_be_bytes(), message].concat() }
    }
}

pub enum Received {
    /// On the stream with this index; a connection's streams count from 0.
    Message(usize),
    EndOfStream,
}

pub struct Connection {
    pub socket: TcpStream,
    input: Vec<u8>,
    /// For each stream, the start of a message that is still incomplete.
    partial: Vec<Vec<u8>>,
}

impl Connection {
    pub fn open(target: &str) -> Self {
        let socket = TcpStream::connect(target)
            .unwrap_or_else(|error| panic!("cannot connect to {target}: {error}"));
        socket.set_nodelay(true).expect("cannot set TCP_NODELAY");
        let mut connection = Self { socket, input: Vec::new(), partial: Vec::new() };
        // Windows of 16 MiB per stream and 1 GiB in all need no updates during a run.
        let mut preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
        preface.extend(frame(SETTINGS, 0, 0, &[0, 4, 1, 0, 0, 0]));
        preface.extend(frame(WINDOW_UPDATE, 0, 0, &0x3fff_0000u32.to_be_bytes()));
        connection.send(&preface);
        connection.socket.set_nonblocking(true).expect("cannot make the socket non-blocking");
        connection
    }

    /// Starts a call on the next stream. A call that is not unary leaves its request open.
    pub fn start(&mut self, call: &Call, is_unary: bool) {
        let id = 2 * self.partial.len() as u32 + 1;
        self.partial.push(Vec::new());
        let mut frames = frame(HEADERS, END_HEADERS, id, &call.headers);
        frames.extend(frame(DATA, if is_unary { END_STREAM } else { 0 }, id, &call.body));
        self.send(&frames);
    }

    pub fn receive(&mut self, buffer: &mut [u8], mut on: impl FnMut(Received)) {
        self.read(buffer);
        let mut replies = Vec::new();
        let mut rest = &self.input[..];
        while let Some((&[l0, l1, l2, kind, flags, i0, i1, i2, i3], after)) =
            rest.split_first_chunk()
            && let Some((payload, after)) =
                after.split_at_checked(u32::from_be_bytes([0, l0, l1, l2]) as usize)
        {
            rest = after;
            match kind {
                DATA => {
                    let index = u32::from_be_bytes([i0 & 0x7f, i1, i2, i3]) as usize / 2;
                    self.partial[index].extend_from_slice(payload);
                    while take_message(&mut self.partial[index]) {
                        on(Received::Message(index));
                    }
                }
                SETTINGS if flags & ACK == 0 => replies.extend(frame(SETTINGS, ACK, 0, &[])),
                PING if flags & ACK == 0 => replies.extend(frame(PING, ACK, 0, payload)),
                RST_STREAM => panic!("the server reset a stream"),
                GOAWAY => panic!("the server sent GOAWAY"),
                _ => {}
            }
            if matches!(kind, DATA | HEADERS) && flags & END_STREAM != 0 {
                on(Received::EndOfStream);
            }
        }
        let consumed = self.input.len() - rest.len();
        self.input.drain(..consumed);
        self.send(&replies);
    }

    fn read(&mut self, buffer: &mut [u8]) {
        loop {
            match self.socket.read(buffer) {
                Ok(0) => panic!("the server closed the connection"),
                Ok(length) => {
                    self.input.extend_from_slice(&buffer[..length]);
                    if length < buffer.len() {
                        return;
                    }
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => return,
                Err(error) => panic!("cannot read: {error}"),
            }
        }
    }

    /// Spins while the socket's buffer is full, which requests this small hardly ever cause.
    fn send(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            match self.socket.write(bytes) {
                Ok(length) => bytes = &bytes[length..],
                Err(error) if error.kind() == ErrorKind::WouldBlock => std::thread::yield_now(),
                Err(error) => panic!("cannot write: {error}"),
            }
        }
    }
}

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = (payload.len() as u32).to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// Removes the first gRPC message if it is complete.
fn take_message(bytes: &mut Vec<u8>) -> bool {
    let Some(&[_compressed, length @ ..]) = bytes.first_chunk::<5>() else { return false };
    let end = 5 + u32::from_be_bytes(length) as usize;
    let is_complete = bytes.len() >= end;
    if is_complete {
        bytes.drain(..end);
    }
    is_complete
}
