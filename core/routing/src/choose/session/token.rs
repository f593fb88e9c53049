//! The text of a session's cookie or header: `KEY-BEGUN-USED-TAG-PINS`, all in hex.
//!
//! Pins are encrypted, because a client could try all private addresses against a plain hash. The
//! tag authenticates the whole token and is the nonce of the key stream (the SIV construction of
//! RFC 5297, with SipHash-2-4 as the pseudorandom function). A token without pins ends after
//! `USED` or `WEBSOCKET_KEY`, as the tokens of earlier releases do.

use std::fmt::Write as _;
use std::hash::Hasher as _;

use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::snapshot::{RolledBack, SessionSecret};
use siphasher::sip::SipHasher24;

use super::ServedBy;
use crate::choose::affinity::EndpointId;
use crate::limits::SESSION_PINS_MAX;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SessionToken {
    pub(super) key: u64,
    /// Seconds since the Unix epoch.
    pub(super) created_s: u64,
    pub(super) last_used_s: u64,
    /// Rules with different backends may share a session name; each keeps its own pin.
    pins: [Pin; SESSION_PINS_MAX],
    pin_count: usize,
}

/// Hashes of the backend, cluster and endpoint that served a session.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::choose) struct Pin {
    /// The backend in the upper half, the cluster in the lower.
    target: u64,
    /// 0 if the endpoint is unknown.
    endpoint: u64,
}

impl Pin {
    pub(super) fn new(served: &ServedBy<'_>, rolled_back: &[RolledBack]) -> Self {
        let cluster = cluster_hash(served.cluster);
        let salt = rollback_salt(served.backend, cluster, rolled_back);
        let target = (backend_hash(served.backend, served.port) ^ salt) << 32 | cluster;
        Self { target, endpoint: served.endpoint.map_or(0, EndpointId::number) }
    }

    pub(super) fn has_same_target(&self, other: &Self) -> bool {
        self.target == other.target
    }

    pub(super) fn is_backend(
        &self,
        service: &ServiceName,
        port: u16,
        rolled_back: &[RolledBack],
    ) -> bool {
        let salt = rollback_salt(service, self.target & u64::from(u32::MAX), rolled_back);
        self.target >> 32 == backend_hash(service, port) ^ salt
    }

    pub(in crate::choose) fn is_cluster(&self, cluster: &ClusterName) -> bool {
        self.target & u64::from(u32::MAX) == cluster_hash(cluster)
    }

    pub(in crate::choose) fn endpoint(&self) -> Option<EndpointId> {
        (self.endpoint != 0).then(|| EndpointId::from_number(self.endpoint))
    }
}

fn backend_hash(service: &ServiceName, port: u16) -> u64 {
    let namespace = service.namespace.as_str();
    let name = service.name.as_str();
    short_hash(&[namespace.as_bytes(), b"/", name.as_bytes(), &port.to_be_bytes()])
}

/// Changes with each rollback of the backend in the cluster with this hash, so that earlier pins
/// match nothing.
fn rollback_salt(service: &ServiceName, cluster: u64, rolled_back: &[RolledBack]) -> u64 {
    let own = rolled_back.iter().filter(|it| {
        it.service == *service && it.cluster.as_ref().is_none_or(|it| cluster_hash(it) == cluster)
    });
    let last = own.map(|it| it.revision).max();
    last.map_or(0, |it| short_hash(&[&it.epoch.to_be_bytes(), &it.index.to_be_bytes()]))
}

fn cluster_hash(cluster: &ClusterName) -> u64 {
    short_hash(&[cluster.as_str().as_bytes()])
}

fn short_hash(parts: &[&[u8]]) -> u64 {
    let mut hasher = SipHasher24::new();
    parts.iter().for_each(|part| hasher.write(part));
    hasher.finish() >> 32
}

impl SessionToken {
    pub(super) fn new(key: u64, now_s: u64) -> Self {
        let pins = [Pin::default(); SESSION_PINS_MAX];
        Self { key, created_s: now_s, last_used_s: now_s, pins, pin_count: 0 }
    }

    /// Oldest first.
    pub(super) fn pins(&self) -> &[Pin] {
        &self.pins[..self.pin_count]
    }

    /// Replaces the pin at `index`, or adds one. A full token loses its oldest pin.
    pub(super) fn set_pin(&mut self, index: Option<usize>, pin: Pin) {
        let index = index.unwrap_or_else(|| {
            if self.pin_count == SESSION_PINS_MAX {
                self.pins.rotate_left(1);
            } else {
                self.pin_count += 1;
            }
            self.pin_count - 1
        });
        self.pins[index] = pin;
    }

    pub(super) fn encode(&self, secret: Option<SessionSecret>) -> String {
        let mut text = format!("{:016x}-{:x}-{:x}", self.key, self.created_s, self.last_used_s);
        let Some(secret) = secret.filter(|_| self.pin_count > 0) else { return text };
        let tag = self.tag(secret);
        write!(text, "-{tag:016x}-").expect("a String takes all");
        for (word, mask) in self.pin_words().zip(key_stream(secret, tag)) {
            write!(text, "{:016x}", word ^ mask).expect("a String takes all");
        }
        text
    }

    /// `None` if the text is malformed or was altered.
    pub(super) fn decode(text: &str, secret: Option<SessionSecret>) -> Option<Self> {
        let number = |text: &str| u64::from_str_radix(text, 16).ok();
        let mut parts = text.splitn(5, '-');
        let key = number(parts.next().filter(|key| key.len() == 16)?)?;
        // A token without times is from a rule without timeouts, and has outlived any later ones.
        let mut token = Self::new(key, parts.next().map_or(Some(0), number)?);
        token.last_used_s = parts.next().map_or(Some(0), number)?;
        let Some(tag) = parts.next() else { return Some(token) };
        let tag = number(tag)?;
        let secret = secret?;
        let sealed = parts.next().filter(|it| it.len() % 32 == 0)?;
        let masks = (0..sealed.len()).step_by(16).zip(key_stream(secret, tag));
        let mut words = masks.map(|(at, mask)| Some(number(sealed.get(at..at + 16)?)? ^ mask));
        while let Some(target) = words.next() {
            token.set_pin(None, Pin { target: target?, endpoint: words.next()?? });
        }
        (token.tag(secret) == tag).then_some(token)
    }

    fn pin_words(&self) -> impl Iterator<Item = u64> {
        self.pins().iter().flat_map(|pin| [pin.target, pin.endpoint])
    }

    fn tag(&self, secret: SessionSecret) -> u64 {
        let fields = [self.key, self.created_s, self.last_used_s];
        keyed_hash(secret, b't', fields.into_iter().chain(self.pin_words()))
    }
}

fn key_stream(secret: SessionSecret, tag: u64) -> impl Iterator<Item = u64> {
    (0..).map(move |counter| keyed_hash(secret, b's', [tag, counter]))
}

/// `purpose` keeps tags and key streams independent of each other.
fn keyed_hash(secret: SessionSecret, purpose: u8, words: impl IntoIterator<Item = u64>) -> u64 {
    let mut hasher = SipHasher24::new_with_key(&secret.0);
    hasher.write(&[purpose]);
    words.into_iter().for_each(|word| hasher.write(&word.to_be_bytes()));
    hasher.finish()
}
