//! A log file that supports rotation without a signal. When a tool like logrotate moves it away,
//! writing continues in a new file at the same path.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

#[derive(Debug)]
pub struct LogFile {
    path: PathBuf,
    file: File,
    /// Whether the last line may be incomplete, after a full disk or a crash.
    may_be_torn: bool,
}

impl LogFile {
    /// Opens the file for appending.
    pub fn open(path: PathBuf) -> io::Result<Self> {
        let file = open_append(&path)?;
        Ok(Self { path, file, may_be_torn: true })
    }

    /// Whether the path still refers to the open file.
    fn is_in_place(&self) -> bool {
        let identity = |it: std::fs::Metadata| (it.dev(), it.ino());
        let here = std::fs::metadata(&self.path).map(identity);
        here.is_ok_and(|here| self.file.metadata().is_ok_and(|open| identity(open) == here))
    }
}

fn open_append(path: &PathBuf) -> io::Result<File> {
    OpenOptions::new().create(true).append(true).open(path)
}

/// Whether the file ends in an incomplete line. Pipes and unreadable files count as complete.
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

    /// Writes whole lines, so that a rotation never splits one.
    fn write_all(&mut self, lines: &[u8]) -> io::Result<()> {
        // If no new file can be created, keep writing to the old one.
        if !self.is_in_place()
            && let Ok(file) = open_append(&self.path)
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
