//! A log file that others may move away at any time, as logrotate does: what follows goes into a
//! new one at the old place. Nobody has to send a signal.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

#[derive(Debug)]
pub struct LogFile {
    path: PathBuf,
    file: File,
    /// Whether its last line may be torn: by a full disk, or by the end of who wrote it.
    may_be_torn: bool,
}

impl LogFile {
    /// Appends to what is there.
    pub fn open(path: PathBuf) -> io::Result<Self> {
        let file = append(&path)?;
        Ok(Self { path, file, may_be_torn: true })
    }

    /// Whether the open file is still the one at its place.
    fn is_in_place(&self) -> bool {
        let identity = |it: std::fs::Metadata| (it.dev(), it.ino());
        let here = std::fs::metadata(&self.path).map(identity);
        here.is_ok_and(|here| self.file.metadata().is_ok_and(|open| identity(open) == here))
    }
}

fn append(path: &PathBuf) -> io::Result<File> {
    OpenOptions::new().create(true).append(true).open(path)
}

/// Pipes are not looked at, and neither is what may only be written.
fn is_torn(path: &Path) -> bool {
    let mut last = [b'\n'];
    let length = std::fs::metadata(path).map_or(0, |it| if it.is_file() { it.len() } else { 0 });
    length > 0
        && File::open(path).is_ok_and(|file| file.read_at(&mut last, length - 1).is_ok())
        && last != [b'\n']
}

impl Write for LogFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes)
    }

    /// Whole lines: none is torn by a move.
    fn write_all(&mut self, lines: &[u8]) -> io::Result<()> {
        // Where no new file can be made, the old one is better than none.
        if !self.is_in_place()
            && let Ok(file) = append(&self.path)
        {
            (self.file, self.may_be_torn) = (file, true);
        }
        if self.may_be_torn && is_torn(&self.path) {
            self.file.write_all(b"\n")?;
        }
        let written = self.file.write_all(lines);
        self.may_be_torn = written.is_err();
        written
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

#[cfg(test)]
mod tests;
