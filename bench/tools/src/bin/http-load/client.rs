//! A fixed number of connections that send requests; the caller decides when.

use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddrV4, TcpStream};
use std::ops::Range;
use std::rc::Rc;
use std::time::{Duration, Instant};

use rialto_bench_tools::poll::{Event, Events, Interest, Poll};

use crate::message::{Requests, Reuse};
use crate::response::ResponseReader;
use crate::socket;

#[derive(Clone, Copy, PartialEq)]
pub enum State {
    Closed,
    Connecting,
    Idle,
    Busy,
}

/// What an event did to its connection. The connection's state changes only on `Connected`.
pub enum Outcome {
    Pending,
    Connected,
    Response { is_ok: bool, server_closed: bool },
    Failed,
}

#[derive(Clone, Copy, Default)]
pub struct Counters {
    pub bytes: u64,
    pub errors: u64,
    pub bad_status: u64,
}

pub struct Connection {
    pub state: State,
    /// When connecting or sending began.
    pub started: Instant,
    /// When the request was due; its latency counts from here.
    pub due: Instant,
    stream: Option<TcpStream>,
    interest: Interest,
    request: Rc<[u8]>,
    /// How much of the request is sent.
    sent: usize,
    response: ResponseReader,
}

pub struct Client {
    pub connections: Vec<Connection>,
    pub counters: Counters,
    pub reuse: Reuse,
    poll: Poll,
    target: SocketAddrV4,
    requests: Requests,
    buffer: Vec<u8>,
}

impl Client {
    pub fn new(target: SocketAddrV4, connections: usize, requests: Requests, reuse: Reuse) -> Self {
        let now = Instant::now();
        let closed = |_| Connection {
            state: State::Closed,
            started: now,
            due: now,
            stream: None,
            interest: Interest::Read,
            request: Rc::default(),
            sent: 0,
            response: ResponseReader::default(),
        };
        Self {
            connections: (0..connections).map(closed).collect(),
            counters: Counters::default(),
            reuse,
            poll: Poll::default(),
            target,
            requests,
            buffer: vec![0; 256 * 1024],
        }
    }

    pub fn indices(&self) -> Range<usize> {
        0..self.connections.len()
    }

    /// The token of an event is the index of its connection.
    pub fn wait<'a>(&self, events: &'a mut Events, timeout: Duration) -> &'a [Event] {
        self.poll.wait(events, timeout)
    }

    /// Starts a new connection in place of the old one.
    pub fn connect(&mut self, index: usize) {
        self.close(index);
        let (stream, has_failed) = socket::start_connecting(self.target);
        self.counters.errors += u64::from(has_failed);
        let connection = &mut self.connections[index];
        connection.state = State::Connecting;
        connection.started = Instant::now();
        connection.interest = Interest::ReadWrite;
        connection.response.reset();
        self.poll.add(&stream, index, Interest::ReadWrite);
        connection.stream = Some(stream);
    }

    pub fn close(&mut self, index: usize) {
        self.connections[index].stream = None;
        self.connections[index].state = State::Closed;
    }

    pub fn send(&mut self, index: usize, due: Instant) {
        let connection = &mut self.connections[index];
        connection.state = State::Busy;
        connection.started = Instant::now();
        connection.due = due;
        connection.request = (self.requests)();
        connection.sent = 0;
        connection.response.reset();
        self.write(index);
    }

    pub fn handle(&mut self, event: Event) -> Outcome {
        let index = event.token();
        match self.connections[index].state {
            State::Connecting if event.is_failed() => {
                self.counters.errors += 1;
                Outcome::Failed
            }
            State::Connecting if event.is_writable() => {
                self.connections[index].state = State::Idle;
                self.set_interest(index, Interest::Read);
                Outcome::Connected
            }
            State::Closed | State::Connecting => Outcome::Pending,
            State::Idle | State::Busy => {
                if event.is_writable() {
                    self.write(index);
                }
                if event.is_readable() { self.read(index) } else { Outcome::Pending }
            }
        }
    }

    fn set_interest(&mut self, index: usize, interest: Interest) {
        let connection = &mut self.connections[index];
        if let Some(stream) = &connection.stream
            && connection.interest != interest
        {
            connection.interest = interest;
            self.poll.modify(stream, index, interest);
        }
    }

    /// Ignores errors, as the next read reports them.
    fn write(&mut self, index: usize) {
        let Connection { stream: Some(stream), request, sent, .. } = &mut self.connections[index]
        else {
            return;
        };
        while *sent < request.len()
            && let Ok(length @ 1..) = stream.write(&request[*sent..])
        {
            *sent += length;
        }
        let is_complete = *sent == request.len();
        self.set_interest(index, if is_complete { Interest::Read } else { Interest::ReadWrite });
    }

    fn read(&mut self, index: usize) -> Outcome {
        let Connection { stream: Some(stream), state, response, .. } = &mut self.connections[index]
        else {
            return Outcome::Pending;
        };
        let is_busy = *state == State::Busy;
        loop {
            let length = match stream.read(&mut self.buffer) {
                Ok(length @ 1..) => length,
                Ok(0) if is_busy && response.ends_at_close() => {
                    let is_ok = response.is_ok() == Some(true);
                    return Outcome::Response { is_ok, server_closed: true };
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Outcome::Pending,
                Ok(0) | Err(_) => {
                    self.counters.errors += u64::from(is_busy);
                    return Outcome::Failed;
                }
            };
            self.counters.bytes += length as u64;
            let had_headers = response.is_ok().is_some();
            let is_complete = response.feed(&self.buffer[..length]);
            self.counters.bad_status += u64::from(!had_headers && response.is_ok() == Some(false));
            if is_complete {
                let is_ok = response.is_ok() == Some(true);
                return Outcome::Response { is_ok, server_closed: false };
            }
            if length < self.buffer.len() {
                return Outcome::Pending;
            }
        }
    }
}
