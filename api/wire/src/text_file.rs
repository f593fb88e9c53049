//! Reads files with tokens and secrets, in the encodings that [`text::decode`] accepts, and the
//! system's own files.

use std::io;
use std::path::Path;

use rialto_types::text;

pub fn read(path: impl AsRef<Path>) -> io::Result<String> {
    decode(std::fs::read(path)?)
}

pub async fn read_async(path: impl AsRef<Path>) -> io::Result<String> {
    decode(tokio::fs::read(path).await?)
}

/// Treats a system file such as `/etc/hosts` as empty if it is missing or forbidden, as the C
/// library does. Other errors, such as a lack of file descriptors, say nothing about its contents.
pub fn empty_if_absent(read: io::Result<Vec<u8>>) -> io::Result<Vec<u8>> {
    use io::ErrorKind::{IsADirectory, NotADirectory, NotFound, PermissionDenied};
    let absent = [NotFound, PermissionDenied, NotADirectory, IsADirectory];
    read.or_else(|error| if absent.contains(&error.kind()) { Ok(Vec::new()) } else { Err(error) })
}

fn decode(bytes: Vec<u8>) -> io::Result<String> {
    text::decode(bytes).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

#[cfg(test)]
mod tests;
