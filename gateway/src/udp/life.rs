//! How long a flow lives, and what it has passed.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use rialto_core::rate::bytes::Datagrams;
use tokio::time::Instant;

use crate::limits;
use crate::observe;
use crate::traffic::Counter;

#[derive(Debug)]
pub(super) struct Life {
    questions: u64,
    answers: u64,
    latest: Instant,
    /// Where the present endpoint's datagrams are counted; absent far from the client.
    pub(super) counter: Option<Rc<Counter>>,
    pub(super) bytes: observe::Bytes,
    pub(super) limited: Datagrams,
    /// What was sent last and may not have been heard: another endpoint gets it again.
    pub(super) unheard: Vec<Bytes>,
    /// Whether the present endpoint has answered.
    pub(super) is_answered: bool,
}

impl Life {
    pub(super) fn new() -> Self {
        Self {
            questions: 0,
            answers: 0,
            latest: Instant::now(),
            counter: None,
            bytes: observe::Bytes::default(),
            limited: Datagrams::default(),
            unheard: Vec::new(),
            is_answered: false,
        }
    }

    /// Takes note of what the client sent, and keeps it.
    pub(super) fn ask(&mut self, datagrams: &mut Vec<Bytes>) {
        let bytes = self.note(datagrams);
        self.questions += datagrams.len() as u64;
        self.bytes.from_client += bytes;
        if let Some(counter) = &self.counter {
            counter.passed(bytes, 0);
        }
        std::mem::swap(&mut self.unheard, datagrams);
        datagrams.clear();
    }

    pub(super) fn answer(&mut self, datagrams: &[Bytes]) {
        let bytes = self.note(datagrams);
        self.answers += datagrams.len() as u64;
        self.bytes.to_client += bytes;
        if let Some(counter) = &self.counter {
            counter.passed(0, bytes);
        }
        self.is_answered = true;
        self.unheard.clear();
    }

    fn note(&mut self, datagrams: &[Bytes]) -> u64 {
        self.latest = Instant::now();
        datagrams.iter().map(|datagram| datagram.len() as u64).sum()
    }

    pub(super) fn last_active(&self) -> Instant {
        self.latest
    }

    pub(super) fn is_idle(&self) -> bool {
        self.latest.elapsed() >= limits::UDP_ACTIVE_TIME
    }

    /// When the flow is over if nothing passes until then.
    pub(super) fn end(&self) -> Instant {
        self.latest + idle(self.questions, self.answers)
    }
}

fn idle(questions: u64, answers: u64) -> Duration {
    match (questions, answers) {
        (_, 0) => limits::UDP_UNANSWERED_IDLE,
        (0 | 1, _) => limits::UDP_EXCHANGE_IDLE,
        (_, _) => limits::UDP_IDLE,
    }
}

#[cfg(test)]
mod tests;
