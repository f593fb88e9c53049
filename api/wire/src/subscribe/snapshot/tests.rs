//! Loads gateway data directories of every format from `testdata/format-N`. Format 1 is the first
//! release's, 2 adds deltas, 3 service accounts with a dot, 4 HTTP/2 ports, and 5 UDP ports and
//! traffic policies.

use std::path::Path;

use expect_test::{Expect, expect};
use rialto_types::resource::service::AppProtocol;

use super::super::DiskCache;
use super::*;
use crate::grpc::Table;

/// The state that a component starts with when it finds this directory.
fn served(format: &str) -> (Revision, AssembledSnapshot) {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata").join(format);
    let table = DiskCache::new(&dir, "local").load().remove(0);
    Table::decode(table.as_slice()).expect("a table").to_table().expect("of a form that is known");
    let kept = Journal::new(&dir, "snapshot").load().remove(0);
    let whole = Delta::decode(kept.base.as_slice()).expect("a snapshot").revision;
    (whole.expect("stated").into(), replay(&kept, Assembler::default()).expect("a snapshot").1)
}

/// The entry names, below the revisions of the full document without and with its deltas.
fn check(format: &str, expected: &Expect) {
    let (whole, AssembledSnapshot { snapshot, unreadable, .. }) = served(format);
    assert_eq!(unreadable, Vec::<String>::new());
    let names = snapshot.entries().into_iter().map(|entry| format!("{}\n", entry.name()));
    expected.assert_eq(&format!("{whole} {}\n{}", snapshot.revision, names.collect::<String>()));
}

