//! The origin server: `/bytes/N` returns N bytes, `/1k` 1 KiB, any other path the request's body.

use std::io::{ErrorKind, Read, Result, Write};
use std::net::{SocketAddrV4, TcpStream};
use std::time::Duration;

use rialto_bench_tools::poll::{Event, Events, Interest, Poll};

use crate::{message, socket};

const LISTENER: usize = usize::MAX;

struct Connection {
    stream: TcpStream,
    interest: Interest,
    input: Vec<u8>,
    output: Vec<u8>,
    /// How much of `output` is sent.
    sent: usize,
    /// Bytes of a download that follow `output`.
    filler_left: usize,
    close_after_response: bool,
}

pub fn serve(address: SocketAddrV4) -> ! {
    let listener = socket::listen_on(address)
        .unwrap_or_else(|error| panic!("cannot listen on {address}: {error}"));
    let (poll, mut events) = (Poll::default(), Events::default());
    poll.add(&listener, LISTENER, Interest::Read);
    let filler = vec![b'x'; 256 * 1024];
    let mut buffer = vec![0; 64 * 1024];
    let mut connections: Vec<Option<Connection>> = Vec::new();
    let mut vacant = Vec::new();
    loop {
        for &event in poll.wait(&mut events, Duration::from_secs(3600)) {
            let token = event.token();
            if token == LISTENER {
                while let Ok(stream) = socket::accept(&listener) {
                    let token = vacant.pop().unwrap_or_else(|| {
                        connections.push(None);
                        connections.len() - 1
                    });
                    poll.add(&stream, token, Interest::Read);
                    connections[token] = Some(Connection::new(stream));
                }
            } else if let Some(connection) = &mut connections[token]
                && !connection.advance(event, &poll, &mut buffer, &filler)
            {
                connections[token] = None;
                vacant.push(token);
            }
        }
    }
}

impl Connection {
    fn new(stream: TcpStream) -> Self {
        Self {
            stream,
            interest: Interest::Read,
            input: Vec::new(),
            output: Vec::new(),
            sent: 0,
            filler_left: 0,
            close_after_response: false,
        }
    }

    /// Reads and responds as far as the socket allows. Returns whether the connection stays open.
    fn advance(&mut self, event: Event, poll: &Poll, buffer: &mut [u8], filler: &[u8]) -> bool {
        if event.is_readable() && !self.receive(buffer) {
            return false;
        }
        let interest = loop {
            match self.flush(filler) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => break Interest::ReadWrite,
                Err(_) => return false,
                Ok(()) if self.close_after_response => return false,
                Ok(()) => {}
            }
            if self.respond(filler).is_none() {
                break Interest::Read;
            }
        };
        if interest != self.interest {
            self.interest = interest;
            poll.modify(&self.stream, event.token(), interest);
        }
        true
    }

    /// Returns whether the client is still there.
    fn receive(&mut self, buffer: &mut [u8]) -> bool {
        loop {
            match self.stream.read(buffer) {
                Ok(0) => return false,
                Ok(length) => {
                    self.input.extend_from_slice(&buffer[..length]);
                    if length < buffer.len() {
                        return true;
                    }
                }
                Err(error) => return error.kind() == ErrorKind::WouldBlock,
            }
        }
    }

    fn flush(&mut self, filler: &[u8]) -> Result<()> {
        while self.sent < self.output.len() {
            self.sent += self.stream.write(&self.output[self.sent..])?;
        }
        self.output.clear();
        self.sent = 0;
        while self.filler_left > 0 {
            self.filler_left -= self.stream.write(&filler[..self.filler_left.min(filler.len())])?;
        }
        Ok(())
    }

    /// Queues the response to the next request; `None` until all of that request has arrived.
    fn respond(&mut self, filler: &[u8]) -> Option<()> {
        let (headers, rest) = self.input.split_at(message::body_offset(&self.input)?);
        let (body, body_on_wire) = if message::is_chunked(headers) {
            message::decode_chunks(rest)?
        } else {
            let length = message::content_length(headers).unwrap_or(0);
            (rest.get(..length)?.to_vec(), length)
        };
        let close = message::header(headers, "connection")
            .is_some_and(|value| value.eq_ignore_ascii_case("close"));
        let path = headers.split(|&byte| byte == b' ').nth(1).unwrap_or_default();
        let path = str::from_utf8(path).unwrap_or_default();
        let body = match path.strip_prefix("/bytes/") {
            Some(length) => {
                self.filler_left = length.parse().unwrap_or(0);
                &[][..]
            }
            None if path.starts_with("/1k") => &filler[..1024],
            None => &body[..],
        };
        let response = message::response_headers(body.len() + self.filler_left, close);
        self.output.extend_from_slice(response.as_bytes());
        self.output.extend_from_slice(body);
        self.close_after_response = close;
        let request_length = headers.len() + body_on_wire;
        self.input.drain(..request_length);
        Some(())
    }
}
