use rialto_types::api::MemberFault;

use super::*;

/// `NAME` is reachable, `NAME!` is unreachable, `NAME+` is a learner, `NAME?` is stalled.
fn members(words: &str) -> Vec<MemberStatus> {
    let member = |word: &str| {
        let name = word.trim_end_matches(['!', '+', '?']);
        let is_silent = word.ends_with('!');
        let role = match word.chars().last() {
            Some('!') => MemberRole::Unknown,
            Some('+') => MemberRole::Learner,
            _ => MemberRole::Follower,
        };
        MemberStatus {
            id: name.parse().expect("a name"),
            address: String::new(),
            role,
            state: if is_silent { ContactState::Unknown } else { ContactState::Connected },
            term: None,
            applied: None,
            lag: None,
            fault: word.ends_with('?').then(|| MemberFault {
                kind: MemberFaultKind::Stalled,
                text: format!("{name} is stuck"),
                fix: "replace it".into(),
            }),
        }
    };
    words.split(' ').map(member).collect()
}

fn removal_verdict(words: &str, removed: &str) -> String {
    match check_removal(&members(words), &removed.parse().expect("a name")) {
        Ok(()) => "yes".into(),
        Err(problem) => format!("{}; {}", problem.detail, problem.hint.unwrap_or_default()),
    }
}

#[test]
fn a_member_can_be_removed_if_the_rest_have_a_quorum() {
    for (members, removed) in [
        ("a b c!", "c"),
        ("a b c", "a"),
        ("a b", "b"),
        ("a b!", "b"),
        ("a b c d! e!", "d"),
        ("a b c+", "c"),
    ] {
        assert_eq!(removal_verdict(members, removed), "yes", "{removed} of {members}");
    }
}

#[test]
fn a_removal_that_would_lose_the_quorum_is_rejected_naming_the_lost_member() {
    assert_eq!(
        removal_verdict("a b c!", "b"),
        "without b, 1 of 2 members would be reachable, and a quorum needs 2; \
         start c again, or remove it first: `rialto members remove c`"
    );
    assert!(
        removal_verdict("a", "a").starts_with("a is the only member; let another one join first")
    );
    assert!(removal_verdict("a b+", "a").starts_with("a is the only member"));
    assert!(removal_verdict("a b", "x").starts_with("the control plane has no member x"));
}

#[test]
fn a_join_token_lists_reachable_member_addresses() {
    let reached = |addresses: &[&str]| {
        let member = |(at, address): (usize, &&str)| Member {
            raft_id: at as u64 + 1,
            name: format!("bridge-{at}").parse().expect("a name"),
            address: (*address).to_owned(),
        };
        let members: Vec<Member> = addresses.iter().enumerate().map(member).collect();
        advertised_addresses(&members).map_err(|problem| problem.hint.unwrap_or_default())
    };
    let named = "bridge.example.org:7600".to_owned();
    assert_eq!(reached(&["0.0.0.0:7600", &named]), Ok(vec![named]));
    assert_eq!(reached(&["127.0.0.1:7600"]), Ok(vec!["127.0.0.1:7600".into()]));
    for wildcard in ["0.0.0.0:7600", "[::]:7600"] {
        let hint = reached(&[wildcard]).expect_err("nobody can connect to it");
        assert!(hint.contains("`advertise: HOST:PORT`"), "{hint}");
    }
    assert_eq!(reached(&[]), Ok(Vec::new()));
}

#[test]
fn a_quorum_depends_on_a_member_only_if_no_other_can_replace_it() {
    let cases = [
        ("a b c", false),
        ("a b c!", true),
        ("a b c?", true),
        ("a b! c!", false),
        ("a b c+", true),
        ("a+ b c!", false),
    ];
    for (words, expected) in cases {
        let members = members(words);
        assert_eq!(quorum_depends_on(&members[0], &members), expected, "{words}");
    }
}

#[test]
fn a_node_that_is_behind_a_leader_does_not_blame_the_quorum() {
    let mut members = members("a b c!");
    members[0].lag = Some(5_000);
    let detail =
        |members: &[MemberStatus]| read_timeout_problem(&members[0].id, members, &[]).detail;
    assert!(detail(&members).ends_with("the latest state is unknown; unreachable: c"));
    members[1].role = MemberRole::Leader;
    assert_eq!(detail(&members), "node a is 5000 entries behind, so it lacks the latest state");
}

#[test]
fn a_stalled_node_does_not_count_for_the_quorum_and_does_not_blame_it() {
    assert_eq!(removal_verdict("a b c?", "c"), "yes");
    assert!(removal_verdict("a b c?", "b").ends_with("`rialto members remove c`"));
    let mut members = members("a b c?");
    members[0].role = MemberRole::Leader;
    assert_eq!(read_timeout_problem(&members[2].id, &members, &[]).detail, "c is stuck");
}

#[test]
fn starvation_is_named_instead_of_the_quorum_unless_another_node_is_down() {
    let members = members("a b c!");
    let detail = |starved: usize| {
        read_timeout_problem(&members[0].id, &members, &[members[starved].id.clone()]).detail
    };
    assert_eq!(detail(2), "the latest state is unknown; starved of CPU: c");
    assert!(detail(0).ends_with("unreachable: c"));
}

#[test]
fn a_lost_node_can_be_removed_while_a_diverged_one_keeps_up() {
    let mut members = members("a b! c?");
    members[2].fault.as_mut().expect("faulty").kind = MemberFaultKind::Diverged;
    for (lag, is_allowed) in [(0, true), (1, false)] {
        members[2].lag = Some(lag);
        assert_eq!(check_removal(&members, &members[1].id).is_ok(), is_allowed, "lag {lag}");
    }
}
