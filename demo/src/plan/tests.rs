use std::collections::BTreeSet;

use super::*;

#[test]
fn no_two_workloads_of_a_site_share_an_address_or_a_name() {
    let mut addresses = BTreeSet::new();
    let mut names = BTreeSet::new();
    for workload in DemoSite::ALL.into_iter().flat_map(guests) {
        assert!(addresses.insert((workload.site, workload.host)), "{workload:?}");
        assert!(names.insert((workload.site, workload.name)), "{workload:?}");
        assert!(workload.host > 1, "host 1 is the node: {workload:?}");
    }
}

#[test]
fn every_cluster_has_a_console() {
    for site in DemoSite::CLUSTERS {
        assert!(workloads(site).any(|workload| workload.name == CONSOLE), "{site}");
    }
}

#[test]
fn loopback_ranges_of_two_clusters_do_not_overlap() {
    let plan = AddressPlan { network: Network::Loopback };
    assert_ne!(plan.vip_range(DemoSite::East), plan.vip_range(DemoSite::West));
    assert!(plan.resolver(DemoSite::East).port() > 1024);
}

#[test]
fn locations_are_named_by_site_and_workload() {
    assert_eq!(NetworkLocation::node(DemoSite::East).to_string(), "east");
    assert_eq!(NetworkLocation::workload(DemoSite::Vms, "ratings-1").to_string(), "vms.ratings-1");
    assert_eq!("east".parse().ok(), Some(DemoSite::East));
    assert!("north".parse::<DemoSite>().is_err());
}
