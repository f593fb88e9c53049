//! Persists a subscription's last good document: two generations, each with a checksum.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

use crate::digest::sha256;

/// Why a document could not be persisted.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("could not write `{path}`; is the disk full, or the directory not writable?")]
    Write { path: PathBuf, source: std::io::Error },
}

/// Stores one document as `NAME.good`, and the previous one as `NAME.before`.
#[derive(Debug, Clone)]
pub struct DiskCache {
    current: PathBuf,
    previous: PathBuf,
    temp: PathBuf,
}

impl DiskCache {
    pub fn new(dir: &Path, name: &str) -> Self {
        let path = |suffix: &str| dir.join(format!("{name}.{suffix}"));
        Self { current: path("good"), previous: path("before"), temp: path("new") }
    }

    /// Writes a temporary file, syncs it and renames it, so that a crash leaves a complete old or
    /// new document.
    pub fn store(&self, document: &[u8]) -> Result<(), Error> {
        let written = self.write_temp(document);
        written.map_err(|source| Error::Write { path: self.temp.clone(), source })?;
        if self.current.exists() {
            fs::rename(&self.current, &self.previous)
                .map_err(|source| Error::Write { path: self.previous.clone(), source })?;
        }
        fs::rename(&self.temp, &self.current)
            .map_err(|source| Error::Write { path: self.current.clone(), source })
    }

    fn write_temp(&self, document: &[u8]) -> std::io::Result<()> {
        if let Some(dir) = self.temp.parent() {
            fs::create_dir_all(dir)?;
        }
        let mut file = fs::File::create(&self.temp)?;
        file.write_all(&sha256(document))?;
        file.write_all(document)?;
        file.sync_data()
    }

    /// Returns the generations with a valid checksum, newest first. Logs and skips damaged ones.
    pub fn load(&self) -> Vec<Vec<u8>> {
        let read = |path: &PathBuf| {
            let bytes = fs::read(path).ok()?;
            let (checksum, document) = bytes.split_at_checked(32)?;
            if sha256(document)[..] == *checksum {
                return Some(document.to_vec());
            }
            tracing::warn!(path = %path.display(), "a persisted document is damaged; skipping it");
            None
        };
        [&self.current, &self.previous].into_iter().filter_map(read).collect()
    }
}

#[cfg(test)]
mod tests;
