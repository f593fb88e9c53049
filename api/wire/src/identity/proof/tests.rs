use super::*;

#[test]
fn only_the_token_that_made_a_proof_verifies_it() {
    let proof = AnchorProof::new("certificates".into(), &hex(&sha256(b"token")), "now");
    assert!(proof.verify("token", "now").is_ok());
    assert!(matches!(proof.verify("token", "later"), Err(Error::TokenMismatch)));
    assert!(matches!(proof.verify("other", "now"), Err(Error::TokenMismatch)));
    let changed = AnchorProof { anchors: "an impostor's".into(), ..proof };
    assert!(matches!(changed.verify("token", "now"), Err(Error::TokenMismatch)));
}
