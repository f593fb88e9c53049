use super::*;

/// `NAME` answers, `NAME!` is silent, `NAME+` is a learner.
fn members(words: &str) -> Vec<MemberStatus> {
    let member = |word: &str| {
        let name = word.trim_end_matches(['!', '+']);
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
fn a_member_goes_if_those_that_stay_can_decide() {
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
fn a_member_that_the_others_need_stays_and_the_lost_one_is_named() {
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
fn a_token_leads_to_members_that_others_can_reach() {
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
