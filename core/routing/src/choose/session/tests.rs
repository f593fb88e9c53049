use serde_json::{Value, json};

use super::*;
use crate::choose::{self, FlowKind, RouteRequest, RouteTarget, mix};
use crate::testing::world::{World, parse};

fn at(seconds: u64) -> Timestamp {
    Timestamp::from_unix_ms(1_000 * seconds)
}

fn stated(stated: Value) -> SessionPersistence {
    serde_json::from_value(stated).expect("Gateway API's shape")
}

/// The session key, and the token returned to the client, for this request.
fn check(stated: &SessionPersistence, sent: &[(&str, &str)], now_s: u64) -> (u64, Option<String>) {
    let headers: Vec<(&str, &[u8])> = sent.iter().map(|(n, v)| (*n, v.as_bytes())).collect();
    let http = HttpRequest::new("GET", "/", None, &headers);
    let rule = RouteRule { session: Some(stated.clone()), ..RouteRule::default() };
    let session = StickySession::resume_or_start(&rule, &http, at(now_s), 0xab)
        .expect("the rule has sessions");
    let mut answer = HeaderModifier::default();
    session.write_token(&mut answer);
    let reported =
        answer.headers_to_write().next().map(|field| format!("{}: {}", field.name, field.value));
    (session.draw(), reported)
}

#[test]
fn a_client_gets_its_session_token_once() {
    let cookie = stated(json!({}));
    let reported = "set-cookie: rialto-session=00000000000000ab; Path=/; HttpOnly";
    assert_eq!(check(&cookie, &[], 7), (0xab, Some(reported.into())));
    let sent = [("Cookie", "a=b; rialto-session=00000000000000cd")];
    assert_eq!(check(&cookie, &sent, 7), (0xcd, None));
    for other in ["rialto-session=cd", "Rialto-Session=00000000000000cd", "rialto-session="] {
        assert_eq!(check(&cookie, &[("cookie", other)], 7).0, 0xab, "{other}");
    }

    let header = stated(json!({ "type": "Header", "sessionName": "x-session" }));
    assert_eq!(check(&header, &[], 7).1.as_deref(), Some("x-session: 00000000000000ab"));
    assert_eq!(check(&header, &[("X-Session", "00000000000000cd")], 7), (0xcd, None));
}

#[test]
fn a_session_expires_by_absolute_and_idle_timeout() {
    let permanent = json!({ "lifetimeType": "Permanent" });
    let stated = stated(json!({
        "sessionName": "s", "absoluteTimeout": "100s", "idleTimeout": "10s",
        "cookieConfig": permanent,
    }));
    let reported = |token: &str, kept: u64| {
        Some(format!("set-cookie: s={token}; Path=/; Max-Age={kept}; HttpOnly"))
    };
    assert_eq!(check(&stated, &[], 0x10), (0xab, reported("00000000000000ab-10-10", 100)));
    let sent = [("cookie", "s=00000000000000cd-10-20")];
    // Each response refreshes the session's last-use time.
    assert_eq!(check(&stated, &sent, 0x29), (0xcd, reported("00000000000000cd-10-29", 75)));
    assert_eq!(check(&stated, &sent, 0x2a).0, 0xab, "silent for 10 s");
    let sent = [("cookie", "s=00000000000000cd-10-74")];
    assert_eq!(check(&stated, &sent, 0x73).0, 0xcd);
    assert_eq!(check(&stated, &sent, 0x74).0, 0xab, "100 s old");
    let sent = [("cookie", "s=00000000000000cd")];
    assert_eq!(check(&stated, &sent, 0x74).0, 0xab, "of a time without bounds");
}

const SHOP: &str = "own east
    cluster east
    cluster west gateways=west-0@10.2.0.2:7000
    service shop/v1 ports=80/http clusters=east
    service shop/v2 ports=80/http clusters=east
    service shop/cart ports=80/http clusters=east
    endpoint shop/v1 10.1.1.1 80=8080 healthy
    endpoint shop/v1 10.1.1.2 80=8080 healthy
    endpoint shop/v2 10.1.2.1 80=8080 healthy
    route shop/cart http prefix=/other sessions to=shop/v2*1
    route shop/cart http sessions to=shop/v1*1";

fn shop() -> World {
    let mut world = World::from_script(SHOP);
    edit_rules(&mut world, |rules| {
        rules.iter_mut().for_each(|rule| rule.session_secret = Some(SessionSecret([7; 16])));
    });
    world
}

