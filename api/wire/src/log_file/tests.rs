use std::fs;

use super::*;

#[test]
fn a_rotated_log_file_is_reopened_without_losing_a_line() {
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("access.log");
    let moved = dir.path().join("access.log.1");
    fs::write(&path, "before\n").expect("written");
    let mut log = LogFile::open(path.clone()).expect("opened");
    log.write_all(b"one\n").expect("written");
    fs::rename(&path, &moved).expect("moved");
    log.write_all(b"two\n").expect("written");
    // As logrotate does with `create`: there is a new file already.
    fs::remove_file(&path).expect("removed");
    fs::write(&path, "").expect("written");
    log.write_all(b"three\n").expect("written");
    log.write_all(b"four\n").expect("written");
    assert_eq!(fs::read_to_string(&moved).expect("read"), "before\none\n");
    assert_eq!(fs::read_to_string(&path).expect("read"), "three\nfour\n");
}

#[test]
fn logging_continues_in_the_old_file_if_its_directory_is_gone() {
    let dir = tempfile::tempdir().expect("a folder");
    let place = dir.path().join("logs");
    let moved = dir.path().join("moved");
    fs::create_dir(&place).expect("made");
    let mut log = LogFile::open(place.join("access.log")).expect("opened");
    fs::rename(&place, &moved).expect("moved");
    log.write_all(b"one\n").expect("written");
    assert_eq!(fs::read_to_string(moved.join("access.log")).expect("read"), "one\n");
}

#[test]
fn a_partial_line_is_terminated_before_the_next() {
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("access.log");
    fs::write(&path, "whole\nto").expect("written");
    let mut log = LogFile::open(path.clone()).expect("opened");
    log.write_all(b"one\n").expect("written");
    log.write_all(b"two\n").expect("written");
    assert_eq!(fs::read_to_string(&path).expect("read"), "whole\nto\none\ntwo\n");
}

#[test]
fn a_broken_pipe_is_an_error() {
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("pipe");
    let made = std::process::Command::new("mkfifo").arg(&path).status().expect("mkfifo runs");
    assert!(made.success());
    let reader = std::thread::spawn({
        let path = path.clone();
        move || fs::File::open(path).expect("opened")
    });
    let mut log = LogFile::open(path).expect("opened");
    log.write_all(b"one\n").expect("written");
    drop(reader.join().expect("a reader"));
    let error = log.write_all(b"two\n").expect_err("nobody reads");
    assert_eq!(error.kind(), io::ErrorKind::BrokenPipe);
}
