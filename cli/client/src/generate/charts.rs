//! The Helm charts, embedded in the binary so that users need no checkout.

use std::fs;
use std::path::Path;

use crate::failure::CliError;

/// Each file of `deploy/helm`, by its path there.
const FILES: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/charts.rs"));

/// Writes `rialto` and `rialto-bridge` into a directory.
pub(crate) fn write(directory: &Path) -> Result<(), CliError> {
    for (name, bytes) in FILES {
        let path = directory.join(name);
        let parent = path.parent().unwrap_or(directory);
        fs::create_dir_all(parent).and_then(|()| fs::write(&path, bytes)).map_err(|error| {
            CliError::failed(format!("cannot write `{}`: {error}", path.display()))
        })?;
    }
    Ok(())
}
