use expect_test::expect;
use rialto_types::api::DrainResult;
use rialto_types::id::{Revision, ServiceName};

use super::{drain_text, share};

fn service(text: &str) -> ServiceName {
    text.parse().expect("a service name")
}

#[test]
fn a_weight_is_a_name_and_a_number() {
    let name = || "reviews-v3".parse().expect("a name");
    assert_eq!(share("reviews-v3=10").ok(), Some((name(), Some(10))));
    assert_eq!(share("reviews-v3").ok(), Some((name(), None)), "for `--steps`");
    let reason = |text: &str| share(text).expect_err("no weight").to_string();
    expect!["the weight `ten` is not a whole number"].assert_eq(&reason("a=ten"));
    expect!["the weight `-1` is not a whole number"].assert_eq(&reason("a=-1"));
}

#[test]
fn drain_shows_what_moves_what_stays_and_how_to_undo_it() {
    let result = DrainResult {
        cluster: "west".parse().expect("a cluster"),
        drained: true,
        revision: Revision::new(1, 9),
        moved: vec![service("books/details"), service("books/reviews")],
        kept: vec![service("books/ratings")],
        unchanged: false,
        command: String::new(),
    };
    let unchanged = DrainResult { drained: false, unchanged: true, ..result.clone() };
    expect![[r#"
        cluster west was not drained; nothing was changed
    "#]]
    .assert_eq(&drain_text(&unchanged, false));
    expect![[r#"
        cluster west is drained at revision 1.9
          traffic of 2 services leaves it: books/details, books/reviews
          still served there, as no other cluster may serve them: books/ratings
        next: `rialto undrain west` brings the traffic back
    "#]]
    .assert_eq(&drain_text(&result, false));
    expect![[r#"
        cluster west would serve again; nothing was changed
    "#]]
    .assert_eq(&drain_text(
        &DrainResult { drained: false, moved: vec![], kept: vec![], ..result },
        true,
    ));
}
