//! Files that hold secrets. They have mode 0600 and are replaced by an atomic rename, so a crash
//! leaves either the old or the new contents.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// Why a private file could not be used.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot write `{path}`")]
    Write { path: PathBuf, source: io::Error },
    #[error("cannot read `{path}`")]
    Read { path: PathBuf, source: io::Error },
    #[error("`{path}` can be read by others (mode {mode:03o}): run `chmod 600` on it")]
    Permissions { path: PathBuf, mode: u32 },
    #[error("`{path}` is larger than {max} bytes")]
    TooLarge { path: PathBuf, max: u64 },
}

impl Error {
    /// Whether there is no such file, which is normal at a first start.
    pub fn is_not_found(&self) -> bool {
        matches!(self, Self::Read { source, .. } if source.kind() == io::ErrorKind::NotFound)
    }
}

/// Replaces `path` by a file with `bytes` that only its owner can read. Does nothing in a process
/// that a reload has replaced, because the data directory belongs to the new one.
pub fn write_private(path: &Path, bytes: &[u8]) -> Result<(), Error> {
    if crate::reload::phase().is_replaced() {
        return Ok(());
    }
    let failed = |source| Error::Write { path: path.to_owned(), source };
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(".new");
    let temp = path.with_file_name(name);
    match fs::remove_file(&temp) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(failed(error)),
        _ => {}
    }
    let mut file =
        OpenOptions::new().write(true).create_new(true).mode(0o600).open(&temp).map_err(failed)?;
    file.write_all(bytes).and_then(|()| file.sync_all()).map_err(failed)?;
    fs::rename(&temp, path).map_err(failed)?;
    let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty());
    let dir = dir.unwrap_or(Path::new("."));
    File::open(dir).and_then(|dir| dir.sync_all()).map_err(failed)
}

/// Reads at most `max` bytes of a file; refuses one that others can read.
///
/// Kubernetes gives the pod's `fsGroup` access to every file of a volume each time that it mounts
/// the volume. Access for the group alone is therefore taken away again, and is no error.
pub fn read_private(path: &Path, max: u64) -> Result<Vec<u8>, Error> {
    let failed = |source| Error::Read { path: path.to_owned(), source };
    let file = File::open(path).map_err(failed)?;
    let mode = file.metadata().map_err(failed)?.permissions().mode() & 0o777;
    let restrict = || file.set_permissions(fs::Permissions::from_mode(mode & 0o700));
    // On a volume that is mounted read-only it cannot be taken away.
    let is_final = |error: io::Error| error.kind() != io::ErrorKind::ReadOnlyFilesystem;
    if mode & 0o007 != 0 || (mode & 0o070 != 0 && restrict().is_err_and(is_final)) {
        return Err(Error::Permissions { path: path.to_owned(), mode });
    }
    let mut bytes = Vec::new();
    file.take(max + 1).read_to_end(&mut bytes).map_err(failed)?;
    if bytes.len() as u64 > max {
        return Err(Error::TooLarge { path: path.to_owned(), max });
    }
    Ok(bytes)
}
