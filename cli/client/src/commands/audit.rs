//! `audit verify`: checks the files of an audit log, offline.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, Read as _};
use std::path::{Path, PathBuf};

use flate2::bufread::MultiGzDecoder;
use rialto_rest::audit::{
    AuditRecord, AuditVerdict, Expectations, LinePlace, SignedLine, Verification, Verifier,
    trim_line,
};
use rialto_types::id::{Revision, Timestamp};
use rialto_types::resource::cluster::bridge_trust_domain;
use rialto_types::text;
use rialto_wire::identity::{Fingerprint, TrustBundle};

use super::OutputOptions;
use crate::failure::{CliError, Exit};
use crate::limits;
use crate::print::{self, Style};

/// Work with the audit log
#[derive(Debug, clap::Subcommand)]
pub enum AuditCommand {
    Verify(Arguments),
}

/// Check that no line of an audit log was changed, removed, inserted or moved
///
/// It needs no connection. The exit code is 0 if the log is verified from its first line on, 1 if
/// it is not, and 8 if nothing was changed but a part cannot be verified. A log cannot show that
/// its end was cut off: use `--checkpoint` or `--through` for that.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  rialto audit verify audit.log --ca-file anchors.pem
  rialto audit verify audit.log audit.log.1 audit.log.2.gz --ca-file anchors.pem --through 1.35")]
pub struct Arguments {
    /// The files of one node's log, in any order; plain or compressed with gzip
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// The control plane's CA, as PEM; may be repeated
    #[arg(long, value_name = "FILE", env = "RIALTO_CA_FILE", hide_env_values = true)]
    ca_file: Vec<PathBuf>,
    /// Fail unless the log contains or continues the line with this hash, from an earlier run
    #[arg(long, value_name = "HASH")]
    checkpoint: Option<Fingerprint>,
    /// Fail unless the log reaches this revision, from `rialto history`
    #[arg(long, value_name = "REVISION")]
    through: Option<Revision>,
    #[command(flatten)]
    output: OutputOptions,
}

/// Orders the files of a log by how they begin.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum FileStart {
    Unsigned(Revision),
    Signed { chain_started: Timestamp, sequence: u64 },
    NoEntry,
}

const CA_FILE_HINT: &str = "use `identity/anchors.pem` from the control plane's data directory";

pub(super) fn run(command: AuditCommand) -> Result<Exit, CliError> {
    let AuditCommand::Verify(Arguments { files, ca_file, checkpoint, through, output }) = command;
    if ca_file.is_empty() {
        let text = "`--ca-file` is needed, because anybody can sign a log with a CA of their own";
        return Err(CliError::usage(text).with_hint(CA_FILE_HINT));
    }
    let anchors = ca_file.iter().map(|path| read_anchors(path)).collect::<Result<_, _>>()?;
    let result = verify(&files, Verifier::new(anchors, Expectations { checkpoint, through }))?;
    output.printer().print(&result, |style| render(&result, style))?;
    Ok(match result.verdict {
        AuditVerdict::Verified => Exit::Done,
        AuditVerdict::Incomplete => Exit::Warned,
        AuditVerdict::Failed => Exit::Failed,
    })
}

fn read_anchors(path: &Path) -> Result<TrustBundle, CliError> {
    let read = || text::decode(std::fs::read(path)?).map_err(io::Error::other);
    let pem = read().map_err(|error| unreadable(path, &error))?;
    let bundle = TrustBundle::from_pem(pem.as_bytes());
    if bundle.anchors(&bridge_trust_domain()).is_empty() {
        let text = format!("`{}` holds no CA of a control plane", path.display());
        return Err(CliError::usage(text).with_hint(CA_FILE_HINT));
    }
    Ok(bundle)
}

fn verify(files: &[PathBuf], mut verifier: Verifier) -> Result<Verification, CliError> {
    let mut ordered = Vec::new();
    for path in files {
        // A single file needs no order, so it may be a pipe, which can be read only once.
        let start = if files.len() > 1 { file_start(path) } else { Ok(FileStart::NoEntry) };
        ordered.push((start.map_err(|error| unreadable(path, &error))?, path));
    }
    ordered.sort();
    for (_, path) in ordered {
        let mut at = LinePlace { file: path.display().to_string(), line: 0 };
        for line in lines(path).map_err(|error| unreadable(path, &error))? {
            at.line += 1;
            verifier.check_line(&at, &line.map_err(|error| unreadable(path, &error))?);
        }
    }
    Ok(verifier.finish())
}

