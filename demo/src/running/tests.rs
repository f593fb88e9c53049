use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use super::*;
use crate::FORKS;

#[test]
fn a_directory_has_one_demo_at_a_time_and_starts_empty() -> anyhow::Result<()> {
    let _alone = FORKS.blocking_lock();
    let parent = tempfile::tempdir()?;
    let folder = parent.path().join("demo");
    let held = lock_dir(&folder)?;
    RunningDemo { process: 7, network: Network::Loopback, user: None }.publish(&folder)?;
    fs::write(folder.join("old"), "")?;
    assert!(lock_dir(&folder).is_err());
    drop(held);
    let _held = lock_dir(&folder)?;
    assert!(!folder.join("old").exists());
    Ok(())
}

#[test]
fn a_directory_with_other_files_is_refused_and_left_unchanged() -> anyhow::Result<()> {
    let _alone = FORKS.blocking_lock();
    let cases: [&[(&str, &str)]; 4] = [
        &[("notes.txt", "mine")],
        &[("lock", "1234")],
        &[("lock", ""), ("data", "mine")],
        &[("lock", ""), ("demo.json", "{}")],
    ];
    for files in cases {
        let dir = tempfile::tempdir()?;
        for (name, text) in files {
            fs::write(dir.path().join(name), text)?;
        }
        let error = lock_dir(dir.path()).expect_err("not a demo's directory").to_string();
        assert!(error.contains("choose a new or empty directory"), "{error}");
        assert_eq!(fs::read_dir(dir.path())?.count(), files.len());
        for (name, text) in files {
            assert_eq!(fs::read_to_string(dir.path().join(name))?, *text);
        }
    }
    Ok(())
}

#[test]
fn an_empty_directory_or_one_from_an_earlier_release_is_accepted() -> anyhow::Result<()> {
    let _alone = FORKS.blocking_lock();
    let dir = tempfile::tempdir()?;
    drop(lock_dir(dir.path())?);
    // As r1, r2 and r3 write it.
    let state = r#"{"process":7,"network":"namespaces","user":{"user":1000,"group":1000}}"#;
    fs::write(dir.path().join("demo.json"), state)?;
    fs::create_dir(dir.path().join("logs"))?;
    drop(lock_dir(dir.path())?);
    assert_eq!(fs::read_dir(dir.path())?.count(), 1, "only the lock is left");
    Ok(())
}

#[test]
fn a_demo_is_found_while_it_holds_the_lock_and_not_after() -> anyhow::Result<()> {
    let _alone = FORKS.blocking_lock();
    let parent = tempfile::tempdir()?;
    let folder = parent.path().join("demo");
    assert!(RunningDemo::find(&folder).is_err());
    let held = lock_dir(&folder)?;
    assert!(RunningDemo::find(&folder).is_err(), "it has not said where it is");
    RunningDemo { process: 7, network: Network::Loopback, user: None }.publish(&folder)?;
    assert_eq!(RunningDemo::find(&folder)?.process, 7);
    drop(held);
    assert!(RunningDemo::find(&folder).is_err());
    Ok(())
}

#[test]
fn looking_for_a_running_demo_never_blocks_its_start() -> anyhow::Result<()> {
    let _alone = FORKS.blocking_lock();
    let parent = tempfile::tempdir()?;
    let folder = parent.path().join("demo");
    drop(lock_dir(&folder)?);
    let ended = AtomicBool::new(false);
    thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                while !ended.load(Ordering::Relaxed) {
                    let _ = RunningDemo::find(&folder);
                }
            });
        }
        let taken = (0..10_000).try_for_each(|_| lock_dir(&folder).map(drop));
        ended.store(true, Ordering::Relaxed);
        taken
    })
}
