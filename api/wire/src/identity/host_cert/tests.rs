use rialto_types::id::Role;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, RootCertStore};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::*;
use crate::identity::tests::World;
use crate::identity::{ExpectedPeer, Fingerprint, tls};

const MEMBER: &str = "spiffe://east.rialto/rialto/member/one";

#[tokio::test]
async fn sni_selects_the_host_certificate_and_no_sni_selects_the_nodes_own() {
    let world = World::new();
    let dir = tempfile::tempdir().expect("a folder");
    let files = CertificateFiles {
        certificate_file: dir.path().join("tls.crt"),
        key_file: dir.path().join("tls.key"),
    };
    let write = |name: &str| {
        let made = rcgen::generate_simple_self_signed([name.to_owned()]).expect("a certificate");
        std::fs::write(&files.certificate_file, made.cert.pem()).expect("written");
        std::fs::write(&files.key_file, made.signing_key.serialize_pem()).expect("written");
        let mut roots = RootCertStore::empty();
        roots.add(made.cert.der().clone()).expect("an anchor");
        let builder = ClientConfig::builder_with_provider(crypto::provider().clone());
        let builder = builder.with_safe_default_protocol_versions().expect("a version");
        builder.with_root_certificates(roots).with_no_client_auth()
    };
    let clients = ClientAuth::Optional(ExpectedPeer::Anyone);
    let server = world.identity(MEMBER).sni_server_config(files.clone(), clients, &[]);
    let acceptor = TlsAcceptor::from(Arc::new(server));
    let is_served = async |client: ClientConfig, name: &'static str| {
        let (near, far) = tokio::io::duplex(64 * 1024);
        let name = ServerName::try_from(name).expect("a name");
        let connector = TlsConnector::from(Arc::new(client));
        let (served, _) = tokio::join!(connector.connect(name, near), acceptor.accept(far));
        served.is_ok()
    };

    let browser = write("bridge.test");
    assert!(is_served(browser.clone(), "bridge.test").await);
    assert!(!is_served(browser, "another.test").await);
    assert!(is_served(write("renewed.test"), "renewed.test").await, "files are read again");

    let domain = world.east.domain().clone();
    let anchor = Fingerprint::of(world.east.certificate());
    let expected = ExpectedPeer::Component { domain, role: Role::Member };
    assert!(is_served(tls::pinned_client_config(vec![anchor], expected, &[]), "bridge.test").await);
}
