use super::*;

fn kept(dir: &Path) -> Vec<(String, Vec<String>)> {
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).expect("text");
    let kept = Journal::new(dir, "snapshot").load().into_iter();
    kept.map(|kept| (text(kept.base), kept.deltas.into_iter().map(text).collect())).collect()
}

/// A full document and two deltas.
fn written(dir: &Path) -> Journal {
    let mut journal = Journal::new(dir, "snapshot");
    for delta in ["never written", "one", "two"] {
        journal.store(delta.as_bytes(), || b"whole".to_vec()).expect("a writable folder");
    }
    journal
}

#[test]
fn deltas_apply_only_to_their_base_document() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut journal = written(dir.path());
    let (whole, deltas) = kept(dir.path()).remove(0);
    assert_eq!((whole.as_str(), &deltas[..]), ("whole", &["one".to_owned(), "two".into()][..]));
    // An older release writes only full documents; deltas are not applied on top of what it wrote.
    DiskCache::new(dir.path(), "snapshot").store(b"another").expect("a writable folder");
    assert_eq!(kept(dir.path())[0], ("another".to_owned(), vec![]));
    journal.open = None;
    journal.store(b"", || b"newest".to_vec()).expect("a writable folder");
    assert_eq!(kept(dir.path())[0], ("newest".to_owned(), vec![]));
}

#[test]
fn a_crash_or_a_flipped_bit_leaves_a_valid_prefix() {
    let dir = tempfile::tempdir().expect("a folder");
    written(dir.path());
    let path = dir.path().join("snapshot.more");
    let whole = std::fs::read(&path).expect("written above");
    for at in 0..whole.len() {
        let mut flipped = whole.clone();
        flipped[at] ^= 1;
        for bytes in [&whole[..at], &flipped] {
            std::fs::write(&path, bytes).expect("a writable folder");
            let (_, deltas) = kept(dir.path()).remove(0);
            let expected = if at < whole.len() / 2 { &[][..] } else { &["one"][..] };
            assert_eq!(deltas, expected, "byte {at}");
        }
    }
}

#[test]
fn the_full_document_is_rewritten_when_the_deltas_reach_its_size() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut journal = Journal::new(dir.path(), "snapshot");
    let mut wholes = 0;
    let delta = vec![7; SNAPSHOT_JOURNAL_BYTES_MIN / 4];
    for _ in 0..9 {
        let whole = || {
            wholes += 1;
            b"whole".to_vec()
        };
        journal.store(&delta, whole).expect("a writable folder");
    }
    assert_eq!(wholes, 3);
}
