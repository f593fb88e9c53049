//! The map of a federation that is too large for a transcript.

use rialto_types::view::Level;
use rialto_types::view::map::{MapDetail, MapQuery, MapView};
use serde_json::{Value, json};

use super::show::ViewFixture;
use crate::limits;
use crate::view::FederationView;

/// Two clusters with 120 namespaces of two services. The last service of `west` is failing, and
/// 100 workloads call it.
fn large_federation() -> FederationView {
    let mut fixture = ViewFixture::default();
    fixture.run("bootstrap 1 demo");
    let names: Vec<String> = (0..240).map(|at| format!("ns-{:03}/app-{at:03}", at / 2)).collect();
    for cluster in ["east", "west"] {
        fixture.run(&format!("put Cluster {cluster} {{}}"));
        let (mut report, mut agent) = (String::new(), String::new());
        for name in &names {
            let healthy = u8::from(cluster == "east" || name != "ns-119/app-239");
            report += &format!(" service {name} http:80 exported");
            agent += &format!(" {name}:80={healthy}/1");
        }
        fixture.run(&format!("report {cluster} 1.1{report}"));
        fixture.run(&format!("agent {cluster} connected{agent}"));
        fixture.run(&format!("gateway {cluster} gw-1 connected 1.5"));
    }
    for at in 0..100 {
        let errors = if at == 99 { 20 } else { 0 };
        fixture.run(&format!("flow east jobs/job-{at:02} ns-119/app-239 west 20/{errors}"));
    }
    fixture.federation_view()
}

fn draw(view: &FederationView, query: Value) -> MapView {
    let query: MapQuery = serde_json::from_value(query).expect("a query");
    let map = view.map(&query).expect("a map");
    assert!(map.nodes.len() <= limits::MAP_NODES_MAX + limits::MAP_NEIGHBOURS_MAX);
    let is_drawn = |id: &String| map.nodes.iter().any(|node| node.id == *id);
    assert!(map.edges.iter().all(|edge| is_drawn(&edge.from) && is_drawn(&edge.to)));
    map
}

#[test]
fn the_first_node_of_each_step_leads_to_the_failing_service() {
    let view = large_federation();
    let steps = [
        (json!({}), MapDetail::Clusters, "cluster:west", 0),
        (json!({"cluster": "west"}), MapDetail::Namespaces, "namespace:west/ns-119", 70),
        (json!({"namespace": "ns-119"}), MapDetail::Services, "service:west/ns-119/app-239", 0),
        (json!({"detail": "services"}), MapDetail::Services, "service:west/ns-119/app-239", 430),
    ];
    for (query, detail, first, omitted) in steps {
        let map = draw(&view, query);
        assert_eq!((map.detail, &*map.nodes[0].id, map.nodes_omitted), (detail, first, omitted));
        assert!(map.problems.iter().any(|problem| problem.subject.name == "app-239"));
    }
}

#[test]
fn of_many_callers_those_that_fail_are_kept() {
    let map = draw(&large_federation(), json!({"service": "ns-119/app-239"}));
    let first = &map.edges[0];
    assert_eq!((&*first.from, first.level), ("workload:east/jobs/job-99", Level::Failing));
    assert_eq!((map.edges.len(), map.edges_omitted), (24, 76));
}
