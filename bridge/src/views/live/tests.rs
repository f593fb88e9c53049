use rialto_types::error::Code;

use super::*;

#[tokio::test]
async fn a_view_is_sent_on_change_and_periodically() {
    let topic = Topic {
        name: "overview".into(),
        query: rialto_types::view::ViewQuery::Overview(Default::default()),
    };
    let mut followed = TopicState { topic, sent: None };
    let start = Instant::now();
    assert!(followed.should_send(&ViewDigest::View(1), start), "at once");
    followed.sent = Some(LastSent { digest: ViewDigest::View(1), at: start });
    let soon = start + limits::LIVE_INTERVAL;
    assert!(!followed.should_send(&ViewDigest::View(1), soon), "no news");
    assert!(followed.should_send(&ViewDigest::View(2), soon), "news");
    let problem = Problem::new(Code::NotFound, "gone");
    assert!(
        followed.should_send(&ViewDigest::Problem(Box::new(problem.clone())), soon),
        "news, too"
    );
    assert!(
        followed.should_send(&ViewDigest::View(1), start + limits::LIVE_RESEND_INTERVAL),
        "its ages are old"
    );
    followed.sent =
        Some(LastSent { digest: ViewDigest::Problem(Box::new(problem.clone())), at: start });
    assert!(!followed.should_send(&ViewDigest::Problem(Box::new(problem)), soon));
}
