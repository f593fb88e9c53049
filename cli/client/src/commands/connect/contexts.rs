//! The contexts file: named control planes, each with its credentials. Only its owner can read it.

use std::collections::BTreeMap;
use std::fs::{DirBuilder, File};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use rialto_types::api::session::BearerSession;
use rialto_types::error::Chain;
use rialto_wire::identity::file;
use serde::{Deserialize, Serialize};

use crate::failure::{CliError, Exit};
use crate::{limits, print};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Contexts {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) current_context: Option<String>,
    pub(crate) contexts: BTreeMap<String, Context>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Context {
    pub(crate) server: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) ca_file: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) token_file: Option<PathBuf>,
    /// From `rialto login`. A context has this or a token file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) session: Option<BearerSession>,
}

impl Contexts {
    /// There are no contexts if there is no file or no home directory.
    pub(crate) fn load() -> Result<Self, CliError> {
        path().map_or_else(|| Ok(Self::default()), |path| Self::read(&path))
    }

    pub(crate) fn update<T>(
        change: impl FnOnce(&mut Self) -> Result<T, CliError>,
    ) -> Result<T, CliError> {
        let path = path().ok_or_else(|| {
            CliError::usage("there is no home directory for the contexts file")
                .with_hint("set RIALTO_CONTEXTS_FILE to its path")
        })?;
        Self::update_at(&path, change)
    }

    /// Locks the directory, so that concurrent commands keep each other's changes.
    pub(super) fn update_at<T>(
        path: &Path,
        change: impl FnOnce(&mut Self) -> Result<T, CliError>,
    ) -> Result<T, CliError> {
        let directory = path.parent().filter(|it| !it.as_os_str().is_empty());
        let directory = directory.unwrap_or(Path::new("."));
        let created = DirBuilder::new().recursive(true).mode(0o700).create(directory);
        let lock = created.and_then(|()| File::open(directory)).map_err(|error| {
            CliError::failed(format!("cannot create `{}`: {error}", directory.display()))
        })?;
        // Some network file systems cannot lock a directory. The file is still replaced atomically.
        let _ = lock.lock();
        let mut contexts = Self::read(path)?;
        let result = change(&mut contexts)?;
        file::write_private(path, print::yaml(&contexts)?.as_bytes())
            .map_err(CliError::caused_by)?;
        Ok(result)
    }

    pub(super) fn read(path: &Path) -> Result<Self, CliError> {
        let bytes = match file::read_private(path, limits::CONTEXTS_FILE_BYTES_MAX) {
            Err(error) if error.is_not_found() => return Ok(Self::default()),
            other => other.map_err(|error| CliError::usage(Chain(&error).to_string()))?,
        };
        // The parser's message would quote the file, and with it a session.
        serde_saphyr::from_str(&String::from_utf8_lossy(&bytes)).map_err(|_| {
            CliError::usage(format!("`{}` is not a valid contexts file", path.display()))
                .with_hint("correct it, or delete it and run `rialto login` again")
        })
    }

    pub(crate) fn get(&self, name: &str) -> Result<&Context, CliError> {
        self.contexts.get(name).ok_or_else(|| {
            CliError::new(Exit::NotFound, format!("there is no context `{name}`"))
                .with_hint("`rialto context list` shows the contexts")
        })
    }

    /// Creates the context if necessary. Credentials do not follow it to another server.
    pub(crate) fn set_server(&mut self, name: &str, server: &str) -> &mut Context {
        let context = self.contexts.entry(name.to_owned()).or_default();
        if !context.is_for(server) {
            *context = Context { server: server.to_owned(), ..Context::default() };
        }
        context
    }
}

impl Context {
    pub(crate) fn is_for(&self, server: &str) -> bool {
        self.server.trim_end_matches('/') == server.trim_end_matches('/')
    }
}

/// Makes a path independent of the working directory, for storing it in a context.
pub(crate) fn absolute(path: &Path) -> Result<PathBuf, CliError> {
    std::path::absolute(path)
        .map_err(|error| CliError::usage(format!("cannot use `{}`: {error}", path.display())))
}

fn path() -> Option<PathBuf> {
    let variable = |name| std::env::var_os(name).filter(|it| !it.is_empty()).map(PathBuf::from);
    variable("RIALTO_CONTEXTS_FILE").or_else(|| {
        let home = || Some(variable("HOME")?.join(".config"));
        Some(variable("XDG_CONFIG_HOME").or_else(home)?.join("rialto/contexts.yaml"))
    })
}
