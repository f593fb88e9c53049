use rialto_control::liveness::NodeDiagnostics;

use super::*;

#[test]
fn the_node_that_the_others_outvote_is_diverged() {
    check(&[("9 9=x | 9 9=x | 9 9=x", "- - -")]);
    check(&[("9 9=x | 9 9=x | 9 9=y", "- - Diverged")]);
    check(&[("9 9=y | 9 9=x | 9 9=x", "Diverged - -")]);
    check(&[("9 9=x | 9 9=x | 9 9=x | 9 9=y | 9 9=y", "- - - Diverged Diverged")]);
}

#[test]
fn only_hashes_of_the_same_index_and_format_are_compared() {
    check(&[("9 7=x | 9 8=y | 9 9=z", "- - -")]);
    check(&[("9 9=x | 9 9=x | 9 9=newer", "- - -")]);
    check(&[("9 5=x 7=a | 9 5=x 8=b | 9 5=y 9=c", "- - Diverged")]);
}

#[test]
fn a_node_that_sends_no_hash_is_not_different_and_has_no_vote() {
    check(&[("9 9=x | 9 | 9", "- - -")]);
    check(&[("9 9=x | 9 9=x | 9", "- - -")]);
    check(&[("9 9=x | 9 9=y | 9", "Disputed Disputed -")]);
}

#[test]
fn a_verdict_lasts_until_a_later_comparison() {
    check(&[
        ("9 9=x | 9 9=y | down", "Disputed Disputed -"),
        ("9 9=x | 9 9=y | 9 9=y", "Diverged - -"),
        ("9 9=x | 9 9=y | down", "Diverged - -"),
        ("9 | 9 9=y | 9 9=y", "Diverged - -"),
        ("12 9=x 12=z | 12 9=y 12=z | 12 9=y 12=z", "- - -"),
    ]);
}

#[test]
fn removing_one_side_settles_a_tie() {
    check(&[("9 9=x | 9 9=y", "Disputed Disputed"), ("9 9=x", "-")]);
}

#[test]
fn a_node_that_stays_behind_at_one_index_is_stalled() {
    check(&[("9 | 9 | 8", "- - -"), ("9 | 9 | 8", "- - Stalled"), ("9 | 9 | 9", "- - -")]);
    check(&[("20 | 20 | 8", "- - -"), ("30 | 30 | 9", "- - -")]);
    check(&[("8 | 8 | 8", "- - -"), ("9 | 9 | 8", "- - -")]);
}

#[test]
fn time_without_a_leader_or_a_response_is_no_stall() {
    check(&[("down | 9 | 8", "- - -"), ("down | 9 | 8", "- - -"), ("9 | 9 | 8", "- - -")]);
    check(&[("9 | 9 | 8", "- - -"), ("9 | 9 | down", "- - -"), ("9 | 9 | 8", "- - -")]);
}

#[test]
fn a_faulty_node_is_not_ready_unless_it_leads_in_a_tie() {
    let awaited = |round| {
        let (members, reports) = parse(round);
        let statuses = MemberMonitor::default().observe(&members, &reports, start());
        statuses.iter().map(awaited_repair).collect::<Vec<_>>()
    };
    let repair = |text| Some(format!("a repair: the state of {text} at entry 9"));
    let outvoted = repair("n1 differs from that of n2 and n3");
    assert_eq!(awaited("9 9=y | 9 9=x | 9 9=x"), [outvoted, None, None]);
    assert_eq!(awaited("9 9=y | 9 9=x"), [None, repair("n2 differs from that of n1")]);
}

#[test]
fn starvation_is_remembered_for_a_while_after_the_last_response() {
    let (mut monitor, start) = (MemberMonitor::default(), start());
    let mut is_starved = |round, finding: Option<Finding>, now| {
        let (members, mut reports) = parse(round);
        reports.last_mut().expect("a report").own.findings.extend(finding);
        monitor.observe(&members, &reports, now);
        monitor.is_starved(&members[1])
    };
    assert!(is_starved("9 | 9", Some(Finding::starvation()), start));
    assert!(!is_starved("9 | 9", None, start));
    assert!(is_starved("9 | 9", Some(Finding::starvation()), start));
    assert!(is_starved("9 | down", None, start + STARVATION_REPORT_TTL));
    assert!(!is_starved("9 | down", None, start + 2 * STARVATION_REPORT_TTL));
}

#[test]
fn the_first_command_of_each_minute_is_a_hash_point() {
    for (before, after, expected) in [(0, 59_999, false), (59_999, 60_000, true), (7, 7, false)] {
        let [before, after] = [before, after].map(Timestamp::from_unix_ms);
        assert_eq!(is_hash_point(before, after), expected, "{before} to {after}");
    }
}

/// The rounds are one stall time apart. Each has the fault that is expected of every node.
#[track_caller]
fn check(rounds: &[(&str, &str)]) {
    let (mut monitor, mut now) = (MemberMonitor::default(), start());
    for (round, expected) in rounds {
        let (members, reports) = parse(round);
        let statuses = monitor.observe(&members, &reports, now);
        let kind = |it: MemberStatus| it.fault.map_or("-".into(), |it| format!("{:?}", it.kind));
        let found: Vec<String> = statuses.into_iter().map(kind).collect();
        assert_eq!(found.join(" "), *expected, "{round}");
        now += limits::MEMBER_STALL_TIME;
    }
}

/// Each node is `down`, or its applied index and its hashes as `INDEX=HASH`. The first one leads.
fn parse(round: &str) -> (Vec<Member>, Vec<MemberReport>) {
    let (mut members, mut reports) = (Vec::new(), Vec::new());
    for (raft_id, node) in (1..).zip(round.split(" | ")) {
        let name = format!("n{raft_id}").parse().expect("a name");
        members.push(Member { raft_id, name, address: String::new() });
        let mut words = node.split(' ');
        let Some(Ok(applied)) = words.next().map(str::parse) else { continue };
        let hashes = words.filter_map(|word| word.split_once('=')).map(|(index, hash)| StateHash {
            index: index.parse().expect("an index"),
            format: if hash == "newer" { 9 } else { 8 },
            hash: hash.into(),
        });
        reports.push(MemberReport {
            raft_id,
            role: if raft_id == 1 { MemberRole::Leader } else { MemberRole::Follower },
            term: 1,
            applied,
            commit: applied,
            again_ms: None,
            own: NodeDiagnostics { state_hashes: hashes.collect(), ..NodeDiagnostics::default() },
        });
    }
    (members, reports)
}

#[expect(clippy::disallowed_methods, reason = "an Instant cannot be made up otherwise")]
fn start() -> Instant {
    Instant::now()
}
