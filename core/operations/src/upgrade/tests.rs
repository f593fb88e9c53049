use rialto_control::state::codec;
use rialto_control::testing::session::StateFixture;

use super::*;

#[test]
fn a_federation_of_this_release_has_nothing_to_finish() {
    let mut session = StateFixture::default();
    session.run("bootstrap 1 acme");
    let reported = status(&session.state, session.state.stored_format(), members("a b!"));
    assert_eq!(
        (reported.finished, reported.stored, reported.warnings.len()),
        (true, Format::CURRENT, 0)
    );
    assert_eq!(session.state.format(), Format::FIRST, "older gateways lack nothing");
}

#[test]
fn an_older_federation_keeps_its_format_until_the_upgrade_is_finished() {
    let mut session = StateFixture::default();
    session.run("put Cluster east {}");
    session.run("report east 1.1 gateway g1 192.0.2.1:7443 192.0.2.1:443");
    assert_eq!(session.state.stored_format(), Format::GATEWAY_TCP);
    let refused = check_write(&newer(), session.state.stored_format()).expect_err("too new");
    assert!(refused.hint.is_some_and(|hint| hint.contains("`rialto upgrade finish`")));

    session.run("finish-upgrade");
    let revision = session.state.revision();
    session.run("restart");
    session.run("finish-upgrade");
    assert_eq!(session.state.revision(), revision);
    assert_eq!(codec::encode(&session.state)[0], Format::CURRENT.number());
    assert_eq!(check_write(&newer(), session.state.stored_format()), Ok(()));
}

#[test]
fn all_older_or_unreachable_nodes_are_reported() {
    assert_eq!(check_finish(&members("a b c")), Ok(()));
    assert_eq!(
        check_finish(&members("a b- c!")).expect_err("two are in the way").detail,
        "the upgrade cannot be finished: b runs an earlier release, c is unreachable"
    );
}

#[test]
fn a_repair_waits_for_older_nodes_but_not_for_unreachable_ones() {
    let asked = |stored, words| plan_repair(&newer(), stored, &members(words));
    assert_eq!(asked(Format::FOURTH, "a b- c!"), Ok(Repair::default()));
    let refused = asked(Format::FIRST, "a b- c!").expect_err("b would pass over it");
    assert!(refused.detail.ends_with(": b runs an earlier release"), "{refused}");
    let Repair { prerequisite: first, warnings } =
        asked(Format::FIRST, "a b c!").expect("c may be lost");
    assert_eq!(first, Some(Action::FinishUpgrade { format: Format::CURRENT }));
    let silent = "c is unreachable: start it only with this release, or remove it";
    assert_eq!(warnings, [NO_DOWNGRADE_WARNING, silent]);
}

#[test]
fn a_node_still_on_an_earlier_release_after_the_upgrade_is_reported() {
    let mut session = StateFixture::default();
    session.run("finish-upgrade");
    let reported = status(&session.state, Format::CURRENT, members("a b- c!")).warnings;
    assert!(matches!(&reported[..], [one] if one.starts_with("b runs an earlier")), "{reported:?}");
}

fn newer() -> Action {
    Action::ReplaceToken { admin_token_hash: "other".into() }
}

/// `NAME` runs this release, `NAME-` runs the first one, `NAME!` is unreachable.
fn members(words: &str) -> Vec<MemberFormat> {
    let member = |word: &str| MemberFormat {
        id: word.trim_end_matches(['-', '!']).parse().expect("a name"),
        reads: match word.chars().last() {
            Some('!') => None,
            Some('-') => Some(Format::FIRST),
            _ => Some(Format::CURRENT),
        },
    };
    words.split(' ').map(member).collect()
}
