use std::collections::BTreeSet;
use std::time::Instant;

use rialto_control::testing::session::StateFixture;
use rialto_control::traffic::{GatewayKey, MetricsStore, MetricsWindow, WindowSources};
use rialto_routing::testing::transcript;
use rialto_types::traffic::{
    Histogram, Rates, TrafficCounts, TrafficKey, TrafficRecord, TrafficReport,
};

use super::*;

#[test]
fn transcripts() {
    transcript::check("rollout", || {
        let mut leader = Leader::default();
        move |line: &str| leader.run(line)
    });
}

/// A session with a leader that evaluates synthetic metrics on demand.
#[derive(Default)]
struct Leader {
    session: StateFixture,
    seen: CanaryMetrics,
}

impl Leader {
    /// `look SERVICE`, `seen REQUESTS ERRORS P99-MS`, `seen nothing`, `silent GATEWAY`,
    /// `canary|baseline REQUESTS FIELD=COUNT...`, or any session command.
    fn run(&mut self, line: &str) -> String {
        let words: Vec<&str> = line.split_whitespace().collect();
        match words[..] {
            ["look", service] => self.look(&service.parse().expect("a service")),
            ["seen", "nothing"] => {
                self.seen = CanaryMetrics::default();
                String::new()
            }
            ["seen", requests, errors, p99] => {
                let number = |word: &str| word.parse().expect("a number");
                let requests = number(requests);
                let errors = number(errors);
                let mut canary = TrafficCounts { requests, errors, ..TrafficCounts::default() };
                if let Ok(ms) = p99.parse() {
                    (0..requests).for_each(|_| canary.latency.record(Duration::from_millis(ms)));
                }
                self.seen = CanaryMetrics {
                    rates: Some(Rates::default()),
                    canary,
                    ..CanaryMetrics::default()
                };
                String::new()
            }
            ["canary", ..] => {
                self.seen.rates = Some(Rates::default());
                self.seen.canary = counts(&words[1..]);
                String::new()
            }
            ["baseline", ..] => {
                self.seen.baseline = counts(&words[1..]);
                String::new()
            }
            ["silent", gateway] => {
                self.seen.reporting_gap =
                    Some(format!("gateway {gateway} has not reported its traffic"));
                String::new()
            }
            _ => self.session.run(line),
        }
    }

    fn look(&mut self, service: &ServiceName) -> String {
        let state = &self.session.state;
        let Some(rollout) = state.rollout(service) else { return "no rollout".into() };
        if !rollout.phase.is_active() {
            let shown =
                status(state, service, rollout, &CanaryMetrics::default(), self.session.now);
            return format!("{:?}: {}", shown.phase, shown.why);
        }
        let began = rollout.began;
        match next_action(rollout, state.manual_change(service), &self.seen, self.session.now) {
            NextAction::Wait(why) => format!("waits: {why}"),
            NextAction::Propose(order) => {
                let action = rialto_control::state::Action::SteerRollout {
                    parent: service.clone(),
                    began,
                    order,
                };
                self.session.run(&format!("as rollout:{service}"));
                let applied = self.session.apply(action);
                self.session.run("as token:admin");
                let reported = self.session.state.history(1).items.remove(0).summary;
                format!("{applied}\n{reported}")
            }
        }
    }
}

#[expect(clippy::disallowed_methods, reason = "a starting point; only differences count")]
fn some_time() -> Instant {
    Instant::now()
}

/// `REQUESTS [errors=N] [refused=N] [4xx=N] [took:TIME=N] [waiting:TIME=N]`; the others took 10 ms.
fn counts(words: &[&str]) -> TrafficCounts {
    let mut counts =
        TrafficCounts { requests: words[0].parse().expect("a number"), ..TrafficCounts::default() };
    let add = |histogram: &mut Histogram, time: &str, count: u64| {
        (0..count).for_each(|_| histogram.record(duration::parse(time).expect("a time")));
    };
    for (name, count) in words[1..].iter().map(|word| word.split_once('=').expect("FIELD=COUNT")) {
        let count = count.parse().expect("a number");
        match name.split_once(':').unwrap_or((name, "")) {
            ("errors", _) => counts.errors = count,
            ("refused", _) => counts.refused = count,
            ("4xx", _) => counts.client_errors = count,
            ("took", time) => add(&mut counts.latency, time, count),
            ("waiting", time) => add(&mut counts.unanswered, time, count),
            _ => panic!("`{name}` is no field"),
        }
    }
    let quick = counts.requests - counts.latency.count();
    add(&mut counts.latency, "10ms", quick);
    counts
}

/// A rollout of `books/reviews` to `reviews-v3`, and a gateway that reports every two seconds.
struct Observed {
    session: StateFixture,
    start: Instant,
    rings: MetricsStore,
    seconds: u64,
    watch: RolloutMonitor,
    expected: Vec<&'static str>,
}

impl Observed {
    fn new(plan: &str) -> Self {
        let mut session = StateFixture::default();
        session.run("bootstrap 1 demo");
        session.run("put Cluster east {}");
        session.run("report east 1.1 service books/reviews http:80 exported");
        session.run(&format!("rollout books/reviews reviews-v3 {plan}"));
        let start = some_time();
        let rings = MetricsStore::new(start);
        Self {
            session,
            start,
            rings,
            seconds: 0,
            watch: RolloutMonitor::default(),
            expected: vec!["gw"],
        }
    }

