use super::*;
use crate::resolver::SrvRecord;

#[test]
fn only_the_targets_of_srv_records_skip_the_search_domains() {
    let target = |name: &str| SrvRecord { priority: 0, target: name.into(), port: 5432 };
    let targets = vec![target("db-0.example.com"), target("10.0.0.1")];
    let records = NameRecords { targets, ..NameRecords::default() };
    let names = Names::from([(Lookup::Srv("_db._tcp.example.com".into()), records)]);
    for (name, expected) in [
        ("db-0.example.com", "db-0.example.com."),
        ("db.prod", "db.prod"),
        ("10.0.0.1", "10.0.0.1"),
    ] {
        let query = absolute_if_target(&Lookup::Host(name.into()), &srv_targets(&names));
        assert_eq!(query, Lookup::Host(expected.into()));
    }
}
