use std::time::Duration;

use super::*;

#[test]
fn a_view_is_named_as_in_its_path() {
    let services =
        services::ServicesQuery { search: "a b".into(), limit: Some(5), ..Default::default() };
    let cases = [
        ("overview", view::ViewQuery::Overview(Default::default())),
        ("clusters", view::ViewQuery::Clusters(Default::default())),
        (
            "clusters/east",
            view::ViewQuery::Cluster("east".parse().expect("a name"), Default::default()),
        ),
        (
            "clusters?over=1m",
            view::ViewQuery::Clusters(clusters::ClustersQuery {
                over: Some(Duration::from_secs(60)),
            }),
        ),
        ("services?search=a%20b&limit=5", view::ViewQuery::Services(services)),
        (
            "namespaces/books/services/reviews?cluster=east",
            view::ViewQuery::Service(
                "books/reviews".parse().expect("a name"),
                service::ServicePageQuery {
                    cluster: Some("east".parse().expect("a name")),
                    over: None,
                },
            ),
        ),
        (
            "topology?group=none&workspace=-",
            view::ViewQuery::Topology(topology::TopologyQuery {
                group: topology::Grouping::None,
                workspace: Some(view::WorkspaceFilter::None),
                ..Default::default()
            }),
        ),
        ("changes", view::ViewQuery::Changes(changes::ChangesQuery::default())),
    ];
    for (text, expected) in cases {
        assert_eq!(parse(text).expect(text), expected);
    }
    let wrong = [
        "",
        "pods",
        "overview?x=1",
        "clusters/UPPER",
        "namespaces/a/services",
        "services?limit=x",
        "topology?group=all",
        "/overview",
        "clusters/a/b",
    ];
    for text in wrong {
        assert!(parse(text).is_err(), "{text}");
    }
}

fn rendered(json: &str) -> u64 {
    let rendered = RenderedView { json: json.to_string().into(), fingerprint: OnceLock::new() };
    rendered.fingerprint()
}

#[test]
fn changes_to_age_fields_alone_do_not_count_as_updates() {
    let first =
        rendered(r#"{"a": [{"ageMs": 1, "x": 1}], "sinceMs": 4, "series": {"endAgeMs": 1}}"#);
    let later =
        rendered(r#"{"a": [{"ageMs": 9, "x": 1}], "sinceMs": 7, "series": {"endAgeMs": 2}}"#);
    assert_eq!(first, later);
    for other in [
        r#"{"a": [{"ageMs": 1, "x": 2}], "sinceMs": 4, "series": {"endAgeMs": 1}}"#,
        r#"{"a": [{"ageMs": 1, "x": 1}, null], "sinceMs": 4, "series": {"endAgeMs": 1}}"#,
        r#"{"a": [{"ageMs": 1}], "sinceMs": 4, "series": {"endAgeMs": 1}}"#,
    ] {
        assert_ne!(first, rendered(other), "{other}");
    }
}
