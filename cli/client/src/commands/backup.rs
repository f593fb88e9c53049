//! `backup`: writes the control plane's state to one file.

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

use rialto_wire::identity::file;
use rialto_wire::web::BaseUrl;

use super::ApiOptions;
use crate::failure::{CliError, Exit};

/// Back up the control plane to one file
///
/// `rialto restore` restores a control plane from it. The file unlocks every CA key, so its holder
/// can impersonate any identity in the federation. It is readable only by its owner.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// The file to write, or a directory for `rialto-FEDERATION-TIME.backup`
    #[arg(value_name = "FILE|DIR")]
    file: PathBuf,
    /// With a directory: keep only this many backups of this federation
    #[arg(long, value_name = "COUNT")]
    keep: Option<NonZeroUsize>,
    /// Instead of `--ca-file`: fetch the CA from a node's admin port, verified with the token
    #[arg(long, value_name = "URL", value_parser = |url: &str| BaseUrl::try_from(url.to_owned()))]
    ca_from: Option<BaseUrl>,
    #[command(flatten)]
    api: ApiOptions,
}

pub(super) async fn run(arguments: Arguments) -> Result<Exit, CliError> {
    let Arguments { file: place, keep, ca_from, api } = arguments;
    if keep.is_some() && !place.is_dir() {
        let text = format!("`--keep` needs a directory; `{}` is not one", place.display());
        return Err(CliError::usage(text));
    }
    let client = match ca_from {
        Some(admin) => api.connection.client_with_ca_from(admin).await?,
        None => api.connection.client()?,
    };
    let backup = client.backup().await?;
    // A federation that was founded by mistake must not delete the backups of the real one.
    let federation: String =
        backup.federation.chars().filter(char::is_ascii_alphanumeric).collect();
    let prefix = format!("rialto-{federation}-");
    let time = backup.taken_at.to_string().replace([':', '-'], "");
    let path =
        if place.is_dir() { place.join(format!("{prefix}{time}{SUFFIX}")) } else { place.clone() };
    let bytes = serde_json::to_vec(&backup).expect("text keys only");
    file::write_private(&path, &bytes).map_err(CliError::caused_by)?;
    let file = path.display();
    let revision = backup.revision;
    let summary = serde_json::json!({
        "file": path,
        "federation": backup.federation,
        "revision": revision,
    });
    api.output
        .printer()
        .print(&summary, |_| format!("{file} holds revision {revision}; keep it as a secret\n"))?;
    if let Some(keep) = keep {
        prune(&place, &prefix, &path, keep).map_err(|error| {
            CliError::failed(format!("cannot delete old backups in `{}`: {error}", place.display()))
        })?;
    }
    Ok(Exit::Done)
}

const SUFFIX: &str = ".backup";

/// Deletes old backups. `newest` is kept even if a wrong clock gave it an early name.
fn prune(directory: &Path, prefix: &str, newest: &Path, keep: NonZeroUsize) -> std::io::Result<()> {
    let mut others = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        let entry = entry?;
        let name = entry.file_name().into_string().unwrap_or_default();
        let time = name.strip_prefix(prefix).and_then(|rest| rest.strip_suffix(SUFFIX));
        let is_time = |time: &str| time.bytes().all(|it| b"0123456789T.Z".contains(&it));
        if time.is_some_and(is_time) && entry.path() != newest {
            others.push(entry.path());
        }
    }
    others.sort();
    others.iter().rev().skip(keep.get() - 1).try_for_each(std::fs::remove_file)
}
