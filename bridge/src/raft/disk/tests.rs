use super::{Disk, OpenDirError, RaftDir};

#[test]
fn a_file_is_created_atomically_and_written_in_place() {
    let dir = tempfile::tempdir().expect("a temporary folder");
    let mut disk = RaftDir::open(dir.path()).expect("an empty folder");
    disk.create("a", b"head", 8).expect("space for 8 bytes");
    disk.write("a", 4, b"tail").expect("a file just made");
    disk.sync("a").expect("a file just written");
    disk.create("b", b"", 2).expect("space for 2 bytes");
    assert_eq!(disk.read("a").expect("a file just written"), b"headtail");
    disk.remove("b").expect("a file just made");
    assert_eq!(disk.list().expect("a folder just opened"), ["a"]);
}

#[test]
fn a_directory_has_one_owner_and_no_partial_files() {
    let dir = tempfile::tempdir().expect("a temporary folder");
    std::fs::write(dir.path().join("log-0000000001.wal.aside"), b"half").expect("a small file");
    let disk = RaftDir::open(dir.path()).expect("a free folder");
    assert!(disk.list().expect("a folder just opened").is_empty());
    assert!(matches!(RaftDir::open(dir.path()), Err(OpenDirError::InUse { .. })));
    drop(disk);
    assert!(RaftDir::open(dir.path()).is_ok());
}
