use super::*;

fn address(last: u8) -> IpAddr {
    IpAddr::from([10, 0, 0, last])
}

#[test]
fn an_address_is_retained_while_the_name_resolves_to_it() {
    let of = |last: &[u8]| last.iter().copied().map(address).collect::<BTreeSet<_>>();
    assert_eq!(pick_address(None, &of(&[])), None);
    assert_eq!(pick_address(None, &of(&[7, 3])), Some(address(3)));
    assert_eq!(pick_address(Some(address(7)), &of(&[3, 7])), Some(address(7)));
    assert_eq!(pick_address(Some(address(7)), &of(&[3, 4])), Some(address(3)));
    assert_eq!(
        pick_address(Some(address(7)), &of(&[])),
        Some(address(7)),
        "a resolver that is away"
    );
}

#[tokio::test]
async fn a_name_is_resolved_on_demand_and_reported_once() {
    let (want, wanted) = watch::channel(WantedHosts::new());
    let (updates, mut reported) = mpsc::channel(4);
    let resolving = tokio::spawn(resolve(wanted, updates));
    want.send_replace(WantedHosts::from([("localhost".into(), 0)]));
    let Some(CacheUpdate::Hosts(hosts)) = reported.recv().await else { panic!("hosts are told") };
    assert!(hosts["localhost"].is_loopback(), "{hosts:?}");
    want.send_replace(WantedHosts::new());
    let Some(CacheUpdate::Hosts(hosts)) = reported.recv().await else { panic!("hosts are told") };
    assert!(hosts.is_empty(), "{hosts:?}");
    drop(want);
    resolving.await.expect("it ends with who wants");
}

#[tokio::test]
async fn an_address_that_responds_is_preferred_to_a_lower_one() {
    let [dead, alive] = [1, 2].map(|last| IpAddr::from([127, 0, 0, last]));
    let gateway = UdpSocket::bind((alive, 0)).await.expect("binds");
    let port = gateway.local_addr().expect("bound").port();
    let respond = async {
        let (_, agent) = gateway.recv_from(&mut [0; 1]).await.expect("a probe");
        gateway.send_to(b"versions", agent).await.expect("responds");
    };
    let (found, ()) = tokio::join!(responding([dead, alive].into(), port), respond);
    assert_eq!(pick_address(Some(dead), &found), Some(alive));
}