    /// Each interval has these counts, by backend. Returns the final observation.
    fn pass(&mut self, seconds: u64, backends: &[(&str, &str)]) -> CanaryMetrics {
        let entry = |(backend, words): &(&str, &str)| TrafficRecord {
            key: TrafficKey {
                service: service(),
                backend: Some(format!("books/{backend}").parse().expect("a service")),
                cluster: Some("west".parse().expect("a name")),
                caller: None,
            },
            counts: counts(&words.split(' ').collect::<Vec<_>>()),
        };
        let gateway = |id: &str| GatewayKey {
            cluster: "east".parse().expect("a name"),
            id: id.parse().expect("a name"),
        };
        let mut seen = CanaryMetrics::default();
        for _ in 0..seconds / 2 {
            self.seconds += 2;
            self.session.run("wait 2s");
            let entries = backends.iter().map(entry).collect();
            let end_ms = self.seconds * 1_000;
            let report = TrafficReport {
                epoch: 1,
                end_ms,
                span_ms: 2_000,
                entries,
                ..TrafficReport::default()
            };
            let now = self.start + Duration::from_secs(self.seconds);
            self.rings.push(gateway("gw"), report, now).expect("in order");
            let expected: BTreeSet<GatewayKey> =
                self.expected.iter().map(|id| gateway(id)).collect();
            let sources =
                WindowSources { stores: &[&self.rings], expected, unreachable: Vec::new() };
            let window = MetricsWindow::merge(&sources, now);
            let rollout = self.session.state.rollout(&service()).expect("it began");
            // Querying twice does not count anything twice.
            self.watch.observe(&service(), rollout, &window, self.session.now);
            seen = self.watch.observe(&service(), rollout, &window, self.session.now);
        }
        seen
    }

    fn next(&self, seen: &CanaryMetrics) -> NextAction {
        let rollout = self.session.state.rollout(&service()).expect("it began");
        next_action(rollout, None, seen, self.session.now)
    }
}

fn service() -> ServiceName {
    "books/reviews".parse().expect("a service")
}

fn requests(seen: &CanaryMetrics) -> Option<u64> {
    seen.rates.as_ref().map(|rates| rates.requests)
}

#[test]
fn only_requests_to_the_new_backend_since_the_step_began_count() {
    let both = [("reviews-v1", "10"), ("reviews-v3", "10")];
    let mut observed = Observed::new("10,100 5m errors<1%");
    assert_eq!(requests(&observed.pass(2, &both)), None, "gateways still learn of the step");
    assert_eq!(requests(&observed.pass(12, &both)), Some(50));
    assert_eq!(requests(&observed.pass(10, &both)), Some(100));
    assert_eq!(requests(&observed.pass(10, &both[..1])), Some(100));

    let began = observed.session.state.rollout(&service()).expect("it began").began;
    let order = RolloutTransition::Step(2);
    observed.session.apply(rialto_control::state::Action::SteerRollout {
        parent: service(),
        began,
        order,
    });
    let seen = observed.pass(6, &both);
    assert_eq!((requests(&seen), seen.baseline.requests), (Some(10), 200));

    observed.expected.push("gw-2");
    let silent = observed.pass(2, &both).reporting_gap.expect("gw-2 says nothing");
    assert_eq!(silent, "gateway gw-2 of east has not reported its traffic");
}

#[test]
fn a_step_with_little_traffic_counts_beyond_five_minutes() {
    let mut observed = Observed::new("1,100 5m errors<1% p99<200ms");
    let mut seen = observed.pass(4, &[]);
    for _ in 0..100 {
        assert!(matches!(observed.next(&seen), NextAction::Wait(_)));
        observed.pass(6, &[]);
        seen = observed.pass(2, &[("reviews-v3", "1")]);
    }
    assert_eq!(observed.next(&seen), NextAction::Propose(RolloutTransition::Step(2)));
}

#[test]
fn failures_in_the_first_seconds_of_a_step_count() {
    let mut observed = Observed::new("50,100 30s errors<1%");
    observed.pass(2, &[("reviews-v3", "150 errors=30")]);
    let seen = observed.pass(4, &[]);
    let why = "30 of 150 requests failed, against `errors<1%`".into();
    assert_eq!(observed.next(&seen), NextAction::Propose(RolloutTransition::GoBack { why }));
}

#[test]
fn late_reports_of_an_earlier_attempt_do_not_count() {
    let (plan, failing) = ("50,100 30s errors<1%", [("reviews-v3", "150 errors=30")]);
    let mut observed = Observed::new(plan);
    observed.pass(10, &failing);
    let began = observed.session.state.rollout(&service()).expect("it began").began;
    let order = RolloutTransition::GoBack { why: "it fails".into() };
    let parent = service();
    observed.session.apply(rialto_control::state::Action::SteerRollout { parent, began, order });
    observed.session.run(&format!("rollout books/reviews reviews-v3 {plan}"));
    observed.pass(2, &failing);
    let seen = observed.pass(4, &[("reviews-v3", "10")]);
    assert_eq!((seen.canary.requests, seen.canary.errors), (10, 0));
}

#[test]
fn a_long_step_does_not_dilute_a_new_failure() {
    let mut observed = Observed::new("1,100 1h errors<1%");
    observed.pass(60, &[("reviews-v3", "10000")]);
    observed.pass(300, &[("reviews-v3", "10")]);
    let seen = observed.pass(10, &[("reviews-v3", "10 errors=10")]);
    let why = "50 of 1500 requests failed, against `errors<1%`".into();
    assert_eq!(observed.next(&seen), NextAction::Propose(RolloutTransition::GoBack { why }));
}

#[test]
fn pending_requests_count_once_and_only_for_their_own_rollout() {
    let mut observed = Observed::new("1,100 1h errors<1%");
    let seen = observed.pass(20, &[("reviews-v3", "10 waiting:4s=3 waiting:10m=7")]);
    assert_eq!(seen.canary.unanswered.count(), 3);
    assert!(observed.pass(2, &[("reviews-v3", "10")]).canary.unanswered.is_empty());
}
