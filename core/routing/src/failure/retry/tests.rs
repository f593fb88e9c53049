use std::fmt::Write as _;

use rialto_types::duration;

use super::*;
use crate::testing::transcript;
use crate::testing::world::{World, parse};

#[test]
fn transcripts() {
    transcript::check("retry", || run);
}

/// `KIND [retry=JSON] [deadline=T] [burst=N] [large] : EVENT, ...` where an event is
/// `TARGET FAILURE`, `TARGET STATUS` or `nobody`. A target is `ADDRESS` or `CLUSTER/GATEWAY`.
fn run(line: &str) -> String {
    let (call, events) = line.split_once(" : ").expect("CALL : EVENTS");
    let words: Vec<&str> = call.split_whitespace().collect();
    let option = |name: &str| words.iter().find_map(|word| word.strip_prefix(name));
    let burst = option("burst=").unwrap_or("50");
    let world = World::from_script(&format!(
        r#"treat b/s {{"retryBudget":{{"policy":"p","says":{{"burst":{burst}}}}}}}"#
    ));
    let service = parse("b/s");
    let route: Option<HttpRetry> =
        option("retry=").map(|json| serde_json::from_str(json).expect("a retry"));
    let kind = match words[0] {
        "flow" => RetryKind::Flow,
        "mirror" => RetryKind::Mirror,
        "inbound" => RetryKind::Inbound,
        method => RetryKind::Request {
            is_idempotent: method == "GET",
            route: route.as_ref(),
            budget: Budget::for_service(world.view(), &service),
        },
    };
    let mut retries = Retries::new(kind, 7);
    let deadline = option("deadline=").map(|time| duration::parse(time).expect("a time"));
    retries.set_deadline(deadline.map(|time| world.now + time));
    let mut now = world.now;
    let mut text = String::new();
    for event in events.split(", ") {
        let logged = handle(&mut retries, event, !words.contains(&"large"), &mut now);
        let _ = writeln!(text, "{event}: {logged}");
    }
    text
}

fn handle(retries: &mut Retries<'_>, event: &str, can_replay: bool, now: &mut Instant) -> String {
    let Some((target, failure)) = event.split_once(' ') else {
        return match retries.readmit_targets() {
            true => format!("choose again {}", without(retries)),
            false => "give up".into(),
        };
    };
    let (target, cluster) = match target.split_once('/') {
        Some((cluster, gateway)) => {
            let peer = PeerId::new(parse(cluster), parse(gateway));
            (TriedTarget::Gateway(peer), parse(cluster))
        }
        None => (TriedTarget::Endpoint(parse(target)), parse("east")),
    };
    let mut codes = (1..=12).map(RefusalCode::from_number);
    let failure = match (failure, codes.find(|code| code.label() == failure)) {
        (_, Some(code)) => AttemptFailure::Refused(code),
        ("not_connected", _) => AttemptFailure::NotConnected,
        ("silent", _) => AttemptFailure::NotAccepted,
        ("silent_after_early_data", _) => AttemptFailure::EarlyDataNotAccepted,
        ("reset", _) => AttemptFailure::Reset,
        ("timed_out", _) => AttemptFailure::TimedOut,
        ("gone", _) => AttemptFailure::TargetGone { has_responded: false },
        ("gone_after_answers", _) => AttemptFailure::TargetGone { has_responded: true },
        (status, _) if retries.try_retry_status(parse(status), *now) => AttemptFailure::Status,
        _ => return "the caller gets this response".into(),
    };
    match retries
        .handle_failure(FailedAttempt { target, cluster: &cluster, failure, can_replay }, *now)
    {
        RetryDecision::GiveUp(obstacle) => format!("give up, {obstacle}"),
        RetryDecision::Retry { backoff } => {
            *now += backoff;
            let fast = if retries.fails_fast() { ", waiting for nobody" } else { "" };
            format!("retry after {} ms {}{fast}", backoff.as_millis(), without(retries))
        }
    }
}

fn without(retries: &Retries<'_>) -> String {
    let name = |tried: &TriedTarget| match tried {
        TriedTarget::Endpoint(address) => address.to_string(),
        TriedTarget::Gateway(peer) => peer.to_string(),
        TriedTarget::Cluster(cluster) => format!("cluster {cluster}"),
    };
    format!("without [{}]", retries.excluded().iter().map(name).collect::<Vec<_>>().join(", "))
}
