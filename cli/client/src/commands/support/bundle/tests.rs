use std::process::Command;

use super::*;

/// The tar block size in bytes.
const BLOCK: usize = 512;

#[test]
fn tar_reads_the_added_files_and_the_list_of_missing_ones() {
    let mut bundle = Bundle::new("my-token".into());
    bundle.add("a.txt", "one my-token two");
    let deep = format!("parts/{}/b.txt", "f".repeat(100));
    bundle.add(&deep, &"x".repeat(BLOCK + 1));
    bundle.add_missing("c.txt", "nobody has it");
    let (count, bytes) = bundle.into_archive("case", Timestamp::from_unix_ms(1_000));
    assert_eq!(count, 3);
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("case.tar.gz");
    std::fs::write(&path, bytes).expect("written");
    let unpacked = Command::new("tar").arg("xzf").arg(&path).current_dir(dir.path()).output();
    assert!(unpacked.as_ref().is_ok_and(|it| it.status.success()), "{unpacked:?}");
    let read =
        |name: &str| std::fs::read_to_string(dir.path().join("case").join(name)).expect("unpacked");
    assert!(!read("a.txt").contains("my-token"));
    assert!(read("a.txt").starts_with("one ") && read("a.txt").ends_with(" two"));
    assert_eq!(read(&deep).len(), BLOCK + 1);
    assert_eq!(read("missing.txt"), "c.txt: nobody has it");
}

#[test]
fn oversized_files_are_truncated_and_reported() {
    let mut bundle = Bundle::new(String::new());
    bundle.add("long.txt", &"ü".repeat(limits::SUPPORT_FILE_BYTES_MAX));
    assert!(bundle.bytes <= limits::SUPPORT_FILE_BYTES_MAX);
    assert!(bundle.missing()[0].starts_with("long.txt: "), "{:?}", bundle.missing());
}
