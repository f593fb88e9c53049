//! Collects the files of a support bundle within size limits, and packs them as tar.gz.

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
            let why = format!("{} of {} bytes are left out", text.len() - length, text.len());
            self.add_missing(name, &why);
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
        let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::default()));
        for (name, text) in &self.files {
            let mut header = tar::Header::new_ustar();
            header.set_mode(0o600);
            header.set_uid(0);
            header.set_gid(0);
            header.set_size(text.len() as u64);
            header.set_mtime(at.unix_ms / 1_000);
            let appended =
                archive.append_data(&mut header, format!("{dir}/{name}"), text.as_bytes());
            appended.expect("a relative path, written to memory");
        }
        let packed = archive.into_inner().and_then(GzEncoder::finish);
        (self.files.len(), packed.expect("written to memory"))
    }
}

#[cfg(test)]
mod tests;