fn edit_rules(world: &mut World, edit: impl FnOnce(&mut Vec<RouteRule>)) {
    let mut entry = world.snapshot.routes.get(&parse::<ServiceName>("shop/cart")).cloned();
    edit(&mut entry.as_mut().expect("a route").rules);
    world.snapshot.insert(rialto_types::snapshot::SnapshotEntry::Route(entry.expect("a route")));
}

fn backend(service: &str, weight: u32) -> WeightedBackend {
    WeightedBackend { service: parse(service), port: None, cluster: None, weight }
}

/// A client that keeps its cookie.
struct Browser {
    draw: u64,
    cookie: String,
}

impl Browser {
    fn many() -> Vec<Self> {
        (0..60).map(|number| Self { draw: mix(number, 9), cookie: String::new() }).collect()
    }

    /// The endpoint or cluster that serves a request.
    fn get(&mut self, world: &World, path: &str) -> String {
        let headers = [("cookie", self.cookie.as_bytes())];
        let http = HttpRequest::new("GET", path, None, &headers);
        let service = parse("shop/cart");
        let changes = choose::route_filters(&world.snapshot, &service, 80, http).expect("a rule");
        self.draw = mix(self.draw, 1);
        let session = changes.session(&http, at(7), self.draw).expect("a session");
        let flow = FlowKind::Http(http);
        let request =
            RouteRequest { service: &service, port: 80, flow, caller: None, excluded: &[] };
        let World { snapshot, table, health, now, .. } = world;
        let choice = choose::choose(snapshot, table, health, &request, *now, session.draw());
        let choice = choice.expect("somebody serves");
        let (cluster, endpoint, name) = match choice.target {
            RouteTarget::Local { endpoint } => {
                (&table.cluster, Some(EndpointId::of(endpoint)), endpoint.ip().to_string())
            }
            RouteTarget::Remote { cluster, .. } => (cluster, None, cluster.to_string()),
        };
        let served = ServedBy { backend: choice.backend, port: choice.port, cluster, endpoint };
        let mut response = HeaderModifier::default();
        session.pinned_to(&served, 80).write_token(&mut response);
        if let Some(header) = response.add.first() {
            self.cookie = header.value.split(';').next().expect("a cookie").to_owned();
        }
        name
    }
}

fn get_all(browsers: &mut [Browser], world: &World, path: &str) -> Vec<String> {
    browsers.iter_mut().map(|browser| browser.get(world, path)).collect()
}

#[test]
fn a_session_sticks_to_its_endpoint_while_it_is_available() {
    let mut world = shop();
    let mut browsers = Browser::many();
    let first = get_all(&mut browsers, &world, "/");
    assert!(first.contains(&"10.1.1.1".into()) && first.contains(&"10.1.1.2".into()));

    world.run("endpoint shop/v1 10.1.1.3 80=8080 healthy");
    world.run("endpoint shop/v1 10.1.1.4 80=8080 healthy");
    assert_eq!(get_all(&mut browsers, &world, "/"), first, "more endpoints");
    assert!(get_all(&mut browsers, &world, "/other").iter().all(|it| it == "10.1.2.1"));
    assert_eq!(get_all(&mut browsers, &world, "/"), first, "another rule with the same name");
    edit_rules(&mut world, |it| {
        it[1].backends = vec![backend("shop/v2", 1), backend("shop/v1", 0)]
    });
    assert_eq!(get_all(&mut browsers, &world, "/"), first, "a weight of 0");

    world.run("endpoint shop/v1 10.1.1.1 80=8080 unhealthy");
    let second = get_all(&mut browsers, &world, "/");
    let moved = first.iter().zip(&second).filter(|(first, second)| first != second);
    assert!(moved.clone().all(|(first, _)| first == "10.1.1.1"));
    let targets: std::collections::BTreeSet<_> = moved.map(|(_, to)| to.as_str()).collect();
    assert_eq!(targets, ["10.1.1.2", "10.1.1.3", "10.1.1.4"].into());
    world.run("endpoint shop/v1 10.1.1.1 80=8080 healthy");
    assert_eq!(get_all(&mut browsers, &world, "/"), second, "the lost endpoint is back");
}

