//! Trace context propagation: reads a request's trace from its headers, starts one if there is
//! none, and writes the headers for the next hop.
//!
//! Supports W3C Trace Context, and B3 in single-header and multi-header form. The context is
//! written in the formats in which it arrived. New traces use W3C.

use std::fmt::{Arguments, Write as _};

use serde::{Deserialize, Serialize};

/// The fraction of new traces that are sampled regardless of their outcome.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "f64", into = "f64")]
pub struct SampleRate {
    millionths: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, thiserror::Error)]
#[error("{0} is not a valid sampling rate; write a number from 0 (none) to 1 (all), such as 0.01")]
pub struct InvalidSampleRate(f64);

impl SampleRate {
    const WHOLE: u32 = 1_000_000;

    /// Whether a trace is sampled. Depends only on the trace id, so all gateways agree.
    fn samples(self, trace: u128) -> bool {
        const MASK: u128 = u64::MAX as u128;
        let draw = (trace & MASK) * u128::from(Self::WHOLE) / (MASK + 1);
        draw < self.millionths.into()
    }
}

impl TryFrom<f64> for SampleRate {
    type Error = InvalidSampleRate;

    fn try_from(rate: f64) -> Result<Self, InvalidSampleRate> {
        if !(0.0..=1.0).contains(&rate) {
            return Err(InvalidSampleRate(rate));
        }
        Ok(Self { millionths: (rate * f64::from(Self::WHOLE)).round() as u32 })
    }
}

impl From<SampleRate> for f64 {
    fn from(rate: SampleRate) -> Self {
        f64::from(rate.millionths) / f64::from(SampleRate::WHOLE)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TraceContext {
    pub trace_id: u128,
    /// The span id of the request's sender.
    pub parent_span_id: Option<u64>,
    /// Whether the trace is recorded even if the request succeeds.
    pub is_sampled: bool,
    formats: PropagationFormats,
    /// Whether the trace id arrived as 64 bits.
    is_short: bool,
    /// B3's debug flag, which forces sampling at every hop.
    is_debug: bool,
    /// W3C's flag that the trace's id is random, which every hop must pass on.
    is_random: bool,
}

/// The propagation formats in which a trace context arrived.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct PropagationFormats {
    traceparent: bool,
    b3: bool,
    b3_multi: bool,
}

#[derive(Default)]
struct TraceHeaders<'a> {
    traceparent: Option<&'a str>,
    b3: Option<&'a str>,
    trace_id: Option<&'a str>,
    span_id: Option<&'a str>,
    sampled: Option<&'a str>,
    flags: Option<&'a str>,
}

/// The context parsed from one propagation format.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct ParsedContext {
    /// The trace id, the span id, and whether the trace id has 64 bits.
    ids: Option<(u128, u64, bool)>,
    is_sampled: Option<bool>,
    is_debug: bool,
    is_random: bool,
}

impl TraceContext {
    /// Extracts the context from `headers`. If there is none, starts a trace with `draw` as its id.
    pub fn extract<'a>(
        headers: impl Iterator<Item = (&'a [u8], &'a [u8])>,
        rate: SampleRate,
        draw: u128,
    ) -> Self {
        let raw = TraceHeaders::of(headers);
        let traceparent = raw.traceparent.and_then(read_traceparent).unwrap_or_default();
        let b3 = raw.b3.map(read_b3).unwrap_or_default();
        let b3_multi = raw.read_b3_multi();
        let all = [traceparent, b3, b3_multi];
        let (trace, parent, is_short) = match all.iter().find_map(|parsed| parsed.ids) {
            Some((trace, parent, is_short)) => (trace, Some(parent), is_short),
            None => (draw.max(1), None, false),
        };
        let is_sampled = all.iter().find_map(|parsed| parsed.is_sampled);
        let is_debug = all.iter().any(|parsed| parsed.is_debug);
        Self {
            trace_id: trace,
            parent_span_id: parent,
            is_sampled: is_debug || is_sampled.unwrap_or_else(|| rate.samples(trace)),
            formats: PropagationFormats {
                traceparent: traceparent.ids.is_some(),
                b3: b3.ids.is_some(),
                b3_multi: b3_multi.ids.is_some(),
            },
            is_short,
            is_debug,
            is_random: traceparent.is_random,
        }
    }

    /// Whether to drop this header, because [`Self::inject`] replaces it or it no longer applies.
    pub fn replaces_header(&self, name: &[u8]) -> bool {
        const B3_HEADERS: [&[u8]; 4] =
            [b"x-b3-traceid", b"x-b3-spanid", b"x-b3-parentspanid", b"x-b3-sampled"];
        let is = |known: &[u8]| name.eq_ignore_ascii_case(known);
        is(b"traceparent")
            // `tracestate` is valid only together with its `traceparent`.
            || is(b"tracestate") && !self.formats.traceparent
            || is(b"b3") && self.formats.b3
            || self.formats.b3_multi && B3_HEADERS.into_iter().any(is)
    }

    /// Appends the trace headers, as HTTP/1.1 header lines, for a request sent from `span`, a child
    /// of `parent`.
    pub fn inject(&self, span: u64, parent: Option<u64>, out: &mut String) {
        let Self { trace_id: trace, is_sampled, formats, is_debug, .. } = *self;
        let digits = if self.is_short { 16 } else { 32 };
        let sampled = u8::from(is_sampled);
        let mut line = |line: Arguments<'_>| {
            out.write_fmt(line).expect("a String takes all");
            out.push_str("\r\n");
        };
        if formats.traceparent || !(formats.b3 || formats.b3_multi) {
            line(format_args!("traceparent: {}", self.traceparent(span)));
        }
        let parent = parent.unwrap_or(span);
        if formats.b3 {
            let state = if is_debug { "d" } else { ["0", "1"][usize::from(is_sampled)] };
            line(format_args!("b3: {trace:0digits$x}-{span:016x}-{state}-{parent:016x}"));
        }
        if formats.b3_multi {
            line(format_args!("x-b3-traceid: {trace:0digits$x}"));
            line(format_args!("x-b3-spanid: {span:016x}"));
            line(format_args!("x-b3-parentspanid: {parent:016x}"));
            if !is_debug {
                line(format_args!("x-b3-sampled: {sampled}"));
            }
        }
    }

    /// The W3C `traceparent` value, which logs also use.
    pub fn traceparent(&self, span: u64) -> String {
        format!("00-{:032x}-{span:016x}-{:02x}", self.trace_id, self.flags())
    }

    pub fn flags(&self) -> u8 {
        u8::from(self.is_sampled) | u8::from(self.is_random) << 1
    }
}

