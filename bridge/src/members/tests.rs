use std::io::ErrorKind;
use std::net::TcpListener;

use rialto_wire::identity::{Issuer, KeyRequest, TrustBundle, now};

use super::*;

#[tokio::test]
async fn cached_liveness_does_not_call_a_node_that_is_known_to_be_unreachable() {
    let silent = TcpListener::bind("127.0.0.1:0").expect("binds");
    silent.set_nonblocking(true).expect("set");
    let address = silent.local_addr().expect("bound").to_string();
    let other = Member { raft_id: 2, name: "bridge-2".parse().expect("a name"), address };
    let (store, _writer) = Store::new();
    let own = MemberId::new(1).expect("not zero");
    let members = Members::new(own, identity(), store, vec![other.clone()]);
    members.mark_unreachable(&other);

    let cached = members.liveness_cached(LivenessReport::default).await;
    assert_eq!(cached.warnings, [no_response_warning(&other.name)]);
    assert_eq!(silent.accept().expect_err("no connection").kind(), ErrorKind::WouldBlock);

    members.gather_liveness(LivenessReport::default()).await;
    silent.accept().expect("without the cache, every node is called");
}

fn identity() -> Identity {
    let ca = Issuer::create(&bridge_trust_domain(), [1; 16], now()).expect("a CA");
    let id = SpiffeId::component(ca.domain(), Role::Member, &"bridge-1".parse().expect("a name"));
    let request = KeyRequest::new().expect("a key");
    let chain = ca.sign(request.csr(), &id, [2; 16], Duration::from_secs(86_400), now());
    let svid = request.into_svid(chain.expect("issued")).expect("an SVID");
    Identity::new(svid, TrustBundle::default())
}
