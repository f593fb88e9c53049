//! A node's Raft directory as a flat set of files. Simulation tests inject faults at this trait.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

#[cfg(test)]
pub(super) mod memory;
#[cfg(test)]
mod tests;

/// The file system operations that the log and snapshots need.
///
/// An error from `create`, `write` or `sync` leaves the file in an unknown state. Callers must not
/// retry: after a failed flush, the kernel may drop the dirty pages and then report success.
pub trait Disk: Send {
    /// Names of all files, in no particular order.
    fn list(&self) -> io::Result<Vec<String>>;

    fn read(&self, name: &str) -> io::Result<Vec<u8>>;

    /// Creates a file of `size` bytes: `content`, padded with zeros. It is durable on return, and a
    /// crash leaves either the whole file or none.
    fn create(&mut self, name: &str, content: &[u8], size: u64) -> io::Result<()>;

    /// Writes inside a file made by `create`; durable only after `sync`.
    fn write(&mut self, name: &str, offset: u64, bytes: &[u8]) -> io::Result<()>;

    fn sync(&mut self, name: &str) -> io::Result<()>;

    fn remove(&mut self, name: &str) -> io::Result<()>;

    /// The path to show in messages.
    fn path(&self, name: &str) -> PathBuf;
}

/// A directory on the real file system, locked by one process at a time.
#[derive(Debug)]
pub struct RaftDir {
    path: PathBuf,
    /// The segment being written; opened once, not per commit.
    open_file: Option<(String, File)>,
    _lock: File,
}

#[derive(Debug, thiserror::Error)]
pub enum OpenDirError {
    #[error("cannot prepare the data directory `{path}`; check that it is writable by this user")]
    Prepare { path: PathBuf, source: io::Error },
    #[error("the data directory `{path}` is in use by another process; stop that one first")]
    InUse { path: PathBuf },
}

const LOCK_NAME: &str = "lock";
const TEMP_SUFFIX: &str = ".aside";
static ZEROS: [u8; 64 * 1024] = [0; 64 * 1024];

impl RaftDir {
    pub fn open(path: &Path) -> Result<RaftDir, OpenDirError> {
        let prepare = |source| OpenDirError::Prepare { path: path.to_owned(), source };
        fs::create_dir_all(path).map_err(prepare)?;
        let lock = OpenOptions::new()
            .create(true)
            .truncate(false)
            .write(true)
            .open(path.join(LOCK_NAME))
            .map_err(prepare)?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                return Err(OpenDirError::InUse { path: path.to_owned() });
            }
            Err(TryLockError::Error(source)) => return Err(prepare(source)),
        }
        // Temporary files left by a crash were never acknowledged.
        for name in list_file_names(path).map_err(prepare)? {
            if name.ends_with(TEMP_SUFFIX) {
                fs::remove_file(path.join(name)).map_err(prepare)?;
            }
        }
        Ok(RaftDir { path: path.to_owned(), open_file: None, _lock: lock })
    }

    fn sync_dir(&self) -> io::Result<()> {
        File::open(&self.path)?.sync_all()
    }

    fn open_for_write(&mut self, name: &str) -> io::Result<&File> {
        if self.open_file.as_ref().is_none_or(|(opened, _)| opened != name) {
            let file = OpenOptions::new().write(true).open(self.path.join(name))?;
            self.open_file = Some((name.to_owned(), file));
        }
        let Some((_, file)) = &self.open_file else {
            return Err(io::Error::from(io::ErrorKind::NotFound));
        };
        Ok(file)
    }
}

impl Disk for RaftDir {
    fn list(&self) -> io::Result<Vec<String>> {
        Ok(list_file_names(&self.path)?.into_iter().filter(|name| name != LOCK_NAME).collect())
    }

    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        fs::read(self.path.join(name))
    }

    fn create(&mut self, name: &str, content: &[u8], size: u64) -> io::Result<()> {
        let temp = self.path.join(format!("{name}{TEMP_SUFFIX}"));
        let mut file = File::create(&temp)?;
        file.write_all(content)?;
        let mut missing = size.saturating_sub(content.len() as u64);
        while missing > 0 {
            let step = missing.min(ZEROS.len() as u64);
            file.write_all(&ZEROS[..step as usize])?;
            missing -= step;
        }
        file.sync_all()?;
        fs::rename(&temp, self.path.join(name))?;
        self.sync_dir()
    }

    fn write(&mut self, name: &str, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.open_for_write(name)?.write_all_at(bytes, offset)
    }

    fn sync(&mut self, name: &str) -> io::Result<()> {
        self.open_for_write(name)?.sync_data()
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        if self.open_file.as_ref().is_some_and(|(opened, _)| opened == name) {
            self.open_file = None;
        }
        fs::remove_file(self.path.join(name))?;
        self.sync_dir()
    }

    fn path(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }
}

pub(super) fn list_file_names(path: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(path)? {
        names.push(entry?.file_name().to_string_lossy().into_owned());
    }
    Ok(names)
}
