use super::*;

#[test]
fn the_newest_valid_document_comes_first() {
    let dir = tempfile::tempdir().expect("a temp folder");
    let disk = DiskCache::new(dir.path(), "snapshot");
    assert!(disk.load().is_empty());
    disk.store(b"one").expect("stored");
    disk.store(b"two").expect("stored");
    assert_eq!(disk.load(), [b"two".to_vec(), b"one".to_vec()]);
}

#[test]
fn a_flipped_bit_falls_back_to_the_previous_generation() {
    let dir = tempfile::tempdir().expect("a temp folder");
    let disk = DiskCache::new(dir.path(), "snapshot");
    disk.store(b"one").expect("stored");
    disk.store(b"two").expect("stored");
    let path = dir.path().join("snapshot.good");
    let mut bytes = fs::read(&path).expect("readable");
    for at in 0..bytes.len() {
        bytes[at] ^= 1;
        fs::write(&path, &bytes).expect("writable");
        assert_eq!(disk.load(), [b"one".to_vec()], "flip at {at}");
        bytes[at] ^= 1;
    }
    fs::write(&path, &bytes[..20]).expect("writable");
    assert_eq!(disk.load(), [b"one".to_vec()], "cut short");
}
