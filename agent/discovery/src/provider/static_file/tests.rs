use std::fs;

use super::*;

const GOOD: &str = "services:\n- {namespace: books, name: details, ports: [{port: 80}]}\n";
const OTHER: &str = "services:\n- {namespace: books, name: reviews, ports: [{port: 80}]}\n";

fn services(event: Option<RegistryEvent>) -> usize {
    match event {
        Some(RegistryEvent::Replaced(registry)) => registry.services.len(),
        other => panic!("not a registry: {other:?}"),
    }
}

fn fault(event: Option<RegistryEvent>) -> String {
    match event {
        Some(RegistryEvent::Failed(faults)) => faults[0].to_string(),
        other => panic!("not a fault: {other:?}"),
    }
}

#[test]
fn a_change_is_reported_once() {
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("fleet.yaml");
    fs::write(&path, GOOD).expect("a file");
    let (seen, event) = StaticFile::poll(&path, FileState::default());
    assert_eq!(services(event), 1);
    let (seen, event) = StaticFile::poll(&path, seen);
    assert_eq!(event, None);

    // Equal length, and perhaps an equal time stamp.
    fs::write(&path, OTHER).expect("a file");
    let (seen, event) = StaticFile::poll(&path, seen);
    assert_eq!(services(event), 1);

    // The file is touched, but its contents are the same.
    fs::write(&path, OTHER).expect("a file");
    let (_, event) = StaticFile::poll(&path, seen);
    assert_eq!(event, None);
}

#[test]
fn an_error_and_its_recovery_are_each_reported_once() {
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("fleet.yaml");
    let (seen, event) = StaticFile::poll(&path, FileState::default());
    assert!(fault(event).contains("does not exist"));
    let (seen, event) = StaticFile::poll(&path, seen);
    assert_eq!(event, None);

    // Half-written, then whole.
    fs::write(&path, &GOOD[..30]).expect("a file");
    let (seen, event) = StaticFile::poll(&path, seen);
    assert!(fault(event).contains("fleet.yaml:2:"));
    fs::write(&path, GOOD).expect("a file");
    let (seen, event) = StaticFile::poll(&path, seen);
    assert_eq!(services(event), 1);

    fs::remove_file(&path).expect("the file is removed");
    let (_, event) = StaticFile::poll(&path, seen);
    assert!(fault(event).contains("does not exist"));
}

#[test]
fn a_swapped_symlink_is_a_change() {
    let dir = tempfile::tempdir().expect("a folder");
    let link = dir.path().join("fleet.yaml");
    fs::write(dir.path().join("one"), GOOD).expect("a file");
    fs::write(dir.path().join("two"), OTHER).expect("a file");
    std::os::unix::fs::symlink("one", &link).expect("a link");
    let (seen, event) = StaticFile::poll(&link, FileState::default());
    assert_eq!(services(event), 1);
    fs::remove_file(&link).expect("the link is removed");
    std::os::unix::fs::symlink("two", &link).expect("a link");
    assert_eq!(services(StaticFile::poll(&link, seen).1), 1);
}

#[test]
fn anything_but_a_text_file_is_rejected() {
    let dir = tempfile::tempdir().expect("a folder");
    let text = fault(StaticFile::poll(dir.path(), FileState::default()).1);
    assert!(text.contains("not a regular file"), "{text}");

    let path = dir.path().join("fleet.yaml");
    fs::write(&path, [0xff, 0xfe, 0x00]).expect("a file");
    let text = fault(StaticFile::poll(&path, FileState::default()).1);
    assert!(text.contains("UTF-8"), "{text}");

    let large = fs::File::create(&path).expect("a file");
    large.set_len(limits::STATIC_FILE_BYTES_MAX + 1).expect("a sparse file");
    let text = fault(StaticFile::poll(&path, FileState::default()).1);
    assert!(text.contains("larger than"), "{text}");
}

#[tokio::test]
async fn the_provider_starts_at_once() {
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("fleet.yaml");
    fs::write(&path, GOOD).expect("a file");
    assert_eq!(services(Some(StaticFile::new(&path).next().await)), 1);
}
