use super::*;

#[test]
fn the_secret_is_persisted_and_a_corrupt_file_is_replaced() {
    let dir = tempfile::tempdir().expect("a folder");
    let first = ResetSecret::load_or_create(dir.path());
    assert_eq!(ResetSecret::load_or_create(dir.path()).0, first.0);
    file::write_private(&dir.path().join(FILE), b"short").expect("writes");
    let second = ResetSecret::load_or_create(dir.path());
    assert_ne!(second.0, first.0);
    assert_eq!(ResetSecret::load_or_create(dir.path()).0, second.0);
    // A missing directory only disables stateless resets after a restart.
    ResetSecret::load_or_create(&dir.path().join("absent"));
}
