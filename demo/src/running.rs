//! Lets other terminals find a user's running demo.
//!
//! The outer process locks `DIR/lock` for as long as it runs. `DIR/demo.json` says which namespaces
//! to enter.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail, ensure};
use nix::errno::Errno;
use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;
use serde::{Deserialize, Serialize};

use super::namespaces::enter::HostUser;
use super::plan::Network;

// fcntl(2) constants, cast to the width of their fields.
const SHARED: libc::c_short = libc::F_RDLCK as libc::c_short;
const EXCLUSIVE: libc::c_short = libc::F_WRLCK as libc::c_short;
const NONE: libc::c_short = libc::F_UNLCK as libc::c_short;
const FROM_START: libc::c_short = libc::SEEK_SET as libc::c_short;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RunningDemo {
    /// The PID of the inner process on the host.
    pub(crate) process: u32,
    pub(crate) network: Network,
    pub(crate) user: Option<HostUser>,
}

impl RunningDemo {
    pub(crate) fn find(dir: &Path) -> Result<Self> {
        let not_running =
            || format!("no demo is running in `{}`; start one with `rialto demo`", dir.display());
        let lock = File::open(lock_path(dir)).with_context(not_running)?;
        ensure!(is_locked(&lock)?, not_running());
        Self::read(dir)
    }

    fn read(dir: &Path) -> Result<Self> {
        let text = fs::read(state_path(dir)).context("the demo is still starting")?;
        serde_json::from_slice(&text).context("`demo.json` could not be read")
    }

    pub(crate) fn publish(&self, dir: &Path) -> Result<()> {
        let temp = dir.join("demo.json.new");
        fs::write(&temp, serde_json::to_vec(self)?).context("could not write `demo.json`")?;
        fs::rename(&temp, state_path(dir)).context("could not publish `demo.json`")
    }
}

pub(crate) fn default_dir() -> PathBuf {
    std::env::temp_dir().join(format!("rialto-demo-{}", nix::unistd::geteuid()))
}

/// Creates the directory or empties an earlier demo's, and locks it until the returned file is
/// dropped. Refuses any other directory that has files, because the demo removes it at its end.
pub(crate) fn lock_dir(dir: &Path) -> Result<File> {
    let shown = dir.display();
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(dir)
        .with_context(|| format!("could not make `{shown}`"))?;
    let owner = fs::symlink_metadata(dir).with_context(|| format!("could not read `{shown}`"))?;
    ensure!(
        owner.is_dir() && owner.uid() == nix::unistd::geteuid().as_raw(),
        "`{shown}` belongs to somebody else; choose another with `--folder`"
    );
    ensure!(
        is_empty_or_demo(dir).with_context(|| format!("could not read `{shown}`"))?,
        "`{shown}` has files that are not a demo's, and the demo would remove them; choose a new \
         or empty directory with `--folder`"
    );
    let lock = File::create(lock_path(dir)).context("could not make the lock file")?;
    match fcntl(&lock, FcntlArg::F_OFD_SETLK(&whole_file(EXCLUSIVE))) {
        Ok(_) => {}
        Err(Errno::EAGAIN | Errno::EACCES) => {
            bail!("a demo is already running in `{shown}`; end it, or choose another `--folder`")
        }
        Err(error) => return Err(error).context("could not lock the directory"),
    }
    // Remove the leftovers of a demo that was killed together with its inner process.
    for entry in fs::read_dir(dir).with_context(|| format!("could not read `{shown}`"))? {
        let path = entry.context("could not read the run directory")?.path();
        if path == lock_path(dir) {
            continue;
        }
        let removed =
            if path.is_dir() { fs::remove_dir_all(&path) } else { fs::remove_file(&path) };
        removed.with_context(|| format!("could not remove `{}`", path.display()))?;
    }
    Ok(lock)
}

/// Every release first creates an empty `lock`, and then `demo.json` before it starts a server.
fn is_empty_or_demo(dir: &Path) -> std::io::Result<bool> {
    let entries = fs::read_dir(dir)?.count();
    let early = ["lock", "collector.sock", "demo.json.new"].map(|name| dir.join(name).exists());
    let is_starting = entries == early.iter().filter(|exists| **exists).count();
    let has_lock =
        fs::symlink_metadata(lock_path(dir)).is_ok_and(|it| it.is_file() && it.len() == 0);
    Ok(entries == 0 || (has_lock && (is_starting || RunningDemo::read(dir).is_ok())))
}

/// Waits until the outer process is gone.
pub(crate) fn wait_for_lock(dir: &Path) -> Result<File> {
    let opened = OpenOptions::new().write(true).open(lock_path(dir));
    let lock = opened.context("could not open the lock file")?;
    loop {
        match fcntl(&lock, FcntlArg::F_OFD_SETLKW(&whole_file(EXCLUSIVE))) {
            Err(Errno::EINTR) => {}
            ended => {
                ended.context("could not wait for the lock")?;
                return Ok(lock);
            }
        }
    }
}

/// Tests the lock without taking it, so that a demo starting at that moment is not blocked. This
/// needs open file description locks (fcntl(2)); flock(2) can only test by acquiring.
fn is_locked(lock: &File) -> Result<bool> {
    let mut query = whole_file(SHARED);
    fcntl(lock, FcntlArg::F_OFD_GETLK(&mut query)).context("could not test the lock")?;
    Ok(query.l_type != NONE)
}

fn whole_file(kind: libc::c_short) -> libc::flock {
    libc::flock { l_type: kind, l_whence: FROM_START, l_start: 0, l_len: 0, l_pid: 0 }
}

fn lock_path(dir: &Path) -> PathBuf {
    dir.join("lock")
}

fn state_path(dir: &Path) -> PathBuf {
    dir.join("demo.json")
}

#[cfg(test)]
mod tests;