#[test]
fn a_cache_from_the_first_release_is_served() {
    check(
        "format-1",
        &expect![[r#"
        1.21 1.21
        cluster/east
        cluster/west
        names
        service/books/aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa-bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb
        service/books/db
        service/books/dual
        service/books/mail
        service/books/near
        service/books/node
        service/books/pair
        service/books/pipe
        service/books/union
        service/books/web
        service/books/web2
        service/books/web6
        service/books/ws
        route/books/web
        access/books/web
    "#]],
    );
}

#[test]
fn a_cache_with_deltas_is_served_with_them_applied() {
    check(
        "format-2",
        &expect![[r#"
        1.28 1.47
        cluster/east
        cluster/vms
        cluster/west
        names
        service/books/details
        service/books/productpage
        service/books/ratings
        service/books/reviews
        service/books/reviews-v1
        service/books/reviews-v2
        service/books/reviews-v3
        route/books/reviews
        access/books/reviews
    "#]],
    );
}

#[test]
fn a_cache_with_a_dotted_service_account_is_served() {
    check(
        "format-3",
        &expect![[r#"
        1.27 1.35
        cluster/east
        cluster/vms
        cluster/west
        names
        service/books/details
        service/books/productpage
        service/books/ratings
        service/books/reviews
        service/books/reviews-v1
        service/books/reviews-v2
        service/books/reviews-v3
        route/books/reviews
        access/books/ratings
    "#]],
    );
}

#[test]
fn a_cache_with_an_http2_port_is_served() {
    check(
        "format-4",
        &expect![[r#"
        1.27 1.34
        cluster/east
        cluster/vms
        cluster/west
        names
        service/books/details
        service/books/productpage
        service/books/ratings
        service/books/reviews
        service/books/reviews-v1
        service/books/reviews-v2
        service/books/reviews-v3
        service/books/stock
        route/books/reviews
    "#]],
    );
    let (_, AssembledSnapshot { snapshot, .. }) = served("format-4");
    let stock = snapshot.services.get(&"books/stock".parse().expect("a name")).expect("kept");
    assert_eq!(stock.ports[0].app_protocol, AppProtocol::Http2);
}

#[test]
fn a_cache_with_udp_ports_and_traffic_policies_is_served() {
    check(
        "format-5",
        &expect![[r#"
        1.27 1.43
        cluster/east
        cluster/vms
        cluster/west
        names
        service/books/details
        service/books/productpage
        service/books/ratings
        service/books/reviews
        service/books/reviews-v1
        service/books/reviews-v2
        service/books/reviews-v3
        service/books/stock
        route/books/details
        route/books/reviews
        route/books/stock
        traffic/books/details
        traffic/books/reviews
    "#]],
    );
    let (_, AssembledSnapshot { snapshot, .. }) = served("format-5");
    let details = "books/details".parse().expect("a name");
    assert_eq!(snapshot.services.get(&details).expect("kept").udp_ports.len(), 1);
    assert!(snapshot.traffic.get(&details).expect("kept").limits.is_some());
}

#[test]
fn a_cache_with_more_traffic_policy_sections_is_served() {
    check(
        "format-6",
        &expect![[r#"
        1.28 1.36
        cluster/east
        cluster/vms
        cluster/west
        names
        service/books/details
        service/books/productpage
        service/books/ratings
        service/books/reviews
        service/books/reviews-v1
        service/books/reviews-v2
        service/books/reviews-v3
        service/books/stock
        route/books/reviews
        traffic/books/details
        traffic/books/reviews
    "#]],
    );
    let (_, AssembledSnapshot { snapshot, .. }) = served("format-6");
    let entry = |service: &str| snapshot.traffic.get(&service.parse().expect("a name"));
    let reviews = entry("books/reviews").expect("kept");
    assert!(reviews.balancing.is_some() && reviews.capacity.is_some());
    let details = entry("books/details").expect("kept");
    assert!(details.adaptive.is_some() && details.importance.is_some());
}

#[test]
fn a_cache_with_a_load_based_rate_limit_is_served() {
    check(
        "format-7",
        &expect![[r#"
        1.28 1.35
        cluster/east
        cluster/vms
        cluster/west
        names
        service/books/details
        service/books/productpage
        service/books/ratings
        service/books/reviews
        service/books/reviews-v1
        service/books/reviews-v2
        service/books/reviews-v3
        service/books/stock
        route/books/reviews
        traffic/books/details
        traffic/books/ratings
        owners
    "#]],
    );
    let (_, AssembledSnapshot { snapshot, .. }) = served("format-7");
    let details = snapshot.traffic.get(&"books/details".parse().expect("a name")).expect("kept");
    assert!(details.limits.as_ref().expect("kept").value[0].above.is_some());
    assert_eq!(details.importance.as_ref().expect("kept").value[0].headers.len(), 1);
    assert!(snapshot.owners.is_some());
}

#[test]
fn a_cache_with_a_session_secret_is_served() {
    check(
        "format-8",
        &expect![[r#"
        1.8 1.25
        cluster/east
        names
        service/books/cart
        service/books/details
        service/books/details-v2
        service/books/reviews
        service/books/reviews-v2
        route/books/cart
        route/books/details
        route/books/reviews
    "#]],
    );
    let (_, AssembledSnapshot { snapshot, .. }) = served("format-8");
    let rules = |service: &str| {
        &snapshot.routes.get(&service.parse().expect("a name")).expect("kept").rules
    };
    assert!(rules("books/cart").iter().any(|rule| rule.session_secret.is_some()));
    assert_eq!(rules("books/reviews").len(), 3, "one each for HTTP, TCP and UDP");
}

#[test]
fn a_cache_with_the_policies_of_an_unexported_service_is_served() {
    let (_, AssembledSnapshot { snapshot, unreadable, .. }) = served("format-9");
    assert_eq!(unreadable, Vec::<String>::new());
    let web = &"alpha/web".parse().expect("a name");
    assert!(snapshot.traffic.get(web).expect("a limit").covers_edges);
    assert!(snapshot.access.contains_key(web) && !snapshot.services.contains_key(web));
    assert!(snapshot.routes.values().any(|route| !route.rules[0].rolled_back.is_empty()));
    assert!(snapshot.owners.is_some_and(|owners| !owners.guarded.is_empty()));
}
