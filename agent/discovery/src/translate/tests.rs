use std::time::{Duration, Instant};

use expect_test::expect;

use super::*;
use crate::adapter::Continuity;
use crate::memory::SourceMemory;

/// Each line is `SERVICE PORT KEY=VALUE...`, and is registered after the lines above it.
/// A line `-` deregisters the oldest instance. One that ends in `+` is listed only with the next.
fn translated(config: &str, lines: &str) -> String {
    let config = format!("{{name: consul, namespace: shop, {config}}}");
    let config: SourceConfig = serde_saphyr::from_str(&config).expect("a source");
    let mut memory = SourceMemory::new(KnownInstances::default(), Duration::ZERO);
    let mut instances = Vec::new();
    for line in lines.lines() {
        let words: Vec<&str> = line.split_whitespace().collect();
        let pairs = words.iter().filter_map(|word| word.split_once('='));
        if words == ["-"] {
            instances.remove(0);
        } else {
            instances.push(Instance {
                service: words[0].into(),
                host: "10.0.0.1".into(),
                port: words[1].parse().expect("a port"),
                metadata: pairs.map(|(key, value)| (key.into(), value.into())).collect(),
                ..Instance::default()
            });
        }
        if !line.ends_with('+') {
            memory.handle_listing(instances.clone(), Continuity::Unbroken, Instant::now());
            translate(&config, memory.known_mut());
        }
    }
    let (services, problems) = translate(&config, memory.known_mut());
    let services = services.iter().map(|it| {
        let SourceService { name, origin, port, is_exported, .. } = it;
        let protocol = it.protocol.as_str();
        format!("{name}:{port} {protocol} export={is_exported} {origin} {:?}", origin.metadata)
    });
    services.chain(problems).map(|line| line + "\n").collect()
}

#[test]
fn names_become_labels() {
    let names = ["ORDER_SERVICE", "com.acme.Greeter", "-a__b-", "заказ"].map(to_label);
    assert_eq!(names, ["order-service", "com-acme-greeter", "a-b", ""]);
}

#[test]
fn a_listed_name_matches_in_another_case() {
    let shown = translated("export: All, services: {ORDERS: {export: false}}", "orders 80");
    assert!(shown.starts_with("shop/orders:80 tcp export=false"), "{shown}");
}

#[test]
fn too_much_metadata_spoils_no_other_service() {
    let lines = format!("a 80 version={}\nb 80", "1".repeat(limits::METADATA_BYTES_MAX));
    let shown = translated("exportMetadata: [version]", &lines);
    assert!(shown.starts_with("shop/b:80") && shown.contains("`a`: its exported"), "{shown}");
}

