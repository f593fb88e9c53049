//! Collects the files of a support bundle within size limits, and packs them as tar.gz.

use std::io::Write as _;

use flate2::Compression;
use flate2::write::GzEncoder;
use rialto_types::id::Timestamp;
use serde_json::Value;

use super::secrets;
use crate::limits;

/// The collected files. Everything is redacted by `secrets` on the way in.
pub(super) struct Bundle {
    /// The caller's own token.
    token: String,
    files: Vec<(String, String)>,
    missing: Vec<String>,
    bytes: usize,
}

impl Bundle {
    pub(super) fn new(token: String) -> Self {
        Self { token, files: Vec::new(), missing: Vec::new(), bytes: 0 }
    }

    pub(super) fn add_json(&mut self, name: &str, mut value: Value) {
        secrets::redact_json(&mut value);
        let text = serde_json::to_string_pretty(&value).unwrap_or_default();
        self.add(name, &text);
    }

    /// Adds a file, truncating it at the size limit.
    pub(super) fn add(&mut self, name: &str, text: &str) {
        let room = limits::SUPPORT_BYTES_MAX.saturating_sub(self.bytes);
        let text = secrets::redact(text, &self.token);
        let length = text.floor_char_boundary(room.min(limits::SUPPORT_FILE_BYTES_MAX));
        if length < text.len() {
            self.add_missing(
                name,
                &format!("{} of {} bytes are left out", text.len() - length, text.len()),
            );
        }
        self.bytes += length;
        self.files.push((name.to_string(), text[..length].to_string()));
    }

    pub(super) fn add_missing(&mut self, what: &str, why: &str) {
        let why = secrets::redact(why.trim_end(), &self.token);
        self.missing.push(format!("{what}: {why}"));
    }

    pub(super) fn missing(&self) -> &[String] {
        &self.missing
    }

    /// Packs all files under one directory. Returns their count and the archive.
    pub(super) fn into_archive(mut self, dir: &str, at: Timestamp) -> (usize, Vec<u8>) {
        let missing =
            if self.missing.is_empty() { "nothing\n".into() } else { self.missing.join("\n") };
        self.files.push(("missing.txt".into(), missing));
        let mut packed = GzEncoder::new(Vec::new(), Compression::default());
        for (name, text) in &self.files {
            let padding = vec![0; text.len().next_multiple_of(BLOCK) - text.len()];
            let header = header(&format!("{dir}/{name}"), text.len(), at);
            for part in [&header[..], text.as_bytes(), &padding] {
                packed.write_all(part).expect("memory takes all");
            }
        }
        packed.write_all(&[0; 2 * BLOCK]).expect("memory takes all");
        (self.files.len(), packed.finish().expect("memory takes all"))
    }
}

/// The tar block size in bytes.
const BLOCK: usize = 512;

/// A POSIX ustar file header. Numbers are octal, and the checksum counts its own field as spaces.
fn header(name: &str, size: usize, at: Timestamp) -> [u8; BLOCK] {
    let mut header = [0; BLOCK];
    let mut put =
        |at: usize, text: &str| header[at..at + text.len()].copy_from_slice(text.as_bytes());
    let (dir, name) = name.rsplit_once('/').unwrap_or_default();
    assert!(name.len() < 100 && dir.len() < 155, "names of files are our own");
    put(0, name);
    put(100, "0000600");
    put(108, "0000000");
    put(116, "0000000");
    put(124, &format!("{size:011o}"));
    put(136, &format!("{:011o}", at.unix_ms / 1_000));
    put(148, "        ");
    put(156, "0");
    put(257, "ustar\x0000");
    put(345, dir);
    let sum: u32 = header.iter().map(|byte| u32::from(*byte)).sum();
    header[148..155].copy_from_slice(format!("{sum:06o}\0").as_bytes());
    header
}

#[cfg(test)]
mod tests;
