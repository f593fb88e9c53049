use super::*;

#[test]
fn the_folder_keeps_it_and_a_broken_file_is_replaced() {
    let folder = tempfile::tempdir().expect("a folder");
    let first = ResetSecret::load(folder.path());
    assert_eq!(ResetSecret::load(folder.path()).0, first.0);
    file::write_private(&folder.path().join(FILE), b"short").expect("writes");
    let second = ResetSecret::load(folder.path());
    assert_ne!(second.0, first.0);
    assert_eq!(ResetSecret::load(folder.path()).0, second.0);
    // A folder that is not there costs the resets and nothing else.
    ResetSecret::load(&folder.path().join("absent"));
}