#[test]
fn the_configuration_wins_over_metadata_and_the_older_service_is_first() {
    let config = "protocol: http, otherNamespaces: [books], exportMetadata: [version], services: \
                  {Z: {name: z2, port: 80, export: false}}";
    let lines = "order_service 8080 rialto-export=true version=2 password=x
                 ORDER-SERVICE 8080 rialto-protocol=grpc rialto-port=90
                 reviews 9080 rialto-namespace=books
                 Z 7000 rialto-export=true rialto-port=81";
    expect![[r#"
        shop/z2:80 http export=false `Z` in source consul {}
        shop/order-service:8080 http export=true `order_service` in source consul {"version": "2"}
        shop/order-service:90 http2 export=false `ORDER-SERVICE` in source consul {}
        books/reviews:9080 http export=false `reviews` in source consul {}
    "#]]
    .assert_eq(&translated(config, lines));
}

#[test]
fn a_bad_instance_spoils_no_other() {
    let lines =
        "a 0\na 80 rialto-port=x\n___ 80\nb 80 rialto-namespace=bank\nc 80 rialto-export=true";
    expect![[r#"
        shop/a:80 tcp export=false `a` in source consul {}
        shop/c:80 tcp export=false `c` in source consul {}
        `___`: its name gives no label of 1 to 63 characters; name it under `services`
        `a`: `10.0.0.1` has no port
        `a`: `rialto-port` is `x`, expected a port, 1 to 65535
        `b`: `rialto-namespace` is `bank`, expected the source's `namespace` or one of its `otherNamespaces`
    "#]]
    .assert_eq(&translated("export: Listed", lines));
}

#[test]
fn a_service_moves_only_when_every_instance_names_the_new_namespace() {
    for (lines, expected) in [
        ("a 80 PAY EXPORT; a 81", "pay/a:80 tcp export=true"),
        ("a 80 PAY EXPORT +; a 81 +; a 82", "pay/a:80 tcp export=true"),
        ("a 80 PAY; a 81 EXPORT; a 82 EXPORT; -", "pay/a:80 tcp export=true"),
        ("a 80 PAY; -; a 80 EXPORT", "pay/a:80 tcp export=true"),
        ("a 80 PAY; a 81 SHOP EXPORT; a 82 SHOP", "pay/a:80 tcp export=false"),
        ("a 80; a 81 PAY EXPORT; a 82 PAY", "shop/a:80 tcp export=false"),
        ("a 80 PAY; a 81 SHOP; -", "shop/a:80"),
        ("a 80 PAY EXPORT +; a 81 EXPORT", "`a`: it is left out"),
        ("a 80 rialto-port=90 rialto-protocol=http; a 81", "shop/a:90 http"),
        ("a 80; a 81 rialto-port=90 rialto-protocol=http", "shop/a:80 tcp"),
    ] {
        let full = lines
            .replace(';', "\n")
            .replace("PAY", "rialto-namespace=pay")
            .replace("SHOP", "rialto-namespace=shop")
            .replace("EXPORT", "rialto-export=true");
        let text = translated("otherNamespaces: [pay]", &full);
        assert!(text.starts_with(expected), "{lines}: {text}");
    }
}

#[test]
fn a_listing_of_an_earlier_release_keeps_the_namespace_of_its_majority() {
    let config = "{name: consul, namespace: shop, otherNamespaces: [pay]}";
    let config: SourceConfig = serde_saphyr::from_str(config).expect("a source");
    let stored = "services: {a: {order: 0, port: 80}}\ninstances:
- {service: a, port: 80}
- {service: a, port: 81, metadata: {rialto-namespace: pay}}
- {service: a, port: 82, metadata: {rialto-namespace: pay}}";
    let mut known = serde_saphyr::from_str(stored).expect("a listing");
    let service = translate(&config, &mut known).0.remove(0);
    assert_eq!((service.name.to_string().as_str(), service.endpoints.len()), ("pay/a", 3));
}

#[test]
fn an_instance_of_another_namespace_is_left_out_only_after_the_upgrade() {
    let config = "{name: consul, namespace: shop, otherNamespaces: [pay]}";
    let config: SourceConfig = serde_saphyr::from_str(config).expect("a source");
    let stored = "services: {a: {order: 0, port: 80}}\ninstances:
- {service: a, port: 80}
- {service: a, port: 81, metadata: {rialto-namespace: pay}}";
    let mut known = serde_saphyr::from_str(stored).expect("a listing");
    let (services, problems) = translate(&config, &mut known);
    assert_eq!(services[0].endpoints.len(), 2);
    assert!(problems.concat().contains("no calls after `rialto upgrade finish`"), "{problems:?}");
    known.is_upgrading = false;
    assert_eq!(translate(&config, &mut known).0[0].endpoints.len(), 1);
}

#[test]
fn the_metadata_of_a_source_is_limited_and_exports_come_first() {
    let large = "x".repeat(60_000);
    let lines: Vec<String> = (0..20).map(|at| format!("a{at} 80 big={large}")).collect();
    let lines = format!("{}\nz 80 rialto-export=true big={large}", lines.join("\n"));
    let text = translated("exportMetadata: [big]", &lines);
    assert_eq!((text.matches("shop/").count(), text.matches("exceeds").count()), (17, 4));
    assert!(text.contains("shop/z:80"));
}

#[test]
fn marks_are_read_in_any_case_and_an_unknown_one_is_reported() {
    expect![[r#"
        shop/a:80 http export=true `a` in source consul {}
        shop/b:80 tcp export=false `b` in source consul {}
        `b`: `rialto-export` is `yes`, expected true or false
    "#]]
    .assert_eq(&translated(
        "",
        "a 80 Rialto-Export=True RIALTO-PROTOCOL=HTTP\nb 80 rialto-export=yes",
    ));
}

#[test]
fn instances_with_different_interfaces_and_unused_settings_are_reported() {
    let config = "{name: zk, namespace: shop, services: {GREETER: {}, greter: {}}}";
    let config: SourceConfig = serde_saphyr::from_str(config).expect("a source");
    let instance = |port: u16, interface: &str| Instance {
        service: "greeter".into(),
        host: "10.0.0.1".into(),
        port,
        exported_metadata: [(interface.into(), String::new())].into(),
        ..Instance::default()
    };
    let mut memory = SourceMemory::new(KnownInstances::default(), Duration::ZERO);
    let instances = vec![instance(1, "v1"), instance(2, "v1"), instance(3, "v2")];
    memory.handle_listing(instances, Continuity::Unbroken, Instant::now());
    let (_, problems) = translate(&config, memory.known_mut());
    assert!(problems.concat().contains("`10.0.0.1:1` and `10.0.0.1:3` differ"), "{problems:?}");
    assert_eq!(unmatched_settings(&config, memory.known()), ["`greter`"]);
}

#[test]
fn instances_are_selected_by_tags_and_by_their_export_mark() {
    let instance = |port, tag: &str, export: &str| Instance {
        service: "db".into(),
        port,
        tags: vec![tag.into()],
        metadata: [(EXPORT_KEY.into(), export.into())].into(),
        ..Instance::default()
    };
    let all = [
        instance(1, "Primary", "true"),
        instance(2, "replica", "false"),
        instance(3, "canary", "true"),
    ];
    for (config, expected) in [
        ("", &[1, 3][..]),
        ("export: All", &[1, 2, 3]),
        ("export: All, excludeTags: [canary]", &[1, 2]),
        ("services: {db: {tags: [primary]}}", &[1]),
        ("services: {db: {tags: [primary, canary]}}", &[]),
    ] {
        let text = format!("{{name: consul, namespace: shop, {config}}}");
        let mut memory = SourceMemory::new(KnownInstances::default(), Duration::ZERO);
        memory.handle_listing(all.to_vec(), Continuity::Unbroken, Instant::now());
        let (services, problems) =
            translate(&serde_saphyr::from_str(&text).expect("valid"), memory.known_mut());
        let ports: Vec<u16> =
            services.iter().flat_map(|it| &it.endpoints).map(|it| it.port).collect();
        assert_eq!(ports, expected, "{config}");
        assert_eq!(problems.is_empty(), !expected.is_empty(), "{problems:?}");
    }
}
