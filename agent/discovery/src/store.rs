//! The JSON files in which discovery keeps its state across restarts.

use std::path::{Path, PathBuf};

use rialto_types::error::Chain;
use rialto_wire::identity::file;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::limits;

#[derive(Debug, Clone)]
pub struct StateFile(PathBuf);

impl StateFile {
    pub fn new(data_folder: &Path, name: &str) -> Self {
        Self(data_folder.join(format!("{name}.json")))
    }

    /// `None` if the file is missing or unusable.
    pub fn load<T: DeserializeOwned>(&self) -> Option<T> {
        let error = match file::read_private(&self.0, limits::REGISTRY_RESPONSE_BYTES_MAX as u64) {
            Err(error) if error.is_not_found() => return None,
            Err(error) => Chain(&error).to_string(),
            Ok(bytes) => match serde_json::from_slice(&bytes) {
                Ok(value) => return Some(value),
                Err(error) => error.to_string(),
            },
        };
        tracing::warn!(file = %self.0.display(), error, "ignoring a damaged file");
        None
    }

    /// Returns whether the value is on disk, and logs why not.
    #[must_use]
    pub async fn save<T: Serialize + Send + 'static>(&self, value: T) -> bool {
        let path = self.0.clone();
        let write = move || {
            let bytes = serde_json::to_vec(&value).expect("it has text keys only");
            let written = file::write_private(&path, &bytes).inspect_err(|error| {
                tracing::warn!(error = %Chain(error), "cannot save state for the next start");
            });
            written.is_ok()
        };
        tokio::task::spawn_blocking(write).await.unwrap_or(false)
    }
}
