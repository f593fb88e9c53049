//! The static file provider for a VM fleet or a laptop: one YAML file, reloaded when it changes.
//!
//! The file is polled every second instead of watched. Polling costs one `stat` and works for
//! renames, swapped symbolic links and network file systems alike.

use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::limits;
use rialto_types::text;
use rialto_wire::ticks::next_tick;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};

use crate::provider::{Provider, RegistryError, RegistryEvent};

pub mod document;

#[derive(Debug)]
pub struct StaticFile {
    path: PathBuf,
    next_poll: Option<Instant>,
    state: FileState,
    /// The poll in progress, stored here to make `next` cancel-safe.
    polling: Option<JoinHandle<(FileState, Option<RegistryEvent>)>>,
}

#[derive(Debug, Default, PartialEq, Eq)]
struct FileState {
    watch: FileWatch,
    outcome: Option<RegistryEvent>,
}

/// Detects changes to one file.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct FileWatch {
    stamp: Option<FileStamp>,
    /// Whether the file was modified so recently that an equal stamp proves nothing.
    is_recent: bool,
}

impl FileWatch {
    /// Returns the file's text, unless it is certainly that of the previous call.
    pub fn read_if_changed(&mut self, path: &Path) -> Option<Result<String, RegistryError>> {
        let text = match stamp(path) {
            Err(error) => {
                self.stamp = None;
                Err(error)
            }
            Ok(stamp) if self.stamp.as_ref() == Some(&stamp) && !self.is_recent => return None,
            Ok(stamp) => {
                let age = stamp.modified.and_then(|at| at.elapsed().ok());
                self.is_recent = age.is_none_or(|age| age < limits::STATIC_FILE_MTIME_RESOLUTION);
                self.stamp = Some(stamp);
                read_bounded(path)
            }
        };
        Some(text.map_err(|error| read_error(path, &error)))
    }
}

/// The metadata that changes when a file is modified or replaced.
#[derive(Debug, Clone, PartialEq, Eq)]
struct FileStamp {
    modified: Option<SystemTime>,
    bytes: u64,
    inode: u64,
}

impl StaticFile {
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self { path: path.into(), next_poll: None, state: FileState::default(), polling: None }
    }

    /// Reads the file if it changed, and returns an event if the result differs from the last one.
    fn poll(path: &Path, mut state: FileState) -> (FileState, Option<RegistryEvent>) {
        let Some(text) = state.watch.read_if_changed(path) else { return (state, None) };
        let event = parse(path, text);
        if state.outcome.as_ref() == Some(&event) {
            return (state, None);
        }
        state.outcome = Some(event.clone());
        (state, Some(event))
    }
}

impl Provider for StaticFile {
    async fn next(&mut self) -> RegistryEvent {
        loop {
            if let Some(at) = self.next_poll {
                sleep_until(at).await;
            }
            let polling = self.polling.get_or_insert_with(|| {
                let path = self.path.clone();
                let state = std::mem::take(&mut self.state);
                tokio::task::spawn_blocking(move || Self::poll(&path, state))
            });
            let polled = polling.await;
            self.polling = None;
            self.next_poll = Some(next_tick(limits::STATIC_FILE_POLL));
            let (state, event) = polled.expect("reading the registry file does not panic");
            self.state = state;
            if let Some(event) = event {
                return event;
            }
        }
    }
}

pub fn read(path: &Path) -> RegistryEvent {
    parse(path, read_bounded(path).map_err(|error| read_error(path, &error)))
}

fn parse(path: &Path, text: Result<String, RegistryError>) -> RegistryEvent {
    match text {
        Err(error) => RegistryEvent::Failed(vec![error]),
        Ok(text) => match document::parse(&path.display().to_string(), &text) {
            Ok(registry) => RegistryEvent::Replaced(registry),
            Err(errors) => RegistryEvent::Failed(errors),
        },
    }
}

fn read_bounded(path: &Path) -> io::Result<String> {
    let file = std::fs::File::open(path)?;
    let mut bytes = Vec::new();
    let read = file.take(limits::STATIC_FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if read as u64 > limits::STATIC_FILE_BYTES_MAX {
        return Err(too_large());
    }
    text::decode(bytes).map_err(|message| io::Error::new(io::ErrorKind::InvalidData, message))
}

fn stamp(path: &Path) -> io::Result<FileStamp> {
    use std::os::unix::fs::MetadataExt;
    let metadata = std::fs::metadata(path)?;
    // Opening a named pipe would block for as long as nobody writes to it.
    if !metadata.is_file() {
        return Err(io::Error::new(io::ErrorKind::InvalidInput, "this is not a regular file"));
    }
    if metadata.len() > limits::STATIC_FILE_BYTES_MAX {
        return Err(too_large());
    }
    let modified = metadata.modified().ok();
    Ok(FileStamp { modified, bytes: metadata.len(), inode: metadata.ino() })
}

fn too_large() -> io::Error {
    let limit = limits::STATIC_FILE_BYTES_MAX;
    io::Error::new(io::ErrorKind::FileTooLarge, format!("it is larger than {limit} bytes"))
}

fn read_error(path: &Path, error: &io::Error) -> RegistryError {
    let known = [
        (io::ErrorKind::NotFound, "the file does not exist; create it, or correct the path"),
        (
            io::ErrorKind::PermissionDenied,
            "the agent's user may not read the file; change its owner or mode",
        ),
    ];
    let known = known.iter().find(|(kind, _)| *kind == error.kind());
    let message = match known {
        Some((_, message)) => (*message).to_owned(),
        None => format!("the file cannot be read: {error}"),
    };
    RegistryError::new(path.display().to_string(), message)
}

#[cfg(test)]
mod tests;