impl<'a> TraceHeaders<'a> {
    fn of(headers: impl Iterator<Item = (&'a [u8], &'a [u8])>) -> Self {
        let mut raw = Self::default();
        let mut has_traceparent = false;
        for (name, value) in headers {
            // Compare lengths first, because most headers are none of these.
            let slot = match name.len() {
                2 if name.eq_ignore_ascii_case(b"b3") => &mut raw.b3,
                11 if name.eq_ignore_ascii_case(b"traceparent") => {
                    // W3C: a repeated `traceparent` is invalid.
                    if std::mem::replace(&mut has_traceparent, true) {
                        raw.traceparent = None;
                        continue;
                    }
                    &mut raw.traceparent
                }
                11 if name.eq_ignore_ascii_case(b"x-b3-spanid") => &mut raw.span_id,
                12 if name.eq_ignore_ascii_case(b"x-b3-traceid") => &mut raw.trace_id,
                12 if name.eq_ignore_ascii_case(b"x-b3-sampled") => &mut raw.sampled,
                10 if name.eq_ignore_ascii_case(b"x-b3-flags") => &mut raw.flags,
                _ => continue,
            };
            *slot = std::str::from_utf8(value).ok();
        }
        raw
    }

    fn read_b3_multi(&self) -> ParsedContext {
        let is_debug = self.flags == Some("1");
        let is_sampled = self.sampled.and_then(read_sampled);
        let ids = || Some((read_trace_id(self.trace_id?)?, read_span_id(self.span_id?)?));
        let ids = ids().map(|((trace, short), span)| (trace, span, short));
        ParsedContext { ids, is_sampled, is_debug, is_random: false }
    }
}

/// Parses `VERSION-TRACE-SPAN-FLAGS`; later versions may append more fields.
fn read_traceparent(text: &str) -> Option<ParsedContext> {
    let mut parts = text.split('-');
    let version = parts.next()?;
    let trace = parts.next()?;
    let span = parts.next()?;
    let flags = parts.next()?;
    let is_hex = |text: &str| text.bytes().all(|it| matches!(it, b'0'..=b'9' | b'a'..=b'f'));
    let is_known =
        version.len() == 2 && version != "ff" && (version != "00" || parts.next().is_none());
    if !is_known || trace.len() != 32 || flags.len() != 2 {
        return None;
    }
    if ![version, trace, span, flags].into_iter().all(is_hex) {
        return None;
    }
    let trace = u128::from_str_radix(trace, 16).ok().filter(|id| *id != 0)?;
    let flags = u8::from_str_radix(flags, 16).ok()?;
    let ids = Some((trace, read_span_id(span)?, false));
    let is_sampled = Some(flags & 1 == 1);
    Some(ParsedContext { ids, is_sampled, is_debug: false, is_random: flags & 2 == 2 })
}

/// Parses `TRACE-SPAN[-STATE[-PARENT]]`, or a state alone.
fn read_b3(text: &str) -> ParsedContext {
    let state = |text: &str| (read_sampled(text), text == "d");
    let Some((trace, rest)) = text.split_once('-') else {
        let (is_sampled, is_debug) = state(text);
        return ParsedContext { is_sampled, is_debug, ..ParsedContext::default() };
    };
    let mut parts = rest.split('-');
    let span = parts.next().and_then(read_span_id);
    let (is_sampled, is_debug) = parts.next().map(state).unwrap_or_default();
    let ids = read_trace_id(trace).zip(span).map(|((trace, short), span)| (trace, span, short));
    let parsed = ParsedContext { ids, is_sampled, is_debug, is_random: false };
    if ids.is_some() { parsed } else { ParsedContext::default() }
}

/// Older clients send `true` and `false`.
fn read_sampled(text: &str) -> Option<bool> {
    match text {
        "1" | "true" => Some(true),
        "0" | "false" => Some(false),
        _ => None,
    }
}

/// Returns the trace id and whether it has only 64 bits.
fn read_trace_id(text: &str) -> Option<(u128, bool)> {
    let is_id = matches!(text.len(), 16 | 32) && text.bytes().all(|it| it.is_ascii_hexdigit());
    let id = u128::from_str_radix(text, 16).ok().filter(|id| is_id && *id != 0)?;
    Some((id, text.len() == 16))
}

fn read_span_id(text: &str) -> Option<u64> {
    let is_id = text.len() == 16 && text.bytes().all(|it| it.is_ascii_hexdigit());
    u64::from_str_radix(text, 16).ok().filter(|id| is_id && *id != 0)
}

#[cfg(test)]
mod tests;
