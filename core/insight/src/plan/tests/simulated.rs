//! Compares predictions with a simulation of random federations.
//!
//! ```text
//!  simulated requests ──▶ metrics ──▶ plan or rehearsal ──┐
//!  the change or the outage ──▶ simulated requests again ─┴─▶ the same rates?
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use proptest::test_runner::RngSeed;
use rialto_routing::authorize::CallerInfo;
use rialto_routing::choose::mix;
use rialto_routing::testing::world::parse;
use rialto_types::api::plan::{DenialExtent, Impact, RateChange};
use rialto_types::error::Code;
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::traffic::TrafficKey;

use super::fixture::{PlanFixture, SPAN_SECONDS, identity, render};

mod gateways;

use gateways::{Endpoints, Gateways};

const CLUSTERS: &[&str] = &["a", "b", "c", "d"];
const SERVICES: &[&str] = &["web", "v1", "v2"];
/// The callers' cluster and account, and the service that they dial.
const CALLERS: &[(&str, &str, &str)] = &[
    ("a", "cart", "web"),
    ("a", "mail", "web"),
    ("b", "cart", "web"),
    ("c", "mail", "web"),
    ("c", "cart", "v1"),
];
/// Requests per second of each caller.
const RATE: u64 = 300;
/// Fills the capacities' bursts before counting starts.
const WARM_UP_MS: u64 = 900;
/// In requests per second: five standard deviations of a flow with two callers.
const TOLERANCE: f64 = 30.0;

#[derive(Debug, Clone)]
enum Event {
    Change(Vec<String>),
    Outage(Vec<&'static str>),
}

/// How often each of [`CALLERS`] had each result.
type Results = Vec<BTreeMap<Result<(ServiceName, ClusterName), Code>, u64>>;

proptest! {
    #![proptest_config(config())]

    #[test]
    fn a_prediction_matches_what_the_gateways_then_do(
        endpoints in endpoints(),
        setup in prop::collection::vec(command(), 0..6),
        event in event(),
    ) {
        let mut fixture = federation(&endpoints, &setup);
        let first = Gateways::new(&fixture.session.state, &endpoints);
        let before = simulate(&first);
        report_traffic(&mut fixture, &before);
        let (impact, lost) = match &event {
            Event::Change(commands) => {
                let commands: Vec<&str> = commands.iter().map(String::as_str).collect();
                (fixture.plan_and_apply(&commands), &[][..])
            }
            Event::Outage(lost) => (fixture.rehearse(lost), &lost[..]),
        };
        let mut gateways = Gateways::new(&fixture.session.state, &endpoints);
        lost.iter().for_each(|cluster| gateways.kill(cluster));
        let after = simulate(&gateways);
        let mut differences = verdict_differences(&impact, &before, &after);
        // Whose requests a full cluster rejects depends on the order in which they arrive, so only
        // the total is predicted exactly.
        if first.has_overflowed.get() || gateways.has_overflowed.get() {
            differences.extend(unserved_difference(&impact, &before, &after));
        } else {
            differences.extend(rate_differences(&impact, &before, &after));
        }
        prop_assert!(differences.is_empty(), "{:#?}\n{}\n{:?}", differences, render(&impact), after);
    }
}

/// The comparison is statistical, so the gate uses a fixed seed. `PROPTEST_CASES` and
/// `PROPTEST_RNG_SEED` explore further.
fn config() -> ProptestConfig {
    let cases = ProptestConfig::with_cases(20);
    ProptestConfig { max_shrink_iters: 32, rng_seed: RngSeed::Fixed(1), ..cases }
}

fn endpoints() -> impl Strategy<Value = Endpoints> {
    let counts = prop_oneof![3 => Just((3, 3)), 2 => (0u8..=5, 1u8..=5)];
    let counts = counts.prop_map(|(healthy, total): (u8, u8)| (healthy.min(total), total));
    let all = prop::collection::vec(prop::option::weighted(0.6, counts), 12);
    (all, any::<bool>()).prop_map(|(mut all, is_all_or_nothing)| {
        for (healthy, total) in all.iter_mut().flatten().filter(|_| is_all_or_nothing) {
            *healthy = if *healthy == 0 { 0 } else { *total };
        }
        let places = CLUSTERS.iter().flat_map(|at| SERVICES.iter().map(move |it| (*at, *it)));
        places.zip(all).filter_map(|(place, counts)| Some((place, counts?))).collect()
    })
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        2 => prop::collection::vec(command(), 1..4).prop_map(Event::Change),
        1 => subsequence(CLUSTERS, 1..3).prop_map(Event::Outage),
    ]
}

