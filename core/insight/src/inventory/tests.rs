use std::time::Duration;

use super::*;

#[test]
fn a_certificate_is_expiring_once_it_should_have_been_replaced() {
    use CertificateKind::{Ca, Component, Listener};
    use CertificateStatus::{Expired, Expiring, NotYetValid, Unusable, Valid};
    let day = |count: u64| Timestamp::default().plus(Duration::from_secs(count * 24 * 3_600));
    let validity = Validity { not_before: day(10), not_after: day(100) };
    for (kind, today, expected) in [
        (Ca, 9, NotYetValid),
        (Ca, 69, Valid),
        (Ca, 71, Expiring),
        (Listener, 85, Valid),
        (Listener, 87, Expiring),
        (Component, 101, Expired),
    ] {
        let certificate = CertificateSummary::new(kind, String::new(), Some(validity));
        assert_eq!(status_of(&certificate, day(today)), expected, "{kind:?} on day {today}");
    }
    assert_eq!(
        status_of(&CertificateSummary::new(Listener, String::new(), None), day(1)),
        Unusable
    );
}

#[test]
fn a_full_inventory_keeps_the_certificates_of_listeners() {
    let certificate = |kind| CertificateSummary::new(kind, "a".repeat(100), None);
    let mut certificates = vec![certificate(CertificateKind::Component); 1_000];
    certificates.push(certificate(CertificateKind::Listener));
    let kept = ClusterInventory { certificates, ..ClusterInventory::default() }.truncated(1);
    assert!(kept.is_truncated && kept.certificates.len() < 1_000);
    assert_eq!(kept.certificates.last().map(|it| it.kind), Some(CertificateKind::Listener));
}

#[test]
fn only_the_clusters_of_a_named_service_are_asked_for_endpoints() {
    let mut session = rialto_control::testing::session::StateFixture::default();
    for line in ["bootstrap 1 demo", "put Cluster east {}", "put Cluster west {}"] {
        session.run(line);
    }
    session.run("report west 1.1 service books/web http:80 exported");
    let asked = |name: &str| {
        let namespaces = Some(["books".parse().expect("a name")].into());
        let request = EndpointsRequest { namespaces, name: name.parse().ok() };
        clusters_to_ask(&session.state, &request).len()
    };
    assert_eq!([asked("web"), asked("unknown"), asked("")], [1, 2, 2]);
}
