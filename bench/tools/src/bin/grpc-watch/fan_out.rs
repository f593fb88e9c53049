//! Rounds of one put each, timed until every watcher has received a message.

use std::time::{Duration, Instant};

use rialto_bench_tools::latency::Latencies;
use rialto_bench_tools::poll::{Events, Interest, Poll};

use crate::connection::{Call, Connection, Received};

const SUBSCRIBE_TIMEOUT: Duration = Duration::from_secs(20);
/// Between the last subscription and the first round.
const SETTLE_TIME: Duration = Duration::from_millis(300);
const ROUND_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Default)]
pub struct Samples {
    /// Until the put's response.
    pub put: Latencies,
    /// Until each watcher's message.
    pub deliver: Latencies,
    /// Until the response and all messages of a round.
    pub last: Latencies,
    /// Messages that did not arrive within their round.
    pub missed: usize,
}

/// What one wait for the sockets brought.
#[derive(Default)]
struct Progress {
    /// Watchers that received their first message of the round.
    notified: usize,
    put_completed: bool,
}

pub struct FanOut {
    /// The watchers' connections, then the one for puts.
    connections: Vec<Connection>,
    streams_each: usize,
    /// For each watcher, whether it has received a message in this round.
    notified: Vec<bool>,
    poll: Poll,
    events: Events,
    buffer: Vec<u8>,
}

impl FanOut {
    pub fn connect(target: &str, watching: usize, streams_each: usize) -> Self {
        let poll = Poll::default();
        let connections: Vec<_> = (0..=watching).map(|_| Connection::open(target)).collect();
        for (token, connection) in connections.iter().enumerate() {
            poll.add(&connection.socket, token, Interest::Read);
        }
        let (notified, buffer) = (vec![false; watching * streams_each], vec![0; 64 * 1024]);
        Self { connections, streams_each, notified, poll, events: Events::default(), buffer }
    }

    fn writer(&self) -> usize {
        self.connections.len() - 1
    }

    /// Opens all watches and returns how long their first messages took.
    pub fn subscribe(&mut self, watch: &Call) -> Duration {
        for index in 0..self.writer() {
            (0..self.streams_each).for_each(|_| self.connections[index].start(watch, false));
        }
        let begin = Instant::now();
        let mut left = self.notified.len();
        while left > 0 {
            assert!(begin.elapsed() < SUBSCRIBE_TIMEOUT, "{left} watches got no response");
            left -= self.receive().notified;
        }
        begin.elapsed()
    }

    pub fn measure(&mut self, put: &Call, rounds: usize, gap: Duration) -> Samples {
        std::thread::sleep(SETTLE_TIME);
        let mut samples = Samples::default();
        for _ in 0..rounds {
            self.round(put, &mut samples);
            std::thread::sleep(gap);
        }
        samples
    }

    fn round(&mut self, put: &Call, samples: &mut Samples) {
        self.notified.fill(false);
        let (mut left, mut put_is_pending, writer) = (self.notified.len(), true, self.writer());
        let begin = Instant::now();
        self.connections[writer].start(put, true);
        while (left > 0 || put_is_pending) && begin.elapsed() < ROUND_TIMEOUT {
            let progress = self.receive();
            let elapsed = begin.elapsed();
            if progress.put_completed {
                put_is_pending = false;
                samples.put.record(elapsed);
            }
            (0..progress.notified).for_each(|_| samples.deliver.record(elapsed));
            left -= progress.notified;
        }
        samples.missed += left;
        samples.last.record(begin.elapsed());
    }

    fn receive(&mut self) -> Progress {
        let mut progress = Progress::default();
        let writer = self.writer();
        for event in self.poll.wait(&mut self.events, Duration::from_millis(50)) {
            let index = event.token();
            self.connections[index].receive(&mut self.buffer, |received| match received {
                Received::Message(stream) if index != writer => {
                    let notified = &mut self.notified[index * self.streams_each + stream];
                    progress.notified += usize::from(!std::mem::replace(notified, true));
                }
                Received::EndOfStream if index == writer => progress.put_completed = true,
                Received::Message(_) | Received::EndOfStream => {}
            });
        }
        progress
    }
}