fn command() -> impl Strategy<Value = String> {
    let put = |kind: &str, service: &str, fields: String| {
        format!(r#"put {kind} shop/{service} {{"targetRefs": [@{service}], {fields}}}"#)
    };
    let (cluster, service) = (|| select(CLUSTERS), || select(SERVICES));
    let order = subsequence(CLUSTERS, 0..4).prop_shuffle();
    let access = [
        r#""ALLOW", "rules": [{"from": [{"identities": ["spiffe://*/ns/shop/sa/cart"]}]}]"#,
        r#""DENY", "rules": [{"from": [{"clusters": ["a"]}]}]"#,
        r#""DENY", "rules": [{"to": [{"methods": ["POST"]}]}]"#,
    ];
    let kinds = &["HTTPRoute", "FailoverPolicy", "AccessPolicy", "TrafficPolicy"][..];
    prop_oneof![
        cluster().prop_map(|it| format!("drain {it}")),
        cluster().prop_map(|it| format!(r#"put Cluster {it} {{"region": "eu"}}"#)),
        (service(), order, 100..200).prop_map(move |(it, order, percent)| {
            let fields = format!(r#""order": {order:?}, "overprovisioningPercent": {percent}"#);
            put("FailoverPolicy", it, fields)
        }),
        (0..4, 0..4, 0..4, cluster()).prop_map(|(v1, v2, own, cluster)| {
            let own = format!(
                r#"{{"group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": "web",
                     "cluster": "{cluster}", "weight": {own}}}"#
            );
            let rules = format!(r#"[{{"backendRefs": [@v1*{v1}, @v2*{v2}, {own}]}}]"#);
            format!(r#"put HTTPRoute shop/web {{"parentRefs": [@web], "rules": {rules}}}"#)
        }),
        (service(), select(access.to_vec())).prop_map(move |(it, rules)| put(
            "AccessPolicy",
            it,
            format!(r#""action": {rules}"#)
        )),
        (service(), subsequence(CLUSTERS, 1..=4), 100..700).prop_map(
            move |(it, clusters, rate)| {
                let of =
                    |cluster: &&str| format!(r#""{cluster}": {{"requestsPerSecond": {rate}}}"#);
                let capacities = clusters.iter().map(of).collect::<Vec<_>>().join(", ");
                put("TrafficPolicy", it, format!(r#""capacity": {{{capacities}}}"#))
            }
        ),
        Just(put("TrafficPolicy", "web", r#""fallback": {"backendRef": @v2}"#.into())),
        (select(kinds), service()).prop_map(|(kind, it)| format!("delete {kind} shop/{it}")),
    ]
}

fn federation(endpoints: &Endpoints, setup: &[String]) -> PlanFixture {
    let mut fixture = PlanFixture::default();
    fixture.run("bootstrap 1 simulated");
    for (at, cluster) in CLUSTERS.iter().enumerate() {
        let (mut services, mut health) = (String::new(), String::new());
        for ((_, name), (healthy, total)) in endpoints.iter().filter(|(it, _)| it.0 == *cluster) {
            services += &format!(" service shop/{name} http:80 exported");
            health += &format!(" shop/{name}:80={healthy}/{total}");
        }
        fixture.run(&format!("put Cluster {cluster} {{}}"));
        fixture.run(&format!("report {cluster} 1.1 gateway gw 192.0.2.{at}:9443{services}"));
        fixture.run(&format!("agent {cluster} connected{health}"));
    }
    for command in setup {
        fixture.run(command);
    }
    fixture
}

fn caller_and_service(at: usize) -> (CallerInfo, ServiceName) {
    let (cluster, account, service) = CALLERS[at];
    let identity = Some(identity(cluster, &format!("shop/{account}")));
    let caller =
        CallerInfo { identity, cluster: parse(cluster), address: None, has_certificate: true };
    (caller, parse(&format!("shop/{service}")))
}

/// Callers take turns in an order that changes, so that none is always first at a full cluster.
fn simulate(gateways: &Gateways) -> Results {
    let callers: Vec<_> = (0..CALLERS.len()).map(caller_and_service).collect();
    let mut results: Results = vec![BTreeMap::new(); callers.len()];
    let warm_up = RATE * WARM_UP_MS / 1_000;
    for tick in 0..warm_up + RATE * SPAN_SECONDS {
        let draw = |at: usize| mix(mix(tick, 7), at as u64);
        let mut order: Vec<usize> = (0..callers.len()).collect();
        order.sort_by_key(|at| mix(draw(*at), 9));
        for at in order.into_iter().filter(|at| gateways.is_running(&callers[*at].0.cluster)) {
            let (caller, service) = &callers[at];
            let time = Duration::from_micros(tick * 1_000_000 / RATE);
            let result = gateways.request(caller, service, (time, draw(at)));
            if tick >= warm_up {
                *results[at].entry(result).or_default() += 1;
            }
        }
    }
    results
}

fn report_traffic(fixture: &mut PlanFixture, results: &Results) {
    for (at, results) in results.iter().enumerate() {
        let (caller, service) = caller_and_service(at);
        for (result, count) in results {
            let (backend, cluster) = result.clone().ok().unzip();
            let key = TrafficKey {
                service: service.clone(),
                backend,
                cluster,
                caller: caller.identity.clone(),
            };
            *fixture.traffic.entry(caller.cluster.clone()).or_default().entry(key).or_default() +=
                count;
        }
    }
}

/// A flow's service and source, and its destination; `None` stands for unserved calls.
type FlowKey = (ServiceName, ClusterName, Option<(ServiceName, ClusterName)>);

fn rates(before: &Results, after: &Results) -> BTreeMap<FlowKey, RateChange> {
    let mut rates: BTreeMap<FlowKey, RateChange> = BTreeMap::new();
    // The callers of a lost cluster have no results afterwards, and no moves.
    for at in (0..CALLERS.len()).filter(|at| !after[*at].is_empty()) {
        let (caller, service) = caller_and_service(at);
        let key = |result: &Result<_, Code>| {
            (service.clone(), caller.cluster.clone(), result.clone().ok())
        };
        for (result, count) in &before[at] {
            rates.entry(key(result)).or_default().before += *count as f64 / SPAN_SECONDS as f64;
        }
        for (result, count) in &after[at] {
            rates.entry(key(result)).or_default().after += *count as f64 / SPAN_SECONDS as f64;
        }
    }
    rates
}

fn unserved_difference(impact: &Impact, before: &Results, after: &Results) -> Option<String> {
    let growth = |rates: RateChange| rates.after - rates.before;
    let unserved = rates(before, after).into_iter().filter(|(key, _)| key.2.is_none());
    let simulated: f64 = unserved.map(|(_, rates)| growth(rates)).sum();
    let predicted: f64 = impact.moves.iter().map(|it| growth(it.unserved)).sum();
    let text = format!("unserved calls grow by {simulated}, not by {predicted}");
    ((simulated - predicted).abs() > 2.0 * TOLERANCE).then_some(text)
}

fn rate_differences(impact: &Impact, before: &Results, after: &Results) -> Vec<String> {
    let mut found = Vec::new();
    let mut simulated = rates(before, after);
    let mut predicted: BTreeMap<FlowKey, RateChange> = BTreeMap::new();
    for it in &impact.moves {
        let key = |to| (it.service.clone(), it.from.clone(), to);
        predicted.insert(key(None), it.unserved);
        for to in &it.destinations {
            let place = (to.backend.clone(), to.cluster.clone());
            predicted.insert(key(Some(place)), to.requests_per_second);
        }
    }
    for key in predicted.keys() {
        simulated.entry(key.clone()).or_default();
    }
    for (key, actual) in &simulated {
        let is_listed = impact.moves.iter().any(|it| it.service == key.0 && it.from == key.1);
        let error = match is_listed {
            true => {
                let expected = predicted.get(key).copied().unwrap_or_default();
                (expected.before - actual.before).abs().max((expected.after - actual.after).abs())
            }
            false => (actual.after - actual.before).abs(),
        };
        if error > TOLERANCE {
            found.push(format!("{key:?}: simulated {actual:?}"));
        }
    }
    found
}

/// Checks the stranded services and the denied callers.
fn verdict_differences(impact: &Impact, before: &Results, after: &Results) -> Vec<String> {
    let mut found = Vec::new();
    for stranded in &impact.stranded {
        let mut served = after.iter().flat_map(BTreeMap::keys).flatten();
        if served.any(|(backend, _)| *backend == stranded.service) {
            found.push(format!("{} is still served", stranded.service));
        }
    }
    for at in 0..CALLERS.len() {
        let (caller, service) = caller_and_service(at);
        let mut denials = impact.denials.iter();
        let denial =
            denials.find(|it| it.service == service && it.caller.identity == caller.identity);
        let is_denied = |results: &Results| results[at].contains_key(&Err(Code::AccessDenied));
        let is_served = |results: &Results| results[at].keys().any(Result::is_ok);
        let is_wrong = match denial.map(|denial| denial.extent) {
            None => is_served(before) && !is_denied(before) && is_denied(after),
            Some(DenialExtent::All) => is_served(after),
            Some(DenialExtent::Some) => false,
        };
        if is_wrong {
            found.push(format!("{caller} calling {service}: predicted {denial:?}"));
        }
    }
    found
}