#[test]
fn a_session_leaves_a_backend_that_is_removed_or_cannot_serve() {
    for is_removed in [true, false] {
        let mut world = shop();
        let mut browsers = Browser::many();
        get_all(&mut browsers, &world, "/");
        edit_rules(&mut world, |it| it[1].backends = vec![backend("shop/v2", 1)]);
        if !is_removed {
            edit_rules(&mut world, |it| it[1].backends.push(backend("shop/v1", 0)));
            world.run("endpoint shop/v1 10.1.1.1 80=8080 unhealthy");
            world.run("endpoint shop/v1 10.1.1.2 80=8080 unhealthy");
        }
        assert!(get_all(&mut browsers, &world, "/").iter().all(|it| it == "10.1.2.1"));
    }
}

#[test]
fn a_session_stays_in_the_cluster_to_which_it_failed_over() {
    let mut world = shop();
    let mut browsers = Browser::many();
    world.run("service shop/v1 ports=80/http clusters=west");
    assert_eq!(browsers[0].get(&world, "/"), "west");
    world.run("service shop/v1 ports=80/http clusters=east,west");
    assert_eq!(browsers[0].get(&world, "/"), "west");
    assert_ne!(browsers[1].get(&world, "/"), "west");
}

#[test]
fn a_token_hides_its_endpoint_and_cannot_be_altered() {
    let world = shop();
    let mut browsers = Browser::many();
    get_all(&mut browsers, &world, "/other");
    let text = |browser: &Browser| browser.cookie.replace("rialto-session=", "");
    let ends: std::collections::BTreeSet<_> =
        browsers.iter().map(|it| it.cookie[it.cookie.len() - 14..].to_owned()).collect();
    assert_eq!(ends.len(), browsers.len(), "sessions at one endpoint have nothing in common");

    let text = text(&browsers[0]);
    let secret = Some(SessionSecret([7; 16]));
    assert_eq!(SessionToken::decode(&text, secret).expect("authentic").pins().len(), 1);
    assert_eq!(SessionToken::decode(&text, Some(SessionSecret([8; 16]))), None);
    for at in 0..text.len() {
        let other = if &text[at..=at] == "0" { "1" } else { "0" };
        let altered = format!("{}{other}{}", &text[..at], &text[at + 1..]);
        assert_eq!(SessionToken::decode(&altered, secret), None, "{altered}");
        let cut = SessionToken::decode(&text[..at], secret);
        assert!(cut.is_none_or(|token| token.pins().is_empty()));
    }
}

#[test]
fn a_response_that_names_no_endpoint_keeps_the_pin() {
    let world = shop();
    let mut browsers = Browser::many();
    browsers[0].get(&world, "/");
    let headers = [("cookie", browsers[0].cookie.as_bytes())];
    let http = HttpRequest::new("GET", "/", None, &headers);
    let changes =
        choose::route_filters(&world.snapshot, &parse("shop/cart"), 80, http).expect("a rule");
    let session = changes.session(&http, at(8), 1).expect("a session");
    let backend = &parse("shop/v1");
    let served = ServedBy { backend, port: 80, cluster: &parse("east"), endpoint: None };
    let mut response = HeaderModifier::default();
    session.pinned_to(&served, 80).write_token(&mut response);
    assert_eq!(response, HeaderModifier::default());
}

#[test]
fn a_rollback_releases_only_the_sessions_that_its_target_had() {
    for (cluster, is_released) in [(None, true), (Some("east"), true), (Some("west"), false)] {
        let mut world = shop();
        let mut browsers = Browser::many();
        get_all(&mut browsers, &world, "/");
        let (service, cluster) = (parse("shop/v1"), cluster.map(parse));
        let target =
            rialto_types::snapshot::RolledBack { service, cluster, revision: parse("1.9") };
        edit_rules(&mut world, |it| {
            it[1].backends = vec![backend("shop/v2", 1), backend("shop/v1", 0)];
            it[1].rolled_back = vec![target];
        });
        let served = get_all(&mut browsers, &world, "/");
        assert!(served.iter().all(|it| (it == "10.1.2.1") == is_released), "{served:?}");

        // It keeps the sessions that it gets later.
        let weights = |v1, v2| vec![backend("shop/v1", v1), backend("shop/v2", v2)];
        let mut later = Browser::many();
        edit_rules(&mut world, |it| it[1].backends = weights(1, 0));
        let placed = get_all(&mut later, &world, "/");
        edit_rules(&mut world, |it| it[1].backends = weights(0, 1));
        assert_eq!(get_all(&mut later, &world, "/"), placed);
    }
}
