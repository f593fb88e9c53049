//! Finds and reads the files that a command names.

use std::collections::BTreeSet;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use rialto_types::text;

use crate::failure::CliError;
use crate::{limits, print};

/// The `--recursive` option.
#[derive(Debug, Clone, Copy, Default, clap::Args)]
pub(crate) struct DirectoryOptions {
    /// Also read the subdirectories of directories, except hidden ones
    #[arg(short = 'R', long)]
    pub(crate) recursive: bool,
}

/// The files of a command that needs some.
#[derive(Debug, clap::Args)]
pub(crate) struct FileArguments {
    /// The same as `--file`
    #[arg(value_name = "FILE|DIR|-", required_unless_present = "files")]
    named: Vec<PathBuf>,
    /// A YAML or JSON file, a directory of them, or `-` for stdin; may be repeated
    #[arg(short, long = "file", value_name = "FILE|DIR|-")]
    files: Vec<PathBuf>,
    #[command(flatten)]
    directories: DirectoryOptions,
}

impl FileArguments {
    pub(crate) fn find(&self) -> Result<InputFiles, CliError> {
        InputFiles::find(&[&self.files[..], &self.named[..]].concat(), self.directories)
    }
}

/// The files behind some paths, in the order of the paths and then of their names.
#[derive(Debug, Default)]
pub(crate) struct InputFiles {
    /// The paths as the user gave them, for messages.
    pub(crate) given: String,
    /// `-` is stdin.
    pub(crate) files: Vec<PathBuf>,
    /// The subdirectories that were not read, and broken links that may stand for one.
    pub(crate) skipped: Vec<PathBuf>,
    /// The given directories that have no file.
    pub(crate) empty: Vec<PathBuf>,
}

impl InputFiles {
    /// Expands directories to their YAML and JSON files, and warns of skipped subdirectories.
    pub(crate) fn find(paths: &[PathBuf], options: DirectoryOptions) -> Result<Self, CliError> {
        let given: Vec<String> = paths.iter().map(|path| path.display().to_string()).collect();
        let mut found = Self { given: given.join(", "), ..Self::default() };
        // A symbolic link may lead back to a directory that has been read.
        let mut visited = BTreeSet::new();
        let mut waiting: Vec<PathBuf> = paths.iter().rev().cloned().collect();
        while let Some(path) = waiting.pop() {
            if !path.is_dir() {
                found.files.push(path);
            } else if visited.insert(real_path(&path)) {
                // A broken link without an extension may stand for a directory.
                let (directories, files): (Vec<_>, Vec<_>) = list(&path)?
                    .into_iter()
                    .partition(|it| it.is_dir() || it.extension().is_none());
                found.files.extend(files);
                match options.recursive {
                    true => waiting.extend(directories.into_iter().rev()),
                    false => found.skipped.extend(directories),
                }
            }
            if found.files.len() + visited.len() > limits::INPUT_FILES_MAX {
                let (given, max) = (found.given, limits::INPUT_FILES_MAX);
                let text = format!("{given} has more than {max} files and directories");
                return Err(CliError::usage(text).with_hint("name a directory within it"));
            }
        }
        found.skipped.retain(|directory| !visited.contains(&real_path(directory)));
        print::warnings(found.skipped.iter().filter(|it| it.is_dir()).map(|directory| {
            format!("`{}` is a directory, and is skipped; `-R` reads it", directory.display())
        }));
        let has_files = |path: &PathBuf| found.files.iter().any(|file| file.starts_with(path));
        found.empty = paths.iter().filter(|it| it.is_dir() && !has_files(it)).cloned().collect();
        if !found.files.is_empty() {
            let describe = |it: &PathBuf| format!("`{}` has no YAML or JSON file", it.display());
            print::warnings(found.empty.iter().map(describe));
        }
        Ok(found)
    }
}

fn real_path(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.to_owned())
}

/// A directory's visible subdirectories, and its YAML and JSON files, sorted by name.
fn list(directory: &Path) -> Result<Vec<PathBuf>, CliError> {
    let unreadable = |error: std::io::Error| {
        CliError::usage(format!("cannot read the directory `{}`: {error}", directory.display()))
    };
    let mut paths = Vec::new();
    for entry in std::fs::read_dir(directory).map_err(unreadable)? {
        let path = entry.map_err(unreadable)?.path();
        let extension = path.extension().and_then(|it| it.to_str()).map(str::to_ascii_lowercase);
        let has_objects = matches!(extension.as_deref(), Some("yaml" | "yml" | "json"));
        let is_wanted = match path.metadata() {
            Ok(found) if found.is_dir() => !is_hidden(&path),
            Ok(found) => has_objects && found.is_file(),
            // A broken link must fail, or its objects would count as removed. Hidden ones are the
            // locks of editors.
            Err(_) => !is_hidden(&path) && (has_objects || extension.is_none()),
        };
        paths.extend(is_wanted.then_some(path));
    }
    paths.sort();
    Ok(paths)
}

fn is_hidden(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."))
}

pub(crate) fn read_text(path: &Path) -> Result<String, CliError> {
    let max = limits::INPUT_FILE_BYTES_MAX;
    let mut bytes = Vec::new();
    let outcome = if path == Path::new("-") {
        std::io::stdin().lock().take(max + 1).read_to_end(&mut bytes)
    } else {
        std::fs::File::open(path).and_then(|file| file.take(max + 1).read_to_end(&mut bytes))
    };
    let unreadable =
        |error: String| CliError::usage(format!("cannot read `{}`: {error}", path.display()));
    let read = outcome.map_err(|error| unreadable(error.to_string()))?;
    if read as u64 > max {
        let text = format!("`{}` is larger than {max} bytes", path.display());
        return Err(CliError::failed(text).with_hint("divide it into several files"));
    }
    text::decode(bytes).map_err(|error| unreadable(error.to_string()))
}