fn file_start(path: &Path) -> io::Result<FileStart> {
    for line in lines(path)? {
        let line = line?;
        if let Some(SignedLine { link, .. }) = SignedLine::parse(trim_line(&line)) {
            let (chain_started, sequence) = (link.chain_started, link.sequence);
            return Ok(FileStart::Signed { chain_started, sequence });
        }
        if let Ok(record) = serde_json::from_slice::<AuditRecord>(trim_line(&line)) {
            return Ok(FileStart::Unsigned(record.revision));
        }
    }
    Ok(FileStart::NoEntry)
}

/// The lines of a file, which logrotate may have compressed, or PowerShell saved as UTF-16.
fn lines(path: &Path) -> io::Result<impl Iterator<Item = io::Result<Vec<u8>>>> {
    let mut file = BufReader::new(File::open(path)?);
    let mut reader: Box<dyn BufRead> = match file.fill_buf()?.first_chunk::<2>().copied() {
        Some([0x1f, 0x8b]) => Box::new(BufReader::new(MultiGzDecoder::new(file))),
        Some([0xff, 0xfe] | [0xfe, 0xff]) => {
            let mut bytes = Vec::new();
            file.read_to_end(&mut bytes)?;
            Box::new(Cursor::new(text::decode(bytes).map_err(io::Error::other)?))
        }
        Some(_) | None => Box::new(file),
    };
    Ok(std::iter::from_fn(move || {
        let mut line = Vec::new();
        match (&mut reader).take(limits::AUDIT_LINE_BYTES_MAX).read_until(b'\n', &mut line) {
            Ok(0) => None,
            Ok(count) if count as u64 == limits::AUDIT_LINE_BYTES_MAX => {
                Some(Err(io::Error::other("a line is too long for an audit log")))
            }
            read => Some(read.map(|_| line)),
        }
    }))
}

fn unreadable(path: &Path, error: &io::Error) -> CliError {
    CliError::usage(format!("cannot read `{}`: {error}", path.display()))
}

fn render(result: &Verification, style: Style) -> String {
    let mut lines = Vec::new();
    for (level, findings) in [
        (style.bad("error"), &result.errors),
        (style.warning("warning"), &result.warnings),
        ("note".into(), &result.notes),
    ] {
        lines.extend(findings.iter().map(|finding| format!("{level}: {finding}")));
    }
    if result.omitted > 0 {
        lines.push(format!("{} more findings are not shown", result.omitted));
    }
    lines.push(match result.verdict {
        AuditVerdict::Verified => {
            format!("{}: no line was changed, removed, inserted or moved", style.good("verified"))
        }
        AuditVerdict::Incomplete => format!(
            "{}: the signed lines are intact, but see the warnings",
            style.warning("incomplete")
        ),
        AuditVerdict::Failed => format!("{}: the log cannot be trusted", style.bad("failed")),
    });
    let revisions = result.first_revision.zip(result.last_revision);
    if let (Some((first, last)), Some(time)) = (revisions, result.last_time) {
        let signers: Vec<&str> = result.signers.iter().map(|id| id.as_str()).collect();
        lines.push(format!("  lines       {}", result.verified_lines));
        lines.push(format!("  signed by   {}", signers.join(", ")));
        lines.push(format!("  revisions   {first} to {last}"));
        lines.push(format!("  last entry  {time}"));
    }
    if let Some(hash) = result.last_hash.as_ref().filter(|_| result.errors.is_empty()) {
        lines.push(format!("  checkpoint  {hash}"));
        let caveat = "Later entries may have been cut off: compare the last revision with";
        lines.push(format!("{caveat} `rialto history --all`."));
    }
    lines.iter().map(|line| print::one_line(line) + "\n").collect()
}

#[cfg(test)]
mod tests;
