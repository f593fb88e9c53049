use std::io::Write as _;
use std::time::Duration;

use flate2::Compression;
use flate2::write::GzEncoder;
use rialto_rest::audit::ChainLink;
use rialto_types::id::{Role, SpiffeId};
use rialto_wire::identity::{Issuer, KeyRequest, now};

use super::*;

#[test]
fn rotated_files_are_read_in_any_order_and_encoding() {
    let ca = Issuer::create(&bridge_trust_domain(), [1; 16], now()).expect("a CA");
    let id = SpiffeId::component(ca.domain(), Role::Member, &"a".parse().expect("a name"));
    let request = KeyRequest::new().expect("a key");
    let chain = ca.sign(request.csr(), &id, [2; 16], Duration::from_secs(86_400), now());
    let svid = request.into_svid(chain.expect("issued")).expect("an SVID");
    let mut link = ChainLink::first(now());
    let mut line = |index: u64| {
        let record = serde_json::json!({ "time": now(), "revision": Revision::new(1, index),
            "actor": "user:zoë", "summary": "signed in", "objects": [] });
        link.sign(serde_json::from_value(record).expect("a record"), &svid).expect("signed")
    };
    let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
    writeln!(gzip, "{}", line(1)).expect("compressed");
    let utf16 = format!("\u{feff}{}\r\n", line(2));
    let contents: [Vec<u8>; 4] = [
        gzip.finish().expect("compressed"),
        utf16.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        format!("\u{feff}{}\r\n", line(3)).into_bytes(),
        Vec::new(),
    ];
    let dir = tempfile::tempdir().expect("a directory");
    let mut files: Vec<PathBuf> = (0..4).map(|at| dir.path().join(format!("log.{at}"))).collect();
    for (path, bytes) in files.iter().rev().zip(contents) {
        std::fs::write(path, bytes).expect("written");
    }
    let mut bundle = TrustBundle::default();
    bundle.insert(ca.domain(), ca.certificate()).expect("an anchor");
    let output = |files: &[PathBuf]| {
        let verifier = Verifier::new(vec![bundle.clone()], Expectations::default());
        render(&verify(files, verifier).expect("read"), Style::default())
    };

    let text = output(&files);
    assert!(text.starts_with("verified: ") && text.contains("revisions   1.1 to 1.3"), "{text}");
    files.remove(2);
    let text = output(&files);
    assert!(text.contains("log.1:1: 1 line removed or moved, between entries 1 and 3"), "{text}");
    assert!(!text.contains("checkpoint"), "{text}");
}
