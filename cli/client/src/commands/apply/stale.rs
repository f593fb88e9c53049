//! Notices that an object changed after its file was saved from `get -o yaml`.

use rialto_rest::client::{Error, RestClient, WriteOptions};
use rialto_types::api::{Precondition, WriteOutcome, WriteResponse};
use rialto_types::error::Code;

use crate::commands::documents::{FileVersion, LoadedResource};
use crate::failure::CliError;

const UNQUOTED: &str =
    "`metadata.resourceVersion` is a number, so its last zeros are lost; quote it";

/// Writes the object only if it is still at its file's version. The control plane decides this in
/// the write itself.
pub(super) async fn put_unless_stale(
    client: &RestClient,
    found: &LoadedResource,
    options: WriteOptions,
) -> Result<WriteResponse, CliError> {
    let precondition = match found.version {
        FileVersion::Absent => Precondition::None,
        FileVersion::At(version) => Precondition::IfMatch(version),
        FileVersion::Unquoted => return Err(CliError::failed(UNQUOTED)),
    };
    let (key, document) = (found.resource.key(), found.document());
    let guarded = WriteOptions { precondition, ..options.clone() };
    let problem = match client.put_document(&key, &document, &guarded).await {
        Err(Error::Refused(problem)) if problem.code == Code::Conflict => *problem,
        other => return Ok(other?),
    };
    // A job that is run again has nothing to overwrite.
    let preview = WriteOptions { dry_run: true, ..options };
    match client.put_document(&key, &document, &preview).await {
        Ok(written) if written.outcome == WriteOutcome::Unchanged => Ok(written),
        Ok(_) | Err(_) => {
            let hint = "the file's `resourceVersion` is stale; `--diff` shows what it would \
                        overwrite; get the object again and repeat your edit";
            Err(problem.with_hint(hint).into())
        }
    }
}

/// Says what a write from a stale file has overwritten, or in a dry run would.
pub(super) fn warning(
    found: &LoadedResource,
    written: &WriteResponse,
    dry_run: bool,
) -> Option<String> {
    let subject = format!("{}: {}", found.origin, found.resource.key());
    let version = match found.version {
        _ if written.outcome == WriteOutcome::Unchanged => return None,
        FileVersion::Absent => return None,
        FileVersion::Unquoted => return Some(format!("{subject}: {UNQUOTED}")),
        FileVersion::At(version) => version,
    };
    let since = match written.before.as_ref().and_then(|it| it.metadata.resource_version) {
        Some(current) if current == version => return None,
        Some(current) => format!("it was changed at revision {current}"),
        None => "it was deleted, or is from another federation".into(),
    };
    let next = match dry_run {
        true => "the file would replace that".into(),
        false => format!("`rialto revert --only {}` undoes this write", written.revision),
    };
    Some(format!(
        "{subject}: resourceVersion {version} is stale: {since}; {next}, and `--fail-on-stale` \
         refuses such a file"
    ))
}
