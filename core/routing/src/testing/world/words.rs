//! Parses a transcript command's positional arguments and named options.

use rialto_types::resource::service::{AppProtocol, ServicePort};
use rialto_types::snapshot::UdpServicePort;

use super::parse;

pub struct Words<'a> {
    positional: std::collections::VecDeque<&'a str>,
    named: Vec<(&'a str, &'a str)>,
}

impl<'a> Words<'a> {
    pub fn new(line: &'a str) -> Self {
        let is_named = |word: &&str| {
            let key = word.split_once('=').map(|(key, _)| key);
            key.is_some_and(|key| !key.is_empty() && key.bytes().all(|b| b.is_ascii_lowercase()))
        };
        let (named, plain): (Vec<&str>, Vec<&str>) = line.split_whitespace().partition(is_named);
        let named = named.into_iter().filter_map(|word| word.split_once('='));
        Self { positional: plain.into(), named: named.collect() }
    }

    pub fn next(&mut self) -> &'a str {
        self.positional.pop_front().expect("one more word")
    }

    pub(super) fn next_if_any(&mut self) -> Option<&'a str> {
        self.positional.pop_front()
    }

    pub fn flag(&mut self, word: &str) -> bool {
        let count = self.positional.len();
        self.positional.retain(|plain| *plain != word);
        self.positional.len() < count
    }

    pub fn option(&mut self, name: &str) -> Option<&'a str> {
        let at = self.named.iter().position(|(named, _)| *named == name)?;
        Some(self.named.remove(at).1)
    }

    pub fn list(&mut self, name: &str) -> std::vec::IntoIter<&'a str> {
        let text = self.option(name).unwrap_or("");
        text.split(',').filter(|item| !item.is_empty()).collect::<Vec<_>>().into_iter()
    }

    /// Panics if arguments are left over, so that a typo cannot go unnoticed.
    pub(super) fn assert_consumed(&self) {
        assert!(self.positional.is_empty() && self.named.is_empty(), "left over: {self:?}");
    }
}

impl std::fmt::Debug for Words<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:?} {:?}", self.positional, self.named)
    }
}

/// `NAME:PORT@CLUSTER+CLUSTER`
pub(super) fn udp_port(text: &str) -> UdpServicePort {
    let (name, rest) = text.split_once(':').expect("NAME:PORT@CLUSTER");
    let (port, clusters) = rest.split_once('@').expect("PORT@CLUSTER");
    let clusters = clusters.split('+').map(parse).collect();
    UdpServicePort { name: Some(parse(name)), port: parse(port), clusters }
}

/// `PORT=PORT`
pub(super) fn target(pair: &str) -> (u16, u16) {
    let (port, target) = pair.split_once('=').expect("PORT=PORT");
    (parse(port), parse(target))
}

/// `[NAME:]PORT/PROTOCOL`
pub(super) fn port(text: &str) -> ServicePort {
    let (rest, protocol) = text.split_once('/').expect("PORT/PROTOCOL");
    let (name, number) = match rest.split_once(':') {
        Some((name, number)) => (Some(parse(name)), number),
        None => (None, rest),
    };
    let app_protocol = match protocol {
        "auto" => AppProtocol::Auto,
        "detect" => AppProtocol::Detect,
        "http" => AppProtocol::Http,
        "http2" => AppProtocol::Http2,
        "tcp" => AppProtocol::Tcp,
        "udp" => AppProtocol::Udp,
        other => panic!("`{other}` is no protocol"),
    };
    ServicePort { name, port: parse(number), app_protocol }
}
