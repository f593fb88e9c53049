use proptest::prelude::*;

use super::*;
use crate::testing::transcript;

const SPAN: u64 = 0xaa;

#[test]
fn transcripts() {
    transcript::check("trace", || {
        let mut share = SampleRate { millionths: 0 };
        move |line| {
            let (subcommand, rest) = line.split_once(' ').expect("a verb and its argument");
            if subcommand == "share" {
                let number: f64 = rest.parse().expect("a number");
                share = number.try_into().expect("a share");
                return String::new();
            }
            let fields: Vec<(&str, &str)> =
                rest.split(" | ").map(|it| it.split_once(": ").expect("a field")).collect();
            format_trace(&fields, share)
        }
    });
}

fn format_trace(fields: &[(&str, &str)], share: SampleRate) -> String {
    let context = read(fields, share, 9);
    let begins = if context.parent_span_id.is_none() { "begins" } else { "goes on" };
    let followed = if context.is_sampled { "followed" } else { "followed if it fails" };
    let mut lines = format!("{begins}, {followed}\n");
    for (name, value) in fields.iter().filter(|(name, _)| !context.replaces_header(name.as_bytes()))
    {
        lines.push_str(&format!("{name}: {value}\n"));
    }
    let mut written = String::new();
    context.inject(SPAN, context.parent_span_id, &mut written);
    lines + &written.replace('\r', "")
}

fn read(fields: &[(&str, &str)], share: SampleRate, draw: u128) -> TraceContext {
    let fields = fields.iter().map(|(name, value)| (name.as_bytes(), value.as_bytes()));
    TraceContext::extract(fields, share, draw)
}

#[test]
fn sampling_is_deterministic_and_matches_the_rate() {
    let share = SampleRate::try_from(0.25).expect("a share");
    assert_eq!(f64::from(share), 0.25);
    let step = u128::from(u64::MAX / 1_000);
    let has = (1..=1_000).filter(|at| share.samples(at * step)).count();
    assert_eq!(has, 250);
    for wrong in [-0.1, 1.1, f64::NAN] {
        assert!(SampleRate::try_from(wrong).is_err());
    }
}

proptest! {
    /// For any input, the next hop parses the trace that we expect, with our span.
    #[test]
    fn written_trace_context_parses_back_correctly(
        fields in prop::collection::vec(
            (
                "(traceparent|tracestate|b3|x-b3-(traceid|spanid|sampled|flags)|host)",
                "([0-9a-f]{16}|0[01]-[0-9a-f]{32}-[0-9a-f]{16}-0[01]|\
                 [0-9a-f]{32}-[0-9a-f]{16}(-[01d])?|[01]|.{0,5})",
            ),
            0..6,
        ),
        draw in 1u128..,
        share in 0.0..1.0f64,
    ) {
        let came: Vec<(&str, &str)> =
            fields.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        let share = SampleRate::try_from(share).expect("a share");
        let context = read(&came, share, draw);
        let mut written = String::new();
        context.inject(SPAN, context.parent_span_id, &mut written);
        let added = written.lines().map(|line| line.split_once(": ").expect("a field"));
        let kept = came.iter().copied().filter(|(name, _)| !context.replaces_header(name.as_bytes()));
        let sent: Vec<(&str, &str)> = kept.chain(added).collect();
        let next = read(&sent, SampleRate { millionths: 0 }, 1);
        prop_assert_eq!(next.trace_id, context.trace_id);
        prop_assert_eq!(next.parent_span_id, Some(SPAN));
        prop_assert_eq!(next.is_sampled, context.is_sampled);
    }
}
