use super::*;

const DAY_MS: u64 = 24 * 3_600_000;

#[test]
fn a_caller_is_remembered_for_30_days() {
    let mut history = CallerHistory::default();
    history.remember(past("books/reviews", [("weekly", DAY_MS), ("nightly", 9 * DAY_MS)]));
    history.forget(&Catalog::default(), at(30 * DAY_MS));
    assert_eq!(accounts(&history), ["nightly", "weekly"]);
    history.forget(&Catalog::default(), at(32 * DAY_MS));
    assert_eq!(accounts(&history), ["nightly"]);
    assert_eq!(history.since, Some(at(2 * DAY_MS)));
}

#[test]
fn the_longest_idle_callers_make_room() {
    let names: Vec<String> = (0..1_100).map(|number| format!("job-{number:04}")).collect();
    let mut history = CallerHistory::default();
    for service in 0..100 {
        let callers = names.iter().map(String::as_str).zip(1..);
        history.remember(past(&format!("books/s{service}"), callers));
    }
    history.forget(&Catalog::default(), at(DAY_MS));
    assert_eq!(history.caller_count(), limits::CALLERS_MAX);
    assert_eq!(accounts(&history).iter().min(), Some(&names[100]));
}

#[test]
fn pages_copy_everything_and_the_later_time_wins() {
    let mut history = CallerHistory::default();
    for service in ["books/a", "books/b", "books/c"] {
        history.remember(past(service, [("one", 5), ("two", 6)]));
    }
    let mut copy = CallerHistory::default();
    let mut after = None;
    for services in [2, 1, 0] {
        let page = history.past_callers(after.as_ref(), 3);
        assert_eq!(page.services.len(), services);
        after = page.services.keys().next_back().cloned();
        let stored = serde_json::to_vec(&page).expect("text keys only");
        copy.remember(serde_json::from_slice(&stored).expect("as written"));
    }
    copy.remember(past("books/a", [("one", 1)]));
    assert_eq!(copy.past_callers(None, usize::MAX), history.past_callers(None, usize::MAX));
}

fn at(unix_ms: u64) -> Timestamp {
    Timestamp::from_unix_ms(unix_ms)
}

fn past<'a>(service: &str, callers: impl IntoIterator<Item = (&'a str, u64)>) -> PastCallers {
    let callers = callers.into_iter().map(|(account, last_served)| PastCaller {
        cluster: "east".parse().expect("a name"),
        identity: format!("spiffe://east.rialto/ns/books/sa/{account}").parse().ok(),
        last_served: at(last_served),
        backends: BTreeSet::new(),
    });
    let services = [(service.parse().expect("a service"), callers.collect())].into();
    PastCallers { since: Some(at(0)), services }
}

fn accounts(history: &CallerHistory) -> Vec<String> {
    let callers = history.services.values().flat_map(BTreeMap::keys);
    let paths = callers.filter_map(|(_, identity)| identity.as_ref()?.path().rsplit('/').next());
    paths.map(str::to_owned).collect()
}
