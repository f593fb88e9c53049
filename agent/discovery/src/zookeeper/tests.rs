//! `testdata/zookeeper/nodes.txt` has nodes of Spring Cloud 2025.0.0 and Dubbo 3.3.6, one path and
//! its data on each line. `Greeter_App` registers in both of Dubbo's ways, `by-app` by application.

use expect_test::expect;
use rialto_types::resource::service::AppProtocol;
use serde_json::{Value, json};

use super::ZookeeperConfig;
use super::layout::{Directory, Layout, Node, Payload};
use super::listing::Nodes;
use crate::adapter::{Instance, Listing, PublishedService, Record};
use crate::dubbo::node_name;
use crate::spring_cloud::example;

const CAPTURED: &str = include_str!("../../testdata/zookeeper/nodes.txt");

fn layout() -> Layout {
    Layout::new("/services", "/dubbo", Payload::SpringCloud).expect("valid")
}

fn nodes(text: &str) -> Vec<Node> {
    let lines = text.lines().map(|line| line.split_once(' ').unwrap_or((line, "")));
    let read =
        |(path, data): (&str, &str)| Some(layout().directory_of(path)?.read(path, data.as_bytes()));
    lines.filter_map(read).collect()
}

fn listing(text: &str) -> Listing {
    Nodes::new(&nodes(text)).into_listing()
}

fn without(word: &str) -> String {
    CAPTURED.lines().filter(|line| !line.contains(word)).map(|line| format!("{line}\n")).collect()
}

fn provider(url: &str) -> String {
    format!("/dubbo/a.B/providers/{}\n", node_name(url))
}

fn read_back(records: &[Record]) -> Vec<Instance> {
    let lines = records.iter().map(|record| format!("{} {}\n", record.id, record.content));
    listing(&lines.collect::<String>()).instances
}

#[test]
fn each_application_is_one_service_with_its_interfaces() {
    let read = listing(CAPTURED);
    let mut shown = String::new();
    for Instance { service, host, port, protocol, exported_metadata, .. } in &read.instances {
        shown += &format!("{service} {host}:{port} {protocol:?}\n");
        let mut urls: Vec<_> = exported_metadata.values().map(|url| format!("  {url}\n")).collect();
        urls.sort();
        shown += &urls.concat().replace("prefer.serialization=hessian2,fastjson2", "…");
    }
    expect![[r#"
        stock 10.0.0.2:8082 None
        Greeter_App 10.0.0.2:20880 Some(Tcp)
          dubbo:///rialto.Dubbo$Greeter?dubbo=2.0.2&group=books&…&version=1.0.0
          dubbo:///rialto.Dubbo$Greeter?dubbo=2.0.2&group=books&…&version=2.0.0
        by-app 10.0.0.2:50051 Some(Http2)
          tri:///rialto.Dubbo$Greeter?dubbo=2.0.2&group=films&…&version=2.0.0
    "#]]
    .assert_eq(&shown);
    assert_eq!(read.instances[0].metadata["rialto-export"], "true");
    assert_eq!(read.skipped, [""; 0]);
}

#[test]
fn a_providers_restart_changes_nothing() {
    assert_eq!(listing(&CAPTURED.replace("17983753", "17990000")), listing(CAPTURED));
}

#[test]
fn definitions_are_needed_only_for_an_application_without_urls() {
    assert!(!Nodes::new(&nodes(&without("by-app"))).need_definitions());
    let undefined = without("/dubbo/metadata");
    assert!(Nodes::new(&nodes(&undefined)).need_definitions());
    let read = listing(&undefined);
    assert_eq!(read.instances.len(), 2);
    assert!(read.skipped[0].contains(r#""by-app" are not in ZooKeeper"#), "{read:?}");
}

#[test]
fn a_bad_node_spoils_no_other_and_shows_no_token() {
    let bad = [
        "/services/stock/a {\n/services/stock/b {\"address\":\"10.0.0.3\",\"port\":0}\n".into(),
        provider("dubbo://10.0.0.3/a.B?application=a&token=secret"),
        provider("rmi://10.0.0.3:1099/a.B?application=a"),
    ];
    let read = listing(&format!("{CAPTURED}{}", bad.concat()));
    assert_eq!(read.instances, listing(CAPTURED).instances);
    expect![[r#"
        node "/services/stock/a" is not JSON
        node "/services/stock/b" has no port between 1 and 65535
        node "/dubbo/a.B/providers/dubbo%3A%2F%2F10.0.0.3%2Fa.B" has no host and port
        Dubbo application "a" has providers with the protocol "rmi"; only `dubbo` and `tri` are read"#]]
    .assert_eq(&read.skipped.join("\n"));
}

#[test]
fn each_layout_can_take_an_instance_out_of_service() {
    let text = [
        without("Greeter")
            .replace(r#""instance_status":"UP""#, r#""instance_status":"OUT_OF_SERVICE""#),
        "/services/a/1 {\"address\":\"10.0.0.3\",\"port\":80,\"enabled\":false}\n".into(),
        provider("dubbo://[fd00::3]:20880/a.B?application=b&enabled=false"),
    ];
    let instances = listing(&text.concat()).instances;
    let down: Vec<_> = instances.iter().map(|it| (&*it.host, it.is_down)).collect();
    assert_eq!(down, [("10.0.0.2", true), ("10.0.0.3", true), ("fd00::3", true)]);
}

#[test]
fn an_application_with_both_protocols_is_two_services() {
    let urls = ["dubbo://h:20880/a.B?application=a", "tri://h:50051/a.B?application=a"];
    let instances = listing(&urls.map(provider).concat()).instances;
    let services: Vec<_> = instances.iter().map(|it| (&*it.service, it.port)).collect();
    assert_eq!(services, [("a", 20880), ("a-tri", 50051)]);
}

#[test]
fn consumers_and_configuration_are_not_read() {
    for path in ["/dubbo/a.B/consumers/x", "/dubbo/config/providers", "/services2/a", "/dubbo"] {
        assert_eq!(layout().directory_of(path), None, "{path}");
    }
}

#[test]
fn a_dubbo_service_is_published_by_interface_and_read_back_as_ours() {
    let metadata = listing(CAPTURED).instances[1].exported_metadata.clone();
    let service = PublishedService { metadata: metadata.clone(), ..example("Greeter_App", &[]) };
    let records = layout().render("east", &service).expect("valid");
    assert_eq!(records.len(), 2);
    let start = "/dubbo/rialto.Dubbo%24Greeter/providers/dubbo%3A%2F%2F246.0.0.5%3A80%2Frialto";
    assert!(records.iter().all(|record| record.id.starts_with(start)), "{records:?}");
    let [instance] = &read_back(&records)[..] else { panic!("{records:?}") };
    assert_eq!((instance.owner(), &instance.exported_metadata), (Some("east"), &metadata));
}

#[test]
fn a_consumer_opens_several_connections_only_to_a_dubbo_port_that_is_carried_as_tcp() {
    let cases = [
        ("dubbo:///a.B", AppProtocol::Tcp, true),
        ("dubbo:///a.B?shareconnections=1000", AppProtocol::Tcp, true),
        ("dubbo:///a.B", AppProtocol::Dubbo, false),
        ("tri:///a.B", AppProtocol::Tcp, false),
    ];
    for (entry, protocol, has_several) in cases {
        let service =
            PublishedService { protocol, ..example("a", &[("dubbo.rialto.dev/a", entry)]) };
        let records = layout().render("east", &service).expect("valid");
        assert_eq!(
            records[0].id.contains("%26shareconnections%3D8%26"),
            has_several,
            "{records:?}"
        );
    }
}

#[test]
fn secrets_and_code_do_not_cross_in_either_direction() {
    let query = "greet.retries=0&mock=force:a.Evil&token=secret";
    let instances = listing(&provider(&format!("dubbo://h:1/a.B?application=a&{query}"))).instances;
    let exported: Vec<_> = instances[0].exported_metadata.values().collect();
    assert_eq!(exported, ["dubbo:///a.B?greet.retries=0"]);
    assert_eq!(instances[0].metadata.len(), 0);

    let entry = format!("dubbo://10.9.9.9:1/a.B?{query}&rialto-owner=west");
    let service = example("a", &[("dubbo.rialto.dev/a", &entry), ("dubbo.rialto.dev/b", "?")]);
    let url = "dubbo://246.0.0.5:80/a.B?application=a&dynamic=false&greet.retries=0&interface=a.B\
               &rialto-owner=east&side=provider";
    assert_eq!(layout().render("east", &service).expect("valid")[0].id, provider(url).trim());
}

#[test]
fn another_cluster_cannot_choose_the_path() {
    for entry in ["dubbo:///..", "dubbo:///config", "rmi:///a.B", "dubbo:///a?group=%26mock", "a.B"]
    {
        let service = example("a", &[("dubbo.rialto.dev/a", entry)]);
        assert!(layout().render("east", &service).is_err(), "{entry}");
    }
    assert!(layout().render("east", &example("../dubbo", &[])).is_err());
    let service = example("a&mock=x", &[("dubbo.rialto.dev/a", "dubbo:///a.B")]);
    assert!(layout().render("east", &service).is_err());
}

#[test]
fn a_published_instance_is_marked_with_or_without_a_payload() {
    for payload in [Payload::SpringCloud, Payload::None] {
        let layout = Layout::new("/services", "/dubbo", payload).expect("valid");
        let records = layout.render("east", &example("reviews", &[])).expect("valid");
        assert_eq!(records[0].id, "/services/reviews/rialto:east:books.reviews");
        assert_eq!(records[0].content["payload"].is_null(), payload == Payload::None);
        assert_eq!(read_back(&records)[0].owner(), Some("east"));
    }
    assert_eq!(Directory::Service("a".into()).owner_of("10.0.0.2:20880"), None);
}

#[test]
fn a_configuration_error_names_the_field() {
    let error = |config: Value| {
        serde_json::from_value::<ZookeeperConfig>(config)
            .expect("valid")
            .adapter("east")
            .expect_err("invalid")
            .to_string()
    };
    for server in ["zk", "zk:0", "a:1,b:2", "zk:2181/app", "zookeeper://zk:2181", ":2181"] {
        assert!(error(json!({ "servers": [server] })).contains("servers[0]"), "{server}");
    }
    for path in ["dubbo", "/dubbo/", "/", "/services/dubbo"] {
        let config = json!({ "servers": ["[fd00::1]:2181"], "dubboPath": path });
        assert!(error(config).contains("dubboPath"), "{path}");
    }
}

/// One provider of the application `a` for each text of further parameters.
fn providers(parameters: &[&str]) -> Listing {
    let url = |(at, more)| provider(&format!("dubbo://10.0.0.{at}:1/a.B?application=a&{more}"));
    listing(&parameters.iter().enumerate().map(url).collect::<String>())
}

#[test]
fn tls_and_a_common_tag_reach_the_consumers_of_another_fleet() {
    for (other, expected) in [("dubbo.tag=gray", &["gray"][..]), ("dubbo.tag=blue", &[])] {
        let read = providers(&["dubbo.tag=gray&ssl-enabled=true", other]);
        let mut service = crate::spring_cloud::example("a", &[]);
        service.metadata = read.instances[0].exported_metadata.clone();
        crate::dubbo::keep_common_tags(&mut service.metadata, &Vec::from_iter(&read.instances));
        let records = layout().render("west", &service).expect("valid");
        assert!(records[0].id.contains("ssl-enabled%3Dtrue"), "{records:?}");
        assert_eq!(read_back(&records)[0].tags, expected);
    }
}

#[test]
fn a_tagged_provider_gets_no_calls_of_untagged_consumers() {
    let read = providers(&["", "dubbo.tag=gray", "dubbo.tag=blue&rialto-service=a-blue"]);
    let found: Vec<_> = read.instances.iter().map(|it| (&*it.service, &*it.host)).collect();
    assert_eq!(found, [("a", "10.0.0.0"), ("a-blue", "10.0.0.2")]);
    assert!(read.skipped[0].contains("only untagged ones get calls"), "{read:?}");
}
